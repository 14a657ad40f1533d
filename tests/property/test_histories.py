"""Recording turn histories changes no output, and the histories survive a failover."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from actors.audit.formatting import format_turn
from actors.shard.history import MAX_ENTRIES
from actors.shard.shard import Shard
from actors.shard.timeline import Timeline
from actors.worker.messages import should_publish
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import SECOND
from statecharts.messages.outputs import SeatChanged, TurnUncovered
from statecharts.model.context import Outage
from tests.property.harness import END_OF_TIME, POLICIES, START, apply_event
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.support.histories import restore_copy


@given(st.lists(SEAT_EVENTS, max_size=40))
def test_recording_histories_does_not_change_outputs(
    events: list[tuple[str, dict[str, Any], int, int]],
) -> None:
    plain = Shard(POLICIES)
    recording, successor = (
        Shard(POLICIES, record_histories=True),
        Shard(POLICIES, record_histories=True),
    )
    now = START
    timelines, successor_timelines = list[Timeline](), list[Timeline]()
    closed_turns, uncovered = 0, 0
    for number, (name, data, wait, delay) in enumerate(events):
        now += wait * SECOND
        outputs = plain.fire(now)
        assert recording.fire(now) == successor.fire(now) == outputs
        if name == "outage":
            outage = Outage(now - SECOND, now + 3 * SECOND)
            new_outputs = plain.apply_outage(outage, now)
            assert (
                recording.apply_outage(outage, now)
                == successor.apply_outage(outage, now)
                == new_outputs
            )
        else:
            timestamp = now - delay * SECOND
            event = ModelEvent(name, timestamp, data, seat=1, id=f"e{number}", source="/source")
            applied = apply_event(plain, event, now)
            assert (
                apply_event(recording, event, now) == apply_event(successor, event, now) == applied
            )
            new_outputs = applied.outputs
        for output in (*outputs, *new_outputs):
            if isinstance(output, SeatChanged):
                closed_turns += output.to is State.AUTO_ACTION or output.to is State.IDLE
            uncovered += isinstance(output, TurnUncovered)
        timelines += recording.drain_timelines()
        successor_timelines += successor.drain_timelines()
        successor = restore_copy(successor)
        for seat in recording.snapshot().seats.values():
            assert seat is not None
            assert (seat.history is None) == (seat.value.turn is None)
            assert seat.history is not None or seat.value.state not in OPEN_STATES
    final_outputs = plain.fire(END_OF_TIME)
    assert recording.fire(END_OF_TIME) == successor.fire(END_OF_TIME) == final_outputs
    closed_turns += sum(
        isinstance(output, SeatChanged) and output.to is State.AUTO_ACTION
        for output in final_outputs
    )
    timelines += recording.drain_timelines()
    successor_timelines += successor.drain_timelines()
    assert not plain.internal_errors + recording.internal_errors + successor.internal_errors
    assert timelines == successor_timelines
    reports = recording.drain_late_reports()
    assert len({report.id for report in reports}) == len(reports)
    assert len(timelines) >= closed_turns + uncovered
    assert len({timeline.id for timeline in timelines}) == len(timelines)
    for timeline in timelines:
        assert len(timeline.history.entries) <= MAX_ENTRIES
        assert [*format_turn(json.loads(json.dumps(timeline.as_json())))]


@given(st.lists(SEAT_EVENTS, max_size=20))
def test_omitting_ordinary_changes_affects_neither_messages_nor_histories(
    events: list[tuple[str, dict[str, Any], int, int]],
) -> None:
    def run(*, all_changes: bool) -> Iterator[object]:
        shard = Shard(
            POLICIES, record_histories=True, skip_uneventful=True, all_changes=all_changes
        )
        now = START
        for name, data, wait, delay in events:
            now += wait * SECOND
            if name == "outage":
                outputs = shard.apply_outage(Outage(now - SECOND, now + 3 * SECOND), now)
            else:
                event = ModelEvent(
                    name, now - delay * SECOND, data, seat=1, id="e", source="/source"
                )
                outputs = apply_event(shard, event, now).outputs
            yield [output for output in outputs if should_publish(output, all_changes=False)]
            shard.restore(restore_copy(shard).snapshot())
        yield shard.fire(END_OF_TIME), shard.drain_timelines(), shard.internal_errors

    assert [*run(all_changes=False)] == [*run(all_changes=True)]
