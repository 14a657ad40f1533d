"""The deadline queue."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from actors.shard.snapshots import SeatKey
from actors.shard.store import DeadlineQueue


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["t1", "t2", "t10"]), st.integers(1, 3), st.integers(0, 9) | st.none()
        )
    )
)
def test_deadlines_come_in_order_of_instant_table_and_seat(
    changes: list[tuple[str, int, int | None]],
) -> None:
    running: dict[SeatKey, int] = {}
    deadlines = DeadlineQueue(running.get)

    def move(key: SeatKey, instant: int | None) -> None:
        before = running.pop(key, None)
        if instant is not None:
            running[key] = instant
        deadlines.move(key, before, instant)

    for table, seat, instant in changes:
        move((table, seat), instant)
        assert len(deadlines) == len(running)
    in_order = sorted((instant, key) for key, instant in running.items())
    assert deadlines.within(2, 7) == [key for instant, key in in_order if 2 <= instant < 7]
    for instant, seat_key in in_order:
        assert deadlines.next() == (instant, seat_key)
        move(seat_key, None)
    assert deadlines.next() is None


def test_the_heap_stays_bounded_however_often_a_deadline_moves() -> None:
    running: dict[SeatKey, int] = {}
    deadlines = DeadlineQueue(running.get)
    for instant in range(10_000):
        before = running.get(("t1", 1))
        running["t1", 1] = instant
        deadlines.move(("t1", 1), before, instant)
    assert deadlines.next() == (9_999, ("t1", 1))
    assert len(deadlines._heap) < 100  # noqa: SLF001 - the bound is the point
