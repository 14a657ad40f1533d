"""Comparisons of an engine's own timeouts with the policy."""

from itertools import product
from typing import Any

import pytest

from actors import policy as policies
from actors.contract.audit import ComparisonResult
from actors.timeline.shadow import Comparison
from actors.worker.journal.records import policies_in_use
from statecharts.base.time import from_seconds, to_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output
from tests.support.recorded import RecordedShard
from tests.support.snapshots import round_trip
from tests.support.workers import START, TURN, encode_event

POLICIES = policies.load_bundled()
TimedEvent = tuple[float, str, dict[str, Any]]
"""The time in seconds after `START`, the type and the data."""
CONNECTED: TimedEvent = (-1, "player.connected", {"player_id": "p1", "session_id": "s1"})
LOST: TimedEvent = (5, "player.disconnected", CONNECTED[2])


def started(at: float = 0, turn: str = "u1", **changes: Any) -> TimedEvent:
    data = {**TURN, "turn_id": turn, "turn_seconds": 10, "shadow": True}
    return at, "turn.started", {**data, **changes}


def timed_out(at: float, turn: str = "u1", action: str | None = "fold") -> TimedEvent:
    return at, "turn.acted", {"hand_id": "h1", "turn_id": turn, "action": action, "by": "engine"}


def back(at: float, player: str = "p1") -> TimedEvent:
    return at, "player.connected", {"player_id": player, "session_id": "s2"}


class Run:
    """A shard that has applied these events in order of time, and fired all its deadlines."""

    def __init__(self, *events: TimedEvent) -> None:
        self.shard = RecordedShard(POLICIES, all_turns=False)
        outputs: list[Output] = []
        for number, (seconds, name, data) in enumerate(sorted(events, key=lambda item: item[0])):
            at, subject = START + from_seconds(seconds), "t1" if "table" in name else "t1/1"
            outputs += self.shard.fire(at).outputs
            event = decode(encode_event(name, f"e{number}", data, subject, at))
            outputs += self.shard.apply(event, at).outputs
        outputs += self.shard.fire(START + from_seconds(3600)).outputs
        self.decisions = [item for item in outputs if isinstance(item, DecisionMade)]
        self.records = [
            item.as_json() for item in self.shard.records if isinstance(item, Comparison)
        ]
        self.latest = {record["data"]["turn_id"]: record["data"] for record in self.records}


@pytest.mark.extended
@pytest.mark.parametrize("name", POLICIES.by_name)
def test_comparison_has_the_decision_of_a_turn_that_stays_open(name: str) -> None:
    game = POLICIES.by_name[name].covers_formats[0]
    stakes: list[dict[str, Any]] = [
        {"to_call": 0},
        {"contributed": 0},
        {},
        {"pots": [9000], "time_bank_seconds": 7},
    ]
    connections: list[list[TimedEvent]] = [
        [],
        [LOST],
        [LOST, back(8)],
        [(11, *LOST[1:])],
        [LOST, back(400)],
    ]
    for changes, events, at in product(stakes, connections, [9, 10.1, 14, 300]):
        turn = [CONNECTED, started(policy=name, format=game, **changes), *events]
        expected = [(item.action, item.rule, to_rfc3339(item.at)) for item in Run(*turn).decisions]
        data = Run(*turn, timed_out(at)).latest.get("u1", {})
        if not data.get("returned"):
            actual = [(data["action"], data["rule"], data["deadline"])] if "rule" in data else []
            assert actual == expected


@pytest.mark.parametrize(
    ("events", "result", "returned"),
    [
        ([started(), timed_out(10, action="ACTION_FOLD")], ComparisonResult.SAME_ACTION, False),
        ([started(), timed_out(10, action=None)], ComparisonResult.OTHER_ACTION, False),
        ([started(), timed_out(9)], ComparisonResult.CUT_OFF, False),
        ([started(time_bank_seconds=30), timed_out(10)], ComparisonResult.CUT_OFF, False),
        ([started(), LOST, timed_out(27.9)], ComparisonResult.SAME_ACTION, False),
        ([started(), LOST, back(12), timed_out(15)], ComparisonResult.CUT_OFF, True),
        ([started(), LOST, timed_out(10), back(12, "p2")], ComparisonResult.CUT_OFF, False),
        ([started(), timed_out(10), back(12)], ComparisonResult.CUT_OFF, True),
        ([started(), (5, "table.paused", {}), timed_out(10)], ComparisonResult.CUT_OFF, False),
        (
            [started(), LOST, timed_out(10), (11, "seat.vacated", {"player_id": "p1"}), back(20)],
            ComparisonResult.CUT_OFF,
            True,
        ),
    ],
    ids=[
        "engine-name",
        "unreported-action",
        "short-timer",
        "time-bank",
        "end-of-grace",
        "back-before-the-timeout",
        "another-player",
        "half-open-socket",
        "paused",
        "vacated",
    ],
)
def test_result(events: list[TimedEvent], result: ComparisonResult, returned: bool) -> None:
    data = Run(CONNECTED, *events).latest["u1"]
    assert (data["result"], data["returned"]) == (result, returned)


def test_return_counts_for_each_turn_whose_time_was_left() -> None:
    turns = [(started(at, f"u{at}"), timed_out(at + 10, f"u{at}")) for at in (0, 11, 22)]
    run = Run(CONNECTED, LOST, *(event for turn in turns for event in turn), back(35))
    assert [data["returned"] for data in run.latest.values()] == [False, True, True]
    assert len({record["id"] for record in run.records}) == len(run.records) == 5
    assert not policies_in_use(run.shard.state()), "nothing is followed any longer"


@pytest.mark.parametrize(
    ("events", "wait_ms"),
    [
        ([timed_out(10)], 3000),
        ([timed_out(20)], 0),
        ([LOST, timed_out(10)], 28_000),
        ([LOST, timed_out(10), back(16)], 6000),
    ],
    ids=["buffer", "long-timer", "grace", "back"],
)
def test_comparison_has_the_pot_and_the_wait(events: list[TimedEvent], wait_ms: int) -> None:
    amounts: dict[str, Any] = {
        "to_call": "1",
        "contributed": "0.5",
        "pots": ["4.5", "1.25"],
        "big_blind": "1",
    }
    data = Run(CONNECTED, started(**amounts), *events).latest["u1"]
    assert (data["pot_big_blinds"], data["wait_ms"]) == ("5.75", wait_ms)


def test_live_turn_is_not_compared() -> None:
    assert Run(CONNECTED, started(shadow=False), timed_out(9)).records == []


def test_repeated_report_is_compared_once() -> None:
    assert len(Run(CONNECTED, started(), LOST, timed_out(10), timed_out(11)).records) == 1


def test_shadow_is_restored_with_a_policy_that_is_no_longer_loaded() -> None:
    state = Run(CONNECTED, started(), LOST, timed_out(10)).shard.state()
    [recording] = round_trip(state).recordings.seats.values()
    assert recording.shadows


@pytest.mark.parametrize("action", ["protect", "all_in", "all in", "ALLIN", "ACTION_ALL_IN"])
def test_timeout_as_all_in_is_the_same_action_as_protection(action: str) -> None:
    run = Run(CONNECTED, started(policy="partypoker-classic"), LOST, timed_out(10, action=action))
    data = run.latest["u1"]
    assert (data["action"], data["result"]) == ("protect", ComparisonResult.SAME_ACTION)
