"""Inspect and redrive the dead-letter queue.

AMQP cannot browse a queue, so messages are consumed without acknowledgement and requeued when the
consumer closes. Requeuing only some would reorder the queue, so all are fetched at once.
"""

import asyncio
import base64
import json
import re
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

import pydantic_core
import yaml

from actors.admin.formatting import abbreviate
from actors.broker.slots import BROADCAST_KEY, group_of, routing_key
from actors.broker.streams import StreamTimeoutError, subscribe
from actors.broker.topology import DEAD_LETTERS, EVENTS, shared_topology
from actors.broker.transport import (
    Connection,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    QueueStats,
    has_delivery_limit,
)
from actors.shard import operations
from actors.worker.messages import FIRST_REFUSED, PUBLISHER, REDRIVEN, TRUNCATED, relay_headers
from actors.worker.permissions import SIGNATURE
from statecharts.base.digests import digest128
from statecharts.base.formatting import escape_unprintable, pluralize
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import STALE_AFTER, EventRefusedError, RefusalCode
from statecharts.messages.events import TABLE_ID_PATTERN, decode
from statecharts.messages.payloads import EVENT_TYPES, Scope, full_type

PREFETCH = 65_535
"""The AMQP maximum. A smaller value would reorder the queue."""
TIMEOUT_SECONDS = 5.0
"""How long to wait for the next delivery, or for another consumer to close."""
RETRYABLE_CODES = frozenset({RefusalCode.FAILED, RefusalCode.UNKNOWN_CARD})
"""Codes for which an unchanged message may succeed on retry."""
MAX_SOURCES_SHOWN = 3
MAX_BYTES_SHOWN = 2000
_POLL_ATTEMPTS = 25
_ARGUMENT_MISMATCH = "inequivalent arg"
_ATTRIBUTES = ("id", "source", "type", "time", "subject")
_TABLE = re.compile(TABLE_ID_PATTERN)
_BROADCASTS = [full_type(name) for name, kind in EVENT_TYPES.items() if kind.scope is Scope.GLOBAL]
_ANY_SLOT = "0.unreadable"
"""Routing key for a message without a readable table. Any shard can refuse it."""
_OPERATIONS_KEY = "0.operation"
_REFUSALS: Mapping[str, Mapping[str, str]] = yaml.safe_load(
    Path(__file__).with_name("refusals.yaml").read_bytes()
)


class QueueUnavailableError(Exception):
    """The queue cannot be read safely. The message includes the remedy."""


class RedriveError(Exception):
    """A redrive or drop failed. The remaining messages stay in the queue."""


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """A dead-lettered message. Text fields are empty if their header is missing."""

    tag: int
    """The delivery tag."""
    id: str
    """A stable identifier: a digest of the code, refusal time and body."""
    body: bytes
    code: str
    detail: str
    received: str
    """When the message was last refused, in RFC 3339 format."""
    redriven: int
    """How many times the message has been redriven."""
    first_refused: str
    """When the message was first refused, in RFC 3339 format, or empty if unknown."""
    publisher: str
    """The broker user that published the event, if verified by the broker."""
    event: Any = field(repr=False)
    """The parsed body, or None if it is not JSON."""
    attributes: dict[str, str] = field(repr=False)
    """The readable CloudEvents attributes."""
    is_truncated: bool = False
    """Whether `body` is only the start of an oversized message."""
    signature: str = ""
    """The worker's proof of `publisher`, which a redrive returns to it."""

    @property
    def table(self) -> str | None:
        """The table id in the subject, if valid."""
        return _parse_table_id(self.attributes)

    @property
    def refused_at(self) -> int | None:
        """The refusal time in microseconds since 1970, if known."""
        return _parse_time(self.received)

    @property
    def routing_key(self) -> str:
        """The routing key for republishing. A batch goes to its first event's slot group."""
        first = self.event[0] if isinstance(self.event, list) and self.event else None
        attributes = self.attributes if first is None else _read_attributes(first)
        if attributes.get("type") in _BROADCASTS:
            return BROADCAST_KEY
        table = _parse_table_id(attributes)
        if not table:
            return _ANY_SLOT
        return routing_key(table) if first is None else f"{group_of(table)}.redriven"

    def to_message(self) -> Message:
        """Return the message that redrives this dead letter."""
        optional = {FIRST_REFUSED: self.first_refused, SIGNATURE: self.signature}
        headers = {
            REDRIVEN: self.redriven + 1,
            **relay_headers(self.publisher or None),
            **{name: value for name, value in optional.items() if value},
        }
        content_type = batches.CONTENT_TYPE if is_batch(self.body) else events.CONTENT_TYPE
        return Message(EVENTS, self.routing_key, self.body, content_type, headers=headers)


