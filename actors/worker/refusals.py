"""A limit on the messages that one batch can cause by being invalid."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from statecharts.messages.errors import EventRefusedError, RefusalCode

MIN_EVENT_BYTES = 64
"""An element that is shorter than this cannot be an event: the required attributes need more."""
MAX_SEPARATE = 16
"""The most refusals in one batch that are reported separately."""
BYTES_PER_SEPARATE = 200
"""A batch may have one more separate refusal for each this many bytes of its size.

This is about the size of a small valid event, so invalid bytes cost little more than valid ones.
"""


class BatchRefusals:
    """Lets a batch's first refusals be reported separately, and groups the others by code.

    Args:
        size: The size of the batch in bytes.
    """

    def __init__(self, size: int) -> None:
        self._separate_left = min(MAX_SEPARATE, 1 + size // BYTES_PER_SEPARATE)
        self._elements: dict[RefusalCode, list[bytes]] = defaultdict(list)
        self._details: dict[RefusalCode, str] = {}

    def group_short(self, elements: Sequence[bytes]) -> Sequence[int]:
        """Return the indexes of the elements to process.

        If more than `MAX_SEPARATE` elements are too short to be events, they are left out, and are
        refused as one group.
        """
        short = [element for element in elements if len(element) < MIN_EVENT_BYTES]
        if len(short) <= MAX_SEPARATE:
            return range(len(elements))
        self._elements[RefusalCode.MALFORMED] = short
        self._details[RefusalCode.MALFORMED] = "too short to be an event"
        return [index for index, element in enumerate(elements) if len(element) >= MIN_EVENT_BYTES]

    def group(self, element: bytes, refusal: EventRefusedError) -> bool:
        """Keep a refused element for `groups`, or return False if it is to be reported now."""
        if self._separate_left:
            self._separate_left -= 1
            return False
        self._elements[refusal.code].append(element)
        self._details.setdefault(refusal.code, refusal.detail)
        return True

    def groups(self) -> Iterator[tuple[int, bytes, EventRefusedError]]:
        """Yield each group's size, its original elements as a batch, and one refusal for all."""
        for code, elements in self._elements.items():
            detail = f"{len(elements)} of a batch's elements; the first: {self._details[code]}"
            yield len(elements), b"[%b]" % b",".join(elements), EventRefusedError(code, detail)
