"""While no player can reach the room, the turns of absent players wait."""

from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from actors.shard.holds import HoldChange
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.messages.outputs import DecisionMade, SeatChanged
from tests.support.holds import BACK_AT, CONNECTED, CRASH, GATEWAY, STARTED, gateway_back, held_turn
from tests.support.timelines import (
    NEW_SESSION,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    entries_of,
    play,
)

BANK = {**TURN, "time_bank_seconds": 10}
UNHELD = 63
"""The turn, the cut-off stop, the buffer and the grace period."""
OTHER = {"hand_id": "h1", "turn_id": "u1", "player_id": "p1"}


def decided(driver: ShardDriver, turn_id: str = "h77-12") -> float:
    decisions = (item for item in driver.outputs if isinstance(item, DecisionMade))
    [decision] = (item for item in decisions if item.turn_id == turn_id)
    return (decision.at - START) / SECOND


def seconds(timestamp: str) -> float:
    return (from_rfc3339(timestamp) - START) / SECOND


def in_order(*events: TimedEvent) -> ShardDriver:
    return play(*sorted(events, key=lambda event: event.arrival))


def other_turn(started: float, acted: float, by: str = "player") -> list[TimedEvent]:
    return [
        TimedEvent("turn.started", started, {**TURN, **OTHER}, subject="t2/1"),
        TimedEvent("turn.acted", acted, {**OTHER, "by": by}, subject="t2/1"),
    ]


OTHER_CONNECTED = TimedEvent(
    "player.connected", -9, {"player_id": "p1", "session_id": "s1"}, source=GATEWAY, subject="t2/1"
)


def test_clock_stands_still_until_15_seconds_after_a_gateway_is_back() -> None:
    driver = held_turn()
    # The clock ran for 5 of its 48 seconds.
    assert decided(driver) == BACK_AT + 15 + 43
    changes = [item for item in driver.shard.steps if isinstance(item, HoldChange)]
    assert [(item.start, item.end) for item in changes[:2]] == [
        (START + 10 * SECOND, None),
        (START + 10 * SECOND, START + BACK_AT * SECOND),
    ]


@pytest.mark.parametrize(("back_at", "expected"), [(9.9, UNHELD), (10.1, 68.1)])
def test_hold_begins_5_seconds_after_the_expiry(back_at: float, expected: float) -> None:
    assert decided(held_turn(back_at)) == expected


def test_no_hold_while_another_gateway_is_serving() -> None:
    assert decided(in_order(gateway_back(-5), CONNECTED, STARTED, CRASH)) == UNHELD


def test_turn_waits_for_at_most_10_minutes_and_has_one_entry() -> None:
    driver = held_turn(back_at=None)
    assert decided(driver) == 10 + 600 + 43
    data = driver.records[-1]["data"]
    [entry] = entries_of(data["entries"], "hold")
    assert (seconds(entry["start"]), seconds(entry["end"])) == (10, 610)
    assert (data["facts"]["held_ms"], data["facts"]["stopped_ms"]) == (600_000, 605_000)
    assert len(data["entries"]) < 12


def test_record_has_the_length_and_the_cause() -> None:
    data = held_turn().records[-1]["data"]
    [entry] = entries_of(data["entries"], "hold")
    assert (seconds(entry["start"]), seconds(entry["end"])) == (10, 75)
    assert (entry["cause"], seconds(entry["until"])) == ("gateway-silent", 90)
    assert (data["facts"]["held_ms"], data["facts"]["stopped_ms"]) == (65_000, 70_000)
    assert data["facts"]["free_time_ms"] == 70_000 + 28_000


def test_record_of_a_cancelled_turn_counts_the_hold_up_to_the_cancellation() -> None:
    cancelled = TimedEvent("turn.cancelled", 30, {"turn_id": TURN["turn_id"]})
    facts = play(CONNECTED, STARTED, CRASH, cancelled).records[-1]["data"]["facts"]
    assert (facts["held_ms"], facts["elapsed_ms"]) == (20_000, 5000)


def test_shutdown_is_the_cause_if_the_last_gateway_stopped() -> None:
    reset = TimedEvent("gateway.reset", 3, {"gateway": GATEWAY}, source=GATEWAY)
    [entry] = entries_of(play(CONNECTED, STARTED, CRASH, reset).entries, "hold")
    assert entry["cause"] == "gateway-reset"


def test_each_deadline_is_postponed_no_later_than_when_it_is_due() -> None:
    changes = [item for item in held_turn(300).outputs if isinstance(item, SeatChanged)]
    assert sum(change.trigger == "hold" for change in changes) > 5
    for earlier, later in pairwise(changes):
        assert later.at <= earlier.until
        assert later.act_by is None or later.act_by >= earlier.act_by


@pytest.mark.parametrize("started", [20, 400, 2000])
def test_later_turns_wait_and_are_free(started: int) -> None:
    driver = in_order(
        CONNECTED, CRASH, TimedEvent("turn.started", started, BANK), gateway_back(started + 100)
    )
    assert decided(driver) == started + 100 + 15 + 58
    assert driver.outputs[-1].time_bank_used_ms == 0


