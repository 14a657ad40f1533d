"""Outputs carry the trace context of their turn, also after a restart."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from actors import policy as policies
from actors.shard.result import Disposition
from actors.shard.shard import Shard
from actors.worker.journal import Record
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.messages.traces import TraceContext
from statecharts.model.seat import Seat
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies
from tests.support.snapshots import dump, load

POLICIES = policies.load_bundled()
START = from_rfc3339("2026-03-01T12:00:00Z")
END_OF_TIME = 1 << 62
TURN_TRACE = "00-" + "a" * 32 + "-" + "1" * 16 + "-01"
DISCONNECT_TRACE = "00-" + "b" * 32 + "-" + "2" * 16 + "-01"
ACTION_TRACE = "00-" + "c" * 32 + "-" + "3" * 16 + "-00"

Restart = Callable[[Shard], Shard]


def unchanged(shard: Shard) -> Shard:
    return shard


def restarted(shard: Shard) -> Shard:
    """Return a shard restored from this one's JSON snapshot."""
    data = json.loads(json.dumps(dump(Record(shard.snapshot()))))
    other = Shard(POLICIES)
    other.restore(load(data, POLICIES.by_digest).changes)
    return other


class TraceDriver:
    """Sends traced events to a shard, calling `restart` between steps, and collects the outputs."""

    def __init__(self, restart: Restart = unchanged, available: Policies = POLICIES) -> None:
        self.shard = Shard(available)
        self.outputs: list[Output] = []
        self._restart = restart
        self._count = 0

    def send(
        self,
        seconds: float,
        name: str,
        data: dict[str, Any],
        traceparent: object = None,
        tracestate: object = None,
    ) -> Disposition:
        context = {"traceparent": traceparent, "tracestate": tracestate}
        self._count += 1
        at = START + round(seconds * SECOND)
        event = {
            "specversion": "1.0", "id": f"{self._count}", "source": "/engine",
            "type": f"seatwarden.{name}.v1", "time": to_rfc3339(at), "subject": "t1/1",
            "data": data, **{key: value for key, value in context.items() if value is not None},
        }  # fmt: skip
        self.shard = self._restart(self.shard)
        self.outputs += self.shard.fire(at).outputs
        self.shard = self._restart(self.shard)
        result = self.shard.apply(decode(json.dumps(event).encode()), at)
        self.outputs += result.outputs
        self.shard = self._restart(self.shard)
        return result.disposition

    def start_turn(
        self, seconds: float, turn_id: str = "u1", traceparent: object = None, state: object = None
    ) -> Disposition:
        data = {
            "hand_id": "h1", "turn_id": turn_id, "player_id": "p1", "turn_seconds": 20,
            "format": "cash", "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100,
        }  # fmt: skip
        return self.send(seconds, "turn.started", data, traceparent, state)

    def disconnect(
        self, seconds: float, traceparent: object = None, state: object = None
    ) -> Disposition:
        data = {"player_id": "p1", "session_id": "s1"}
        return self.send(seconds, "player.disconnected", data, traceparent, state)

    def finish(self) -> list[Output]:
        self.outputs += self.shard.fire(END_OF_TIME).outputs
        return self.outputs

    @property
    def seat(self) -> Seat:
        [entry] = self.shard.snapshot().seats.values()
        assert entry is not None
        return entry.value


def run_folded_turn(restart: Restart, state: str = "a=1") -> TraceDriver:
    """Run a turn whose start, disconnect and closing action each have their own trace."""
    driver = TraceDriver(restart)
    driver.start_turn(0, traceparent=TURN_TRACE, state=state)
    driver.disconnect(5, traceparent=DISCONNECT_TRACE)
    driver.send(
        40,
        "turn.acted",
        {"hand_id": "h1", "turn_id": "u1", "by": "decision"},
        traceparent=ACTION_TRACE,
    )
    driver.finish()
    return driver


def test_outputs_carry_the_turn_trace_unchanged() -> None:
    outputs = run_folded_turn(unchanged).outputs
    assert any(isinstance(output, DecisionMade) for output in outputs)
    events = [json.loads(output.encode()) for output in outputs]
    assert {(item["traceparent"], item["tracestate"]) for item in events} == {(TURN_TRACE, "a=1")}


