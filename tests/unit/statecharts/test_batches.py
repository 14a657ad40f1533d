"""Detecting, splitting and decoding batches."""

import pytest

from statecharts.messages import events
from statecharts.messages.batches import MAX_BYTES, MAX_EVENTS, Batch, is_batch, split
from statecharts.messages.errors import EventRefusedError, RefusalCode
from tests.support.messages import batch, event


def decode_all(body: bytes) -> list[str]:
    """Return each element's event id, or its refusal code."""
    parsed = Batch(body)
    results = []
    for index in range(len(parsed)):
        try:
            results.append(parsed.event(index).id)
        except EventRefusedError as error:
            results.append(error.code.value)
    return results


def expect_refusal(body: bytes, index: int | None = None) -> EventRefusedError:
    try:
        parsed = Batch(body)
        decoded = None if index is None else parsed.event(index)
    except EventRefusedError as error:
        return error
    pytest.fail(f"not refused: {decoded}")


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (b"[]", True),
        (b" \r\n\t[1]", True),
        (b"[", True),
        (b"{}", False),
        (b"", False),
        (b'"["', False),
        (b"\xef\xbb\xbf[]", False),
    ],
)
def test_only_arrays_are_batches(body: bytes, *, expected: bool) -> None:
    assert is_batch(body) is expected


def test_order_is_preserved() -> None:
    assert decode_all(batch(*(event(f"e{n}") for n in range(50)))) == [f"e{n}" for n in range(50)]


@pytest.mark.parametrize(
    ("element", "code"),
    [
        (b"1", "malformed"),
        (b"null", "malformed"),
        (b"[]", "malformed"),
        (b"{}", "malformed"),
        (b'"]"', "malformed"),
        (b'{"specversion": "1.0"}', "malformed"),
        (event(type="seatwarden.no.such.v1"), "unknown-type"),
        (event(data={}), "invalid"),
        (event(note="x" * 257), "too-large"),
        (event(note=[["x" * 250] * 150] * 2), "too-large"),
        (b"[" * 500 + b"]" * 500, "too-large"),
    ],
)
def test_invalid_element_is_refused_independently(element: bytes, code: str) -> None:
    body = batch(event("before"), element, event("after"))
    assert decode_all(body) == ["before", code, "after"]
    assert Batch(body).elements[1] == element
    with pytest.raises(EventRefusedError) as alone:
        events.decode(element)
    error = expect_refusal(body, 1)
    assert error.code is alone.value.code
    assert error.identity == alone.value.identity
    prefix = "" if error.identity.id else "batch element at index 1: "
    assert error.detail == prefix + alone.value.detail


@pytest.mark.parametrize(
    "body",
    [
        b"[",
        b"[1",
        b"[1,]",
        b"[,1]",
        b"[1,,2]",
        b"[NaN,]",
        b"[}",
        b"[{]}",
        b'["]',
        b"[1] 2",
        batch(event(), event().replace(b'"p1"', b"NaN")),
        b"[NaN] [NaN]",
        batch(event())[:-1],
        batch(event(), event())[:-40],
    ],
)
def test_unsplittable_batch_is_malformed(body: bytes) -> None:
    error = expect_refusal(body)
    assert error.code is RefusalCode.MALFORMED
    assert "not a JSON array" in error.detail
    with pytest.raises(EventRefusedError, match="not a JSON array"):
        split(body)


@pytest.mark.parametrize("body", [b"[]", b" [\n] "])
def test_empty_batch_is_malformed(body: bytes) -> None:
    assert expect_refusal(body).code is RefusalCode.MALFORMED
    assert "empty" in expect_refusal(body).detail


def test_batch_limits() -> None:
    for element in (b"{}", b"1"):
        assert len(Batch(batch(*[element] * MAX_EVENTS))) == MAX_EVENTS
        error = expect_refusal(batch(*[element] * (MAX_EVENTS + 1)))
        assert (error.code, "more than 256" in error.detail) == (RefusalCode.TOO_LARGE, True)
    padded = batch(event(), event("e2"))
    padded += b" " * (MAX_BYTES - len(padded))
    assert decode_all(padded) == ["e1", "e2"]
    error = expect_refusal(padded + b" ")
    assert (error.code, str(MAX_BYTES) in error.detail) == (RefusalCode.TOO_LARGE, True)
    with pytest.raises(EventRefusedError, match=str(MAX_BYTES)):
        split(padded + b" ")


def test_element_size_limit() -> None:
    full = event("full")
    full = full[:-1] + b" " * (events.MAX_BYTES - len(full)) + b"}"
    assert decode_all(batch(*[full] * 3)) == ["full"] * 3
    assert decode_all(batch(full, full[:-1] + b" }", event())) == ["full", "too-large", "e1"]


def test_split_preserves_original_bytes() -> None:
    awkward = b'{ "id" : "]}\\",[\\\\" , "a":[1, {"b": [2,3]}],\n"c": "\xc3\xa9\\u00e9" }'
    assert split(b"\n[ " + awkward + b" ,\t1 , " + event() + b"\n]\r\n") == [awkward, b"1", event()]
