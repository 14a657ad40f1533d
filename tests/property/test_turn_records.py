"""The records that a shard writes for a turn agree, and combine in any order."""

import json
from random import Random
from typing import Any
from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from actors.shard.snapshots import ShardSnapshot
from actors.timeline import audit_messages, timeline
from actors.timeline.hands import HandEnd
from actors.worker.journal import Record
from statecharts.base.time import SECOND
from statecharts.messages.outputs import Output
from statecharts.model.step import Outage
from tests.property.harness import START, apply_event, build_policies, decisions_in
from tests.property.model import ModelEvent
from tests.property.strategies import KEY_VALUES, SEAT_EVENTS, policy_configs
from tests.support.audit import find_retold_turns, group_timelines
from tests.support.recorded import RecordedShard
from tests.support.stories import combine, read_story

Step = tuple[str, dict[str, Any], int, int]
OTHER_STEPS = st.tuples(
    st.sampled_from(["new journal", "table.paused", "table.resumed", "gateway.heartbeat"]),
    st.just({"ttl_seconds": 5}),
    st.sampled_from([0, 4]),
    st.just(0),
)


def run(config: dict[str, Any], steps: list[Step]) -> list[Any]:
    """Return the audit stream's records."""
    policies, outputs = build_policies(config), list[Output]()
    shard, now = RecordedShard(policies), START
    starts = {}
    for number, (name, data, wait, delay) in enumerate(steps):
        now += wait * SECOND
        outputs += shard.fire(now).outputs
        if name == "new journal":  # The shard forgets the ids that were used.
            shard.fail_over(Record(ShardSnapshot({}, {})))
            now += 3 * SECOND
        elif name == "outage":
            outputs += shard.apply_outage(Outage(now - SECOND, now + 3 * SECOND), now).outputs
        else:
            time = now - delay * SECOND
            # The records cannot tell apart two turns with one id that start in one microsecond.
            if name == "turn.started" and starts.setdefault((data["turn_id"], time), data) != data:
                continue
            event = ModelEvent(name, time, data, seat=1, id=f"e{number}", source="/source")
            outputs += apply_event(shard, event, now).outputs
    outputs += shard.fire(now + 3600 * SECOND).outputs
    events = [
        *(decision.cloudevent() for decision in decisions_in(outputs)),
        *(record.as_json() for record in shard.records if not isinstance(record, HandEnd)),
    ]
    messages = audit_messages.encode(json.loads(json.dumps(events)), policies.by_digest)
    return [event for message in messages for event in audit_messages.decode(message.body)]


@given(
    config=policy_configs([*KEY_VALUES]),
    steps=st.lists(st.one_of(*[SEAT_EVENTS] * 2, OTHER_STEPS), min_size=10, max_size=80),
    limit=st.sampled_from([12, timeline.MAX_ENTRIES]),
    random=st.randoms(),
)
def test_later_records_only_add(
    config: dict[str, Any], steps: list[Step], limit: int, random: Random
) -> None:
    with patch.multiple(timeline, MAX_ENTRIES=limit, PROTECTED_ENTRIES=limit // 2):
        events = run(config, steps)
    random.shuffle(events)
    assert find_retold_turns(events) == []
    for group in group_timelines(events):
        combined = combine(group)["data"]
        longest = max(
            group, key=lambda item: len(item["data"]["entries"]) + item["data"]["omitted_entries"]
        )["data"]
        assert read_story(combined).ending == read_story(longest).ending
        if not longest["omitted_entries"]:
            assert combined == longest