def test_restarts_do_not_change_outputs() -> None:
    assert [output.encode() for output in run_folded_turn(restarted).outputs] == [
        output.encode() for output in run_folded_turn(unchanged).outputs
    ]


def test_untraced_events_give_untraced_outputs() -> None:
    driver = TraceDriver(restarted)
    driver.start_turn(0)
    driver.disconnect(5)
    for output in driver.finish():
        assert output.trace is None
        assert not {"traceparent", "tracestate"} & json.loads(output.encode()).keys()


def test_tracing_changes_only_trace_attributes() -> None:
    def without_trace(output: Output) -> dict[str, Any]:
        event = output.cloudevent()
        return {key: event[key] for key in event.keys() - {"traceparent", "tracestate"}}

    untraced = TraceDriver()
    untraced.start_turn(0)
    untraced.disconnect(5)
    untraced.send(40, "turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "decision"})
    assert [*map(without_trace, run_folded_turn(unchanged).outputs)] == [
        *map(without_trace, untraced.finish())
    ]


@pytest.mark.parametrize("header", ["nonsense", TURN_TRACE.upper(), 7, None, {"a": 1}])
def test_invalid_trace_context_is_ignored(header: object) -> None:
    driver = TraceDriver()
    assert driver.start_turn(0, traceparent=header) is Disposition.APPLIED
    assert driver.disconnect(5, traceparent=header, state=header) is Disposition.APPLIED
    assert {output.trace for output in driver.finish()} == {None}


def test_duplicate_in_another_trace_is_ignored() -> None:
    driver = TraceDriver()
    driver.start_turn(0, traceparent=TURN_TRACE)
    driver.disconnect(0, traceparent=DISCONNECT_TRACE)
    seat = driver.seat
    assert driver.start_turn(0, traceparent=ACTION_TRACE) is Disposition.IGNORED
    assert driver.disconnect(0, traceparent=ACTION_TRACE) is Disposition.IGNORED
    assert driver.disconnect(0) is Disposition.IGNORED
    assert driver.seat == seat


def test_superseding_turn_does_not_inherit_trace() -> None:
    driver = TraceDriver()
    driver.start_turn(0, "u1", traceparent=TURN_TRACE)
    driver.start_turn(3, "u2")
    assert driver.seat.turn is not None
    assert driver.seat.turn.trace is None
    traced = [
        (output.turn_id, bool(output.trace))
        for output in driver.outputs
        if isinstance(output, SeatChanged)
    ]
    assert traced == [("u1", True), ("u1", True), ("u2", False)]


def test_superseding_turn_uses_its_own_trace() -> None:
    driver = TraceDriver()
    driver.start_turn(0, "u1", traceparent=TURN_TRACE)
    driver.start_turn(3, "u2", traceparent=DISCONNECT_TRACE)
    parents = [output.trace.parent for output in driver.outputs if output.trace]
    assert parents == [TURN_TRACE, TURN_TRACE, DISCONNECT_TRACE]
    assert driver.seat.turn is not None
    assert driver.seat.turn.trace == driver.outputs[-1].trace


def test_refusal_and_uncovered_notices_use_event_trace() -> None:
    driver = TraceDriver()
    data = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1", "turn_seconds": 20}
    betting = {"to_call": 1, "contributed": 0, "pots": [1], "big_blind": 1}
    tournament = {**data, "format": "tournament", **betting}
    driver.send(0, "turn.started", tournament, traceparent=TURN_TRACE)
    empty = {**data, "turn_id": "u2", "format": "cash", **betting, "stack": 0}
    assert (
        driver.send(1, "turn.started", empty, traceparent=DISCONNECT_TRACE) is Disposition.REFUSED
    )
    uncovered, refusal = driver.outputs
    assert uncovered.trace == TraceContext(TURN_TRACE)
    assert refusal.trace == TraceContext(DISCONNECT_TRACE)


def test_outage_uses_turn_trace() -> None:
    driver = TraceDriver()
    driver.start_turn(0, traceparent=TURN_TRACE)
    moved = driver.shard.apply_outage(
        Outage(START, START + 30 * SECOND), START + 27 * SECOND
    ).outputs
    [output] = moved
    assert output.trace == TraceContext(TURN_TRACE)
