"""Outputs stand in the trace of what they come of, also after a wait, and after a restart."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from actors import policy as policies
from actors.shard import snapshots as pictures
from actors.shard.shard import Shard, Verdict
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.messages.traces import TraceContext
from statecharts.model.context import Outage
from statecharts.model.seat import Seat
from statecharts.policies.policy import Policies, Policy

KNOWN = policies.load_bundled()
BEGAN = from_rfc3339("2026-03-01T12:00:00Z")
FOR_EVER = 1 << 62
START = "00-" + "a" * 32 + "-" + "1" * 16 + "-01"
LOSS = "00-" + "b" * 32 + "-" + "2" * 16 + "-01"
ACTED = "00-" + "c" * 32 + "-" + "3" * 16 + "-00"

Restart = Callable[[Shard], Shard]


def unchanged(shard: Shard) -> Shard:
    return shard


def restarted(shard: Shard) -> Shard:
    """A shard of another worker, who has nothing but the journal's JSON."""
    plain = json.loads(json.dumps(pictures.dump(shard.snapshot())))
    other = Shard(KNOWN)
    other.restore(pictures.load(plain, KNOWN.by_digest))
    return other


class Played:
    """A shard, and what it has published."""

    def __init__(self, restart: Restart = unchanged, known: Policies = KNOWN) -> None:
        self.shard = Shard(known)
        self.told: list[Output] = []
        self._restart = restart
        self._count = 0

    def tell(
        self,
        seconds: float,
        name: str,
        data: dict[str, Any],
        traceparent: object = None,
        tracestate: object = None,
    ) -> Verdict:
        within = {"traceparent": traceparent, "tracestate": tracestate}
        self._count += 1
        at = BEGAN + round(seconds * SECOND)
        event = {
            "specversion": "1.0", "id": f"{self._count}", "source": "/engine",
            "type": f"seatwarden.{name}.v1", "time": to_rfc3339(at), "subject": "t1/1",
            "data": data, **{key: value for key, value in within.items() if value is not None},
        }  # fmt: skip
        self.shard = self._restart(self.shard)
        self.told += self.shard.fire(at)
        self.shard = self._restart(self.shard)
        applied = self.shard.apply(decode(json.dumps(event).encode()), at)
        self.told += applied.outputs
        self.shard = self._restart(self.shard)
        return applied.verdict

    def turn(
        self, seconds: float, turn_id: str = "u1", traceparent: object = None, state: object = None
    ) -> Verdict:
        data = {
            "hand_id": "h1", "turn_id": turn_id, "player_id": "p1", "turn_seconds": 20,
            "format": "cash", "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100,
        }  # fmt: skip
        return self.tell(seconds, "turn.started", data, traceparent, state)

    def lose(self, seconds: float, traceparent: object = None, state: object = None) -> Verdict:
        data = {"player_id": "p1", "session_id": "s1"}
        return self.tell(seconds, "player.disconnected", data, traceparent, state)

    def finish(self) -> list[Output]:
        self.told += self.shard.fire(FOR_EVER)
        assert self.shard.internal_errors == []
        return self.told

    @property
    def seat(self) -> Seat:
        [known] = self.shard.snapshot().seats.values()
        assert known is not None
        return known.value


def whole(restart: Restart, state: str = "a=1") -> Played:
    """A turn in one trace, its loss in another, folded after the grace, closed in a third."""
    played = Played(restart)
    played.turn(0, traceparent=START, state=state)
    played.lose(5, traceparent=LOSS)
    played.tell(
        40, "turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"}, traceparent=ACTED
    )
    played.finish()
    return played


def test_a_decision_goes_on_in_the_trace_of_its_turn() -> None:
    told = whole(unchanged).told
    [decision] = [one for one in told if isinstance(one, DecisionMade)]
    assert decision.trace == TraceContext(START, "a=1").with_span(decision.id()[:16])
    event = json.loads(decision.encode())
    assert event["traceparent"] == f"00-{'a' * 32}-{decision.id()[:16]}-01"
    assert event["tracestate"] == "a=1"
    changes = [one for one in told if isinstance(one, SeatChanged)]
    traced = [(one.to, one.trace.trace_id[0]) for one in changes if one.trace]
    assert traced == [
        ("acting", "a"), ("buffer", "a"), ("disconnection_grace", "a"), ("auto_action", "a"),
        ("idle", "c"),
    ]  # fmt: skip
    assert changes[-2].trace == decision.trace, "one step, one span"
    assert len({one.trace.span_id for one in changes if one.trace}) == len(changes)
    assert changes[-1].trace is not None
    assert not changes[-1].trace.is_sampled, "as its sender has said"


def test_the_seat_keeps_the_span_of_the_start_and_the_loss() -> None:
    played = Played()
    played.turn(0, traceparent=START)
    played.lose(5, traceparent=LOSS)
    [begun] = [one for one in played.told if isinstance(one, SeatChanged)]
    assert played.seat.turn is not None
    assert played.seat.turn.trace == begun.trace
    assert [one.trace for one in played.seat.sessions] == [LOSS]


