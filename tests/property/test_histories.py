"""Whatever is told: with stories the same is decided, and a successor tells the same ones."""

from __future__ import annotations

import json
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from actors.audit.formatting import told
from actors.shard.history import MAX_ENTRIES
from actors.shard.shard import Shard
from actors.shard.timeline import Timeline
from statecharts.base.states import State
from statecharts.base.time import SECOND
from statecharts.chart import OPEN
from statecharts.messages.outputs import SeatChanged, TurnUncovered
from statecharts.model.context import Interruption
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.property.world import FOR_EVER, POLICIES, START
from tests.property.world import tell as tell_shard
from tests.support.histories import taken_over


@given(st.lists(SEAT_EVENTS, max_size=40))
def test_the_story_never_changes_what_is_decided(
    events: list[tuple[str, dict[str, Any], int, int]],
) -> None:
    plain = Shard(POLICIES)
    telling, successor = Shard(POLICIES, timelines=True), Shard(POLICIES, timelines=True)
    now = START
    timelines, others = list[Timeline](), list[Timeline]()
    closings, uncovered = 0, 0
    for number, (name, data, pause, late) in enumerate(events):
        now += pause * SECOND
        outputs = plain.fire(now)
        assert telling.fire(now) == successor.fire(now) == outputs
        if name == "interruption":
            span = Interruption(now - SECOND, now + 3 * SECOND)
            came = plain.interrupt(span, now)
            assert telling.interrupt(span, now) == successor.interrupt(span, now) == came
        else:
            stamp = now - late * SECOND
            event = ModelEvent(name, stamp, data, seat=1, id=f"e{number}", source="/source")
            applied = tell_shard(plain, event, now)
            assert tell_shard(telling, event, now) == tell_shard(successor, event, now) == applied
            came = applied.outputs
        for one in (*outputs, *came):
            if isinstance(one, SeatChanged):
                closings += one.to is State.AUTO_ACTION or one.to is State.IDLE
            uncovered += isinstance(one, TurnUncovered)
        timelines += telling.take_timelines()
        others += successor.take_timelines()
        successor = taken_over(successor)
        for known in telling.picture().seats.values():
            assert known is not None
            assert (known.story is None) == (known.value.turn is None)
            assert known.story is not None or known.value.state not in OPEN
    ends = plain.fire(FOR_EVER)
    assert telling.fire(FOR_EVER) == successor.fire(FOR_EVER) == ends
    closings += sum(isinstance(one, SeatChanged) and one.to is State.AUTO_ACTION for one in ends)
    timelines += telling.take_timelines()
    others += successor.take_timelines()
    assert not plain.faults + telling.faults + successor.faults
    assert timelines == others
    assert len(timelines) >= closings + uncovered
    assert len({one.id for one in timelines}) == len(timelines)
    for timeline in timelines:
        assert len(timeline.story.entries) <= MAX_ENTRIES
        assert [*told(json.loads(json.dumps(timeline.as_json())))]
