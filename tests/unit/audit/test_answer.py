"""What an answer must not say: another policy's text, half of why, or names that nobody knows."""

from __future__ import annotations

import re

import pytest

from actors import policy as policies
from actors.audit.answer import reason
from actors.audit.formatting import format_turn
from actors.audit.stream import most_complete
from actors.shard.shard import Shard
from statecharts.base.digests import digest64
from statecharts.chart import TABLE
from statecharts.policies.policy import Policies
from tests.support.histories import (
    DECISION_APPLIED,
    FOLDED,
    FREE_CHECK,
    NEW_SESSION,
    SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)

CITED = re.compile(r"\bI\.i|\b[TD]\d|\breading \d|\bours: ")
HOUSE = """
name: night
grace: [{seconds: 25}]
free_check: after_grace
storm: {share: 0.5, within_seconds: 10, at_least_players: 2, hold_seconds: 30}
"""


def house(*events: TimedEvent, policy: str = HOUSE) -> ShardDriver:
    """Play events under a policy of an operator's own."""
    own = policies.parse(policy, "night.yaml")
    known = Policies({own.name: own}, own.name)
    return ShardDriver(Shard(known, record_histories=True), Shard(known)).send(*events).finish()


def text(played: ShardDriver, table: str = "t1") -> list[str]:
    """Return the lines of the last turn at a table."""
    found = [one for one in most_complete(played.records) if one["data"]["table_id"] == table]
    return [line.text for line in format_turn(found[-1])]


# -- Whose text it is


def test_the_published_text_is_cited_for_its_own_policy_alone() -> None:
    assert CITED.search("\n".join(text(play(*FOLDED))))
    lines = text(house(*FOLDED))
    assert any("policy night (" in line for line in lines)
    assert any(": the buffer stands before the disconnection grace" in line for line in lines)
    assert not CITED.search("\n".join(lines))


@pytest.mark.parametrize("why", sorted({line.description for line in TABLE}))
def test_each_reason_of_the_table_holds_without_its_citation(why: str) -> None:
    assert not CITED.search(reason(why, "night"))
    assert reason(why, "night") in why
    assert reason(why, policies.DEFAULT) == why


# -- A storm


OTHERS = {"player_id": "p2", "session_id": "s-2"}
STORM = (
    TimedEvent("turn.started", 0, TURN),
    TimedEvent("turn.started", 0, {**TURN, "turn_id": "o", "player_id": "p2"}, subject="t2/5"),
    TimedEvent("player.disconnected", 18, OTHERS, subject="t2/5"),
    TimedEvent("player.disconnected", 18.5, SESSION),
)


def test_a_hold_and_the_true_end_of_the_grace_are_told() -> None:
    # Without a storm the grace is over at 20:15:48; one at 20:15:18.500 holds until 20:15:48.500.
    answer = text(house(*STORM))[-1]
    assert answer.startswith(
        "Folded at 20:15:48.500: the grace was over. The grace itself was over at 20:15:48.000;"
        " many players had been lost at once (a storm), so the decision was held for 500 ms more,"
        " until 20:15:48.500. He had been away since 20:15:18.500"
    )


def test_who_had_no_grace_and_was_held_is_not_told_of_a_grace() -> None:
    no_grace = HOUSE.replace("grace: [{seconds: 25}]", "grace: []").replace("after_grace", "never")
    no_grace = "\n".join(line for line in no_grace.splitlines() if "free_check" not in line)
    answer = text(house(*STORM, policy=no_grace))[-1]
    assert answer.startswith(
        "Folded at 20:15:48.500: he was still away when it was held no longer. His time was over at"
        " 20:15:20.000; many players had been lost at once (a storm), so the decision was held for"
        " 28.5 s more, until 20:15:48.500."
    )


def test_who_acts_while_it_is_held_is_told_that_it_was() -> None:
    acted = TimedEvent("turn.acted", 48.2, {**DECISION_APPLIED, "action": "call", "by": "player"})
    answer = text(house(*STORM, acted))[-1]
    assert (
        "he acted in time (call), at 20:15:48.200. The grace itself was over at 20:15:48.000;"
        in answer
    )


# -- Another connection of his


OPENED = TimedEvent("player.connected", -2, NEW_SESSION)
FIRST = TimedEvent("player.connected", -9, SESSION)
LOST = TimedEvent("player.disconnected", 0.6, SESSION, 0.64)
BEGUN = TimedEvent("turn.started", 0, FREE_CHECK)


def test_another_connection_that_was_never_reported_closed_is_told() -> None:
    again = TimedEvent("player.connected", 5, NEW_SESSION)
    answer = text(play(FIRST, OPENED, BEGUN, LOST, again))[-1]
    assert (
        "For us he was connected: the word that his session s-31 was lost came at 20:15:00.640"
        " (the gateway's stamp: 20:15:00.600), but another connection of his (session s-32, open"
        " since 20:14:58.000) was never reported closed." in answer
    )