def parse_dead_letter(delivery: Delivery) -> DeadLetter:
    """Parse a delivery from the dead-letter queue, tolerating any body and headers."""
    text = defaultdict(str, {k: v for k, v in delivery.headers.items() if isinstance(v, str)})
    # Publishers can set this header to anything.
    first_refused = "" if _parse_time(text[FIRST_REFUSED]) is None else text[FIRST_REFUSED]
    count = delivery.headers.get(REDRIVEN)
    redriven = count if isinstance(count, int) else 0
    try:
        event = pydantic_core.from_json(delivery.body, allow_inf_nan=False)
    except ValueError:
        event = None
    return DeadLetter(
        tag=delivery.tag,
        id=digest128(text["code"], text["received"], delivery.body.hex())[:12],
        body=delivery.body,
        code=text["code"],
        detail=text["detail"],
        received=text["received"],
        redriven=redriven,
        first_refused=first_refused if redriven else text["received"],
        publisher=text[PUBLISHER],
        event=event,
        attributes=_read_attributes(event),
        is_truncated=TRUNCATED in delivery.headers,
        signature=text[SIGNATURE],
    )


def _read_attributes(event: object) -> dict[str, str]:
    fields = event if isinstance(event, dict) else {}
    return {name: fields[name] for name in _ATTRIBUTES if isinstance(fields.get(name), str)}


def _parse_table_id(attributes: Mapping[str, str]) -> str | None:
    table = attributes.get("subject", "").partition("/")[0]
    return table if _TABLE.fullmatch(table) else None


def _parse_time(text: str) -> int | None:
    try:
        return from_rfc3339(text)
    except ValueError:
        return None


class Filter(NamedTuple):
    """A filter that selects the dead letters matching all of its non-empty fields."""

    ids: tuple[str, ...] = ()
    """Dead-letter ids or event ids."""
    codes: tuple[str, ...] = ()
    source: str | None = None
    table: str | None = None
    type: str | None = None
    """The event type, with or without `seatwarden.` and `.v1`."""
    since: int | None = None
    """Inclusive lower bound of the refusal time in microseconds; `until` is exclusive."""
    until: int | None = None

    @property
    def is_empty(self) -> bool:
        """Whether no condition is set."""
        return self == Filter()

    @property
    def is_explicit(self) -> bool:
        """Whether messages are selected explicitly, by id or code."""
        return bool(self.ids or self.codes)

    def matches(self, letter: DeadLetter) -> bool:
        """Return whether the filter selects a dead letter."""
        attributes = letter.attributes
        return (
            (not self.ids or letter.id in self.ids or attributes.get("id") in self.ids)
            and (not self.codes or letter.code in self.codes)
            and self.source in (None, attributes.get("source"))
            and self.table in (None, letter.table)
            and self._matches_type(attributes.get("type", ""))
            and self._matches_time(letter.refused_at)
        )

    def _matches_type(self, type_: str) -> bool:
        return self.type in (None, type_, type_.removeprefix("seatwarden.").removesuffix(".v1"))

    def _matches_time(self, refused_at: int | None) -> bool:
        if self.since is None and self.until is None:
            return True
        if refused_at is None:
            return False
        return (self.since or 0) <= refused_at and (self.until is None or refused_at < self.until)


