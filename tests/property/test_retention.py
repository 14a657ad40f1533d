"""Retention guarantees: 32 turns and 8 sessions per seat, and 16 to 31 ended hands per table."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.messages.outputs import DecisionMade, Output
from tests.property.harness import END_OF_TIME, POLICIES, START, Harness, apply_event
from tests.property.model import SECOND, ModelEvent

FREE_CHECK = {"turn_seconds": 20, "format": "cash", "to_call": 0, "contributed": 50, "pots": [150],
              "big_blind": 100}  # fmt: skip


def start(number: int, timestamp: int, source: str = "/engine", hand: str = "h") -> ModelEvent:
    data = {**FREE_CHECK, "hand_id": hand, "turn_id": f"t{number}", "player_id": "p"}
    return ModelEvent("turn.started", timestamp, data, seat=1, source=source)


def acted(number: int, timestamp: int) -> ModelEvent:
    return ModelEvent("turn.acted", timestamp, {"hand_id": "h", "turn_id": f"t{number}"}, seat=1)


def presence_event(session: str, timestamp: int, *, connected: bool) -> ModelEvent:
    name = "player.connected" if connected else "player.disconnected"
    return ModelEvent(
        name, timestamp, {"player_id": "p", "session_id": session}, seat=1, source="/gateway"
    )


def rules(harness: Harness) -> list[str]:
    return [str(output.rule) for output in harness.outputs if isinstance(output, DecisionMade)]


@given(reports=st.lists(st.tuples(st.integers(1, 8), st.booleans(), st.sampled_from([0, 0, 1, 5]))))
def test_eight_sessions_are_retained(
    reports: list[tuple[int, bool, int]],
) -> None:
    harness = Harness()
    for session, connected, delay in reports:
        harness.wait(harness.now + SECOND)
        harness.send(
            presence_event(f"s{session}", harness.now - delay * SECOND, connected=connected)
        )
    harness.send(start(1, harness.now))
    harness.finish()


@given(
    others=st.lists(st.tuples(st.integers(1, 60), st.booleans()), max_size=40),
    connect_at=st.integers(0, 40),
    disconnects=st.booleans(),
)
def test_closed_sessions_never_evict_a_live_one(
    others: list[tuple[int, bool]], connect_at: int, disconnects: bool
) -> None:
    # Each other session closes before the next opens. For some, only the disconnect arrives.
    harness = Harness()
    for number, (session, was_connected) in enumerate(others):
        if number == connect_at:
            harness.send(presence_event("main", harness.now, connected=True))
        harness.wait(harness.now + SECOND)
        if was_connected:
            harness.send(presence_event(f"s{session}", harness.now, connected=True))
        harness.send(presence_event(f"s{session}", harness.now + 1, connected=False))
    harness.send(presence_event("main", harness.now, connected=True))
    if disconnects:
        harness.send(presence_event("main", harness.now + 1, connected=False))
    harness.send(start(1, harness.now))
    harness.wait(END_OF_TIME)
    assert rules(harness) == ["check-available" if disconnects else "turn-timeout"]


@given(
    closed_early=st.sets(st.integers(1, 32)),
    duplicates=st.lists(st.tuples(st.integers(1, 32), st.booleans())),
)
def test_recent_closed_turns_are_retained(
    closed_early: set[int], duplicates: list[tuple[int, bool]]
) -> None:
    harness = Harness()
    for number in sorted(closed_early):
        harness.send(acted(number, harness.now))
    for number in range(1, 33):
        harness.wait(harness.now + SECOND)
        harness.send(start(number, harness.now))
        if number % 3 == 0:
            harness.send(acted(number, harness.now))
    for number, same_source in duplicates:
        harness.wait(harness.now + SECOND)
        source = "/engine" if same_source else "/engine-2"
        harness.send(start(number, START + number * SECOND, source))
    harness.finish()


@given(
    hands=st.lists(st.integers(1, 16), min_size=1, max_size=16),
    duplicates=st.lists(st.integers(1, 16)),
)
def test_recent_ended_hands_are_retained(hands: list[int], duplicates: list[int]) -> None:
    harness = Harness()
    for hand in hands:
        harness.send(ModelEvent("hand.ended", harness.now, {"hand_id": f"h{hand}"}))
        harness.wait(harness.now + SECOND)
    for number, hand in enumerate(duplicates):
        harness.wait(harness.now + SECOND)
        harness.send(start(number, harness.now, hand=f"h{hand}"))
    harness.finish()


@given(
    duplicates=st.lists(st.tuples(st.integers(1, 60), st.integers(0, 60)), max_size=60),
    close=st.booleans(),
)
def test_very_late_duplicate_start_is_not_decided_again(
    duplicates: list[tuple[int, int]], close: bool
) -> None:
    # Most of these turn ids are evicted, so duplicates must be recognized by their timestamps.
    shard, outputs = Shard(POLICIES), list[Output]()
    for number in range(1, 61):
        now = START + number * 21 * SECOND
        repeated = [turn for turn, when in duplicates if turn <= when == number]
        events = [
            start(turn, START + turn * 21 * SECOND, hand=f"h{turn}") for turn in (number, *repeated)
        ]
        if close:
            events.append(acted(number, now))
        for event in events:
            outputs += shard.fire(now)
            outputs += apply_event(shard, replace(event, id="x"), now).outputs
    outputs += shard.fire(END_OF_TIME)
    decided = [output.turn_id for output in outputs if isinstance(output, DecisionMade)]
    assert len(decided) == len(set(decided))
    assert close == (not decided)


@given(
    seats=st.lists(
        st.tuples(st.sampled_from(["t1", "t10", "t2", "T1"]), st.integers(1, 10)), unique=True
    ),
    offsets=st.lists(st.integers(0, 2), min_size=40, max_size=40),
)
def test_deadlines_fire_in_order_of_time_table_and_seat(
    seats: list[tuple[str, int]], offsets: list[int]
) -> None:
    harness = Harness()
    harness.wait(START + 2 * SECOND)
    for (table, seat), offset in zip(seats, offsets, strict=False):
        data = {**start(1, 0).data, "turn_id": f"{table}/{seat}"}
        harness.send(ModelEvent("turn.started", START + offset * SECOND, data, table, seat))
    harness.wait(END_OF_TIME)
    fired = [
        (output.at, output.table_id, output.seat)
        for output in harness.outputs
        if isinstance(output, DecisionMade)
    ]
    assert len(fired) == len(seats)
    assert fired == sorted(fired, key=lambda row: (row[0], str(row[1]), row[2] or 0))


def test_latest_start_is_retained_per_source() -> None:
    harness = Harness()
    first = start(1, harness.now, "/engine-1")
    harness.send(first)
    for number in range(2, 60):
        harness.wait(harness.now + SECOND)
        harness.send(start(number, harness.now, "/engine-2"))
    # The turn id is forgotten, so this could be a new turn from a clock that has stepped back.
    rejection = apply_event(harness.shard, replace(first, id="e0"), harness.now).rejection
    assert rejection is not None
    assert rejection.code == "out-of-order"
    harness.finish()
