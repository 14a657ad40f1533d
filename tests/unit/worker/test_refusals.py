"""One invalid message causes only a few others, and none of its content is lost."""

import pytest

from actors.broker.slots import BROADCAST_KEY
from actors.broker.topology import GATEWAY_EVENTS
from actors.worker.refusals import MAX_SEPARATE
from statecharts.messages.batches import is_batch, split
from tests.support.telemetry import counts
from tests.support.workers import START, TURN, encode_event, running_worker, turn_started

KEY = "55"
LONG_AGO = START - 10**10


def batch(elements: list[bytes]) -> bytes:
    return b"[%b]" % b",".join(elements)


@pytest.mark.parametrize(
    ("elements", "limit"),
    [
        pytest.param([b"%d" % (n % 10) for n in range(255)], 1, id="not-events"),
        pytest.param([b'{"id":"%d"}' % n for n in range(255)], 1, id="ids-only"),
        pytest.param(
            [turn_started(f"u{n}", turn_seconds=-1) for n in range(255)],
            MAX_SEPARATE + 1,
            id="invalid-field",
        ),
        pytest.param(
            [
                encode_event(
                    "turn.started", f"e{n}", {**TURN, "turn_id": f"u{n}"}, "t1/2", LONG_AGO
                )
                for n in range(255)
            ],
            MAX_SEPARATE + 1,
            id="refused-by-the-seat",
        ),
    ],
)
async def test_batch_of_invalid_events_is_not_amplified(elements: list[bytes], limit: int) -> None:
    async with running_worker() as harness:
        await harness.publish_raw(batch([*elements, turn_started("valid", "t1/3")]), KEY)
        await harness.advance(30)
        letters = [letter.body for letter in harness.dead_letters()]
        assert len(harness.payloads("event.refused")) == len(letters) <= limit
        kept = [each for body in letters for each in (split(body) if is_batch(body) else [body])]
        assert kept == elements
        assert sum(counts(harness.worker.metrics.refusals).values()) == len(elements)
        assert [turn for turn, *_ in harness.decisions()] == ["valid"]


async def test_grouped_dead_letters_keep_their_codes() -> None:
    stale = [
        encode_event("turn.started", f"e{n}", {**TURN, "turn_id": f"u{n}"}, "t1/1", LONG_AGO)
        for n in range(MAX_SEPARATE + 2)
    ]
    async with running_worker() as harness:
        await harness.publish_raw(batch([*100 * [b"1"], *stale]), KEY)
        await harness.advance(1)
        groups = [(each.headers["code"], each.body) for each in harness.dead_letters()[-2:]]
        assert groups == [("malformed", batch(100 * [b"1"])), ("stale", batch(stale[-2:]))]


async def test_invalid_broadcast_is_refused_by_one_shard() -> None:
    async with running_worker(shards=4) as harness:
        await harness.publish_raw(b"nonsense", BROADCAST_KEY, GATEWAY_EVENTS)
        await harness.advance(1)
        assert [letter.body for letter in harness.dead_letters()] == [b"nonsense"]