@dataclass
class FetchResult:
    """The selected dead letters in queue order, which can be removed while they are held."""

    letters: Sequence[DeadLetter]
    scanned: int
    unread: int
    """The number of messages that were not fetched."""
    _connection: Connection
    _consumer: Consumer

    async def remove(
        self, action: operations.Action, letters: Sequence[DeadLetter], by: operations.Attribution
    ) -> int:
        """Redrive or drop dead letters, each after its audit record, and return the count.

        A redriven message has its original publisher's permissions. It is confirmed and
        acknowledged before the next is published, which preserves order. A crash in between can
        duplicate one event, which the service ignores.

        Raises:
            RedriveError: If the broker returns or rejects a message or an audit record.
            ConnectionLostError: If the connection closes.
        """
        for done, letter in enumerate(letters):
            if done % operations.MAX_LETTERS == 0:
                request = _audit_request(action, letters[done : done + operations.MAX_LETTERS], by)
                await self._publish(replace(request, user=self._connection.user), done)
            if action == "redrive":
                await self._publish(letter.to_message(), done)
            await self._consumer.acknowledge(letter.tag)
        return len(letters)

    async def _publish(self, message: Message, done: int) -> None:
        causes = {
            PublishResult.RETURNED: f"no queue is bound for routing key {message.routing_key};"
            " run `seatwarden topology check`",
            PublishResult.NACKED: "the broker rejected a publish, possibly because a shard queue"
            " is full; try again later",
        }
        if cause := causes.get(await self._connection.publish(message)):
            raise RedriveError(f"stopped after {pluralize(done, 'message')}: {cause}")


def _audit_request(
    action: operations.Action, letters: Sequence[DeadLetter], by: operations.Attribution
) -> Message:
    """Return the message that makes a worker write the audit record of an operation."""
    affected = [
        {
            name: value[: operations.MAX_FIELD_LENGTH]
            for name, value in (*letter.attributes.items(), ("code", letter.code))
        }
        | {"dead_letter_id": letter.id}
        for letter in letters
    ]
    request = operations.Request(
        **by.model_dump(),
        nonce=uuid4().hex,
        action=action,
        dead_letters=[operations.AffectedLetter.model_validate(fields) for fields in affected],
    )
    body = request.model_dump_json().encode()
    return Message(EVENTS, _OPERATIONS_KEY, body, "application/json", operations.KIND)


@asynccontextmanager
async def fetch_dead_letters(
    connection: Connection, selection: Filter, *, assume_no_delivery_limit: bool = False
) -> AsyncIterator[FetchResult]:
    """Fetch the dead letters; those not acknowledged are requeued in order on exit.

    Args:
        connection: An open broker connection.
        selection: Selects the messages to return.
        assume_no_delivery_limit: Assume that a broker policy has disabled the delivery limit.

    Raises:
        QueueUnavailableError: If the queue is missing, is in use or may have a delivery limit.
        TransportError: If the connection fails.
    """
    stats = await _wait_until_unused(connection)
    if stats is None:
        raise QueueUnavailableError(
            f"queue {DEAD_LETTERS} does not exist; run `seatwarden topology apply`"
        )
    if stats.consumers:
        raise QueueUnavailableError(
            f"another consumer is reading {DEAD_LETTERS}, and a second one would reorder it;"
            " try again when it has finished"
        )
    if has_delivery_limit(connection.broker_version) and not assume_no_delivery_limit:
        await _check_delivery_limit(connection)
    letters, scanned = [], 0
    async with subscribe(connection, DEAD_LETTERS, PREFETCH) as subscription:
        with suppress(StreamTimeoutError):
            while scanned < min(stats.messages, PREFETCH):
                letter = parse_dead_letter(await subscription.next(TIMEOUT_SECONDS))
                scanned += 1
                if selection.matches(letter):
                    letters.append(letter)
        unread = stats.messages - scanned
        yield FetchResult(letters, scanned, unread, connection, subscription.consumer)


