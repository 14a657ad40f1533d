"""What a shard retains: 32 turns and 16 sessions per seat, 16 ended hands per table, for a day."""

import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.shard.result import Disposition
from actors.shard.shard import Shard
from actors.worker.journal import Record
from statecharts.messages.outputs import DecisionMade, Output, TurnUncovered
from tests.property.harness import END_OF_TIME, POLICIES, START, apply_event, decisions_in
from tests.property.model import SECOND, ModelEvent
from tests.support.snapshots import dump

HOUR = 3600 * SECOND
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


class Harness:
    """A shard with a clock."""

    def __init__(self) -> None:
        self.shard, self.now, self.outputs = Shard(POLICIES), START, list[Output]()

    def wait(self, until: int) -> None:
        self.now = until
        self.outputs += self.shard.fire(until).outputs

    def send(self, event: ModelEvent) -> Disposition:
        result = apply_event(self.shard, event, self.now)
        self.outputs += result.outputs
        return result.disposition

    def idle(self, hours: int) -> None:
        """Let time pass while only another table is active."""
        for _ in range(hours):
            self.wait(self.now + HOUR)
            self.send(ModelEvent("hand.ended", self.now, {"hand_id": f"h{self.now}"}, "other"))


def rules(harness: Harness) -> list[str]:
    harness.wait(END_OF_TIME)
    return [decision.rule for decision in decisions_in(harness.outputs)]


@given(closed=st.lists(st.integers(1, 16)) | st.permutations(range(1, 17)))
def test_sixteen_sessions_are_retained(closed: list[int]) -> None:
    harness = Harness()
    connects = [presence_event(f"s{number}", START, connected=True) for number in range(1, 17)]
    disconnects = [presence_event(f"s{number}", START, connected=False) for number in closed]
    for event in (*connects, *disconnects, *connects, start(1, START)):
        harness.send(event)
    assert rules(harness) == ["check-available" if len({*closed}) == 16 else "turn-timeout"]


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
    assert rules(harness) == ["check-available" if disconnects else "turn-timeout"]


def test_session_that_was_just_replaced_outlasts_those_that_ended_before() -> None:
    """If it were evicted, a duplicate of its connect would hide the player's disconnect."""
    harness = Harness()
    first = presence_event("first", START, connected=True)
    harness.send(first)
    for number in range(15):
        harness.wait(harness.now + SECOND)
        harness.send(presence_event(f"s{number}", harness.now, connected=True))
        harness.send(presence_event(f"s{number}", harness.now + 1, connected=False))
    harness.wait(harness.now + SECOND)
    last = presence_event("last", harness.now, connected=True)
    harness.send(replace(last, data={**last.data, "sole": True}))

    assert harness.send(first) is not Disposition.APPLIED
    harness.send(presence_event("last", harness.now + 1, connected=False))
    harness.send(start(1, harness.now))
    assert rules(harness) == ["check-available"]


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
        assert (
            harness.send(start(number, START + number * SECOND, source)) is not Disposition.APPLIED
        )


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
        verdict = harness.send(start(number, harness.now, hand=f"h{hand}"))
        assert verdict is (Disposition.REFUSED if hand in hands else Disposition.APPLIED)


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
            outputs += shard.fire(now).outputs
            outputs += apply_event(shard, replace(event, id="x"), now).outputs
    outputs += shard.fire(END_OF_TIME).outputs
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


def test_duplicate_of_a_future_hand_end_does_not_hide_a_reused_hand_id() -> None:
    harness, ended = Harness(), ModelEvent("hand.ended", START + HOUR, {"hand_id": "h"})
    harness.send(ended)
    harness.wait(START + SECOND)
    assert harness.send(ended) is Disposition.IGNORED
    assert harness.send(start(1, harness.now)) is Disposition.REFUSED


def test_latest_start_is_retained_per_source() -> None:
    harness = Harness()
    first = start(1, harness.now, "/engine-1")
    harness.send(first)
    for number in range(2, 60):
        harness.wait(harness.now + SECOND)
        harness.send(start(number, harness.now, "/engine-2"))
    # The turn id is forgotten, so this could be a new turn from a clock that has stepped back.
    refusal = apply_event(harness.shard, replace(first, id="e0"), harness.now).refusal
    assert refusal is not None
    assert refusal.code == "out-of-order"


@pytest.mark.parametrize(
    ("connected", "rule"), [(False, "check-available"), (True, "turn-timeout")]
)
def test_sessions_survive_a_day(connected: bool, rule: str) -> None:
    harness = Harness()
    harness.send(presence_event("s1", START, connected=True))
    harness.send(presence_event("s2" if connected else "s1", START, connected=False))
    harness.idle(24)
    turn = start(1, harness.now)
    # The engine's view applies only if the sessions have been forgotten.
    harness.send(replace(turn, data={**turn.data, "connected": not connected}))
    assert rules(harness) == [rule]


@pytest.mark.parametrize("starts_first", [False, True])
def test_pause_survives_a_day(starts_first: bool) -> None:
    harness = Harness()
    if starts_first:
        harness.send(start(1, START))
    harness.send(ModelEvent("table.paused", START, {}))
    harness.idle(24)
    if not starts_first:
        harness.send(start(1, harness.now))
    harness.wait(harness.now + HOUR // 2)
    harness.send(ModelEvent("table.resumed", harness.now, {}))
    (decision,) = decisions_in(harness.outputs + harness.shard.fire(END_OF_TIME).outputs)
    assert decision.at == harness.now + 23 * SECOND


def test_tables_that_are_never_closed_are_evicted() -> None:
    harness = Harness()
    harness.send(ModelEvent("gateway.heartbeat", START, {"ttl_seconds": 5}, source="/gateway"))
    for table in ("seated", "decided", "paused"):
        harness.send(replace(presence_event("s1", START, connected=True), table=table))
    for table in ("decided", "paused"):
        harness.send(replace(start(1, START), table=table))
    for table in ("paused", "paused-and-empty"):
        harness.send(ModelEvent("table.paused", START, {}, table))
    for _ in range(27):  # a gateway that keeps running must not keep its old tables
        harness.idle(1)
        harness.send(
            ModelEvent("gateway.heartbeat", harness.now, {"ttl_seconds": 5}, source="/gateway")
        )
    assert [*harness.shard.snapshot().tables] == ["other"]
    assert len(harness.shard) == len(harness.shard.deadlines) == 0
    notices = [output for output in harness.outputs if isinstance(output, TurnUncovered)]
    assert [(notice.table_id, notice.reason) for notice in notices] == [("paused", "expired")]


def test_table_that_plays_for_ever_stops_growing() -> None:
    harness, sizes = Harness(), []
    for number in range(200):
        harness.wait(harness.now + 60 * SECOND)
        now, ids = harness.now, {"turn_id": f"t{number}", "hand_id": f"h{number}"}
        player = {"player_id": f"p{number}", "session_id": f"s{number}"}
        turn = start(number, now, f"/engine-{number}", f"h{number}")
        harness.send(replace(turn, data={**turn.data, **player}))
        for name in ("player.connected", "turn.extended", "card.chosen",
                     "table.paused", "table.resumed", "seat.vacated", "hand.ended"):  # fmt: skip
            data = {**ids, **player, "seconds": 1, "card": "As"}
            assert (
                harness.send(ModelEvent(name, now + 1, data, seat=1, source=turn.source))
                is Disposition.APPLIED
            )
        sizes.append(len(json.dumps(dump(Record(harness.shard.snapshot())))))
    assert max(sizes[140:]) < 1.02 * max(sizes[:140])
