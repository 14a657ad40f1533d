"""Packing one commit's `seat.changed` messages into batches, for the recipients that ask for it.

Batches are built after the commit, so the journal has each change once, however many gateways get
it. A batch counts as a copy of its first change. Until it is confirmed, a shard's next owner
therefore republishes all its changes. Who has asked is not journaled either: the next owner sends
single messages until the engine's next `turn.started`, or the gateway's next heartbeat.

A batch would overtake its recipient's earlier single messages (see `lanes`). An older deadline
would then arrive last. So a recipient gets no batch until those messages are confirmed.
"""

from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from operator import attrgetter

from actors.broker.topology import DECISIONS
from actors.broker.transport import Message
from actors.worker.journal import OutboxEntry
from statecharts.messages import batches
from statecharts.messages.events import Event
from statecharts.messages.outputs import SeatChanged, gateway_key, routing_token
from statecharts.messages.payloads import GatewayHeartbeat, TurnStarted

BATCH_KEY_PREFIX = "seat.changes.%.%."
"""An engine's binding matches this routing key, but an observer's `seat.changed.#` does not."""
MAX_RECIPIENTS = 1024
"""How many engines and gateways that have asked are remembered. The others get single messages."""
_KEY_PREFIX = f"{SeatChanged.name}."
_NOBODY = routing_token(None)
GATEWAY_BATCH_KEY = BATCH_KEY_PREFIX + _NOBODY
"""The routing key of a batch for gateways, which it reaches through its `bcc`."""


class ChangeBatcher:
    """Knows which engines and gateways take `seat.changed` in batches, and builds those batches.

    A recipient's *key* is the routing key with which a batch reaches it.
    """

    def __init__(self) -> None:
        self._asking: OrderedDict[str, None] = OrderedDict()
        """The keys of the recipients that have asked, in the order of their latest request."""
        self._last_single: dict[str, int] = {}
        """By key, the number of the recipient's latest single change, until that is confirmed."""

    def observe(self, event: Event) -> None:
        """Note whether an event's sender asks for batches."""
        if isinstance(event.data, TurnStarted):
            key = BATCH_KEY_PREFIX + routing_token(event.source)
        elif isinstance(event.data, GatewayHeartbeat):
            key = gateway_key(event.source)
        else:
            return
        self._asking.pop(key, None)
        if event.data.batch_changes:
            self._asking[key] = None
            if len(self._asking) > MAX_RECIPIENTS:
                self._asking.popitem(last=False)

    def pack(self, entries: Iterable[OutboxEntry], sent_through: int) -> list[OutboxEntry]:
        """Return what to publish for some committed messages, in order.

        Each change is still published alone, for observers and for the other recipients.
        """
        self._last_single = {
            key: number for key, number in self._last_single.items() if number > sent_through
        }
        singles = []
        changes: defaultdict[str, list[OutboxEntry]] = defaultdict(list)
        for entry in entries:
            message = entry.message
            if message.exchange == DECISIONS and message.routing_key.startswith(_KEY_PREFIX):
                singles.append(self._divide(entry, changes))
            else:
                singles.append(entry)
        return sorted([*_build_batches(changes), *singles], key=attrgetter("number"))

    def _divide(self, entry: OutboxEntry, changes: dict[str, list[OutboxEntry]]) -> OutboxEntry:
        """Add a change to its recipients' batches, and return it as addressed to the rest."""
        number, message = entry
        topic, _, engine = message.routing_key.rpartition(".")
        engine_key = BATCH_KEY_PREFIX + engine
        for key in (engine_key, *message.bcc):
            if key in self._asking and key not in self._last_single:
                changes[key].append(entry)
            else:
                self._last_single[key] = number

        if engine_key not in self._last_single:
            topic_key = f"{topic}.{_NOBODY}"
        else:
            topic_key = message.routing_key
        gateways = tuple(key for key in message.bcc if key in self._last_single)
        return OutboxEntry(number, replace(message, routing_key=topic_key, bcc=gateways))


def _build_batches(changes: dict[str, list[OutboxEntry]]) -> Iterator[OutboxEntry]:
    # Gateways that get the same changes share a message, as they would without batches. An engine
    # shares with none, because its batch may overtake the gateways' earlier ones (see `lanes`).
    shared: dict[tuple[int, ...], tuple[list[OutboxEntry], list[str]]] = {}
    for key, entries in changes.items():
        if key.startswith(BATCH_KEY_PREFIX):
            yield from _encode(entries, key)
        else:
            numbers = tuple(entry.number for entry in entries)
            _, gateways = shared.setdefault(numbers, (entries, []))
            gateways.append(key)

    for entries, gateways in shared.values():
        yield from _encode(entries, GATEWAY_BATCH_KEY, tuple(gateways))


def _encode(
    entries: list[OutboxEntry], key: str, gateways: tuple[str, ...] = ()
) -> Iterator[OutboxEntry]:
    for part in _split(entries):
        body = b"[%b]" % b",".join(entry.message.body for entry in part)
        message = Message(DECISIONS, key, body, batches.CONTENT_TYPE, mandatory=False, bcc=gateways)
        yield OutboxEntry(part[0].number, message)


def _split(entries: list[OutboxEntry]) -> Iterator[list[OutboxEntry]]:
    """Divide changes into as few parts as the limits of a batch allow."""
    part: list[OutboxEntry] = []
    size = len(b"[")
    for entry in entries:
        entry_size = len(entry.message.body) + len(b",")
        if part and (len(part) == batches.MAX_EVENTS or size + entry_size > batches.MAX_BYTES):
            yield part
            part = []
            size = len(b"[")
        part.append(entry)
        size += entry_size
    yield part
