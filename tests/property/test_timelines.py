"""Recording timelines changes no output, and the timelines survive a failover."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from actors.audit.formatting import format_turn
from actors.shard.late_disconnects import LateDisconnect
from actors.shard.shard import Observation, Shard, raise_errors
from actors.shard.timeline import MAX_ENTRIES, Timeline
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import SECOND
from statecharts.messages.outputs import Output, SeatChanged, TurnUncovered
from statecharts.model.step import Outage
from tests.property.harness import END_OF_TIME, POLICIES, START, apply_event, restore_from_snapshot
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS


class Recording:
    """A shard that collects its audit records."""

    def __init__(self, **options: Any) -> None:
        self.options = options
        self.records: list[Timeline | LateDisconnect] = []
        self.shard = Shard(POLICIES, observer=self._observe, **options)

    def restart(self) -> None:
        self.shard = restore_from_snapshot(self.shard, observer=self._observe, **self.options)

    def _observe(self, observation: Observation) -> None:
        raise_errors(observation)
        if isinstance(observation, Timeline | LateDisconnect):
            self.records.append(observation)


Step = tuple[str, dict[str, Any], int, int]


def run(steps: list[Step], recording: Recording, *, restarts: bool = False) -> Iterator[Output]:
    now = START
    for number, (name, data, wait, delay) in enumerate(steps):
        now += wait * SECOND
        shard = recording.shard
        yield from shard.fire(now)
        if name == "outage":
            yield from shard.apply_outage(Outage(now - SECOND, now + 3 * SECOND), now)
        else:
            event = ModelEvent(name, now - delay * SECOND, data, "t1", 1, "/source", f"e{number}")
            yield from apply_event(shard, event, now).outputs
        if recording.options.get("timelines") == "all":
            for seat in shard.snapshot().seats.values():
                assert seat is not None
                assert (seat.timeline is None) == (seat.value.turn is None)
        if restarts:
            recording.restart()
    yield from recording.shard.fire(END_OF_TIME)


@given(st.lists(SEAT_EVENTS, max_size=40))
def test_recording_timelines_does_not_change_outputs(steps: list[Step]) -> None:
    recording, successor = Recording(timelines="all"), Recording(timelines="all")

    outputs = [*run(steps, Recording())]

    assert [*run(steps, recording)] == [*run(steps, successor, restarts=True)] == outputs
    assert recording.records == successor.records
    assert len({record.id for record in recording.records}) == len(recording.records)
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
    full, brief = (Recording(timelines="eventful", all_changes=value) for value in (True, False))

    everything, published = [*run(steps, full)], [*run(steps, brief, restarts=True)]

    assert brief.records == full.records
    assert published == [output for output in everything if output in published]
    for omitted in (output for output in everything if output not in published):
        assert isinstance(omitted, SeatChanged)
        assert {omitted.from_, omitted.to} - {State.ACTING, State.DISCARDING} == {State.IDLE}
