"""Replay of recorded hands with PokerKit, and their assignment to tables.

An automatic action can make a hand diverge from its record. From then on, recorded actions are
played where they are legal; otherwise the player checks or folds.

PokerKit differs from card room rules in two ways, which this module corrects:

- If a player is too short of chips to post the full blind, PokerKit lowers the price of a call.
- PokerKit gives a player a turn even when no opponent could respond to a bet.
"""

import random
import warnings
from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from copy import copy
from dataclasses import dataclass
from decimal import Decimal
from itertools import pairwise
from operator import itemgetter
from typing import Self, cast

from actors.demo.hand_history import (
    CRAZY_PINEAPPLE,
    Bet,
    RecordedHand,
    has_no_opponent_to_act,
    nominal_big_blind,
)

FLOP = 1
TURN = 2
_BOARD_STREETS = ("preflop", "flop", "turn", "river")
_DRAW_STREETS = ("predraw", "draw-1", "draw-2", "draw-3")
_UNKNOWN = "??"


@dataclass(frozen=True, slots=True)
class BettingTurn:
    """A betting turn. Players are numbered from 0, in the order of the record."""

    player: int
    street: str
    to_call: Decimal
    contributed: Decimal
    pots: tuple[Decimal, ...]
    big_blind: Decimal
    stack: Decimal | None
    """The player's remaining chips, or None if the record does not include them."""

    @property
    def pot(self) -> Decimal:
        """The sum of the main pot and side pots."""
        return sum(self.pots, Decimal(0))


@dataclass(frozen=True, slots=True)
class DiscardTurn:
    """A turn in which the player must discard one of `cards`."""

    player: int
    street: str
    cards: tuple[str, ...]


Turn = BettingTurn | DiscardTurn


