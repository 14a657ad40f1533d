"""Replay of recorded hands, with PokerKit as the reference for call amounts."""

from collections.abc import Iterator
from dataclasses import replace
from decimal import Decimal

import pytest
from pokerkit import Automation, HandHistory

from actors.demo import hand_history
from actors.demo.game import BettingTurn, DiscardTurn, Game, Turn
from actors.demo.hand_history import RecordedHand

HANDS = {record.name: record for record in hand_history.load_bundled_hands()}

# The first amount to call after a short blind: (by card room rules, according to PokerKit).
SHORT_BLIND_PRICES = {
    "edge_cases 1": (Decimal(2), Decimal("1.20")),
    "edge_cases 3": (Decimal(20), Decimal(10)),
    "edge_cases 13": (Decimal(2), Decimal(1)),
}

PHH_ACTIONS = {"raise": "cbr", "bet": "cbr", "call": "cc", "check": "cc", "fold": "f"}


def replay(game: Game) -> Iterator[Turn]:
    """Play a hand as recorded, and yield each turn before it is played."""
    while turns := game.next_turns():
        for turn in turns:
            yield turn
            game.play_recorded_action(turn)


def betting_turns(record: RecordedHand) -> list[BettingTurn]:
    return [turn for turn in replay(Game(record)) if isinstance(turn, BettingTurn)]


def prices_by_pokerkit(record: RecordedHand) -> list[tuple[int, Decimal]]:
    """Return the acting player and the amount to call for each turn, using only PokerKit."""
    automations = set(record.history.automations) - {Automation.CARD_BURNING}
    history = replace(record.history, automations=tuple(automations))
    prices, before = [], None
    for state, action in history.state_actions:
        if before is not None and action and action.split()[1] in ("f", "cc", "cbr"):
            prices.append(before)
        price = state.checking_or_calling_amount
        before = None if price is None else (state.actor_index or 0, Decimal(price))
    return prices


@pytest.mark.parametrize("record", HANDS.values(), ids=HANDS)
def test_replay_matches_the_record(record: RecordedHand) -> None:
    game, played = Game(record), []
    while turns := game.next_turns():
        for turn in turns:
            action = game.play_recorded_action(turn)
            if isinstance(turn, BettingTurn):
                played.append(f"p{turn.player + 1} {PHH_ACTIONS[action]}")
    recorded = [action.split()[:2] for action in record.history.actions]
    assert played == [f"{player} {verb}" for player, verb in recorded if verb in ("f", "cc", "cbr")]


@pytest.mark.parametrize("record", HANDS.values(), ids=HANDS)
def test_call_amounts_match_pokerkit_except_for_short_blinds(record: RecordedHand) -> None:
    prices = [(turn.player, turn.to_call) for turn in betting_turns(record)]
    by_pokerkit = prices_by_pokerkit(record)
    assert [not price for _, price in prices] == [not price for _, price in by_pokerkit]
    if record.name in SHORT_BLIND_PRICES:
        room_price, pokerkit_price = SHORT_BLIND_PRICES[record.name]
        assert (prices[0][1], by_pokerkit[0][1]) == (room_price, pokerkit_price)
        prices, by_pokerkit = prices[1:], by_pokerkit[1:]
    assert prices == by_pokerkit


@pytest.mark.parametrize("record", HANDS.values(), ids=HANDS)
def test_pots_are_consistent_with_contributions(record: RecordedHand) -> None:
    players = range(len(record.seats))
    for turn in betting_turns(record):
        assert sum(turn.pots) == turn.pot
        assert 0 <= turn.contributed <= turn.pot
        assert turn.stack is None or 0 <= turn.to_call <= turn.stack
        assert turn.player in players
    first, *_ = betting_turns(record)
    history = record.history
    posts = zip(history.antes, history.blinds_or_straddles or (), strict=True)
    stacks = [Decimal(stack) for stack in history.starting_stacks]
    if len(stacks) == 2:
        stacks.reverse()  # Heads-up, the first player posts the big blind.
    posted = [min(Decimal(ante + abs(post)), stack) for (ante, post), stack in zip(
        posts, stacks, strict=True)]  # fmt: skip
    assert first.pot == sum(posted)


