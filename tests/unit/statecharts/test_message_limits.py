"""Size and depth limits on untrusted messages."""

import gzip
import json

import pytest

from statecharts.messages import batches, events
from statecharts.messages.batches import Batch
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import decode
from tests.support.messages import batch, event

MAX_DIGITS = 4300
"""The JSON parser's limit on the digits in a number."""


def expect_refusal(body: bytes) -> tuple[RefusalCode, str]:
    with pytest.raises(EventRefusedError) as caught:
        decode(body)
    return caught.value.code, caught.value.detail


def test_refusal_identifies_the_event() -> None:
    long = event(data={"player_id": "p" * 257, "turn_id": "u1"})
    deep = event(more=json.loads("[" * 20 + "]" * 20))
    parsed = Batch(batch(long, deep, event("i" * 257)))
    for index, id_ in enumerate(("e1", "e1", None)):
        with pytest.raises(EventRefusedError) as caught:
            parsed.event(index)
        identity = caught.value.identity
        assert (caught.value.code, identity.id, identity.source) == (
            RefusalCode.TOO_LARGE,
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
        assert expect_refusal(with_number(sign + "9" * many))[0] is RefusalCode.MALFORMED


def test_oversized_number_refuses_only_its_own_event() -> None:
    parsed = Batch(batch(with_number("9" * 5000), event("e2")))
    with pytest.raises(EventRefusedError) as caught:
        parsed.event(0)
    assert caught.value.code is RefusalCode.MALFORMED
    assert parsed.event(1).id == "e2"


@pytest.mark.parametrize("content", [event(), b" " * 20_000_000], ids=["event", "bomb"])
def test_compressed_bodies_are_refused(content: bytes) -> None:
    assert expect_refusal(gzip.compress(content))[0] is RefusalCode.MALFORMED


def repeat(pattern: bytes, size: int = batches.MAX_BYTES, template: bytes = b"[x%s]") -> bytes:
    return (template % (pattern * (size // len(pattern) + 1)))[:size]


PATHOLOGICAL_BATCHES = {
    "brackets": repeat(b"[", template=b"%s"),
    "braces": repeat(b"{}"),
    "both": repeat(b"[{"),
    "three-deep": repeat(b'{"a":[{"b":['),
    "four-deep": repeat(b'{"a":[{"b":[{"c":['),
    "quotes": repeat(b'{"a'),
    "escapes": repeat(b'\\"', template=b'[{"%s'),
    "backslashes": repeat(b"\\", template=b'[{"%s'),
    "commas": repeat(b",", template=b"[[x%s]]"),
    "spaces": repeat(b" ", template=b"[x%s"),
    "one-number": repeat(b"9"),
    "numbers": batch(*[b"9" * 4000] * 63),
    "keys": batch(b"{" + b",".join(b'"%d":1' % n for n in range(22_000)) + b"}"),
    "deep-commas": batch(b"[" * 100 + b",".join([b"1"] * 100_000) + b"]" * 100),
}


@pytest.mark.parametrize("name", PATHOLOGICAL_BATCHES)
def test_pathological_batches_are_refused(name: str) -> None:
    body = PATHOLOGICAL_BATCHES[name]
    assert len(body) <= batches.MAX_BYTES
    try:
        parsed = Batch(body)
    except EventRefusedError as error:
        assert error.code in {RefusalCode.MALFORMED, RefusalCode.TOO_LARGE}  # noqa: PT017 - either stage may refuse it
    else:
        for index in range(len(parsed)):
            with pytest.raises(EventRefusedError):
                parsed.event(index)
            assert parsed.elements[index]


@pytest.mark.parametrize(
    "body",
    [b"[" * 60_000, b'{"a":' * 12_000, b'{"a":[' * 10_000],
    ids=["arrays", "objects", "mixed"],
)
def test_deep_nesting_is_refused(body: bytes) -> None:
    assert expect_refusal(body)[0] is RefusalCode.TOO_LARGE


def test_oversized_message_is_not_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_if_called(*_: object, **__: object) -> None:
        raise AssertionError("it was parsed")

    monkeypatch.setattr("pydantic_core.from_json", fail_if_called)
    assert expect_refusal(b"{" + b" " * events.MAX_BYTES)[0] is RefusalCode.TOO_LARGE
    with pytest.raises(EventRefusedError, match="too-large"):
        Batch(b"[" + b" " * batches.MAX_BYTES)


def test_many_keys_are_accepted_within_the_size_limit() -> None:
    many = json.dumps({f"k{n}": n for n in range(4_500)})
    assert decode(event().replace(b'"p1"', b'"p1", "more": ' + many.encode())).id == "e1"
