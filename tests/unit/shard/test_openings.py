"""What a table's next engine gets from the service: the table itself, and the last discards."""

import pytest

from statecharts.base.time import from_seconds
from statecharts.messages.outputs import DecisionMade, TableState, TableTaken
from statecharts.messages.payloads import Role
from tests.support.timelines import DISCARD, START, TURN, ShardDriver, TimedEvent


def opened(seconds):
    return {"opened_us": START + from_seconds(seconds)}


def opening(source, seconds, arrives=None, **fields):
    data = opened(seconds)
    return TimedEvent("table.query", seconds, data, arrives, source=source, subject="t1", **fields)


def outputs(driver, kind):
    return [output for output in driver.outputs if isinstance(output, kind)]


def notices(driver):
    return [(each.recipient, each.opened_by) for each in outputs(driver, TableTaken)]


def test_earlier_engine_is_notified_even_after_a_failover():
    driver = ShardDriver().send(opening("/old", 0)).fail_over().send(opening("/new", 5))
    assert notices(driver) == [("/old", "/new")]
    assert outputs(driver, TableTaken)[0].opened_us == opened(0)["opened_us"]
    assert outputs(driver, TableState)[-1].opened_by == "/new"


def test_late_events_of_the_earlier_engine_change_nothing():
    driver = ShardDriver().send(
        opening("/new", 5),
        TimedEvent("turn.started", 6, TURN | opened(5), source="/new"),
        opening("/old", 0, arrives=7),
        TimedEvent("table.paused", 8, opened(0), source="/old", subject="t1"),
        TimedEvent("turn.started", 9, TURN | opened(0) | {"turn_id": "late"}, source="/old"),
    )
    driver.finish()
    assert set(notices(driver)) == {("/old", "/new")}
    assert [each.recipient for each in outputs(driver, DecisionMade)] == ["/new"]


def test_event_without_an_opening_applies_as_before():
    pause = TimedEvent("table.paused", 1, {}, source="/staff", subject="t1")
    driver = ShardDriver().send(opening("/a", 0), pause, opening("/a", 2))
    assert notices(driver) == []
    assert outputs(driver, TableState)[-1].paused


def test_engine_whose_clock_is_ahead_can_be_replaced():
    driver = ShardDriver().send(opening("/fast", 3600, arrives=0), opening("/new", 5))
    assert notices(driver) == [("/fast", "/new")]
    late = TimedEvent("table.paused", 3601, opened(3600), 30, source="/fast", subject="t1")
    assert notices(driver.fail_over().send(late)) == [("/fast", "/new")] * 2


def test_engine_can_be_replaced_after_the_workers_clock_was_corrected():
    driver = ShardDriver().send(opening("/dead", 3600)).outage(3600, 0, detected=0)
    assert notices(driver.fail_over().send(opening("/new", 5))) == [("/dead", "/new")]


def test_pause_lasts_while_the_tables_engine_asks_about_it():
    pause = TimedEvent("table.paused", 1, {}, source="/staff", subject="t1")
    driver = ShardDriver().send(opening("/a", 0), pause)
    for hour in range(1, 31):
        second = hour * 3600
        elsewhere = TimedEvent("table.resumed", second, {}, source="/b", subject="t2")  # It sweeps.
        query = TimedEvent("table.query", second + 1, opened(0), source="/a", subject="t1")
        driver.fail_over().send(elsewhere, query)
    assert outputs(driver, TableState)[-1].paused


def test_gateway_cannot_take_a_table():
    driver = ShardDriver().send(opening("/a", 0), opening("/gateway", 5, role=Role.GATEWAY))
    assert notices(driver) == []


@pytest.mark.parametrize(
    ("changes", "later_choice", "expected"),
    [
        ({}, None, "As"),
        ({"chosen": "Kd"}, None, "As"),
        ({"cards": ["Kd", "As", "7c"]}, None, "As"),
        ({}, "Kd", "Kd"),
        ({"hand_id": "next"}, None, "7c"),
        ({"cards": ["As", "Kd", "2h"]}, None, "2h"),
        ({"player_id": "another"}, None, "7c"),
    ],
)
def test_accepted_discard_counts_when_it_is_asked_again(changes, later_choice, expected):
    hand = {"hand_id": DISCARD["hand_id"]}
    acted = {"turn_id": DISCARD["turn_id"], "action": "discard", "by": "player", "card": "As"}
    driver = ShardDriver().send(
        TimedEvent("turn.started", 0, DISCARD, source="/old"),
        TimedEvent("turn.acted", 1, hand | acted, source="/old"),
    )
    driver.fail_over().send(
        TimedEvent("card.chosen", 5, hand | {"card": None}, source="/new"),
        TimedEvent("turn.started", 6, DISCARD | {"turn_id": "again"} | changes, source="/new"),
    )
    if later_choice:
        driver.send(TimedEvent("card.chosen", 7, hand | {"card": later_choice}, source="/new"))
    assert [each.card for each in outputs(driver.finish(), DecisionMade)] == [expected]
