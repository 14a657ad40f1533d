"""A limit on the messages that one batch can cause by being invalid."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from statecharts.messages.errors import EventRejectedError, RejectionCode

MIN_EVENT_BYTES = 64
"""The required attributes of an event alone are longer than this."""
MAX_SEPARATE = 16
BYTES_PER_SEPARATE = 200
"""About the size of a small valid event, so that invalid bytes cost little more than valid ones."""


class BatchRejections:
    """Lets a batch's first rejections be reported separately, and groups the others by code.

    Args:
        size: The size of the batch in bytes.
    """

    def __init__(self, size: int) -> None:
        self._separate_left = min(MAX_SEPARATE, 1 + size // BYTES_PER_SEPARATE)
        self._elements: dict[RejectionCode, list[bytes]] = defaultdict(list)
        self._details: dict[RejectionCode, str] = {}

    def group_short(self, elements: Sequence[bytes]) -> Sequence[int]:
        """Group many elements that are too short to be events, and return the others' indexes."""
        short = [element for element in elements if len(element) < MIN_EVENT_BYTES]
        if len(short) <= MAX_SEPARATE:
            return range(len(elements))
        self._elements[RejectionCode.MALFORMED] = short
        self._details[RejectionCode.MALFORMED] = "too short to be an event"
        return [index for index, element in enumerate(elements) if len(element) >= MIN_EVENT_BYTES]

    def group(self, element: bytes, rejection: EventRejectedError) -> bool:
        """Keep a rejected element for `groups`, or return False if it is to be reported now."""
        if self._separate_left:
            self._separate_left -= 1
            return False
        self._elements[rejection.code].append(element)
        self._details.setdefault(rejection.code, rejection.detail)
        return True

    def groups(self) -> Iterator[tuple[int, bytes, EventRejectedError]]:
        """Yield each group's size, its original elements as a batch, and one rejection for all."""
        for code, elements in self._elements.items():
            detail = f"{len(elements)} of a batch's elements; the first: {self._details[code]}"
            yield len(elements), b"[%b]" % b",".join(elements), EventRejectedError(code, detail)
