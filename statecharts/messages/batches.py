"""Decode batches: JSON arrays of events (the CloudEvents 1.0 JSON batch format).

Elements are validated independently, so one that is invalid or too large does not affect the
others. The whole batch is refused only if it is empty, exceeds a batch limit or is not JSON.
"""

import re
from typing import Any

import msgspec

from statecharts.messages import events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event

CONTENT_TYPE = "application/cloudevents-batch+json"
MAX_BYTES = 256 * 1024
MAX_EVENTS = 256
"""The most events in one batch.

A worker processes a batch without yielding, so this limit bounds the delay to its other work.
"""

_RAW_ELEMENTS = msgspec.json.Decoder(list[msgspec.Raw])
_ARRAY = re.compile(rb"[ \t\n\r]*\[")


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
            EventRefusedError: If it is empty, too large or not JSON.
        """
        self.elements = split(body)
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


def split(body: bytes) -> list[bytes]:
    """Return the original bytes of each element, without decoding them.

    Raises:
        EventRefusedError: If the batch is empty, too large or not JSON.

    >>> split(b'[{"id": "1"}, {"id": "[2"} ]')
    [b'{"id": "1"}', b'{"id": "[2"}']
    """
    if len(body) > MAX_BYTES:
        detail = f"the batch has {len(body)} bytes; the limit is {MAX_BYTES}"
        raise EventRefusedError(RefusalCode.TOO_LARGE, detail)
    try:
        elements = _RAW_ELEMENTS.decode(body)
    except (msgspec.DecodeError, RecursionError) as error:
        raise EventRefusedError(RefusalCode.MALFORMED, f"not a JSON array: {error}") from None
    if not elements:
        detail = "the batch is empty; send at least one event"
        raise EventRefusedError(RefusalCode.MALFORMED, detail)
    if len(elements) > MAX_EVENTS:
        detail = f"the batch has more than {MAX_EVENTS} events"
        raise EventRefusedError(RefusalCode.TOO_LARGE, detail)
    return [bytes(element) for element in elements]


def load_all(body: bytes) -> list[Any]:
    """Return the CloudEvents in a trusted message, which holds one or a batch, as JSON types.

    >>> load_all(b'{"id": "1"}') == load_all(b'[{"id": "1"}]') == [{"id": "1"}]
    True
    """
    content = msgspec.json.decode(body)
    if isinstance(content, list):
        return content
    return [content]
