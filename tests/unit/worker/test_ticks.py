"""Arrival times and ticks.

A tick is a timer message that a worker sends through a shard's queue.
"""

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


def caught_up(*, trust_broker_timestamps: bool = False) -> ArrivalTracker:
    """Return a tracker whose first tick returned promptly, so it assumes no backlog."""
    arrivals = ArrivalTracker(0, NOW, trust_broker_timestamps=trust_broker_timestamps)
    arrivals.tick_sent(NOW)
    arrivals.tick_arrival(NOW, None, NOW, own=True)
    return arrivals


def test_arrival_defaults_to_receipt_time() -> None:
    assert caught_up().event_arrival(NOW - SECOND, None, NOW + 5) == NOW + 5


def test_timestamp_header_is_used_only_if_trusted() -> None:
    timestamp = (NOW - SECOND) // MILLISECOND
    assert caught_up().event_arrival(NOW, timestamp, NOW + 5) == NOW + 5
    trusting = ArrivalTracker(0, NOW, trust_broker_timestamps=True)
    assert trusting.event_arrival(NOW, timestamp, NOW + 5) == NOW - SECOND


def test_backlog_uses_bounded_event_time() -> None:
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
    assert arrivals.event_arrival(NOW + 60 * SECOND, None, NOW) == NOW, "capped at the receipt time"


def test_overdue_tick_indicates_backlog() -> None:
    arrivals = caught_up()
    arrivals.tick_sent(NOW)
    late = NOW + 5 * SECOND
    assert arrivals.event_arrival(NOW + SECOND, None, late) == NOW + SECOND


def test_backlog_lasts_until_a_tick_returns_promptly() -> None:
    arrivals = caught_up()
    late = NOW + SECOND
    arrivals.tick_arrival(NOW, None, late, own=True, oldest_in_flight=NOW + 900 * MILLISECOND)
    acted = NOW + 300 * MILLISECOND
    assert arrivals.event_arrival(acted, None, late) == acted
    arrivals.tick_arrival(late, None, late + 5 * MILLISECOND, own=True)
    assert arrivals.event_arrival(acted, None, late + 5 * MILLISECOND) == late + 5 * MILLISECOND


def test_stall_is_treated_as_backlog() -> None:
    arrivals, resumed = caught_up(), NOW + 9 * SECOND
    acted = NOW + 2 * SECOND
    assert arrivals.event_arrival(acted, None, resumed, stall_ended=resumed) == acted
    arrivals.tick_sent(resumed)
    assert arrivals.event_arrival(acted + 1, None, resumed + 1, stall_ended=resumed) == acted + 1
    arrivals.tick_arrival(resumed, None, resumed + 2, own=True)
    assert arrivals.event_arrival(acted + 2, None, resumed + 3, stall_ended=resumed) == resumed + 3


def test_future_broker_timestamp_is_rejected() -> None:
    arrivals = caught_up(trust_broker_timestamps=True)
    ahead = (NOW + 10 * SECOND) // MILLISECOND
    assert arrivals.event_arrival(NOW, ahead, NOW + 1) == NOW + 1
    assert arrivals.rejected_timestamps == 1


def test_future_watermark_is_reset_on_restore() -> None:
    arrivals = ArrivalTracker(NOW + 300 * SECOND, NOW, trust_broker_timestamps=True)
    assert arrivals.clock_moved_backwards
    assert arrivals.event_arrival(NOW, NOW // MILLISECOND, NOW) == NOW


def test_watermark_is_reset_after_three_ticks_behind_it() -> None:
    arrivals = caught_up(trust_broker_timestamps=True)
    arrivals.event_arrival(NOW, NOW // MILLISECOND, NOW)
    earlier = NOW - 10 * SECOND
    for number in range(3):
        assert not arrivals.clock_moved_backwards
        assert arrivals.watermark == NOW, number
        arrivals.tick_arrival(earlier, earlier // MILLISECOND, NOW, own=True)
    assert arrivals.clock_moved_backwards
    assert arrivals.watermark == earlier


@given(st.lists(st.tuples(st.integers(0, 100), st.integers(0, 100))), st.booleans())
def test_arrival_times_are_monotonic_per_table(
    messages: list[tuple[int, int]], has_timestamps: bool
) -> None:
    arrivals = ArrivalTracker(0, NOW, trust_broker_timestamps=has_timestamps)
    last = 0
    for seconds, timestamp in messages:
        header = timestamp * 1000 if has_timestamps else None
        arrival = arrivals.event_arrival(seconds * SECOND, header, 50 * SECOND, last=last)
        assert arrival >= last
        last = arrival


def test_tick_is_due_after_deadline_or_interval() -> None:
    ticker = Ticker("me")
    ticker.mark_received(ticker.next(NOW))
    assert ticker.due(None) == NOW + TICK_INTERVAL
    assert ticker.due(NOW + 10 * SECOND) == NOW + TICK_INTERVAL
    assert ticker.due(NOW + 300 * MILLISECOND) == NOW + 300 * MILLISECOND + AFTER_DEADLINE


def test_periodic_tick_does_not_wait_for_previous() -> None:
    ticker = Ticker("me")
    ticker.next(NOW)
    assert ticker.due(NOW + 1) == NOW + TICK_INTERVAL
    ticker.next(NOW + TICK_INTERVAL)
    assert ticker.due(NOW + 1) == NOW + 2 * TICK_INTERVAL
    assert ticker.oldest == NOW
    assert not ticker.has_returned


def test_received_tick_leaves_newer_ones_in_flight() -> None:
    ticker = Ticker("me")
    first, second, third = (ticker.next(NOW + number * SECOND) for number in range(3))
    assert ticker.mark_received(second)
    assert not ticker.mark_received(first), "older ticks are no longer in flight"
    assert ticker.oldest == third.sent
    assert not ticker.mark_received(Ticker("another").next(NOW))
    assert ticker.mark_received(third)
    assert not ticker.has_in_flight


def test_tick_encoding() -> None:
    tick = Ticker("me").next(NOW)
    message = tick.message("shard")
    delivery = Delivery(1, "", "shard", message.body, kind=message.kind)
    assert is_tick(delivery)
    assert decode_tick(delivery) == tick
    assert not is_tick(Delivery(1, "seatwarden.events", "55.t1", message.body, kind=TICK_TYPE))
    for body in (b"", b"[]", b"{}", b'{"nonce": 1, "sent": "x"}', b"\xff"):
        assert decode_tick(Delivery(1, "", "shard", body, kind=TICK_TYPE)) is None
