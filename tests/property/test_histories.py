"""Whatever is told: with stories the same is decided, and a successor tells the same ones."""

from __future__ import annotations

import json
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from actors.audit.formatting import format_turn
from actors.shard.history import MAX_ENTRIES
from actors.shard.shard import Shard
from actors.shard.timeline import Timeline
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import SECOND
from statecharts.messages.outputs import SeatChanged, TurnUncovered
from statecharts.model.context import Outage
from tests.property.model import ModelEvent
from tests.property.strategies import SEAT_EVENTS
from tests.property.world import FOR_EVER, POLICIES, START
from tests.property.world import tell as tell_shard
from tests.support.histories import restore_copy


@given(st.lists(SEAT_EVENTS, max_size=40))
def test_the_story_never_changes_what_is_decided(
    events: list[tuple[str, dict[str, Any], int, int]],
) -> None:
    plain = Shard(POLICIES)
    telling, successor = (
        Shard(POLICIES, record_histories=True),
        Shard(POLICIES, record_histories=True),
    )
    now = START
    timelines, others = list[Timeline](), list[Timeline]()
    closings, uncovered = 0, 0
    for number, (name, data, pause, late) in enumerate(events):
        now += pause * SECOND
        outputs = plain.fire(now)
        assert telling.fire(now) == successor.fire(now) == outputs
        if name == "interruption":
            span = Outage(now - SECOND, now + 3 * SECOND)
            came = plain.apply_outage(span, now)
            assert telling.apply_outage(span, now) == successor.apply_outage(span, now) == came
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
        timelines += telling.drain_timelines()
        others += successor.drain_timelines()
        successor = restore_copy(successor)
        for known in telling.snapshot().seats.values():
            assert known is not None
            assert (known.history is None) == (known.value.turn is None)
            assert known.history is not None or known.value.state not in OPEN_STATES
    ends = plain.fire(FOR_EVER)
    assert telling.fire(FOR_EVER) == successor.fire(FOR_EVER) == ends
    closings += sum(isinstance(one, SeatChanged) and one.to is State.AUTO_ACTION for one in ends)
    timelines += telling.drain_timelines()
    others += successor.drain_timelines()
    assert not plain.internal_errors + telling.internal_errors + successor.internal_errors
    assert timelines == others
    assert len(timelines) >= closings + uncovered
    assert len({one.id for one in timelines}) == len(timelines)
    for timeline in timelines:
        assert len(timeline.history.entries) <= MAX_ENTRIES
        assert [*format_turn(json.loads(json.dumps(timeline.as_json())))]
