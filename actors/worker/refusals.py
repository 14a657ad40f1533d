"""The notices and dead letters for refused events, and their limit for one batch."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from actors.broker.topology import DEAD_LETTER_EXCHANGE
from actors.broker.transport import Delivery, Message
from actors.shard.shard import build_refusal_notice
from actors.worker import roles
from actors.worker.outputs import output_message
from actors.worker.oversized import TRUNCATED, TRUNCATED_BYTES, find_sender, truncate_oversized
from statecharts.base.digests import digest128
from statecharts.base.time import to_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.outputs import EventRefused
from statecharts.messages.payloads import Role

PUBLISHER = "publisher"
"""Dead-letter header with the authenticated broker user that published the event."""
MIN_EVENT_BYTES = 64
"""An element that is shorter than this cannot be an event: the required attributes need more."""
MAX_SEPARATE = 16
"""The most refusals in one batch that are reported separately."""
BYTES_PER_SEPARATE = 200
"""A batch may have one more separate refusal for each this many bytes of its size.

This is about the size of a small valid event, so invalid bytes cost little more than valid ones.
"""


def build_notice(refused: Delivery, refusal: EventRefusedError, now: int) -> EventRefused:
    """Return the `event.refused` for a delivery, addressed to its sender if that is known."""
    notice = build_refusal_notice(refusal, now, digest128(refused.body.hex()))
    source = notice.recipient or find_sender(refused)
    return notice.model_copy(update={"recipient": source, "refused_user": refused.user})


def notice_message(notice: EventRefused, refused: Delivery) -> Message:
    """Return the message that sends a refusal to its publisher's queue.

    The refusal is sent to an engine only if the refused message came through the engines' exchange.
    Otherwise a gateway could send an invalid event with an engine's source and turn id, and the
    engine would give that turn up when it received the refusal.
    """
    if roles.role_of(refused) is Role.ENGINE:
        return output_message(notice)
    gateways = [notice.recipient] if notice.recipient else []
    return output_message(notice.model_copy(update={"recipient": None}), gateways)


def dead_letter(delivery: Delivery, refusal: EventRefusedError, received: int) -> Message:
    """Return a dead letter with the body, truncated if oversized, and the refusal.

    Args:
        delivery: The refused delivery.
        refusal: The error code and details.
        received: When the worker processed the delivery, in microseconds since the epoch.
    """
    headers: dict[str, str | int] = {
        "code": refusal.code.value,
        "detail": refusal.detail,
        "received": to_rfc3339(received),
    }
    if delivery.user is not None:
        headers[PUBLISHER] = delivery.user
    # An oversized element of a batch has not been truncated yet.
    delivery = truncate_oversized(delivery)
    size = delivery.headers.get(TRUNCATED)
    if isinstance(size, int):
        headers[TRUNCATED] = size
        headers["detail"] = f"{refusal.detail} (truncated to {TRUNCATED_BYTES} bytes)"
    body = delivery.body
    content_type = batches.CONTENT_TYPE if batches.is_batch(body) else events.CONTENT_TYPE
    return Message(DEAD_LETTER_EXCHANGE, refusal.code.value, body, content_type, headers=headers)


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
