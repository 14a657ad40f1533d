"""The text of turn histories."""

from __future__ import annotations

import json
from io import StringIO
from pathlib import Path

import pytest
from rich.console import Console

from actors.audit.formatting import explained, format_turn
from actors.audit.stream import most_complete
from actors.cli.explain import print_turns
from statecharts.base.time import SECOND
from statecharts.model.context import Outage
from tests.support.histories import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    FREE_CHECK,
    NEW_SESSION,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)  # fmt: skip

NOTHING = "Nothing was decided for him:"
ACTED = TimedEvent("turn.acted", 60, DECISION_APPLIED)


def text(played: ShardDriver) -> str:
    """Return the last turn, as it is told."""
    return "\n".join(line.text for line in format_turn(most_complete(played.records)[-1]))


def answer(*events: TimedEvent) -> str:
    return text(play(*events)).splitlines()[-1]


# -- Why was I folded?


def test_a_return_after_the_grace_is_told_with_both_stamps() -> None:
    assert answer(*FOLDED) == (
        "Folded at 20:15:48.250: the grace was over. He had been away since 20:15:07.000 (the"
        " gateway's stamp; we heard it 40 ms later), and came back, for us, at 20:15:49.100, 850 ms"
        " after the deadline. The gateway stamped that word 20:15:48.100, before the deadline; what"
        " counts is when it reached the broker. We made the decision 3 ms after its deadline. The"
        " engine has played it (fold): it said so at 20:15:49.300."
    )


def test_every_entry_has_its_stamps_its_state_and_its_reason() -> None:
    lines = text(play(*FOLDED)).splitlines()
    assert lines[:3] == [
        "Turn h77-12 of hand h77, table t1, seat 4, player p9",
        lines[1],
        "known when the turn began: session s-31, live since 20:14:50.000",
    ]
    assert lines[1].startswith("2026-03-01, all times in UTC; policy adda52 (")
    lost = lines.index("   +6.790  player.disconnected: session s-31, ping-timeout")
    assert lines[lost + 1].strip() == (
        "/gateways/eu-1 said it 20:15:07.000, broker 20:15:07.040, ours 20:15:07.042; applied: who"
        " is connected counts at the turn end, not before, event g1-884"
    )
    buffer = lines.index("  +20.000  acting -> buffer, until 20:15:23.250 (3 s)")
    assert lines[buffer + 1].strip() == (
        "20:15:20.250, by deadline; noticed 3 ms late: I.ii.B, T7: the buffer stands before the"
        " disconnection grace"
    )


def test_a_decision_comes_with_the_sentence_of_the_policy() -> None:
    lines = text(play(*FOLDED)).splitlines()
    made = lines.index("  +48.000  DECISION: fold")
    assert lines[made + 1].strip() == (
        "rule grace-expired, point I.ii.B of the policy; due 20:15:48.250, made 3 ms late"
    )
    assert lines[made + 2].strip().startswith('"You were disconnected')


def test_its_page_shows_what_is_told() -> None:
    page = (Path(__file__).parents[3] / "deploy" / "explain.md").read_text("utf-8")
    assert text(play(*FOLDED[1:])) in page


def test_what_he_put_in_of_his_own_will_is_told_where_the_engine_tells_it() -> None:
    turn = {**TURN, "contributed_voluntarily": 0}
    assert "50 of his in the pot, 0 of it voluntarily, pots" in text(
        play(TimedEvent("turn.started", 0, turn))
    )


def test_a_check_is_told() -> None:
    assert answer(
        TimedEvent("turn.started", 0, FREE_CHECK),
        TimedEvent("player.disconnected", 5, SESSION, 5.04),
    ) == (
        "Checked at 20:15:20.000: he was away when his time was over, and a check was free. He had"
        " been away since 20:15:05.000 (the gateway's stamp; we heard it 40 ms later); no word of a"
        " return came before this was written. We made the decision 3 ms after its deadline."
    )


def test_who_was_away_before_his_turn_is_told_so() -> None:
    lost = TimedEvent("player.disconnected", -30, SESSION)
    assert "He had been away since 20:14:30.000, before his turn began, and came back" in answer(
        lost,
        TimedEvent("turn.started", 0, FREE_CHECK),
        TimedEvent("player.connected", 21, NEW_SESSION),
        ACTED,
    )
    assert "away since before his turn began, as the engine said" in answer(
        TimedEvent("turn.started", 0, {**FREE_CHECK, "connected": False})
    )


def test_who_was_connected_and_silent_is_told_so() -> None:
    silent = answer(
        TimedEvent("turn.started", 0, FREE_CHECK), TimedEvent("turn.acted", 21, DECISION_APPLIED)
    )
    assert "his time was over, and he had not acted. For us he was connected." in silent


def test_a_loss_that_was_heard_of_too_late_is_told() -> None:
    late = answer(
        TimedEvent("player.connected", -9, SESSION),
        TimedEvent("turn.started", 0, FREE_CHECK),
        TimedEvent("player.disconnected", 19, SESSION, 21.5),
        ACTED,
    )
    assert (
        "For us he was connected; the word that he was lost came 1500 ms after the deadline"
        " (the gateway's stamp: 20:15:19.000)." in late
    )


def test_who_was_back_in_the_grace_but_silent_is_told_so() -> None:
    back = answer(*FOLDED[:3], TimedEvent("player.connected", 30, NEW_SESSION))
    assert "For us he was back since 20:15:30.000." in back


