"""Short deterministic fuzzing runs, and checks that the fuzz targets detect injected bugs."""

from random import Random

import pytest

from actors.shard.shard import Shard
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from tests.property.fuzz.__main__ import input_generator
from tests.property.fuzz.decoder import FuzzError, check
from tests.property.fuzz.loop import WorkerTarget
from tests.support.messages import event
from tests.support.profiles import LONG

DECODER_INPUTS = 1500 if LONG else 300
WORKER_INPUTS = 40
EVENT = event()


@pytest.mark.parametrize("seed", range(2))
def test_decoder_accepts_or_refuses_every_input(seed: int) -> None:
    generate = input_generator("decoder", Random(seed))
    results = {check(generate()) for _ in range(DECODER_INPUTS)}
    assert {"turn.started", "batch", "malformed", "invalid"} <= results
    assert check(EVENT + b" " * 1_000_000) == "too-large"  # Too rare among so few inputs.


async def test_worker_processes_every_event_once() -> None:
    generate, worker_target = input_generator("loop", Random(1)), WorkerTarget()
    results = await worker_target.run(b"")
    # Few inputs lead to a decision, and each new scenario changes the inputs that are drawn.
    for count in range(1, 20 * WORKER_INPUTS):
        results += await worker_target.run(generate())
        if count >= WORKER_INPUTS and results["decisions"]:
            break
    await worker_target.close()
    assert results[RefusalCode.MALFORMED]
    assert results[RefusalCode.FORBIDDEN_PUBLISHER]
    assert results["decisions"]


# -- Injected bugs


def test_detects_unexpected_exception(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "check_size", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        check(EVENT)


def test_detects_refusal_without_detail(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise EventRefusedError(RefusalCode.INVALID, "")

    monkeypatch.setattr(events, "check_size", refuse)
    with pytest.raises(FuzzError, match="refused with"):
        check(EVENT)


def test_detects_corrupted_value(monkeypatch: pytest.MonkeyPatch) -> None:
    corrupted = events.decode(EVENT.replace(b'"p1"', b'"p2"'))
    monkeypatch.setattr(events, "_parse_event", lambda *_: corrupted)
    with pytest.raises(FuzzError, match="player_id: 'p1' became 'p2'"):
        check(EVENT)


def test_detects_event_lost_from_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batches, "split", lambda *_: [EVENT] * 2)
    with pytest.raises(FuzzError, match="elements differ"):
        check(b"[" + EVENT + b", " + EVENT.replace(b"e1", b"e2") + b"]")


async def test_detects_internal_error(monkeypatch: pytest.MonkeyPatch) -> None:
    worker_target = WorkerTarget()
    await worker_target.run(EVENT)
    with monkeypatch.context() as patch:
        patch.setattr(Shard, "_update_shared_state", lambda *_: 1 / 0)
        with pytest.raises(FuzzError):
            await worker_target.run(EVENT)
    await worker_target.close()


async def test_detects_miscounted_events(monkeypatch: pytest.MonkeyPatch) -> None:
    worker_target = WorkerTarget()
    await worker_target.run(EVENT)
    monkeypatch.setattr("tests.property.fuzz.loop._count_events", lambda _: 2)
    with pytest.raises(FuzzError, match="3 events, 2 results"):
        await worker_target.run(EVENT.replace(b"e1", b"e2"))
    await worker_target.close()