class Game:
    """A hand in progress."""

    def __init__(self, record: RecordedHand) -> None:
        """Start a hand by posting the antes and blinds."""
        history = record.history
        self.record = record
        self.big_blind = Decimal(nominal_big_blind(history))
        self._state = history.create_state()
        self._highest_post = Decimal(max(abs(post) for post in history.blinds_or_straddles or ()))
        # Group the bets by player and street, because an automatic action can change their order.
        self._recorded_actions: dict[tuple[int, int], deque[Bet]] = defaultdict(deque)
        for bet in record.bets:
            self._recorded_actions[bet.player, bet.street].append(bet)
        self._has_diverged = False
        self._has_discarded = record.variant != CRAZY_PINEAPPLE

    def copy(self) -> Self:
        """Return a game that continues independently from the same point."""
        recorded = {key: actions.copy() for key, actions in self._recorded_actions.items()}
        # `deepcopy` would also copy every card, which takes longer than replaying the hand.
        state = copy(self._state)
        for name, value in vars(self._state).items():
            setattr(state, name, _copy_containers(value))
        game = copy(self)
        vars(game).update(_recorded_actions=recorded, _state=state)
        return game

    def next_turns(self) -> list[Turn]:
        """Advance the hand, and return the next betting turn, or all players' discard turns.

        The list is empty once the betting has ended.
        """
        state = self._state
        while state.status and not self.is_replay_complete():
            actor = state.actor_index
            if actor is not None:
                if has_no_opponent_to_act(state, actor):
                    state.check_or_call()
                    continue
                return [self._betting_turn(actor)]
            if state.stand_patter_or_discarder_index is not None:
                state.stand_pat_or_discard()  # The demo starts no turns for draws.
            elif state.card_burning_status:
                state.burn_card(_UNKNOWN)
            elif state.hole_dealee_index is not None:
                state.deal_hole(_UNKNOWN)
            elif count := state.board_dealing_count:
                if state.street_index == TURN and not self._has_discarded:
                    return self._discards()
                state.deal_board(self._board(count))
            else:
                return []  # the showdown
        return []

    def _betting_turn(self, player: int) -> BettingTurn:
        stack = Decimal(self._state.stacks[player])
        return BettingTurn(
            player=player,
            street=self.street,
            to_call=self.amount_to_call(player),
            contributed=self._contributed(player),
            pots=self.pots,
            big_blind=self.big_blind,
            stack=stack if stack.is_finite() else None,
        )

    def _discards(self) -> list[Turn]:
        players = [player for player, is_in in enumerate(self._state.statuses) if is_in]
        flop = _BOARD_STREETS[FLOP]
        return [DiscardTurn(player, flop, self.record.cards[player]) for player in players]

    def is_replay_complete(self) -> bool:
        """Return whether every recorded action has been played without diverging."""
        return not self._has_diverged and not any(self._recorded_actions.values())

    def amount_to_call(self, player: int) -> Decimal:
        """Return the amount to call, capped at the player's stack."""
        state = self._state
        highest = Decimal(max(state.bets))
        if state.street_index == 0:
            highest = max(highest, self._highest_post)
        owed = max(Decimal(0), highest - state.bets[player])
        return min(Decimal(state.stacks[player]), owed)

    def _contributed(self, player: int) -> Decimal:
        return Decimal(-self._state.payoffs[player])

    @property
    def pots(self) -> tuple[Decimal, ...]:
        """The main pot and the side pots, including bets on the current street."""
        state = self._state
        antes = [Decimal(0)] * state.player_count
        # Without PokerKit's ante trimming, antes are dead money, and all go to the main pot.
        if not state.ante_trimming_status:
            antes = [Decimal(state.get_effective_ante(player)) for player in state.player_indices]
        live = [self._contributed(player) - antes[player] for player in state.player_indices]
        caps = {
            live[player]
            for player in state.player_indices
            if state.statuses[player] and not state.stacks[player]
        }
        levels = sorted(caps | {max(live)})
        pots = []
        for below, level in pairwise((Decimal(0), *levels)):
            shares = [min(bet, level) - min(bet, below) for bet in live]
            pots.append(sum(shares, Decimal(0)))
        pots[0] += sum(antes, Decimal(0))
        return tuple(pots)

    def play_recorded_action(self, turn: Turn) -> str:
        """Play the recorded action if it is legal, else check or fold; return the action."""
        if isinstance(turn, DiscardTurn):
            self._has_discarded = True
            return f"discard {self.record.discards[turn.player]}"
        verb, amount = self._pop_recorded_action(turn)
        if verb == "cbr" and self._state.can_complete_bet_or_raise_to(amount):
            self._state.complete_bet_or_raise_to(amount)
            return "raise" if turn.to_call else "bet"
        if verb == "cc":
            return self._call(turn)
        # After a divergence, the bet to which the player folded may not have been made.
        folds_as_recorded = verb == "f" and not self._has_diverged
        return self._check_or_fold(verb, folds=folds_as_recorded or bool(turn.to_call))

    def apply_decision(self, turn: Turn, action: str) -> str:
        """Apply an automatic action and return it. An illegal check becomes a fold."""
        if isinstance(turn, DiscardTurn):
            self._has_discarded = True  # the card does not affect later betting
            return "discard"
        verb, _ = self._pop_recorded_action(turn)
        return self._check_or_fold(verb, folds=action == "fold" or bool(turn.to_call))

    def _check_or_fold(self, recorded: str, *, folds: bool) -> str:
        played = "f" if folds else "cc"
        if played != recorded:
            self._has_diverged = True
        if folds:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")  # PokerKit warns if a check was available
                self._state.fold()
            return "fold"
        self._state.check_or_call()
        return "check"

    def _call(self, turn: BettingTurn) -> str:
        state = self._state
        player = turn.player
        before = state.bets[player]
        street = state.street_index
        state.check_or_call()
        if state.actor_index is not None and state.street_index == street:
            # After a short blind, top the call up to the full big blind.
            shortfall = _to_pokerkit(turn.to_call - (state.bets[player] - before))
            state.bets[player] += shortfall
            state.stacks[player] -= shortfall
            state.payoffs[player] -= shortfall
        return "call" if turn.to_call else "check"

    def _pop_recorded_action(self, turn: BettingTurn) -> tuple[str, int]:
        """Remove and return the player's next recorded action on this street, if any."""
        actions = self._recorded_actions.get((turn.player, self._state.street_index or 0))
        if not actions:
            return "", 0
        bet = actions.popleft()
        return bet.verb, _to_pokerkit(bet.amount)

    @property
    def street(self) -> str:
        """The name of the betting round."""
        index = self._state.street_index or 0
        has_board = any(street.board_dealing_count for street in self._state.streets)
        names = _BOARD_STREETS if has_board else _DRAW_STREETS
        return names[index]

    @property
    def board(self) -> str:
        """The community cards, with `??` for those missing from the record."""
        return "".join(repr(card) for cards in self._state.board_cards for card in cards)

    def is_in_hand(self, player: int) -> bool:
        """Return whether a player has not folded."""
        return bool(self._state.statuses[player])

    def _board(self, count: int) -> str:
        deals = len(self._state.board_cards)
        recorded = self.record.board[2 * deals :][: 2 * count]
        return recorded or _UNKNOWN * count


