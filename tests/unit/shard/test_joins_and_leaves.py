"""A join or a leave that races with a turn's events is not a disconnect."""

from itertools import permutations

import pytest

from statecharts.messages.outputs import DecisionMade
from statecharts.policies.policy import Policies, Policy
from tests.support.recorded import RecordedShard
from tests.support.stories import derive_columns
from tests.support.timelines import NEW_SESSION, POLICIES, SESSION, TURN, ShardDriver, TimedEvent

LEFT = {**SESSION, "reason": "left"}
FOLD = {"hand_id": "h77", "turn_id": "h77-12", "action": "fold", "by": "player"}
JOIN = TimedEvent("player.connected", -0.01, SESSION)
START = TimedEvent("turn.started", 0, TURN)
RACE = {
    "join": JOIN,
    "start": START,
    "fold": TimedEvent("turn.acted", 0.2, FOLD),
    "leave": TimedEvent("player.disconnected", 0.21, LEFT),
}
ORDERS = [
    order
    for order in permutations(RACE)
    if order.index("join") < order.index("leave") and order.index("start") < order.index("fold")
]
EARLIER_HAND = [
    TimedEvent("player.connected", -60, NEW_SESSION),
    TimedEvent("player.disconnected", -50, {**NEW_SESSION, "reason": "left"}),
]


def play(*events: TimedEvent, all_turns: bool, policies: Policies = POLICIES) -> ShardDriver:
    return ShardDriver(RecordedShard(policies, all_turns=all_turns)).send(*events).finish()


def race(order: tuple[str, ...]) -> list[TimedEvent]:
    events = [RACE[name] for name in order]
    return [
        TimedEvent(event.name, event.seconds, event.data, 0.3 + position / 100)
        for position, event in enumerate(events)
    ]


def count_disconnects(driver: ShardDriver) -> int:
    """Return what `archive report` counts for the turn."""
    return int(derive_columns(driver.records[-1])["disconnects"])


@pytest.mark.parametrize("history", [[], EARLIER_HAND], ids=["new table", "reused table"])
@pytest.mark.parametrize("order", ORDERS, ids="-".join)
def test_race_is_neither_recorded_nor_counted(
    order: tuple[str, ...], history: list[TimedEvent]
) -> None:
    assert play(*history, *race(order), all_turns=False).records == []

    driver = play(*history, *race(order), all_turns=True)
    facts = driver.records[-1]["data"]["facts"]
    assert (facts["presence"], facts["disconnects"], facts["reconnects"]) == ("connected", 0, 0)
    assert count_disconnects(driver) == 0


@pytest.mark.parametrize(
    "connect",
    [
        TimedEvent("player.connected", 0.02, SESSION, 0.03),
        TimedEvent("player.connected", 4, {"player_id": "next", "session_id": "s-9"}),
    ],
    ids=["gateway's clock is ahead", "next occupant"],
)
def test_other_joins_are_not_recorded(connect: TimedEvent) -> None:
    assert play(START, connect, TimedEvent("turn.acted", 5, FOLD), all_turns=False).records == []


@pytest.mark.parametrize(
    "closing",
    [
        TimedEvent("turn.acted", 21, FOLD, 21.2),
        TimedEvent("turn.acted", 21.15, {**FOLD, "by": "engine"}, 21.2),
        TimedEvent("turn.acted", 21, {**FOLD, "by": "fallback"}, 21.2),
        TimedEvent("seat.vacated", 21, {"player_id": "p9"}, 21.2),
        TimedEvent("table.closed", 21, {}, 21.2, subject="t1"),
    ],
    ids=lambda event: event.data.get("by", event.name),
)
def test_leave_is_not_counted_in_a_turn_that_is_recorded_anyway(closing: TimedEvent) -> None:
    leave = TimedEvent("player.disconnected", 21.1, LEFT)
    assert count_disconnects(play(JOIN, START, leave, closing, all_turns=False)) == 0


@pytest.mark.parametrize(
    "events",
    [
        [TimedEvent("player.disconnected", 4, SESSION)],
        [
            TimedEvent("player.disconnected", 2, LEFT),
            TimedEvent("player.connected", 3, NEW_SESSION),
        ],
        [
            TimedEvent("player.disconnected", 2, SESSION),
            TimedEvent("player.connected", 3, NEW_SESSION),
            TimedEvent("player.disconnected", 4, {**NEW_SESSION, "reason": "left"}),
        ],
    ],
    ids=["no leave", "leaves and returns", "returns and leaves"],
)
def test_real_absence_is_recorded_and_counted_once(events: list[TimedEvent]) -> None:
    driver = play(JOIN, START, *events, TimedEvent("turn.acted", 5, FOLD), all_turns=False)
    assert count_disconnects(driver) == 1