async def _wait_until_unused(connection: Connection) -> QueueStats | None:
    """Return the queue's counts, allowing time for a previous command's consumer to close."""
    for _ in range(_POLL_ATTEMPTS):
        stats = await connection.queue_stats(DEAD_LETTERS)
        if stats is None or not stats.consumers:
            return stats
        await asyncio.sleep(TIMEOUT_SECONDS / _POLL_ATTEMPTS)
    return stats


async def _check_delivery_limit(connection: Connection) -> None:
    """Raise QueueUnavailableError if repeated reads could make the broker drop messages."""
    if differences := await connection.differences(shared_topology().only(DEAD_LETTERS)):
        if _ARGUMENT_MISMATCH not in differences[0]:
            raise QueueUnavailableError(differences[0])
        raise QueueUnavailableError(
            f"{differences[0]}\nOn RabbitMQ {connection.broker_version} this queue may drop a"
            " message after 20 reads. Disable its delivery limit:\n"
            "  rabbitmqctl set_policy -p VHOST --apply-to queues seatwarden-dead-letters"
            " '^seatwarden\\.dead-letters$' '{\"delivery-limit\": -1}'\n"
            "Then repeat this command with --assume-no-delivery-limit."
        )


class RedrivePlan(NamedTuple):
    """Which of the selected dead letters to redrive."""

    to_send: list[DeadLetter]
    """In the order in which they were refused."""
    expected_refusals: list[tuple[DeadLetter, str]]
    """Messages in `to_send` that will be refused again, with the code."""
    skipped: list[tuple[DeadLetter, str]]
    """Messages that stay in the queue, with the reason."""


def plan_redrive(
    letters: Iterable[DeadLetter], selection: Filter, now: int, *, include_redriven: bool
) -> RedrivePlan:
    """Choose which dead letters to republish.

    Args:
        letters: The dead letters that match `selection`.
        selection: Unless it lists ids or codes, messages that are unlikely to succeed are skipped.
        now: The current time in microseconds since 1970.
        include_redriven: Whether to include messages that were redriven before.
    """
    plan = RedrivePlan([], [], [])
    override = "(use --code or --id to force)"
    for letter in sorted(letters, key=lambda letter: (letter.refused_at or 0, letter.tag)):
        predicted = predict_refusal(letter, now)
        if letter.is_truncated:
            plan.skipped.append((letter, "the body was truncated and cannot be redriven"))
        elif letter.redriven and not include_redriven:
            plan.skipped.append((letter, "already redriven (use --include-redriven to force)"))
        elif not selection.is_explicit and letter.code not in RETRYABLE_CODES:
            plan.skipped.append((letter, f"code {letter.code!r} is not retryable {override}"))
        elif predicted and not selection.is_explicit:
            plan.skipped.append((letter, f"would be refused as {predicted} {override}"))
        else:
            plan.to_send.append(letter)
            if predicted:
                plan.expected_refusals.append((letter, predicted))
    return plan


def predict_refusal(letter: DeadLetter, now: int) -> str | None:
    """Return the code with which a message is certain to be refused again, if any."""
    if letter.is_truncated:
        return str(RefusalCode.TOO_LARGE)
    try:
        if is_batch(letter.body):
            Batch(letter.body)  # checks only the array; the worker validates each event
            return None
        event = decode(letter.body)
    except EventRefusedError as error:
        return str(error.code)
    if event.name is Trigger.TURN_STARTED and event.timestamp < now - STALE_AFTER:
        return str(RefusalCode.STALE)
    return None


def get_remedy(code: str) -> str:
    """Return the recommended action for a refusal code."""
    return _REFUSALS.get(code, _REFUSALS["unknown"])["remedy"]


def get_cause(code: str) -> str:
    """Return what a refusal code means."""
    return _REFUSALS.get(code, _REFUSALS["unknown"])["cause"]


