"""Decode batches: JSON arrays of events (the CloudEvents 1.0 JSON batch format).

Elements are validated independently, so one that is invalid, too large or not even JSON does not
affect the others. The whole batch is refused only if it is empty, exceeds a batch limit or cannot
be split into elements.
"""

import re

import msgspec

from statecharts.messages import events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event

CONTENT_TYPE = "application/cloudevents-batch+json"
MAX_BYTES = 256 * 1024
MAX_EVENTS = 256
"""A worker processes a batch without yielding, so this bounds the delay to its other work."""
MAX_SCANNED_TOKENS = 50_000
"""Bounds the time spent on splitting a batch that is not valid JSON."""

_RAW_ELEMENTS = msgspec.json.Decoder(list[msgspec.Raw])
_ARRAY = re.compile(rb"[ \t\n\r]*\[")
_STRING = rb'"(?>[^"\\]++|\\.)*+"'


def _container_pattern(levels: int) -> bytes:
    """Return a pattern for an object or array with at most `levels` further levels of nesting."""
    inner = rb'[^"\[\]{}]++|' + _STRING + (b"|" + _container_pattern(levels - 1) if levels else b"")
    # Atomic groups and possessive quantifiers prevent backtracking on a truncated batch.
    return rb"\{(?>" + inner + rb")*+\}|\[(?>" + inner + rb")*+\]"


_TOKEN = re.compile(_container_pattern(3) + b"|" + _STRING + rb'|[\[\]{},"]', re.DOTALL)
"""Matches a shallow object or array, a string, or a single delimiter.

Most events match as one token. A lone quote means an unterminated string.
"""
_CLOSED_BY = {b"[": b"]", b"{": b"}"}
_SPACE = b" \t\n\r"


def is_batch(body: bytes) -> bool:
    """Return whether a message body starts like a JSON array.

    The content type is ignored, because some publishers cannot set it.

    >>> is_batch(b' [{"specversion": "1.0"}]'), is_batch(b'{"specversion": "1.0"}')
    (True, False)
    """
    return _ARRAY.match(body) is not None


class Batch:
    """A batch whose elements are decoded on demand, by zero-based index."""

    def __init__(self, body: bytes) -> None:
        """Split a batch.

        Raises:
            EventRefusedError: If it is empty, too large or cannot be split into elements.
        """
        self.elements = split(body, MAX_SCANNED_TOKENS)
        """The original bytes of each element."""

    def __len__(self) -> int:
        return len(self.elements)

    def event(self, index: int) -> Event:
        """Decode one element.

        Raises:
            EventRefusedError: If the element is not a valid event.
        """
        try:
            return events.decode(self.elements[index])
        except EventRefusedError as refusal:
            if refusal.identity.id is None:
                refusal.detail = f"batch element at index {index}: {refusal.detail}"
            raise


def split(body: bytes, max_tokens: int = MAX_BYTES) -> list[bytes]:
    """Return the original bytes of each element, without decoding them.

    If the batch is not valid JSON, at most `max_tokens` of its tokens are scanned.

    Raises:
        EventRefusedError: If the batch is empty, too large or cannot be split into elements.

    >>> split(b'[{"id": "1"}, {"id": "[2"} ]')
    [b'{"id": "1"}', b'{"id": "[2"}']
    """
    if len(body) > MAX_BYTES:
        detail = f"the batch has {len(body)} bytes; the limit is {MAX_BYTES}"
        raise EventRefusedError(RefusalCode.TOO_LARGE, detail)
    try:
        elements = [*map(bytes, _RAW_ELEMENTS.decode(body)[: MAX_EVENTS + 1])]
    except (msgspec.DecodeError, RecursionError):
        elements = _split(body, max_tokens)
    _check_length(len(elements))
    return elements


def _check_length(length: int) -> None:
    if not length:
        raise EventRefusedError(
            RefusalCode.MALFORMED, "the batch is empty; send at least one event"
        )
    if length > MAX_EVENTS:
        raise EventRefusedError(
            RefusalCode.TOO_LARGE, f"the batch has more than {MAX_EVENTS} events"
        )


def _split(body: bytes, max_tokens: int) -> list[bytes]:
    """Split an array at its top-level commas, even if the elements are not valid JSON."""
    opening = _ARRAY.match(body)
    if opening is None:
        raise _split_error()
    elements: list[bytes] = []
    closing = [b"]"]
    start = opening.end()
    for index, token in enumerate(_TOKEN.finditer(body, start)):
        if index > max_tokens:
            break
        if token.end() - token.start() > 1:
            continue
        delimiter = token[0]
        if delimiter in _CLOSED_BY:
            closing.append(_CLOSED_BY[delimiter])
        elif delimiter == b"," and len(closing) == 1:
            elements.append(body[start : token.start()].strip(_SPACE))
            _check_length(len(elements))
            start = token.end()
        elif delimiter == b'"' or (delimiter != b"," and closing.pop() != delimiter):
            break
        elif not closing:
            return _finish_split(body, elements, start, token)
    raise _split_error()


def _finish_split(
    body: bytes, elements: list[bytes], start: int, last: re.Match[bytes]
) -> list[bytes]:
    """Append the last element, and refuse empty elements or data after the closing bracket."""
    element = body[start : last.start()].strip(_SPACE)
    if element or elements:
        elements.append(element)
    if body[last.end() :].strip(_SPACE) or not all(elements):
        raise _split_error()
    return elements


def _split_error() -> EventRefusedError:
    detail = (
        "not a JSON array of events: check for truncation, stray commas and unbalanced brackets"
    )
    return EventRefusedError(RefusalCode.MALFORMED, detail)