def test_a_connection_that_no_word_of_the_turn_names_is_told_by_its_digest() -> None:
    lines = text(play(FIRST, OPENED, BEGUN, LOST))
    digest = f"{digest64('s-32'):016x}"[:8]
    assert f"(session #{digest}, open since 20:14:58.000) was never reported closed" in lines[-1]
    assert f"known when the turn began: session #{digest}, live since 20:14:58.000" in lines
    [how] = [line for line in lines if "b2sum" in line]
    assert "`printf %s ID | b2sum -l 64`" in how
    assert not any("b2sum" in line for line in text(play(FIRST, BEGUN, LOST)))


def test_a_connection_that_was_reported_closed_too_late_is_told_as_that() -> None:
    late = TimedEvent("player.disconnected", 20.5, NEW_SESSION, 21)
    closed = TimedEvent("turn.acted", 22, DECISION_APPLIED)
    answer = text(play(FIRST, OPENED, BEGUN, LOST, late, closed))[-1]
    assert "(session s-32, open since 20:14:58.000) was reported closed only later" in answer
    assert "the word that he was lost came 1 s after the deadline" in answer


def test_several_connections_are_all_named() -> None:
    third = TimedEvent("player.connected", 3, {**SESSION, "session_id": "s-33"})
    answer = text(play(FIRST, OPENED, BEGUN, third, LOST))[-1]
    assert "but 2 other connections of his (session #" in answer
    assert "; session s-33, open since 20:15:03.000) were never reported closed" in answer


def test_one_lost_before_the_turn_is_told_if_the_other_is_older() -> None:
    before = TimedEvent("player.disconnected", -1, SESSION)
    answer = text(play(FIRST, OPENED, before, BEGUN))[-1]
    assert " was lost at 20:14:59.000, before his turn began, but another connection" in answer
    back = TimedEvent("player.connected", -0.5, NEW_SESSION)
    assert "For us he was connected. We" in text(play(FIRST, before, back, BEGUN))[-1]


def test_who_may_have_been_of_a_gateway_that_was_reset_is_not_named() -> None:
    first = TimedEvent("player.connected", -9, SESSION, source="/gateways/a")
    opened = TimedEvent("player.connected", -2, NEW_SESSION, source="/gateways/b")
    one = TimedEvent("player.connected", 1, {**SESSION, "session_id": "s-33"}, source="/gateways/c")
    reset = TimedEvent("gateway.reset", 2, {"gateway": "/gateways/b"}, subject="")
    lost = TimedEvent(
        "player.disconnected", 4, {**SESSION, "session_id": "s-33"}, source="/gateways/c"
    )
    answer = text(play(first, opened, BEGUN, one, reset, lost))[-1]
    assert "but another connection of his was open." in answer
    elsewhere = TimedEvent("gateway.reset", 2, {"gateway": "/gateways/d"}, subject="")
    answer = text(play(opened, BEGUN, one, elsewhere, lost))[-1]
    assert "open since 20:14:58.000) was never reported closed" in answer


def test_all_others_are_closed_by_a_word_that_says_so() -> None:
    sole = TimedEvent("player.connected", 1, {**NEW_SESSION, "session_id": "s-40", "sole": True})
    more = TimedEvent("player.connected", 2, {**NEW_SESSION, "session_id": "s-41"})
    lost = TimedEvent("player.disconnected", 3, {**NEW_SESSION, "session_id": "s-41"})
    answer = text(play(FIRST, OPENED, BEGUN, sole, more, lost))[-1]
    assert "another connection of his (session s-40, open since 20:15:01.000) was never" in answer


# -- Words and numbers


@pytest.mark.parametrize(("to_call", "became"), [(100, "folded"), (0, "checked")])
def test_the_player_is_told_what_was_done_not_what_may_be(to_call: int, became: str) -> None:
    lines = text(play(TimedEvent("turn.started", 0, {**TURN, "to_call": to_call})))
    [sentence] = [line for line in lines if line.strip().startswith('"')]
    assert sentence.endswith(f'you were {became}."')
    assert "a check where it was free, else a fold" not in sentence


def test_what_was_said_of_an_away_status_is_told_as_it_was_done() -> None:
    away = TimedEvent("player.away", -1, {"player_id": "p9"})
    rule = "\naway_status: check_else_fold\n"
    lines = text(house(away, TimedEvent("turn.started", 0, FREE_CHECK), policy=HOUSE + rule))
    assert any("you checked automatically" in one for one in lines)


def test_stamps_have_three_digits_and_no_span_is_of_0_ms() -> None:
    begun = TimedEvent("turn.started", 0.000251, FREE_CHECK)
    lost = TimedEvent("player.disconnected", 5.0002505, SESSION, 5.0007)
    back = TimedEvent("player.connected", 20.0003, NEW_SESSION, 20.0004)
    told_ = "\n".join(text(play(begun, lost, back, TimedEvent("turn.acted", 22, DECISION_APPLIED))))
    assert not re.search(r"\d\d:\d\d:\d\d\.\d{4}", told_)
    assert " 0 ms" not in told_
    assert "(the gateway's stamp; we heard it at once)" in told_
    assert "20:15:20.000, less than 1 ms after the deadline" in told_
