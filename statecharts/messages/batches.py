"""Batches: many events in one message, as a JSON array (CloudEvents 1.0, JSON batch format).

Each element stands for itself, as if it had come alone: one that is no event, too large, or not
even JSON leaves the others as they are.  Only where it cannot be told where one ends and the next
begins, or the limits of the whole are exceeded, the batch is refused as a whole.
"""

from __future__ import annotations

import re
from typing import Any

import pydantic_core

from statecharts.messages import events
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event

CONTENT_TYPE = "application/cloudevents-batch+json"
MAX_BYTES = 1024 * 1024
MAX_EVENTS = 256
"""As many as a group has, unless it is set otherwise: nothing else is done while they are taken."""
MAX_SCANNED_TOKENS = 50_000
"""Of what is no JSON, no more commas, brackets and texts are looked at: some 50 ms."""

_ARRAY = re.compile(rb"[ \t\n\r]*\[")
_STRING = rb'"(?>[^"\\]++|\\.)*+"'


def _whole(levels: int) -> bytes:
    """Return the pattern of what stands within brackets, with so many levels of others in it."""
    inner = rb'[^"\[\]{}]++|' + _STRING + (b"|" + _whole(levels - 1) if levels else b"")
    # Nothing is tried twice: a batch that is cut off costs no more than a whole one.
    return rb"\{(?>" + inner + rb")*+\}|\[(?>" + inner + rb")*+\]"


_TOKEN = re.compile(_whole(3) + b"|" + _STRING + rb'|[\[\]{},"]', re.DOTALL)
"""What tells elements apart: commas and brackets, of which most events are skipped as a whole.

A quote alone is a string without end.
"""
_CLOSED_BY = {b"[": b"]", b"{": b"}"}
_SPACE = b" \t\n\r"


def is_batch(body: bytes) -> bool:
    """Say whether a message is a batch: by its body alone, whatever its content type says.

    A JSON array can be nothing else, and not everybody who publishes can set a content type.

    >>> is_batch(b' [{"specversion": "1.0"}]'), is_batch(b'{"specversion": "1.0"}')
    (True, False)
    """
    return _ARRAY.match(body) is not None


class Batch:
    """The elements of one batch, by their places, from 0."""

    def __init__(self, body: bytes) -> None:
        """Open a batch; raises Refusal for what is refused as a whole."""
        _check_size(body)
        self._body = body
        self._elements: list[bytes] | None = None
        self._values: list[Any] = []
        """Of all elements; empty if one of them cannot be read."""
        try:
            self._values = pydantic_core.from_json(body, allow_inf_nan=False)
        except ValueError:
            self._elements = _split(body, MAX_SCANNED_TOKENS)  # then each is read alone
        self._length = len(self._values) or len(self._elements or ())
        _check_length(self._length)

    def __len__(self) -> int:
        """The number of its elements, from 1 to MAX_EVENTS."""
        return self._length

    def event(self, place: int) -> Event:
        """Read one element; raises Refusal.  To be asked once for each."""
        try:
            if not self._values:
                return events.decode(self.element(place))
            if len(self._body) > events.MAX_BYTES:  # else none of them can be too large
                events.check_size(self.element(place))
            return events.from_json_value(self._values[place])
        except EventRejectedError as refusal:
            if refusal.identity.id is None:
                refusal.detail = f"element {place} of the batch (from 0): {refusal.detail}"
            raise

    def element(self, place: int) -> bytes:
        """Return the bytes of one element, as they were sent."""
        if self._elements is None:
            self._elements = _split(self._body)
        return self._elements[place]


def split(body: bytes) -> list[bytes]:
    """Return the elements of a batch as they were sent, unread; raises Refusal.

    >>> split(b'[{"id": "1"}, {"id": "[2"} ]')
    [b'{"id": "1"}', b'{"id": "[2"}']
    """
    _check_size(body)
    elements = _split(body)
    _check_length(len(elements))
    return elements


def _check_size(body: bytes) -> None:
    if len(body) > MAX_BYTES:
        told = f"a batch of {len(body)} bytes, at most {MAX_BYTES} are taken"
        raise EventRejectedError(RejectionCode.TOO_LARGE, told)


def _check_length(length: int) -> None:
    if not length:
        raise EventRejectedError(
            RejectionCode.MALFORMED, "a batch without events: a JSON array of one or more is one"
        )
    if length > MAX_EVENTS:
        raise EventRejectedError(
            RejectionCode.TOO_LARGE, f"a batch of more than {MAX_EVENTS} events"
        )


def _split(body: bytes, most: int = MAX_BYTES) -> list[bytes]:
    """Cut a JSON array between its elements, whether these are JSON or not; raises Refusal.

    It gives up after so many marks.
    """
    opening = _ARRAY.match(body)
    if opening is None:
        raise _cut_off()
    elements: list[bytes] = []
    closing = [b"]"]
    begin = opening.end()
    for place, token in enumerate(_TOKEN.finditer(body, begin)):
        if place > most:
            break
        if token.end() - token.start() > 1:
            continue
        mark = token[0]
        if mark in _CLOSED_BY:
            closing.append(_CLOSED_BY[mark])
        elif mark == b"," and len(closing) == 1:
            elements.append(body[begin : token.start()].strip(_SPACE))
            _check_length(len(elements))
            begin = token.end()
        elif mark == b'"' or (mark != b"," and closing.pop() != mark):
            break
        elif not closing:
            return _ended(body, elements, begin, token)
    raise _cut_off()


def _ended(body: bytes, elements: list[bytes], begin: int, last: re.Match[bytes]) -> list[bytes]:
    """Return the elements, the last of which ends with the array."""
    element = body[begin : last.start()].strip(_SPACE)
    if element or elements:
        elements.append(element)
    if body[last.end() :].strip(_SPACE) or not all(elements):
        raise _cut_off()
    return elements


def _cut_off() -> EventRejectedError:
    told = "not a JSON array of events: it cannot be told where one ends and the next begins"
    return EventRejectedError(RejectionCode.MALFORMED, told)