def test_after_any_restart_the_bytes_are_the_same() -> None:
    assert [one.encode() for one in whole(restarted).told] == [
        one.encode() for one in whole(unchanged).told
    ]


def test_without_a_trace_nothing_is_said_of_one() -> None:
    played = Played(restarted)
    played.turn(0)
    played.lose(5)
    for output in played.finish():
        assert output.trace is None
        assert not {"traceparent", "tracestate"} & json.loads(output.encode()).keys()


def test_traces_change_nothing_else() -> None:
    def without(output: Output) -> dict[str, Any]:
        event = output.cloudevent()
        return {key: event[key] for key in event.keys() - {"traceparent", "tracestate"}}

    untraced = Played()
    untraced.turn(0)
    untraced.lose(5)
    untraced.tell(40, "turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"})
    assert [*map(without, whole(unchanged).told)] == [*map(without, untraced.finish())]


@pytest.mark.parametrize("told", ["nonsense", START.upper(), 7, None, {"a": 1}])
def test_what_is_no_trace_refuses_nothing(told: object) -> None:
    played = Played()
    assert played.turn(0, traceparent=told) is Verdict.APPLIED
    assert played.lose(5, traceparent=told, state=told) is Verdict.APPLIED
    assert {one.trace for one in played.finish()} == {None}


def test_a_repeated_word_in_another_trace_is_a_repeated_word() -> None:
    played = Played()
    played.turn(0, traceparent=START)
    played.lose(0, traceparent=LOSS)
    seat = played.seat
    assert played.turn(0, traceparent=ACTED) is Verdict.IGNORED
    assert played.lose(0, traceparent=ACTED) is Verdict.IGNORED
    assert played.lose(0) is Verdict.IGNORED
    assert played.seat == seat


def test_an_event_without_a_trace_goes_on_in_that_of_its_turn() -> None:
    played = Played()
    played.turn(0, traceparent=START)
    played.tell(3, "turn.acted", {"hand_id": "h1", "turn_id": "u1"})
    assert [one.trace.trace_id[0] for one in played.told if one.trace] == ["a", "a"]


def test_a_turn_without_a_trace_that_cuts_one_off_is_not_of_its_trace() -> None:
    played = Played()
    played.turn(0, "u1", traceparent=START)
    played.turn(3, "u2")
    assert played.seat.turn is not None
    assert played.seat.turn.trace is None
    traced = [(one.turn_id, bool(one.trace)) for one in played.told if isinstance(one, SeatChanged)]
    assert traced == [("u1", True), ("u1", True), ("u2", False)]


def test_a_turn_in_another_trace_that_cuts_one_off_has_said_so() -> None:
    played = Played()
    played.turn(0, "u1", traceparent=START)
    played.turn(3, "u2", traceparent=LOSS)
    assert [one.trace.trace_id[0] for one in played.told if one.trace] == ["a", "b", "b"]
    assert played.seat.turn is not None
    assert played.seat.turn.trace == played.told[-1].trace


def test_a_loss_that_was_made_good_is_not_remembered() -> None:
    played = Played()
    played.turn(0)
    played.lose(5, traceparent=LOSS)
    data = {"player_id": "p1", "session_id": "s1"}
    played.tell(6, "player.connected", data, traceparent=ACTED)
    assert [one.trace for one in played.seat.sessions] == [None]


def test_a_refusal_and_an_uncovered_turn_are_told_in_their_trace() -> None:
    played = Played()
    data = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1", "turn_seconds": 20}
    betting = {"to_call": 1, "contributed": 0, "pots": [1], "big_blind": 1}
    tournament = {**data, "format": "tournament", **betting}
    played.tell(0, "turn.started", tournament, traceparent=START)
    empty = {**data, "turn_id": "u2", "format": "cash", **betting, "stack": 0}
    assert played.tell(1, "turn.started", empty, traceparent=LOSS) is Verdict.REJECTED
    uncovered, refusal = played.told
    assert uncovered.trace == TraceContext(START).with_span(uncovered.span_id)
    assert refusal.trace == TraceContext(LOSS).with_span(refusal.span_id)


def test_a_storm_is_told_in_the_trace_of_the_loss_that_made_it() -> None:
    storm = {"at_least_players": 1, "share": 0.1, "hold_seconds": 0}
    policy = Policy.model_validate({"name": "stormy", "grace": [{"seconds": 15}], "storm": storm})
    played = Played(known=Policies({"stormy": policy}, "stormy"))
    played.turn(0)
    played.lose(5, traceparent=LOSS)
    told = [one for one in played.told if one.name == "connection.storm"]
    assert told
    for one in told:
        assert one.trace == TraceContext(LOSS).with_span(one.span_id)


def test_an_interruption_is_told_in_the_trace_of_the_turn() -> None:
    played = Played()
    played.turn(0, traceparent=START)
    moved = played.shard.apply_outage(Outage(BEGAN, BEGAN + 30 * SECOND), BEGAN + 27 * SECOND)
    [one] = moved
    assert one.trace == TraceContext(START).with_span(one.span_id)
