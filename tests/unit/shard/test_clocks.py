"""A wrong clock on a publisher does no lasting damage, and queue order decides who was in time."""

from itertools import permutations
from typing import Any

import pytest

from actors.policy.scenarios import START, encode_event
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.snapshots import restore_copy
from tests.support.timelines import POLICIES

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

    def send(
        self, name: str, dated: float, arrives: float, *, tick: bool = True, **data: Any
    ) -> None:
        event = decode(encode_event("e", START + from_seconds(dated), name, FIELDS | data))
        if tick:
            self.outputs += self.shard.fire(START + from_seconds(arrives)).outputs
        result = self.shard.apply(event, START + from_seconds(arrives))
        assert result.refusal is None
        self.outputs += result.outputs
        self.shard = restore_copy(self.shard)

    def decisions(self) -> list[float]:
        outputs = self.outputs + self.shard.fire(1 << 62).outputs
        return [(item.at - START) / SECOND for item in outputs if isinstance(item, DecisionMade)]


@pytest.mark.parametrize("ahead", [5, 3600, 10**8])
@pytest.mark.parametrize("name", EVENT_TYPES)
def test_future_event_and_its_duplicates_equal_one_correct_event(name: str, ahead: int) -> None:
    results = []
    for dated, repeats in ((1, ()), (1 + ahead, (3, 10))):
        run = Run()
        run.send("player.connected", 0, 0)
        run.send(name, dated, 1)
        for later in ("table.resumed", "player.disconnected"):
            run.send(later, 2, 2)
        run.send("player.connected", 2, 2, session_id="s2")
        run.send("turn.started", 2, 2, hand_id="h2")
        for arrives in repeats:
            run.send(name, dated, arrives)
        results.append(run.decisions())
    assert results[0] == results[1] == [25]


@pytest.mark.parametrize("ahead", [0.05, 5, 3600])
@pytest.mark.parametrize(
    "pair",
    [
        *permutations(["player.disconnected", "player.connected"]),
        *permutations(["table.resumed", "table.paused"]),
        *permutations(["gateway.reset", "player.connected"]),
    ],
)
def test_fast_clock_keeps_the_order_of_events(pair: tuple[str, str], ahead: float) -> None:
    def decisions(skew: float) -> list[float]:
        run = Run()
        for name, at in (*zip(pair, (0, 0.01), strict=True), ("turn.started", 2)):
            run.send(name, at + skew, at)
        return run.decisions()

    assert decisions(ahead) == decisions(0)


@pytest.mark.parametrize("dated", [1, 4.9, 5])
def test_future_pause_does_not_hide_a_correct_resume(dated: float) -> None:
    run = Run()
    for arrives in (5, 6):
        run.send("table.paused", 3600, arrives)
        run.send("table.resumed", dated, arrives)
    run.send("turn.started", 6, 6)
    assert run.decisions() == [29]


@pytest.mark.parametrize("second_date", [-1, 60, 65])
def test_turns_are_decided_after_a_clock_is_corrected(second_date: int) -> None:
    run = Run()
    run.send("turn.started", 3600, 0, connected=False)
    run.send("turn.started", second_date, 60, connected=False, turn_id="next")
    assert run.decisions() == [38, 98 if second_date > 0 else 96]


@pytest.mark.parametrize(
    ("engine_ahead", "dated", "decided"), [(0, 21, 23), (0, 25, 38), (1.5, 21, 38)]
)
def test_disconnect_in_the_buffer_counts_unless_it_is_provably_late(
    engine_ahead: float, dated: float, decided: int
) -> None:
    run = Run()
    run.send("turn.started", engine_ahead, 0)
    run.send("player.disconnected", dated, 22)
    assert run.decisions() == [decided]


@pytest.mark.parametrize(
    ("name", "data", "decided"),
    [
        ("turn.acted", {}, []),
        ("turn.extended", {}, [45]),
        ("player.connected", {"session_id": "s2"}, [38]),  # too late to remove the grace period
    ],
)
def test_event_ahead_of_a_delayed_tick_is_in_time(
    name: str, data: dict[str, Any], decided: list[int]
) -> None:
    run = Run()
    run.send("turn.started", 0, 0, connected=False)
    run.send(name, 21, 100, tick=False, **data)
    assert run.decisions() == decided


@pytest.mark.parametrize(("dated", "decided"), [(10.5, 33.5), (-60, 32)])
def test_backlog_does_not_delay_the_start_of_a_turn(dated: float, decided: float) -> None:
    run = Run()
    run.send("player.connected", 10, 10)
    run.send("turn.started", dated, 100, tick=False)
    assert run.decisions() == [decided]


def test_disconnect_after_the_turn_earns_nothing_by_overtaking_the_tick() -> None:
    run = Run()
    run.send("turn.started", 0, 0)
    run.send("player.disconnected", 21, 100, tick=False)
    assert run.decisions() == [23]


def test_reset_that_waits_in_a_backlog_still_stops_the_clock() -> None:
    run = Run()
    run.send("player.connected", 0, 0)
    run.send("turn.started", 0, 0, policy="gridpoker", format="tournament")
    run.send("gateway.reset", 17, 25, tick=False)
    assert run.decisions() == [35]