def test_turn_counts() -> None:
    counts = {"real": 0, "edge_cases": 0, "crazy_pineapple": 0}
    for record in HANDS.values():
        counts[record.name.split()[0]] += len(betting_turns(record))
    assert (counts["real"], counts["edge_cases"]) == (567, 55)


def test_hands_without_blinds_are_skipped() -> None:
    assert {f"real {number}" for number in (36, 37, 38, 41)}.isdisjoint(HANDS)


def test_main_pot_comes_first() -> None:
    # The small blind's turn, after all-ins of 12 and 60 and a call of 60.
    three_all_in = betting_turns(HANDS["edge_cases 8"])[4]
    assert three_all_in.pots == (Decimal(39), Decimal(96))


def test_dead_blind_does_not_raise_the_call_amount() -> None:
    returning, *others = betting_turns(HANDS["real 33"])  # posted 15 with a blind of 10
    assert [returning.contributed, returning.to_call, returning.pot] == [15, 0, 30]
    assert others[0].to_call == 10


def test_big_blind_ante_counts_as_a_contribution() -> None:
    *_, big_blind = betting_turns(HANDS["edge_cases 11"])
    assert big_blind.contributed == 400


def test_unknown_stack_is_omitted() -> None:
    assert all(turn.stack is None for turn in betting_turns(HANDS["real 25"]))


def test_button_blind_counts_as_the_big_blind() -> None:
    assert {turn.big_blind for turn in betting_turns(HANDS["real 52"])} == {3000}


def test_no_turn_when_all_opponents_are_all_in() -> None:
    assert len(betting_turns(HANDS["edge_cases 13"])) == 1  # The big blind is all-in.


def test_calling_a_short_blind_costs_the_full_blind() -> None:
    short_blind = """
        variant = "NT"
        antes = [0, 0, 0, 0]
        blinds_or_straddles = [1, 2, 0, 0]
        min_bet = 2
        starting_stacks = [200, 1.20, 200, 1.50]
        actions = ["p3 cc", "p4 cc", "p1 cc", "d db 2c7dTh", "p1 cc", "p3 cc"]
    """
    (record,), _ = hand_history.parse_hands(short_blind, "short")
    turns = betting_turns(record)
    assert [turn.to_call for turn in turns] == [2, Decimal("1.50"), 1, 0, 0]
    assert [turn.contributed for turn in turns] == [0, 0, 1, 2, 2]
    assert turns[-1].pots == (Decimal("4.80"), Decimal("0.90"), Decimal("1.00"))


def test_automatic_folds_can_end_the_hand() -> None:
    game = Game(HANDS["edge_cases 10"])  # limped to the flop, where p1 bets and both fold
    for action in ("fold", "fold"):  # both limpers are disconnected
        (turn,) = game.next_turns()
        game.apply_decision(turn, action)
    assert game.next_turns() == []


def test_players_check_after_diverging_from_the_record() -> None:
    game = Game(HANDS["edge_cases 9"])
    played = []
    (limp,) = game.next_turns()
    played.append(game.play_recorded_action(limp))
    (option,) = game.next_turns()
    played.append(game.play_recorded_action(option))
    (first,) = game.next_turns()
    game.apply_decision(first, "check")
    (overbet,) = game.next_turns()
    game.apply_decision(overbet, "check")  # The record has an overbet and a fold here.
    while turns := game.next_turns():
        played.extend(game.play_recorded_action(turn) for turn in turns)
    assert played == ["call", "check", "check", "check", "check", "check"]


def test_crazy_pineapple_discards_follow_the_flop() -> None:
    game = Game(HANDS["crazy_pineapple 1"])
    discards = [turn for turn in replay(game) if isinstance(turn, DiscardTurn)]
    assert [(turn.player, turn.cards) for turn in discards] == [
        (1, ("Qh", "Jh", "4s")),
        (2, ("8c", "8d", "2h")),
        (3, ("Td", "9d", "6c")),
    ]
    assert game.street == "river"


def test_single_hand_file() -> None:
    text = HANDS["edge_cases 4"].history.dumps()
    (record,), _ = hand_history.parse_hands(text, "one")
    assert (record.name, record.bets) == ("one 1", HANDS["edge_cases 4"].bets)


def test_bundled_hands_have_descriptions_and_sources() -> None:
    for record in HANDS.values():
        history: HandHistory = record.history
        assert history.user_defined_fields["_description"]
        assert record.name[:4] != "real" or history.user_defined_fields["_source"]
