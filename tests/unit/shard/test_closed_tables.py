"""A closed table is forgotten, but not while it can affect a decision or an audit record."""

from dataclasses import replace

import pytest

from statecharts.machine import Outcome
from statecharts.messages.outputs import DecisionMade, EventRefused
from tests.support.timelines import NEW_SESSION, SESSION, TURN, ShardDriver, TimedEvent

MINUTE = 60
CONNECTED = TimedEvent("player.connected", -1, SESSION, source="/gw")
STARTED = TimedEvent("turn.started", 0, TURN)
ACTED = TimedEvent("turn.acted", 5, {"hand_id": "h77", "turn_id": "h77-12"})
CLOSED = TimedEvent("table.closed", 10, {}, subject="t1")
LEFT = TimedEvent("player.disconnected", 10.02, SESSION, source="/gw")
NEXT_TURN = {**TURN, "hand_id": "h78", "turn_id": "h78-1"}
NEXT_ACTION = {"hand_id": "h78", "turn_id": "h78-1"}


def idle(driver: ShardDriver, until: int) -> None:
    """Play only another table until a number of seconds, with a new owner in each minute."""
    for seconds in range(MINUTE, until + 1, MINUTE):
        hand_end = TimedEvent("hand.ended", seconds, {"hand_id": f"h{seconds}"}, subject="other")
        driver.send(hand_end).fail_over()


def is_remembered(driver: ShardDriver) -> bool:
    return "t1" in driver.shard.snapshot().tables


def decisions(driver: ShardDriver) -> list[DecisionMade]:
    return [output for output in driver.finish().outputs if isinstance(output, DecisionMade)]


@pytest.mark.parametrize(
    "ending",
    [
        pytest.param([CLOSED], id="nobody leaves"),
        pytest.param([CLOSED, LEFT], id="leaves after the closing"),
        pytest.param([replace(LEFT, seconds=9.98), CLOSED], id="leaves before the closing"),
        pytest.param([LEFT, replace(CLOSED, arrives=10.05)], id="leaving overtakes the closing"),
        pytest.param(
            [CLOSED, LEFT, TimedEvent("hand.ended", 10.03, {"hand_id": "h77"}, subject="t1")],
            id="hand ends after the closing",
        ),
        pytest.param(
            [CLOSED, TimedEvent("player.connected", 9, NEW_SESSION, 11, source="/gw"),
             TimedEvent("player.disconnected", 12, NEW_SESSION, source="/gw")],
            id="closing overtakes a connect",
        ),
    ],
)  # fmt: skip
def test_closed_table_is_forgotten_within_twenty_minutes(ending: list[TimedEvent]) -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, ACTED, *ending)
    idle(driver, 20 * MINUTE)
    assert not is_remembered(driver)
    assert len(driver.shard) == 0


@pytest.mark.parametrize("ahead", [0, 30 * MINUTE])
@pytest.mark.parametrize("minutes", [9, 14, 17, 39, 47])
def test_repeated_start_is_never_decided(ahead: int, minutes: int) -> None:
    start = replace(STARTED, seconds=ahead, arrives=0)
    driver = ShardDriver().send(CONNECTED, start, ACTED, CLOSED, LEFT)
    idle(driver, minutes * MINUTE)
    driver.send(replace(start, arrives=minutes * MINUTE + 1))
    assert decisions(driver) == []
    refusals = [output.code for output in driver.outputs if isinstance(output, EventRefused)]
    assert refusals in ([], ["stale"])