@pytest.mark.parametrize(("left_at", "disconnects"), [(5, 1), (15.01, 0)])
def test_leave_counts_only_before_the_timeout_of_a_shadow_turn(
    left_at: float, disconnects: int
) -> None:
    start = TimedEvent("turn.started", 0, {**TURN, "shadow": True})
    leave = TimedEvent("player.disconnected", left_at, LEFT)
    timeout = TimedEvent("turn.acted", 15, {**FOLD, "by": "engine"}, 15.05)
    assert count_disconnects(play(JOIN, start, leave, timeout, all_turns=False)) == disconnects


def test_overtaken_join_does_not_add_to_a_real_disconnect() -> None:
    disconnect = TimedEvent("player.disconnected", 5, SESSION)
    driver = play(*EARLIER_HAND, *race(("start", "join")), disconnect, all_turns=False)
    facts = driver.records[-1]["data"]["facts"]
    assert (facts["disconnects"], facts["reconnects"]) == (1, 0)


def test_connect_during_the_turn_is_recorded() -> None:
    connect = TimedEvent("player.connected", 0.5, NEW_SESSION)
    driver = play(JOIN, START, connect, TimedEvent("turn.acted", 5, FOLD), all_turns=False)
    assert driver.records[-1]["data"]["facts"]["reconnects"] == 1


@pytest.mark.parametrize(
    "ending",
    [
        [],
        [TimedEvent("turn.acted", 22, FOLD)],
        [TimedEvent("turn.acted", 40, FOLD)],
        [TimedEvent("player.connected", 39, NEW_SESSION), TimedEvent("turn.acted", 40, FOLD)],
        [TimedEvent("seat.vacated", 40, {"player_id": "p9"})],
        [TimedEvent("turn.acted", 19.5, {**FOLD, "by": "fallback"})],
    ],
    ids=["decision", "acts in the buffer", "acts in grace", "returns", "vacates", "fallback"],
)
def test_leave_that_earns_time_or_ends_in_a_timeout_is_recorded_and_counted(
    ending: list[TimedEvent],
) -> None:
    leave = TimedEvent("player.disconnected", 19, LEFT)
    assert count_disconnects(play(JOIN, START, leave, *ending, all_turns=False)) == 1


EARLY_LEAVE = TimedEvent("player.disconnected", 21.02, LEFT, 21.005)
"""Its gateway's clock is ahead, so the player may have left before the turn ended."""


@pytest.mark.parametrize(
    "history",
    [
        [],
        [
            TimedEvent("player.connected", 2, NEW_SESSION),
            TimedEvent("player.disconnected", 3, NEW_SESSION),
        ],
    ],
    ids=["one session", "second tab"],
)
@pytest.mark.parametrize("closing", ["seat.vacated", "turn.cancelled"])
def test_leave_in_the_buffer_that_earns_a_grace_period_is_no_return(
    history: list[TimedEvent], closing: str
) -> None:
    end = TimedEvent(closing, 45, {"player_id": "p9", "turn_id": "h77-12"})
    record = play(JOIN, START, *history, EARLY_LEAVE, end, all_turns=False).records[-1]
    columns = derive_columns(record)
    assert record["data"]["facts"]["presence"] == "disconnected"
    assert (columns["disconnects"], columns["returned"]) == (1, 0)


@pytest.mark.parametrize("arrives", [21.01, 23.5], ids=["in the buffer", "in the grace period"])
def test_leave_in_the_buffer_that_overtakes_its_fold_is_not_counted(arrives: float) -> None:
    fold = TimedEvent("turn.acted", 21, FOLD, arrives)
    assert count_disconnects(play(JOIN, START, EARLY_LEAVE, fold, all_turns=True)) == 0


def test_player_who_returns_and_then_leaves_has_returned() -> None:
    events = [
        TimedEvent("player.disconnected", 5, SESSION),
        TimedEvent("player.connected", 25, NEW_SESSION),
        TimedEvent("player.disconnected", 30, {**NEW_SESSION, "reason": "left"}),
        TimedEvent("seat.vacated", 30.5, {"player_id": "p9"}),
    ]
    columns = derive_columns(play(JOIN, START, *events, all_turns=False).records[-1])
    assert (columns["disconnects"], columns["returned"]) == (1, 1)


def test_delayed_join_that_earns_time_is_recorded_and_counted() -> None:
    join = TimedEvent("player.connected", -0.01, SESSION, 21)
    driver = play(START, join, TimedEvent("turn.acted", 40, FOLD), all_turns=False)
    assert derive_columns(driver.records[-1])["extra_ms"] > 0
    assert count_disconnects(driver) == 1


def test_leave_is_decided_like_a_disconnect_without_a_reason() -> None:
    protection = {"uses": 1, "not_for_reasons": ["closed"]}
    fields = {"name": "custom", "grace": [{"seconds": 25}], "all_in_protection": protection}
    policies = Policies({"custom": Policy.model_validate(fields)}, "custom")
    decisions = []
    for data in (SESSION, LEFT):
        disconnect = TimedEvent("player.disconnected", 5, data)
        driver = play(JOIN, START, disconnect, all_turns=False, policies=policies)
        decisions += [output for output in driver.outputs if isinstance(output, DecisionMade)]
    without_reason, after_leave = decisions
    assert after_leave == without_reason