def test_an_action_that_came_too_late_is_told() -> None:
    late = {**DECISION_APPLIED, "action": "call", "by": "player"}
    assert "with his own action (call): its word came 750 ms after the deadline." in answer(
        *FOLDED[:3], TimedEvent("turn.acted", 48, late, 49)
    )
    by_itself = {**DECISION_APPLIED, "by": "engine"}
    assert "The engine has closed the turn by itself (fold)" in answer(
        *FOLDED[:3], TimedEvent("turn.acted", 49, by_itself)
    )
    assert "The turn was over at 20:15:50.000: the hand is over" in answer(
        *FOLDED[:3], TimedEvent("hand.ended", 50, {"hand_id": "h77"}, subject="t1")
    )


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        (
            [TimedEvent("turn.acted", 3, {**DECISION_APPLIED, "action": "call", "by": "player"})],
            f"{NOTHING} he acted in time (call), at 20:15:03.000.",
        ),
        (
            [TimedEvent("turn.acted", 3, {**DECISION_APPLIED, "by": "engine"})],
            f"{NOTHING} the engine has closed the turn by itself (fold), at 20:15:03.000.",
        ),
        (
            [TimedEvent("turn.acted", 3, DECISION_APPLIED)],
            (
                f"{NOTHING} the engine says that it has played a decision (fold), but there was"
                " none; it closed the turn at 20:15:03.000."
            ),
        ),
        (
            [TimedEvent("seat.vacated", 3, {"player_id": "p9"})],
            f"{NOTHING} at 20:15:03.000, the player has left, his turn is off.",
        ),
    ],
)
def test_a_turn_without_a_decision_is_told(events: list[TimedEvent], expected: str) -> None:
    assert answer(TimedEvent("turn.started", 0, TURN), *events) == expected


def test_an_uncovered_turn_is_told_whether_announced_or_not() -> None:
    tournament = {**TURN, "format": "tournament"}
    first = TimedEvent("turn.started", 0, tournament)
    assert "the policy does not cover this format" in answer(first)
    second = TimedEvent("turn.started", 9, {**tournament, "turn_id": "h77-13"})
    assert "as was told before in this hand" in answer(first, second)


def test_an_interruption_is_told() -> None:
    played = ShardDriver().send(TimedEvent("turn.started", 0, FREE_CHECK))
    for shard in (played.shard, played.control):
        shard.apply_outage(Outage(START + 15 * SECOND, START + 40 * SECOND), START + 37 * SECOND)
    lines = text(played.finish()).splitlines()
    assert (
        "  +37.000  interruption: nothing could be heard from 20:15:15.000 to 20:15:40.000; the"
        " deadline moves to 20:15:40.000" in lines
    )
    assert lines[-1].endswith(
        "An interruption had moved his deadline to 20:15:40.000, which gave him more time."
    )


def test_entries_left_out_are_counted() -> None:
    lost = FOLDED[2]
    repeats = [TimedEvent(lost.name, 7, lost.data, 8 + n / 20, source="/g") for n in range(200)]
    assert "(146 more entries of the middle were counted and not kept)" in text(
        play(*FOLDED[:3], *repeats, *FOLDED[3:])
    )


def test_a_repeated_event_is_shown_as_ignored() -> None:
    lost = FOLDED[2]
    again = TimedEvent(lost.name, 7, lost.data, 9, id=lost.id, source=lost.source)
    assert "; ignored: a word as new or newer about that session is known already" in text(
        play(*FOLDED[:3], again)
    )


# -- What may be told


def test_no_card_is_told_but_the_one_that_goes_and_those_he_chose() -> None:
    chosen = [TimedEvent("card.chosen", at, {"hand_id": "h77", "card": card})
              for at, card in ((3, "As"), (4, "Kd"), (5, "Qh"))]  # fmt: skip
    told_ = text(play(TimedEvent("turn.started", 0, DISCARD), *chosen))
    assert "Discarded Kd at 20:15:10.000" in told_
    assert "he chose As" in told_
    assert "7c" not in told_
    assert "Qh" not in told_


def test_the_rightmost_card_is_told() -> None:
    assert answer(TimedEvent("turn.started", 0, DISCARD)).startswith(
        "Discarded 7c at 20:15:10.000: his time was over with no card chosen, so the rightmost went"
    )


STRANGE = "[red]x[/nosuch] \x1b[31m\u202e"


def test_what_others_have_named_acts_neither_on_the_terminal_nor_as_markup() -> None:
    player = {"player_id": STRANGE, "session_id": STRANGE}
    played = play(
        TimedEvent("turn.started", 0, {**TURN, **player, "turn_id": STRANGE, "variant": STRANGE}),
        TimedEvent(
            "player.disconnected", 3, {**player, "reason": STRANGE}, id=STRANGE, source=STRANGE
        ),
        TimedEvent("turn.started", 4, {**TURN, "policy": STRANGE, "turn_id": "other"}),
        TimedEvent("turn.acted", 70, {"hand_id": "h77", "turn_id": STRANGE, "action": STRANGE}),
    )
    out = StringIO()
    print_turns(most_complete(played.records), Console(file=out, highlight=False))
    assert "[red]x[/nosuch]" in out.getvalue()
    assert "\x1b" not in out.getvalue()
    assert "\u202e" not in out.getvalue()


# -- Which turns


def test_the_fuller_record_of_a_turn_is_taken_in_any_order() -> None:
    first, second = play(*FOLDED).records
    assert most_complete([first, second]) == most_complete([second, first]) == [second]


def test_json_has_the_answer_beside_the_record() -> None:
    record = play(*FOLDED).records[-1]
    told_ = json.loads(json.dumps(explained(record)))
    assert told_["timeline"] == record
    assert told_["answer"] == answer(*FOLDED)