def _copy_containers(value: object) -> object:
    """Copy a mutable collection, and any lists in a list. Their items are immutable."""
    if isinstance(value, list) and value and isinstance(value[0], list):
        return [item.copy() for item in value]
    if isinstance(value, list | deque | set | dict):
        return value.copy()
    return value


def _to_pokerkit(amount: Decimal) -> int:
    """Cast an amount for PokerKit, which is typed for integers but accepts decimals."""
    return cast("int", amount)


@dataclass(frozen=True, slots=True)
class Deal:
    """A hand to play."""

    record: RecordedHand
    only_turn: Game | None = None
    """The hand as it stands at the only turn to play. By default the whole hand is played."""

    def start_game(self) -> Game:
        """Return the hand at its start, or at `only_turn`."""
        return self.only_turn.copy() if self.only_turn else Game(self.record)


Deals = list[list[Deal]]
"""The hands of each table, in order."""


def deal_shuffled(records: Sequence[RecordedHand], tables: int, rng: random.Random) -> Deals:
    """Assign hands to tables in random order, with Crazy Pineapple hands near the start."""
    pineapple = [record for record in records if record.variant == CRAZY_PINEAPPLE]
    others = [record for record in records if record.variant != CRAZY_PINEAPPLE]
    rng.shuffle(others)
    assignments = [others[table::tables] for table in range(tables)]
    for number, record in enumerate(pineapple):
        assignments[number % tables].insert(number % 2, record)
    return [[Deal(record) for record in hands] for hands in assignments if hands]


def deal_single_turns(records: Sequence[RecordedHand]) -> Deals:
    """Give every turn its own table, so that no earlier decision can affect it."""
    return [[Deal(record, game.copy())] for record in records for game in _replay(record)]


def deal_balanced(records: Sequence[RecordedHand], tables: int) -> Deals:
    """Assign all hands so that the tables finish at about the same time."""
    assignments: Deals = [[] for _ in range(min(tables, len(records)))]
    turns = [0] * len(assignments)
    lengths = [(count_turns(record), record) for record in records]
    for length, record in sorted(lengths, key=itemgetter(0), reverse=True):
        shortest = turns.index(min(turns))
        assignments[shortest].append(Deal(record))
        turns[shortest] += length
    return assignments


def count_turns(record: RecordedHand) -> int:
    """Replay a hand and return its number of turns. Simultaneous discards count as one."""
    return sum(1 for _ in _replay(record))


def _replay(record: RecordedHand) -> Iterator[Game]:
    """Play a hand as recorded, and yield the game before each turn."""
    game = Game(record)
    while turns := game.next_turns():
        yield game
        for turn in turns:
            game.play_recorded_action(turn)
