"""The deadline queue."""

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
def test_ordered_by_time_table_and_seat(
    changes: list[tuple[str, int, int | None]],
) -> None:
    current: dict[SeatKey, int] = {}
    deadlines = DeadlineQueue()

    def move(key: SeatKey, time: int | None) -> None:
        current.pop(key, None)
        if time is not None:
            current[key] = time
        deadlines.move(key, time)

    for table, seat, time in changes:
        move((table, seat), time)
        assert len(deadlines) == len(current)
    in_order = sorted((time, key) for key, time in current.items())
    for time, seat_key in in_order:
        assert deadlines.next() == (time, seat_key)
        move(seat_key, None)
    assert deadlines.next() is None


def test_heap_stays_bounded() -> None:
    deadlines = DeadlineQueue()
    for time in range(10_000):
        deadlines.move(("t1", 1), time)
    assert deadlines.next() == (9_999, ("t1", 1))
    assert len(deadlines._heap) < 100  # noqa: SLF001 - the heap size has no public accessor