@pytest.mark.parametrize(("started", "expected"), [(70, 75 + 48), (76, 76 + 48)])
def test_turn_that_starts_after_the_return_gets_the_rest(started: int, expected: int) -> None:
    driver = in_order(CONNECTED, CRASH, gateway_back(), TimedEvent("turn.started", started, TURN))
    assert decided(driver) == expected


def test_player_who_returned_and_dropped_again_gets_nothing_more() -> None:
    driver = in_order(
        CONNECTED,
        CRASH,
        gateway_back(),
        TimedEvent("player.connected", 62, NEW_SESSION, source="/gateways/b"),
        TimedEvent("player.disconnected", 64, NEW_SESSION, source="/gateways/b"),
        TimedEvent("turn.started", 65, BANK),
    )
    assert decided(driver) == 65 + 58
    assert driver.outputs[-1].time_bank_used_ms == 10_000


def test_returning_player_sees_the_final_deadline_at_once() -> None:
    back = TimedEvent("player.connected", 62, NEW_SESSION, source="/gateways/b")
    driver = ShardDriver().send(CONNECTED, STARTED, CRASH, gateway_back(), back)
    assert driver.outputs[-1].until == START + 90 * SECOND


@pytest.mark.parametrize(
    ("reason", "is_held"),
    [(None, True), ("background", True), ("closed", True), ("left", False), ("kicked", False)],
)
def test_player_who_had_disconnected_is_held_unless_they_cannot_return(
    reason: str | None, is_held: bool
) -> None:
    lost = TimedEvent("player.disconnected", -5, {**SESSION, "reason": reason}, source=GATEWAY)
    driver = in_order(CONNECTED, lost, STARTED, CRASH, gateway_back())
    assert decided(driver) == (BACK_AT + 15 + 38 if is_held else 48)


@pytest.mark.parametrize(("connected", "expected"), [(True, 23), (False, 48)])
def test_player_without_a_session_is_not_held(connected: bool, expected: int) -> None:
    started = TimedEvent("turn.started", 0, {**TURN, "connected": connected})
    assert decided(play(started, CRASH)) == expected


@pytest.mark.parametrize("at", [7, 12, 40, 61, 80])
def test_hold_survives_a_handover(at: int) -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, CRASH)
    if at > BACK_AT:
        driver.send(gateway_back())
    driver.advance_to(at).fail_over()
    if at < BACK_AT:
        driver.send(gateway_back())
    assert driver.finish().records == held_turn().records


def test_time_to_return_does_not_run_during_a_pause() -> None:
    pause = [
        TimedEvent("table.paused", 65, {}, subject="t1"),
        TimedEvent("table.resumed", 165, {}, subject="t1"),
    ]
    driver = in_order(CONNECTED, STARTED, CRASH, gateway_back(), *pause)
    assert decided(driver) == decided(held_turn()) + 100
    assert driver.records[-1]["data"]["facts"]["held_ms"] == 65_000


def test_clock_that_is_set_back_changes_no_length() -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, CRASH).advance_to(40)
    driver.outage(40, 20, detected=20).send(gateway_back(40)).finish()
    assert decided(driver) == decided(held_turn()) - 20
    assert len(entries_of(driver.entries, "hold")) == 1


def held_periods(driver: ShardDriver) -> list[tuple[float, float]]:
    changes = (item for item in driver.shard.steps if isinstance(item, HoldChange) and item.end)
    return [((item.start - START) / SECOND, (item.end - START) / SECOND) for item in changes]


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        (other_turn(1, 8), [(13, BACK_AT)]),
        (other_turn(1, 30), [(10, 30), (35, BACK_AT)]),
        (
            [replace(OTHER_CONNECTED, seconds=30, source="/unknown", subject="t3/1")],
            [(10, 30), (35, BACK_AT)],
        ),
    ],
)
def test_action_or_new_session_ends_the_hold_for_5_seconds(events, expected) -> None:
    driver = in_order(CONNECTED, OTHER_CONNECTED, STARTED, CRASH, gateway_back(), *events)
    assert held_periods(driver) == expected


def idle(at: float, lost: int) -> TimedEvent:
    data = {"ttl_seconds": 2.5 if at < 5 else 600, "players": 0, "lost": lost}
    return TimedEvent("gateway.heartbeat", at, data, source=GATEWAY)


@pytest.mark.parametrize(("lost", "expected"), [(0, []), (1, []), (2, [(3, BACK_AT)])])
def test_reported_loss_of_two_players_holds_at_once(lost, expected) -> None:
    driver = in_order(CONNECTED, STARTED, CRASH, idle(3, lost), idle(5, lost), gateway_back())
    assert held_periods(driver) == expected


