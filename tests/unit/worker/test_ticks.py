"""Arrival times and ticks."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from actors.broker.transport import Delivery
from actors.worker.ticks import (
    AFTER_DEADLINE,
    TICK_INTERVAL,
    TICK_TYPE,
    ArrivalTracker,
    Ticker,
    decode_tick,
    is_tick,
)
from statecharts.base.time import MILLISECOND, SECOND

NOW = 1_000 * SECOND


def reading(*, trust_broker_timestamps: bool = False) -> ArrivalTracker:
    """Arrivals of a queue whose first tick is back: what comes is received as it arrives."""
    arrivals = ArrivalTracker(0, NOW, trust_broker_timestamps=trust_broker_timestamps)
    arrivals.tick_sent(NOW)
    arrivals.tick_arrival(NOW, None, NOW, own=True)
    return arrivals


def test_without_stamps_a_message_arrives_when_it_is_received() -> None:
    assert reading().event_arrival(NOW - SECOND, None, NOW + 5) == NOW + 5


def test_a_publishers_own_stamp_header_is_not_believed_unless_the_broker_overwrites_it() -> None:
    stamp = (NOW - SECOND) // MILLISECOND
    assert reading().event_arrival(NOW, stamp, NOW + 5) == NOW + 5
    believing = ArrivalTracker(0, NOW, trust_broker_timestamps=True)
    assert believing.event_arrival(NOW, stamp, NOW + 5) == NOW - SECOND


def test_in_a_backlog_a_message_arrives_at_its_own_time_but_not_before_tick_or_table() -> None:
    arrivals = ArrivalTracker(0, NOW, trust_broker_timestamps=False)
    arrivals.tick_sent(NOW)
    assert arrivals.event_arrival(NOW - 20 * SECOND, None, NOW) == NOW - 20 * SECOND
    assert arrivals.event_arrival(NOW - 30 * SECOND, None, NOW) == NOW - 30 * SECOND, (
        "another table"
    )
    before = NOW - 20 * SECOND
    assert arrivals.event_arrival(NOW - 30 * SECOND, None, NOW, last=before) == before
    assert arrivals.event_arrival(NOW - 30 * SECOND, None, NOW, last=NOW + SECOND) == NOW
    assert arrivals.tick_arrival(NOW - 10 * SECOND, None, NOW, own=False) == NOW - 10 * SECOND
    assert arrivals.event_arrival(NOW - 15 * SECOND, None, NOW) == NOW - 10 * SECOND
    assert arrivals.event_arrival(NOW + 60 * SECOND, None, NOW) == NOW, (
        "a clock ahead gains nothing"
    )


def test_a_tick_that_is_long_on_its_way_stands_behind_a_backlog() -> None:
    arrivals = reading()
    arrivals.tick_sent(NOW)
    late = NOW + 5 * SECOND
    assert arrivals.event_arrival(NOW + SECOND, None, late) == NOW + SECOND


def test_what_stands_behind_a_tick_that_came_late_is_backlog_although_the_next_tick_is_young() -> (
    None
):
    arrivals = reading()
    late = NOW + SECOND
    arrivals.tick_arrival(NOW, None, late, own=True, oldest_in_flight=NOW + 900 * MILLISECOND)
    acted = NOW + 300 * MILLISECOND
    assert arrivals.event_arrival(acted, None, late) == acted
    arrivals.tick_arrival(late, None, late + 5 * MILLISECOND, own=True)
    assert arrivals.event_arrival(acted, None, late + 5 * MILLISECOND) == late + 5 * MILLISECOND


def test_who_has_stood_still_takes_what_waits_for_a_backlog_until_a_later_tick_is_back() -> None:
    arrivals, thawed = reading(), NOW + 9 * SECOND
    acted = NOW + 2 * SECOND
    assert arrivals.event_arrival(acted, None, thawed, stall_ended=thawed) == acted
    arrivals.tick_sent(thawed)
    assert arrivals.event_arrival(acted + 1, None, thawed + 1, stall_ended=thawed) == acted + 1
    arrivals.tick_arrival(thawed, None, thawed + 2, own=True)
    assert arrivals.event_arrival(acted + 2, None, thawed + 3, stall_ended=thawed) == thawed + 3


def test_a_stamp_far_ahead_of_our_clock_is_not_believed_and_counted() -> None:
    arrivals = reading(trust_broker_timestamps=True)
    ahead = (NOW + 10 * SECOND) // MILLISECOND
    assert arrivals.event_arrival(NOW, ahead, NOW + 1) == NOW + 1
    assert arrivals.rejected_timestamps == 1


def test_an_arrival_ahead_of_the_time_is_given_up_at_once_by_a_new_owner() -> None:
    arrivals = ArrivalTracker(NOW + 300 * SECOND, NOW, trust_broker_timestamps=True)
    assert arrivals.has_stepped_back
    assert arrivals.event_arrival(NOW, NOW // MILLISECOND, NOW) == NOW


def test_a_lasting_step_back_begins_anew_and_a_passing_one_does_not() -> None:
    arrivals = reading(trust_broker_timestamps=True)
    arrivals.event_arrival(NOW, NOW // MILLISECOND, NOW)
    back = NOW - 10 * SECOND
    for number in range(3):
        assert not arrivals.has_stepped_back
        assert arrivals.watermark == NOW, number
        arrivals.tick_arrival(back, back // MILLISECOND, NOW, own=True)
    assert arrivals.has_stepped_back
    assert arrivals.watermark == back


@given(st.lists(st.tuples(st.integers(0, 100), st.integers(0, 100))), st.booleans())
def test_arrivals_never_run_backwards_at_a_table(
    messages: list[tuple[int, int]], is_stamped: bool
) -> None:
    arrivals = ArrivalTracker(0, NOW, trust_broker_timestamps=is_stamped)
    last = 0
    for seconds, stamp in messages:
        stamp_in_ms = stamp * 1000 if is_stamped else None
        arrival = arrivals.event_arrival(seconds * SECOND, stamp_in_ms, 50 * SECOND, last=last)
        assert arrival >= last
        last = arrival


def test_a_tick_is_due_just_after_the_next_deadline_and_at_least_every_second() -> None:
    ticker = Ticker("me")
    ticker.mark_received(ticker.next(NOW))
    assert ticker.due(None) == NOW + TICK_INTERVAL
    assert ticker.due(NOW + 10 * SECOND) == NOW + TICK_INTERVAL
    assert ticker.due(NOW + 300 * MILLISECOND) == NOW + 300 * MILLISECOND + AFTER_DEADLINE


def test_a_tick_is_sent_every_second_whether_the_last_one_is_back_or_not() -> None:
    ticker = Ticker("me")
    ticker.next(NOW)
    assert ticker.due(NOW + 1) == NOW + TICK_INTERVAL
    ticker.next(NOW + TICK_INTERVAL)
    assert ticker.due(NOW + 1) == NOW + 2 * TICK_INTERVAL
    assert ticker.oldest == NOW
    assert not ticker.has_returned


def test_a_tick_of_ours_that_is_back_leaves_the_newer_ones_awaited() -> None:
    ticker = Ticker("me")
    first, second, third = (ticker.next(NOW + number * SECOND) for number in range(3))
    assert ticker.mark_received(second)
    assert not ticker.mark_received(first), "it went astray, or comes again"
    assert ticker.oldest == third.sent
    assert not ticker.mark_received(Ticker("another").next(NOW))
    assert ticker.mark_received(third)
    assert not ticker.has_in_flight


def test_a_tick_survives_its_way_and_an_event_is_never_one() -> None:
    tick = Ticker("me").next(NOW)
    message = tick.message("shard")
    delivery = Delivery(1, "", "shard", message.body, kind=message.kind)
    assert is_tick(delivery)
    assert decode_tick(delivery) == tick
    assert not is_tick(Delivery(1, "seatwarden.events", "55.t1", message.body, kind=TICK_TYPE))
    for body in (b"", b"[]", b"{}", b'{"nonce": 1, "sent": "x"}', b"\xff"):
        assert decode_tick(Delivery(1, "", "shard", body, kind=TICK_TYPE)) is None
