"""A little of the fuzzing, the same each time; and that it finds what is there to be found."""

from __future__ import annotations

from random import Random

import pydantic_core
import pytest

from actors.shard.shard import Shard
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRejectedError, RejectionCode
from tests.property.fuzz.__main__ import inputs
from tests.property.fuzz.decoder import FoundError, check
from tests.property.fuzz.loop import Houses
from tests.support.messages import event
from tests.support.profiles import LONG

DECODED = 1500 if LONG else 300
PLAYED = 40
EVENT = event()


@pytest.mark.parametrize("seed", range(2))
def test_the_decoder_takes_or_refuses_whatever_comes(seed: int) -> None:
    make = inputs("decoder", Random(seed))
    came = {check(make()) for _ in range(DECODED)}
    assert {"turn.started", "batch", "malformed", "invalid", "too-large"} <= came


async def test_the_loop_gives_each_delivery_one_verdict() -> None:
    make, houses = inputs("loop", Random(1)), Houses()
    came = sum([await houses.play(make()) for _ in range(PLAYED)], start=await houses.play(b""))
    await houses.close()
    assert came[RejectionCode.MALFORMED]
    assert came[RejectionCode.FORBIDDEN_PUBLISHER]
    assert came["decisions"]


# -- What it would find


def test_an_error_that_is_no_refusal_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "_check_limits", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        check(EVENT)


def test_a_refusal_without_a_word_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise EventRejectedError(RejectionCode.INVALID, "")

    monkeypatch.setattr(events, "_check_limits", refuse)
    with pytest.raises(FoundError, match="refused with"):
        check(EVENT)


def test_a_value_that_became_another_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    read = pydantic_core.from_json

    def changed(body: bytes, **how: bool) -> object:
        said = read(body, **how)
        return {**said, "data": {"player_id": "p2"}}

    monkeypatch.setattr("pydantic_core.from_json", changed)
    with pytest.raises(FoundError, match="player_id: 'p1' became 'p2'"):
        check(EVENT)


def test_an_event_that_a_batch_loses_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    split = batches._split  # noqa: SLF001 - what is broken here
    monkeypatch.setattr(batches, "_split", lambda *said: [split(*said)[0]] * 2)
    with pytest.raises(FoundError, match="not those of the array"):
        check(b"[" + EVENT + b", " + EVENT.replace(b"e1", b"e2") + b"]")


async def test_a_fault_of_the_loop_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    houses = Houses()
    await houses.play(EVENT)
    with monkeypatch.context() as broken:
        broken.setattr(Shard, "last_arrival", lambda *_: 1 / 0)
        with pytest.raises(FoundError):
            await houses.play(EVENT)
    await houses.close()


async def test_a_verdict_too_many_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    houses = Houses()
    await houses.play(EVENT)
    monkeypatch.setattr("tests.property.fuzz.loop._events_in", lambda _: 2)
    with pytest.raises(FoundError, match="3 events, 2 verdicts"):
        await houses.play(EVENT.replace(b"e1", b"e2"))
    await houses.close()
