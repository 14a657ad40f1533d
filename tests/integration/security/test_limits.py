"""Limits that hold before and while a message is parsed: each with a code, and none that costs."""

from __future__ import annotations

import bz2
import gzip
import json
import lzma
import time
import zlib

import pytest

from statecharts.messages import batches, events
from statecharts.messages.batches import Batch
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import MAX_DIGITS, decode
from tests.unit.statecharts.test_batches import batch, event

SECONDS = 0.5
"""Of processor time, at the most, for the largest message; on an idle machine it is a tenth."""


def code_of(body: bytes) -> tuple[Code, str]:
    with pytest.raises(Refusal) as caught:
        decode(body)
    return caught.value.code, caught.value.detail


def test_who_is_refused_for_a_limit_is_told_which_event_it_was() -> None:
    """As much of it as is within the limits."""
    long = event(data={"player_id": "p" * 257, "turn_id": "u1"})
    deep = event(more=json.loads("[" * 20 + "]" * 20))
    one = Batch(batch(long, deep, event("i" * 257)))
    for place, id_ in enumerate(("e1", "e1", None)):
        with pytest.raises(Refusal) as refused:
            one.event(place)
        told = refused.value.identity
        assert (refused.value.code, told.id, told.source) == (Code.TOO_LARGE, id_, "/engine")
        assert told.player_id in (None, "p1")
        assert told.seat == 1


def with_number(digits: str) -> bytes:
    return event().replace(b'"p1"', b'"p1", "more": ' + digits.encode())


@pytest.mark.parametrize("sign", ["", "-"])
def test_a_number_of_too_many_digits_is_too_large(sign: str) -> None:
    assert decode(with_number(sign + "9" * MAX_DIGITS)).id == "e1"
    for many in (MAX_DIGITS + 1, 60_000):
        code, detail = code_of(with_number(sign + "9" * many))
        assert (code, detail) == (Code.TOO_LARGE, "a number of more than 4300 digits")


def test_a_number_of_too_many_digits_sinks_its_own_event_alone() -> None:
    opened = Batch(batch(with_number("9" * 5000), event("e2")))
    with pytest.raises(Refusal) as caught:
        opened.event(0)
    assert caught.value.code is Code.TOO_LARGE
    assert opened.event(1).id == "e2"


@pytest.mark.parametrize(
    ("name", "body"),
    [
        ("gzip", gzip.compress(event())),
        ("deflate", zlib.compress(event())),
        ("deflate", zlib.compress(event(), 9)),
        ("bzip2", bz2.compress(event())),
        ("xz", lzma.compress(event())),
        ("zstd", b"\x28\xb5\x2f\xfd" + event()),
        ("gzip", gzip.compress(b" " * 20_000_000, 9)),
    ],
)
def test_nothing_is_decompressed(name: str, body: bytes) -> None:
    code, detail = code_of(body)
    assert code is Code.MALFORMED
    assert detail == f"compressed ({name}): nothing is decompressed here, send plain JSON in UTF-8"


def filled(pattern: bytes, size: int = batches.MAX_BYTES, around: bytes = b"[x%s]") -> bytes:
    return (around % (pattern * (size // len(pattern) + 1)))[:size]


BOMBS = {
    "brackets": filled(b"[", around=b"%s"),
    "braces": filled(b"{}"),
    "both": filled(b"[{"),
    "three-deep": filled(b'{"a":[{"b":['),
    "four-deep": filled(b'{"a":[{"b":[{"c":['),
    "quotes": filled(b'{"a'),
    "escapes": filled(b'\\"', around=b'[{"%s'),
    "backslashes": filled(b"\\", around=b'[{"%s'),
    "commas": filled(b",", around=b"[[x%s]]"),
    "spaces": filled(b" ", around=b"[x%s"),
    "one-number": filled(b"9"),
    "numbers": batch(*[b"9" * 4000] * 255),
    "keys": batch(b"{" + b",".join(b'"%d":1' % n for n in range(90_000)) + b"}"),
    "deep-commas": batch(b"[" * 100 + b",".join([b"1"] * 400_000) + b"]" * 100),
}


@pytest.mark.parametrize("name", BOMBS)
def test_no_batch_costs_more_than_a_moment(name: str) -> None:
    body = BOMBS[name]
    assert len(body) <= batches.MAX_BYTES
    began = time.thread_time()
    try:
        opened = Batch(body)
    except Refusal as refusal:
        assert refusal.code in {Code.MALFORMED, Code.TOO_LARGE}  # noqa: PT017 - or there is none
    else:
        for place in range(len(opened)):
            with pytest.raises(Refusal):
                opened.event(place)
            assert opened.element(place)
    assert time.thread_time() - began < SECONDS


@pytest.mark.parametrize("body", [b"[" * 60_000, b'{"a":' * 12_000, b'{"a":[' * 10_000])
def test_depth_costs_nothing(body: bytes) -> None:
    assert code_of(body)[0] is Code.TOO_LARGE


def test_a_message_of_any_size_is_refused_unparsed(monkeypatch: pytest.MonkeyPatch) -> None:
    def never(*_: object, **__: object) -> None:
        raise AssertionError("it was parsed")

    monkeypatch.setattr("pydantic_core.from_json", never)
    assert code_of(b"{" + b" " * events.MAX_BYTES)[0] is Code.TOO_LARGE
    with pytest.raises(Refusal, match="too-large"):
        Batch(b"[" + b" " * batches.MAX_BYTES)


def test_many_keys_are_bounded_by_the_bytes() -> None:
    many = json.dumps({f"k{n}": n for n in range(4_500)})
    assert decode(event().replace(b'"p1"', b'"p1", "more": ' + many.encode())).id == "e1"
