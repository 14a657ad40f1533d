"""A wrong clock, on a publisher or on the worker, does no lasting damage."""

import time
from itertools import permutations
from typing import Any

import pytest
from msgspec import structs

from actors.broker.clock import ClockStep, SystemClock
from actors.policy.scenarios import encode_event
from actors.shard.shard import Shard
from actors.worker.journal import Record
from actors.worker.options import Options
from actors.worker.processor import DeliveryProcessor
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.messages.payloads import EVENT_TYPES
from statecharts.model.clocks import MAX_CORRECTIONS
from tests.property.harness import END_OF_TIME, POLICIES, START, restore_from_snapshot
from tests.property.test_batches import LOG

FIELDS = {
    "to_call": 100, "contributed": 50, "pots": [450], "seconds": 7, "card": "As",
    "gateway": "/scenario", "ttl_seconds": 60,
}  # fmt: skip
"""The fields that any event type requires. Each type ignores those of the others."""


class Run:
    """A shard that is restored from a snapshot after every event. Times are in seconds."""

    def __init__(self) -> None:
        self.shard = Shard(POLICIES)
        self.outputs: list[Output] = []

    def send(self, name: str, dated: float, arrives: float, **data: Any) -> None:
        event = decode(encode_event("e", START + from_seconds(dated), name, FIELDS | data))
        result = self.shard.apply(event, START + from_seconds(arrives))
        assert result.rejection is None
        self.outputs += result.outputs
        self.shard = restore_from_snapshot(self.shard)

    def decisions(self) -> list[float]:
        outputs = self.outputs + self.shard.fire(END_OF_TIME)
        return [(item.at - START) / SECOND for item in outputs if isinstance(item, DecisionMade)]


@pytest.mark.parametrize("ahead", [5, 3600, 10**8])
@pytest.mark.parametrize("name", EVENT_TYPES)
def test_future_event_and_its_duplicates_equal_one_correct_event(name: str, ahead: int) -> None:
    results = []
    for dated, repeats in ((1, ()), (1 + ahead, (3, 10))):
        run = Run()
        run.send("player.connected", 0, 0)
        run.send(name, dated, 1)
        for later in ("table.resumed", "player.disconnected", "player.back"):
            run.send(later, 2, 2)
        run.send("player.connected", 2, 2, session_id="s2")
        run.send("turn.started", 2, 2, hand_id="h2")
        for arrives in repeats:
            run.send(name, dated, arrives)
        snapshot = run.shard.snapshot()
        seat, table = snapshot.seats["t1", 1], snapshot.tables["t1"]
        assert seat
        assert table
        state = structs.replace(seat.value)
        state.closed_turns = ()  # These and extensions are identified by their reported time.
        state.extensions = tuple(item._replace(timestamp=0) for item in state.extensions)
        shared = table.value._replace(corrections=()), snapshot.resets
        results.append((state, shared, run.decisions()))
    assert results[0] == results[1]


@pytest.mark.parametrize("ahead", [0.05, 0.995, 5, 3600])
@pytest.mark.parametrize(
    "pair",
    [
        *permutations(["player.disconnected", "player.connected"]),
        *permutations(["table.resumed", "table.paused"]),
        *permutations(["gateway.reset", "player.connected"]),
    ],
)
def test_fast_clock_keeps_the_order_of_a_batch(pair: tuple[str, str], ahead: float) -> None:
    def decisions(first: float, second: float) -> list[float]:
        run = Run()
        run.send(pair[0], first, 0)
        run.send(pair[1], second, 0)
        run.send("turn.started", first + 2, 2 + min(first, 0))
        return [at - min(first, 0) for at in run.decisions()]

    assert decisions(ahead, ahead + 0.01) == decisions(-1, -0.99)
    assert decisions(ahead + 0.02, ahead + 0.01) == decisions(-1, -1.01)


@pytest.mark.parametrize("ahead", [5, 3600])
def test_duplicates_are_ignored_after_their_corrections_are_evicted(ahead: int) -> None:
    run, count = Run(), 2 * MAX_CORRECTIONS
    for second in range(count):
        run.send(
            "player.disconnected" if second % 2 else "player.connected", second + ahead, second
        )
    for second in range(0, count, 2):
        run.send("player.connected", second + ahead, count)
    run.send("turn.started", count + ahead, count)
    table = run.shard.snapshot().tables["t1"]
    assert table
    assert len(table.value.corrections) == MAX_CORRECTIONS
    assert run.decisions() == [count + 38]


@pytest.mark.parametrize("dated", [1, 4.9, 5])
@pytest.mark.parametrize(
    ("future", "correct", "decided"),
    [
        ("table.paused", "table.resumed", 29),
        ("gateway.reset", "player.connected", 29),
        ("player.disconnected", "player.connected", 29),
        ("player.connected", "gateway.reset", 44),
    ],
)
def test_correct_event_overrides_future_event_in_the_same_batch(
    future: str, correct: str, decided: int, dated: float
) -> None:
    run = Run()
    for arrives in (5, 6):
        run.send(future, 3600, arrives)
        run.send(correct, dated, arrives)
    run.send("turn.started", 6, 6)
    assert run.decisions() == [decided]


def test_next_turn_but_not_a_duplicate_overrides_future_events() -> None:
    run = Run()
    run.send("player.connected", 4, 4)
    run.send("player.disconnected", 3600, 5.5)
    run.send("turn.started", 3600, 5.5)
    run.send("player.connected", 4, 5.5)
    run.send("turn.started", 5, 5.5, turn_id="next")
    assert run.decisions() == [43]


@pytest.mark.parametrize("remaining_error", [0, 5])
def test_turns_are_decided_after_a_clock_is_corrected(remaining_error: int) -> None:
    run = Run()
    run.send("turn.started", 3600, 0, connected=False)
    run.send("turn.started", 60 + remaining_error, 60, connected=False, turn_id="next")
    assert run.decisions() == [38, 98]


def test_system_clock_follows_steps_and_never_decreases(monkeypatch: pytest.MonkeyPatch) -> None:
    wall, monotonic = 100, 0
    monkeypatch.setattr(time, "time_ns", lambda: wall * 10**9)
    monkeypatch.setattr(time, "monotonic_ns", lambda: monotonic * 10**9)
    clock = SystemClock()
    for reading in [(101, 1, 101), (162, 2, 162), (167, 12, 171), (267, 112, 267)]:
        wall, monotonic, expected = reading
        assert clock.now() == expected * SECOND
    assert clock.steps == [(102 * SECOND, 60 * SECOND)]


@pytest.mark.parametrize("trusted", [False, True])
@pytest.mark.parametrize("size", [1, 10, 3600])
@pytest.mark.parametrize("at", [5, 21, 30], ids=["acting", "buffer", "grace"])
def test_forward_step_takes_no_time_from_the_player(at: int, size: int, trusted: bool) -> None:
    run, start, steps = Run(), START + at * SECOND, list[ClockStep]()
    run.send("turn.started", 0, 0, connected=False)
    run.shard.fire(start)
    record = Record(run.shard.snapshot(), last_heartbeat=start)
    options = Options(trust_broker_timestamps=trusted)
    processor = DeliveryProcessor(run.shard, options, LOG, Metrics(), record, start, steps)
    steps.append(ClockStep(start, size * SECOND))
    for arrival in (start, start + size * SECOND, start + size * SECOND):
        processor.detect_outage(arrival, arrival)
    assert bool(run.shard.outages) == (size > options.outage_threshold_seconds)
    assert run.decisions() == [38 + size]
