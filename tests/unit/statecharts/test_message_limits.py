"""Size and depth limits on untrusted messages."""

import bz2
import gzip
import json
import lzma
import zlib

import pytest

from statecharts.messages import batches, events
from statecharts.messages.batches import Batch
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import MAX_DIGITS, decode
from tests.support.messages import batch, event


def code_of(body: bytes) -> tuple[RejectionCode, str]:
    with pytest.raises(EventRejectedError) as caught:
        decode(body)
    return caught.value.code, caught.value.detail


def test_rejection_identifies_the_event() -> None:
    long = event(data={"player_id": "p" * 257, "turn_id": "u1"})
    deep = event(more=json.loads("[" * 20 + "]" * 20))
    opened = Batch(batch(long, deep, event("i" * 257)))
    for index, id_ in enumerate(("e1", "e1", None)):
        with pytest.raises(EventRejectedError) as refused:
            opened.event(index)
        identity = refused.value.identity
        assert (refused.value.code, identity.id, identity.source) == (
            RejectionCode.TOO_LARGE,
            id_,
            "/engine",
        )
        assert identity.player_id in (None, "p1")
        assert identity.seat == 1


def with_number(digits: str) -> bytes:
    return event().replace(b'"p1"', b'"p1", "more": ' + digits.encode())


@pytest.mark.parametrize("sign", ["", "-"])
def test_number_with_too_many_digits(sign: str) -> None:
    assert decode(with_number(sign + "9" * MAX_DIGITS)).id == "e1"
    for many in (MAX_DIGITS + 1, 60_000):
        code, detail = code_of(with_number(sign + "9" * many))
        assert (code, detail) == (RejectionCode.TOO_LARGE, "a number of more than 4300 digits")


def test_oversized_number_rejects_only_its_own_event() -> None:
    opened = Batch(batch(with_number("9" * 5000), event("e2")))
    with pytest.raises(EventRejectedError) as caught:
        opened.event(0)
    assert caught.value.code is RejectionCode.TOO_LARGE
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
    ids=["gzip", "deflate", "deflate-9", "bzip2", "xz", "zstd", "gzip-bomb"],
)
def test_compressed_bodies_are_rejected(name: str, body: bytes) -> None:
    code, detail = code_of(body)
    assert code is RejectionCode.MALFORMED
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
def test_pathological_batches_are_rejected(name: str) -> None:
    body = BOMBS[name]
    assert len(body) <= batches.MAX_BYTES
    try:
        opened = Batch(body)
    except EventRejectedError as refusal:
        assert refusal.code in {RejectionCode.MALFORMED, RejectionCode.TOO_LARGE}  # noqa: PT017 - the batch may also open
    else:
        for index in range(len(opened)):
            with pytest.raises(EventRejectedError):
                opened.event(index)
            assert opened.element(index)


@pytest.mark.parametrize(
    "body",
    [b"[" * 60_000, b'{"a":' * 12_000, b'{"a":[' * 10_000],
    ids=["arrays", "objects", "mixed"],
)
def test_deep_nesting_is_rejected(body: bytes) -> None:
    assert code_of(body)[0] is RejectionCode.TOO_LARGE


def test_oversized_message_is_not_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    def never(*_: object, **__: object) -> None:
        raise AssertionError("it was parsed")

    monkeypatch.setattr("pydantic_core.from_json", never)
    assert code_of(b"{" + b" " * events.MAX_BYTES)[0] is RejectionCode.TOO_LARGE
    with pytest.raises(EventRejectedError, match="too-large"):
        Batch(b"[" + b" " * batches.MAX_BYTES)


def test_many_keys_are_accepted_within_the_size_limit() -> None:
    many = json.dumps({f"k{n}": n for n in range(4_500)})
    assert decode(event().replace(b'"p1"', b'"p1", "more": ' + many.encode())).id == "e1"