def summarize_by_code(letters: Iterable[DeadLetter]) -> list[dict[str, Any]]:
    """Summarize dead letters by code, most frequent first."""
    by_code = defaultdict[str, list[DeadLetter]](list)
    for letter in letters:
        by_code[letter.code].append(letter)
    return [
        {
            "code": code,
            "count": len(group),
            "redriven": sum(1 for letter in group if letter.redriven),
            "oldest": min((letter.received for letter in group if letter.received), default=None),
            "newest": max((letter.received for letter in group if letter.received), default=None),
            "sources": dict(
                Counter(
                    letter.attributes.get("source", "unreadable") for letter in group
                ).most_common()
            ),
            "remedy": get_remedy(code),
        }
        for code, group in sorted(by_code.items(), key=lambda item: (-len(item[1]), item[0]))
    ]


def format_group(group: dict[str, Any]) -> Iterator[str]:
    """Yield the text lines for one result of `summarize_by_code`."""
    sources = [f"{source} ({count})" for source, count in group["sources"].items()]
    redriven = f" ({group['redriven']} already redriven)" if group["redriven"] else ""
    yield f"{escape_unprintable(group['code']) or 'no code'}: {group['count']}{redriven}"
    yield from _format_fields(
        {
            "oldest": group["oldest"],
            "newest": group["newest"],
            "sources": ", ".join(abbreviate(sources, MAX_SOURCES_SHOWN)),
            "fix": group["remedy"],
        }
    )


def to_summary(letter: DeadLetter) -> dict[str, Any]:
    """Return a dead letter's metadata as JSON types."""
    return {
        "dead_letter_id": letter.id,
        "code": letter.code,
        "detail": letter.detail,
        "received": letter.received,
        "redriven": letter.redriven,
        "first_refused": letter.first_refused or None,
        "publisher": letter.publisher or None,
        **{name: letter.attributes.get(name) for name in ("id", "source", "type", "time")},
        "table": letter.table,
    }


def to_details(letter: DeadLetter) -> dict[str, Any]:
    """Return the summary plus the message, as `body` if it is JSON and otherwise as `base64`."""
    fields = {**to_summary(letter), "bytes": len(letter.body)}
    if letter.event is None:
        return {**fields, "base64": base64.b64encode(letter.body).decode()}
    return {**fields, "body": letter.event}


def format_letter(letter: DeadLetter) -> Iterator[str]:
    """Yield the text lines of a dead letter, including its body."""
    history = (
        f"{pluralize(letter.redriven, 'time')}, first refused"
        f" {letter.first_refused or 'at an unknown time'}"
    )
    yield f"dead letter {letter.id}"
    yield from _format_fields(
        {
            "code": letter.code,
            "detail": letter.detail,
            "refused": letter.received,
            "redriven": history if letter.redriven else None,
            "publisher": letter.publisher and f"broker user {letter.publisher}",
            "fix": get_remedy(letter.code),
            "body": pluralize(len(letter.body), "byte"),
        }
    )
    yield from (f"    {line}" for line in _format_body(letter))


def format_line(letter: DeadLetter) -> str:
    """Return the dead letter's id and the event's type, id and subject on one line."""
    attributes = [letter.attributes.get(name, "-") for name in ("type", "id", "subject")]
    event = "  ".join(attributes) if letter.attributes else "(no event attributes)"
    return f"{letter.id}  {escape_unprintable(event)}"


def _format_fields(fields: Mapping[str, str | None]) -> list[str]:
    return [f"  {name:<10} {escape_unprintable(value)}" for name, value in fields.items() if value]


def _format_body(letter: DeadLetter) -> list[str]:
    if letter.event is not None:
        return json.dumps(letter.event, indent=2, ensure_ascii=True).splitlines()
    start = escape_unprintable(letter.body[:MAX_BYTES_SHOWN].decode(errors="backslashreplace"))
    more = len(letter.body) - MAX_BYTES_SHOWN
    return [start, f"({more} more bytes; use --json)"] if more > 0 else [start]
