"""Recording timelines changes no output, and the timelines survive a failover."""

import json
from collections.abc import Iterator
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from actors.shard.snapshots import Key
from actors.timeline.recording import SeatRecording
from actors.timeline.timeline import MAX_ENTRIES, Timeline
from actors.worker.journal import Record
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import SECOND
from statecharts.messages.outputs import Output, SeatChanged, TurnUncovered
from statecharts.model.step import Outage
from tests.property.harness import END_OF_TIME, POLICIES, START, apply_event
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.support.recorded import RecordedShard
from tests.support.stories import format_turn

Step = tuple[str, dict[str, Any], int, int]


def _differences(old: Record, new: Record) -> set[Key]:
    """Return the seats and tables whose state or unfinished records differ."""

    def entries(record: Record) -> dict[Key, object]:
        changes, seats, hands = record.changes, record.recordings.seats, record.recordings.hands
        return {
            **{key: (seat, seats.get(key, SeatRecording())) for key, seat in changes.seats.items()},
            **{key: (table, hands.get(key)) for key, table in changes.tables.items()},
        }

    before, after = entries(old), entries(new)
    return {key for key in before | after if before.get(key) != after.get(key)}


def run(steps: list[Step], shard: RecordedShard, *, restarts: bool = False) -> Iterator[Output]:
    now, saved = START, shard.state()
    for number, (name, data, wait, delay) in enumerate(steps):
        now += wait * SECOND
        yield from shard.fire(now).outputs
        if name == "outage":
            yield from shard.apply_outage(Outage(now - SECOND, now + 3 * SECOND), now).outputs
        else:
            event = ModelEvent(name, now - delay * SECOND, data, "t1", 1, "/source", f"e{number}")
            yield from apply_event(shard, event, now).outputs
        state = shard.state()
        for key, seat in state.changes.seats.items():
            assert seat is not None
            recording = state.recordings.seats.get(key)
            assert (recording is None or recording.timeline is None) == (seat.value.turn is None)
        # Whatever differs from the previous state must have been named for the journal.
        assert _differences(saved, state) <= shard.changed
        saved, shard.changed = state, set()
        if restarts:
            shard.fail_over()
    yield from shard.fire(END_OF_TIME).outputs


@given(st.lists(SEAT_EVENTS, max_size=40))
def test_failovers_change_neither_outputs_nor_timelines(steps: list[Step]) -> None:
    recording, successor = RecordedShard(POLICIES), RecordedShard(POLICIES)

    outputs = [*run(steps, recording)]

    assert [*run(steps, successor, restarts=True)] == outputs
    assert recording.records == successor.records
    assert len({record.as_json()["id"] for record in recording.records}) == len(recording.records)
    timelines = [record for record in recording.records if isinstance(record, Timeline)]
    assert len(timelines) >= sum(
        isinstance(output, TurnUncovered)
        or (isinstance(output, SeatChanged) and output.to not in OPEN_STATES)
        for output in outputs
    )
    for timeline in timelines:
        assert len(timeline.entries) <= MAX_ENTRIES
        assert [*format_turn(json.loads(json.dumps(timeline.as_json())))]


@given(st.lists(SEAT_EVENTS, max_size=20))
def test_omitting_routine_changes_affects_neither_other_messages_nor_timelines(
    steps: list[Step],
) -> None:
    full, brief = (
        RecordedShard(POLICIES, all_turns=False, all_changes=value) for value in (True, False)
    )

    everything, published = [*run(steps, full)], [*run(steps, brief, restarts=True)]

    assert brief.records == full.records
    assert published == [output for output in everything if output in published]
    for omitted in (output for output in everything if output not in published):
        assert isinstance(omitted, SeatChanged)
        if omitted.from_ is State.AUTO_ACTION:
            assert (omitted.to, omitted.time_bank_used_ms) == (State.IDLE, None)
        else:
            assert {omitted.from_, omitted.to} - {State.ACTING, State.DISCARDING} == {State.IDLE}