@pytest.mark.parametrize(
    ("later", "is_connected"),
    [
        pytest.param([("player.connected", 11)], True, id="open"),
        pytest.param([("player.connected", 9)], True, id="open, and overtaken by the closing"),
        pytest.param([("player.connected", 11), ("player.disconnected", 12)], False, id="ended"),
        pytest.param([("player.disconnected", 12)], False, id="ended, with no known start"),
    ],
)
def test_session_that_is_open_or_began_after_the_closing_is_kept(
    later: list[tuple[str, int]], is_connected: bool
) -> None:
    driver = ShardDriver().send(replace(CONNECTED, subject="t1/5"), CLOSED)
    for name, seconds in later:
        driver.send(TimedEvent(name, seconds, NEW_SESSION, 13, source="/gw"))
    idle(driver, 20 * MINUTE)
    assert list(driver.shard.snapshot().seats) == [("t1", 4)]

    # The engine's view applies only if the session has been forgotten.
    turn = {**NEXT_TURN, "connected": not is_connected}
    driver.send(TimedEvent("turn.started", 21 * MINUTE, turn))
    assert [decision.connected for decision in decisions(driver)] == [is_connected]


@pytest.mark.parametrize(
    "again",
    [
        pytest.param([CLOSED, TimedEvent("turn.started", 11, NEXT_TURN)], id="in order"),
        pytest.param([CLOSED, TimedEvent("turn.started", 12, NEXT_TURN, 11)], id="clock ahead"),
        pytest.param(
            [CLOSED, TimedEvent("turn.started", 9, NEXT_TURN, 11, source="/other")],
            id="another engine, whose clock is behind",
        ),
        pytest.param(
            [CLOSED, TimedEvent("turn.started", 11, {**NEXT_TURN, "format": "tournament"})],
            id="uncovered",
        ),
        pytest.param(
            [TimedEvent("turn.started", 11, NEXT_TURN), replace(CLOSED, arrives=12)],
            id="start overtakes the closing",
        ),
        pytest.param(
            [CLOSED, TimedEvent("turn.started", 11, NEXT_TURN), replace(CLOSED, arrives=12)],
            id="closing is repeated",
        ),
    ],
)
def test_table_that_is_played_again_is_kept_until_it_is_closed_again(
    again: list[TimedEvent],
) -> None:
    acted = TimedEvent("turn.acted", 13, NEXT_ACTION)
    driver = ShardDriver().send(CONNECTED, *again, acted, replace(LEFT, seconds=14))
    idle(driver, 20 * MINUTE)
    driver.send(TimedEvent("turn.started", 21 * MINUTE, TURN))
    driver.send(replace(CLOSED, seconds=23 * MINUTE))
    made = [output for output in driver.outputs if isinstance(output, DecisionMade)]
    assert [decision.connected for decision in made] == [False]

    driver.send(TimedEvent("table.resumed", 43 * MINUTE, {}, subject="other"))
    assert not is_remembered(driver)


def test_pause_after_the_closing_is_kept() -> None:
    driver = ShardDriver().send(CONNECTED, CLOSED, TimedEvent("table.paused", 11, {}, subject="t1"))
    idle(driver, 20 * MINUTE)
    assert driver.shard.is_paused("t1")


def test_late_disconnect_is_recorded_for_as_long_as_at_an_open_table() -> None:
    """The timeout is ten minutes later than the seat's last event."""
    driver = ShardDriver().send(CONNECTED, replace(STARTED, data={**TURN, "turn_seconds": 600}))
    driver.send(replace(CLOSED, seconds=604))
    driver.send(TimedEvent("table.resumed", 1499, {}, subject="other"))
    driver.send(replace(LEFT, seconds=599, arrives=1500))
    assert [report["data"]["missed"] for report in driver.late_reports] == ["grace"]


@pytest.mark.parametrize(("seconds", "tables"), [(30, ["open", "t1"]), (5 * MINUTE, ["open"])])
def test_gateway_failure_skips_tables_that_closed_long_before(
    seconds: int, tables: list[str]
) -> None:
    driver = ShardDriver().send(CONNECTED, replace(CONNECTED, subject="open/1"), CLOSED, LEFT)
    driver.shard.steps.clear()
    driver.send(TimedEvent("gateway.reset", seconds, {"gateway": "/gw"}, subject=""))
    outcomes = [step for step in driver.shard.steps if isinstance(step, Outcome)]
    assert [outcome.seat.table_id for outcome in outcomes] == tables