@pytest.mark.parametrize(("players", "later_holds"), [(1, [(32, BACK_AT)]), (2, [])])
@pytest.mark.parametrize("source", [GATEWAY, "/gateways/c"])
def test_loss_of_two_players_counts_until_a_gateway_has_two(players, later_holds, source) -> None:
    def beat(at, **counts):
        return TimedEvent("gateway.heartbeat", at, {"ttl_seconds": 600, **counts}, source=source)

    visit = beat(30, players=players), idle(31, 2), beat(32, players=0, lost=1)
    if source == GATEWAY:
        visit = visit[::2]
    events = CONNECTED, STARTED, CRASH, idle(3, 2), idle(5, 2), *visit, gateway_back()
    assert held_periods(in_order(*events)) == [(3, 30), *later_holds]


@pytest.mark.parametrize(("emptied_at", "expected"), [(5, [(5, BACK_AT)]), (10, [])])
def test_gateway_that_notices_a_failure_later_does_not_end_it(emptied_at, expected) -> None:
    def beat(at, **counts):
        data = {"ttl_seconds": 600, **counts}
        return TimedEvent("gateway.heartbeat", at, data, source="/gateways/c")

    other = beat(1, players=2), beat(emptied_at - 1, players=2), beat(emptied_at, players=0, lost=1)
    events = CONNECTED, STARTED, CRASH, idle(3, 8), idle(5, 8), *other, gateway_back()
    assert held_periods(in_order(*events)) == expected


def test_short_freeze_of_a_gateway_that_has_emptied_causes_no_hold() -> None:
    assert held_periods(in_order(CONNECTED, STARTED, CRASH, idle(3, 1), idle(8, 1))) == []


@pytest.mark.parametrize(
    "events",
    [
        pytest.param(other_turn(1, 30), id="bot"),
        pytest.param([OTHER_CONNECTED, *other_turn(1, 30, "engine")], id="engine"),
        pytest.param([OTHER_CONNECTED, *other_turn(30, 30.5)], id="selected in advance"),
        pytest.param(
            [
                OTHER_CONNECTED,
                *other_turn(1, 30.5),
                TimedEvent("table.paused", 2, {}, subject="t2"),
                TimedEvent("table.resumed", 30, {}, subject="t2"),
            ],
            id="selected during a pause",
        ),
        pytest.param(
            [
                OTHER_CONNECTED,
                other_turn(0, 3)[0],
                TimedEvent("turn.acted", 3, {**OTHER, "by": "player"}, 30, subject="t2/1"),
            ],
            id="delayed",
        ),
    ],
)
def test_other_actions_do_not_end_the_hold(events: list[Any]) -> None:
    driver = in_order(CONNECTED, STARTED, CRASH, gateway_back(), *events)
    assert decided(driver) == decided(held_turn())
    assert held_periods(driver) == [(10, BACK_AT)]  # The deadline would not show a gap of 5 s.


@pytest.mark.parametrize("reason", [None, "left"])
def test_action_for_a_player_who_had_gone_does_not_end_the_hold(reason: str | None) -> None:
    data = {**OTHER_CONNECTED.data, "reason": reason}
    gone = replace(OTHER_CONNECTED, name="player.disconnected", seconds=-8, data=data)
    events = [OTHER_CONNECTED, gone, *other_turn(4, 7)]
    driver = in_order(CONNECTED, STARTED, CRASH, gateway_back(), *events)
    assert decided(driver) == decided(held_turn())


def test_action_through_a_draining_server_only_postpones_the_hold() -> None:
    reset = TimedEvent("gateway.reset", 3, {"gateway": GATEWAY}, source=GATEWAY)
    events = [CONNECTED, OTHER_CONNECTED, STARTED, CRASH, reset, gateway_back()]
    driver = in_order(*events, *other_turn(1, 8))
    assert held_periods(driver) == [(3, 8), (13, BACK_AT)]


def test_duplicate_event_announces_nothing() -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, CRASH).advance_to(20)
    count = len(driver.outputs)
    assert len(driver.send(replace(STARTED, arrives=20)).outputs) == count


def test_no_hold_while_the_worker_cannot_read_heartbeats() -> None:
    driver = ShardDriver()
    driver.shard.apply_heartbeat_status(is_readable=False)
    assert decided(driver.send(CONNECTED, STARTED, CRASH).finish()) == UNHELD


def test_heartbeat_that_waited_in_a_backlog_causes_no_hold() -> None:
    driver = ShardDriver().send(CONNECTED, STARTED, CRASH).advance_to(6)
    driver.advance_to = lambda _: driver
    driver.send(TimedEvent("gateway.heartbeat", 6, {"ttl_seconds": 60}, 30, source=GATEWAY))
    assert not any(isinstance(step, HoldChange) for step in driver.shard.steps)


def test_hold_steps_no_seat_before_its_deadline_and_respects_the_limit() -> None:
    driver = ShardDriver()
    for table in range(200):
        subject = f"t{table}/1"
        driver.send(
            TimedEvent("player.connected", 0, SESSION, source=GATEWAY, subject=subject),
            TimedEvent("turn.started", 0, TURN, subject=subject),
        )
    shard = driver.send(CRASH).advance_to(6).shard
    assert shard.fire(START + 30 * SECOND).changed == []
    assert len(shard.fire(START + 36 * SECOND, limit=64).outputs) == 64
    assert driver.send(gateway_back(36)).shard.fire(START + 40 * SECOND).changed == []
