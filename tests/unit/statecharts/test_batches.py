"""Batches: what is one, where its elements begin and end, and what is refused of it."""

from __future__ import annotations

import pytest

from statecharts.messages import events
from statecharts.messages.batches import MAX_BYTES, MAX_EVENTS, Batch, is_batch, split
from statecharts.messages.errors import EventRejectedError, RejectionCode
from tests.support.messages import batch, event


def told(body: bytes) -> list[str]:
    """The id of each event, or the code of its refusal."""
    opened = Batch(body)
    found = []
    for place in range(len(opened)):
        try:
            found.append(opened.event(place).id)
        except EventRejectedError as refusal:
            found.append(refusal.code.value)
    return found


def refusal_of(body: bytes, place: int | None = None) -> EventRejectedError:
    try:
        opened = Batch(body)
        told = None if place is None else opened.event(place)
    except EventRejectedError as refusal:
        return refusal
    pytest.fail(f"taken: {told}")


@pytest.mark.parametrize(
    ("body", "is_one"),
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
def test_an_array_is_a_batch_and_nothing_else_is(body: bytes, *, is_one: bool) -> None:
    assert is_batch(body) is is_one


def test_events_are_read_in_their_order() -> None:
    assert told(batch(*(event(f"e{n}") for n in range(50)))) == [f"e{n}" for n in range(50)]


@pytest.mark.parametrize(
    ("element", "code"),
    [
        (b"1", "malformed"),
        (b"null", "malformed"),
        (b"[]", "malformed"),
        (b"{}", "malformed"),
        (b'"]"', "malformed"),
        (b'{"specversion": "1.0"}', "malformed"),
        (event(type="seatwarden.unheard.of.v1"), "unknown-type"),
        (event(data={}), "invalid"),
        (event(note="x" * 257), "too-large"),
        (event(note=[["x" * 250] * 150] * 2), "too-large"),
        # JSON by its grammar or not: no reader takes these, and all the others are to be taken.
        (event().replace(b'"p1"', b"NaN"), "malformed"),
        (event().replace(b'"p1"', b'"\\ud800"'), "malformed"),
        (event().replace(b"p1", b"\xff"), "malformed"),
        (event().replace(b'"data":', b'"data"'), "malformed"),
        (b"[" * 500 + b"]" * 500, "too-large"),
    ],
)
def test_an_element_is_refused_alone_and_as_it_would_be_by_itself(
    element: bytes, code: str
) -> None:
    body = batch(event("before"), element, event("after"))
    assert told(body) == ["before", code, "after"]
    assert Batch(body).element(1) == element
    with pytest.raises(EventRejectedError) as alone:
        events.decode(element)
    refused = refusal_of(body, 1)
    assert refused.code is alone.value.code
    assert refused.identity == alone.value.identity
    place = "" if refused.identity.id else "element 1 of the batch (from 0): "
    assert refused.detail == place + alone.value.detail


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
        b"[NaN] [NaN]",
        batch(event())[:-1],
        batch(event(), event())[:-40],
    ],
)
def test_what_cannot_be_told_apart_is_malformed_as_a_whole(body: bytes) -> None:
    refused = refusal_of(body)
    assert refused.code is RejectionCode.MALFORMED
    assert "where one ends" in refused.detail
    with pytest.raises(EventRejectedError, match="where one ends"):
        split(body)


@pytest.mark.parametrize("body", [b"[]", b" [\n] "])
def test_a_batch_without_events_is_malformed(body: bytes) -> None:
    assert refusal_of(body).code is RejectionCode.MALFORMED
    assert "without events" in refusal_of(body).detail


def test_a_batch_has_limits_of_its_own() -> None:
    for element in (b"{}", b"NaN"):
        assert len(Batch(batch(*[element] * MAX_EVENTS))) == MAX_EVENTS
        refused = refusal_of(batch(*[element] * (MAX_EVENTS + 1)))
        assert (refused.code, "more than 256" in refused.detail) == (RejectionCode.TOO_LARGE, True)
    filled = batch(event(), event("e2"))
    filled += b" " * (MAX_BYTES - len(filled))
    assert told(filled) == ["e1", "e2"]
    refused = refusal_of(filled + b" ")
    assert (refused.code, str(MAX_BYTES) in refused.detail) == (RejectionCode.TOO_LARGE, True)
    with pytest.raises(EventRejectedError, match=str(MAX_BYTES)):
        split(filled + b" ")


def test_an_element_has_the_limits_of_a_message_by_itself() -> None:
    full = event("full")
    full = full[:-1] + b" " * (events.MAX_BYTES - len(full)) + b"}"
    assert told(batch(*[full] * 10)) == ["full"] * 10
    assert told(batch(full, full[:-1] + b" }", event())) == ["full", "too-large", "e1"]


def test_elements_are_cut_out_as_they_were_sent() -> None:
    odd = b'{ "id" : "]}\\",[\\\\" , "a":[1, {"b": [2,3]}],\n"c": "\xc3\xa9\\u00e9" }'
    assert split(b"\n[ " + odd + b" ,\t1 , " + event() + b"\n]\r\n") == [odd, b"1", event()]
