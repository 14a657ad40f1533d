"""Inspect and redrive the dead-letter queue.

AMQP cannot browse a queue, so messages are consumed without acknowledgement and requeued when the
consumer closes. Requeuing only some would reorder the queue, so all are fetched at once.
"""

from __future__ import annotations

import asyncio
import base64
import json
import re
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import pydantic_core

from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS, shared_topology
from actors.broker.transport import (
    Connection,
    ConnectionLostError,
    Consumer,
    Delivery,
    Message,
    PublishResult,
    QueueStats,
    close_consumer,
)
from actors.worker.messages import FIRST_REJECTED, PUBLISHER, REDRIVEN, relay_headers
from statecharts.base.digests import digest128
from statecharts.base.formatting import escape_unprintable
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import STALE_AFTER, EventRejectedError, RejectionCode
from statecharts.messages.events import TABLE_ID_PATTERN, decode

PREFETCH = 65_535
"""The AMQP maximum. A smaller value would reorder the queue."""
TIMEOUT_SECONDS = 5.0
"""How long to wait for the next delivery, or for another consumer to close."""
RETRYABLE_CODES = frozenset({RejectionCode.FAILED, RejectionCode.UNKNOWN_CARD})
"""Codes for which an unchanged message may succeed on retry."""
MAX_SOURCES_SHOWN = 3
MAX_BYTES_SHOWN = 2000
_ATTEMPTS = 25
_DELIVERY_LIMIT_VERSION = 4
"""From this major version, RabbitMQ by default drops a message after 20 redeliveries."""
_ARGUMENT_MISMATCH = "inequivalent arg"
_ATTRIBUTES = ("id", "source", "type", "time", "subject")
_TABLE = re.compile(TABLE_ID_PATTERN, re.ASCII)
_RESET = f"seatwarden.{Trigger.GATEWAY_RESET}.v1"
_ANY_SLOT = "0.unreadable"
"""Routing key for a message without a readable table. Any shard can refuse it."""
_ADVICE: Mapping[RejectionCode, str] = {
    RejectionCode.MALFORMED: "the sender must send CloudEvents 1.0 as JSON, one or an array; then drop them",
    RejectionCode.UNKNOWN_TYPE: "the sender must use a known type; drop, or redrive after an upgrade",
    RejectionCode.INVALID: "the detail says which field; the sender must put it right; then drop them",
    RejectionCode.TOO_LARGE: (
        "the sender must keep to 64 KiB, 16 levels, strings of 256, a batch to 1 MiB and 256"
        " events; then drop them"
    ),
    RejectionCode.UNKNOWN_CARD: "a choice that no open discard had; redrive only while that turn is open",
    RejectionCode.STALE: "starts that came too late: look for what held them up; then drop them",
    RejectionCode.NO_DECISION_TO_MAKE: "the engine must open no turn for who has no chips; then drop them",
    RejectionCode.FORBIDDEN_PUBLISHER: (
        "somebody said what is not his to say: find out who, by the detail. If he may, put him into"
        " SEATWARDEN_PUBLISHERS, start the workers again and redrive; else drop them"
    ),
    RejectionCode.FAILED: "a fault of ours: tell us, keep them; redrive after the upgrade that mends it",
}
_DEFAULT_ADVICE = "not a code of this version: look at them with `show`"


class QueueUnavailableError(Exception):
    """The queue cannot be read safely. The message includes the remedy."""


class RedriveError(Exception):
    """A redrive failed. The remaining messages stay in the queue."""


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
    """When the service refused it, RFC 3339."""
    redriven: int
    """How often it has been redriven."""
    first_rejected: str
    """When the service refused it for the first time, RFC 3339; empty where that is not known."""
    publisher: str
    """The broker user that published the event, if verified by the broker."""
    event: Any = field(repr=False)
    """The parsed body, or None if it is not JSON."""
    attributes: dict[str, str] = field(repr=False)
    """The readable CloudEvents attributes."""

    @property
    def table(self) -> str | None:
        """The table id in the subject, if valid."""
        return _table(self.attributes)

    @property
    def rejected_at(self) -> int | None:
        """The refusal time in microseconds since 1970, if known."""
        try:
            return from_rfc3339(self.received)
        except ValueError:
            return None

    @property
    def content_type(self) -> str:
        """The content type for republishing."""
        return batches.CONTENT_TYPE if batches.is_batch(self.body) else events.CONTENT_TYPE

    @property
    def routing_key(self) -> str:
        """The routing key for republishing. A batch is routed by its first event."""
        first = self.event[0] if isinstance(self.event, list) and self.event else None
        attributes = self.attributes if first is None else _attributes(first)
        if attributes.get("type") == _RESET:
            return BROADCAST_KEY
        table = _table(attributes)
        return routing_key(table) if table else _ANY_SLOT


def parse_dead_letter(delivery: Delivery) -> DeadLetter:
    """Parse a delivery from the dead-letter queue, tolerating any body and headers."""
    code, detail, received = (_text(delivery, name) for name in ("code", "detail", "received"))
    times = delivery.headers.get(REDRIVEN)
    redriven = times if isinstance(times, int) else 0
    try:
        event = pydantic_core.from_json(delivery.body, allow_inf_nan=False)
    except ValueError:
        event = None
    return DeadLetter(
        tag=delivery.tag,
        id=digest128(code, received, delivery.body.hex())[:12],
        body=delivery.body,
        code=code,
        detail=detail,
        received=received,
        redriven=redriven,
        first_rejected=_first_refused(delivery) if redriven else received,
        publisher=_text(delivery, PUBLISHER),
        event=event,
        attributes=_attributes(event),
    )


def _attributes(event: object) -> dict[str, str]:
    known = event if isinstance(event, dict) else {}
    return {name: known[name] for name in _ATTRIBUTES if isinstance(known.get(name), str)}


def _table(attributes: Mapping[str, str]) -> str | None:
    table = attributes.get("subject", "").partition("/")[0]
    return table if _TABLE.fullmatch(table) else None


def _first_refused(delivery: Delivery) -> str:
    """Return the header if it is a valid timestamp; publishers can set it to anything."""
    given = _text(delivery, FIRST_REJECTED)
    try:
        from_rfc3339(given)
    except ValueError:
        return ""
    return given


def _text(delivery: Delivery, header: str) -> str:
    value = delivery.headers.get(header)
    return value if isinstance(value, str) else ""


class Filter(NamedTuple):
    """A filter that selects the dead letters matching all of its non-empty fields."""

    ids: tuple[str, ...] = ()
    """Names of letters, or ids of events."""
    codes: tuple[str, ...] = ()
    source: str | None = None
    table: str | None = None
    type: str | None = None
    """With or without `seatwarden.` and `.v1`."""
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
            and self._is_of_type(attributes.get("type", ""))
            and self._is_of_time(letter.rejected_at)
        )

    def _is_of_type(self, type_: str) -> bool:
        return self.type in (None, type_, type_.removeprefix("seatwarden.").removesuffix(".v1"))

    def _is_of_time(self, instant: int | None) -> bool:
        if self.since is None and self.until is None:
            return True
        if instant is None:
            return False
        return (self.since or 0) <= instant and (self.until is None or instant < self.until)


class FetchResult(NamedTuple):
    """The selected dead letters in queue order, and the consumer that holds them."""

    letters: Sequence[DeadLetter]
    consumer: Consumer
    scanned: int
    unread: int
    """The number of messages that were not fetched."""


@asynccontextmanager
async def fetch_dead_letters(
    connection: Connection, wanted: Filter, *, assume_no_delivery_limit: bool = False
) -> AsyncIterator[FetchResult]:
    """Fetch the dead letters; those not acknowledged are requeued in order on exit.

    Args:
        connection: An open broker connection.
        wanted: Selects the messages to return.
        assume_no_delivery_limit: Assume that a broker policy has disabled the queue's delivery limit.

    Raises:
        CannotHold: If the queue is missing, has another consumer or may have a delivery limit.
        TransportError: If the connection fails.
    """
    survey = await _wait_until_unused(connection)
    if survey is None:
        raise QueueUnavailableError(
            f"there is no queue {DEAD_LETTERS}: `seatwarden topology apply` first"
        )
    if survey.consumers:
        raise QueueUnavailableError(
            f"somebody else has taken letters from {DEAD_LETTERS}: two at a time would change"
            " their order. Try again when he is done"
        )
    if not assume_no_delivery_limit:
        await _check_limit(connection)
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    consumer = await connection.consume(DEAD_LETTERS, arrived.put_nowait, prefetch=PREFETCH)
    try:
        letters = []
        looked_at = 0
        while looked_at < min(survey.messages, PREFETCH):
            delivery = await _next(connection, arrived)
            if delivery is None:
                break
            looked_at += 1
            letter = parse_dead_letter(delivery)
            if wanted.matches(letter):
                letters.append(letter)
        yield FetchResult(letters, consumer, looked_at, survey.messages - looked_at)
    finally:
        await close_consumer(consumer)


async def _wait_until_unused(connection: Connection) -> QueueStats | None:
    """Return the queue's counts, allowing time for a previous command's consumer to close."""
    for _ in range(_ATTEMPTS):
        survey = await connection.queue_stats(DEAD_LETTERS)
        if survey is None or not survey.consumers:
            return survey
        await asyncio.sleep(TIMEOUT_SECONDS / _ATTEMPTS)
    return survey


async def _check_limit(connection: Connection) -> None:
    """Raise CannotHold if repeated reads could make the broker drop messages."""
    major = connection.broker_version.partition(".")[0]
    if not major.isdecimal() or int(major) < _DELIVERY_LIMIT_VERSION:
        return
    if found := await connection.differences(shared_topology().only(DEAD_LETTERS)):
        if _ARGUMENT_MISMATCH not in found[0]:
            raise QueueUnavailableError(found[0])
        raise QueueUnavailableError(
            f"{found[0]}\nIt was not made for this RabbitMQ ({connection.broker_version}), which"
            " may drop a letter that has been looked at 20 times. Lift that limit:\n"
            "  rabbitmqctl set_policy -p VHOST --apply-to queues seatwarden-dead-letters"
            " '^seatwarden\\.dead-letters$' '{\"delivery-limit\": -1}'\n"
            "and say --assume-no-delivery-limit"
        )


async def _next(connection: Connection, arrived: asyncio.Queue[Delivery]) -> Delivery | None:
    """Return the next delivery, or None after a timeout."""
    if not arrived.empty():
        return arrived.get_nowait()
    get = asyncio.ensure_future(arrived.get())
    try:
        ends: set[asyncio.Future[Any]] = {get, connection.lost}
        await asyncio.wait(ends, timeout=TIMEOUT_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        if get.done():
            return get.result()
        if connection.lost.done():
            raise ConnectionLostError(connection.lost.result())
        return None
    finally:
        get.cancel()


class RedrivePlan(NamedTuple):
    """Which of the selected dead letters to redrive."""

    to_send: list[DeadLetter]
    """In the order in which they were refused."""
    expected_rejections: list[tuple[DeadLetter, str]]
    """Messages in `to_send` that will be refused again, with the code."""
    skipped: list[tuple[DeadLetter, str]]
    """Messages that stay in the queue, with the reason."""


def plan_redrive(
    letters: Iterable[DeadLetter], wanted: Filter, now: int, *, include_redriven: bool
) -> RedrivePlan:
    """Plan a redrive at time `now`. With `again`, include messages that were redriven before."""
    plan = RedrivePlan([], [], [])
    for letter in sorted(letters, key=lambda letter: (letter.rejected_at or 0, letter.tag)):
        refusal_code = predict_rejection(letter, now)
        if letter.redriven and not include_redriven:
            times = "once" if letter.redriven == 1 else f"{letter.redriven} times"
            plan.skipped.append((letter, f"redriven {times} already: --again if it is to be"))
        elif not wanted.is_explicit and letter.code not in RETRYABLE_CODES:
            why = "does not get better by itself: --code or --id if it is to be"
            plan.skipped.append((letter, f"{letter.code or 'without a code'} {why}"))
        elif refusal_code and not wanted.is_explicit:
            why = "would be refused again: --code or --id if it is to be"
            plan.skipped.append((letter, f"{refusal_code}, it {why}"))
        else:
            plan.to_send.append(letter)
            if refusal_code:
                plan.expected_rejections.append((letter, refusal_code))
    return plan


def predict_rejection(letter: DeadLetter, now: int) -> str | None:
    """Return the code with which a message is certain to be refused again, if any."""
    try:
        if is_batch(letter.body):
            Batch(letter.body)  # each of its events gets a verdict of its own
            return None
        event = decode(letter.body)
    except EventRejectedError as refusal:
        return str(refusal.code)
    if event.name is Trigger.TURN_STARTED and event.timestamp < now - STALE_AFTER:
        return str(RejectionCode.STALE)
    return None


async def redrive(connection: Connection, consumer: Consumer, letters: Iterable[DeadLetter]) -> int:
    """Republish dead letters with their original publisher's permissions; return the count.

    Each is confirmed and acknowledged before the next is published, which preserves order. A crash
    in between can duplicate one event, which the service ignores.

    Raises:
        Stopped: If the broker returns or rejects a message.
        ConnectionLost: If the connection closes.
    """
    done = 0
    for letter in letters:
        headers: dict[str, str | int] = {
            REDRIVEN: letter.redriven + 1,
            **relay_headers(letter.publisher or None),
        }
        if letter.first_rejected:
            headers[FIRST_REJECTED] = letter.first_rejected
        message = Message(
            EVENTS, letter.routing_key, letter.body, letter.content_type, headers=headers
        )
        answer = await connection.publish(message)
        if answer is PublishResult.RETURNED:
            raise RedriveError(
                f"{done} redriven; no queue takes events with the key {letter.routing_key}:"
                " `seatwarden topology check` tells what is missing"
            )
        if answer is PublishResult.NACKED:
            raise RedriveError(f"{done} redriven; a shard's queue takes no more: try again later")
        await consumer.acknowledge(letter.tag)
        done += 1
    return done


def get_remedy(code: str) -> str:
    """Return the recommended action for a refusal code."""
    return _ADVICE[RejectionCode(code)] if code in set(RejectionCode) else _DEFAULT_ADVICE


def summarize_by_code(letters: Iterable[DeadLetter]) -> list[dict[str, Any]]:
    """Summarize dead letters by code, most frequent first."""
    by_code: dict[str, list[DeadLetter]] = {}
    for letter in letters:
        by_code.setdefault(letter.code, []).append(letter)
    return [
        {
            "code": code,
            "letters": len(group),
            "redriven": sum(1 for letter in group if letter.redriven),
            "oldest": min((letter.received for letter in group if letter.received), default=None),
            "newest": max((letter.received for letter in group if letter.received), default=None),
            "sources": dict(
                Counter(
                    letter.attributes.get("source", "unreadable") for letter in group
                ).most_common()
            ),
            "to_do": get_remedy(code),
        }
        for code, group in sorted(by_code.items(), key=lambda each: (-len(each[1]), each[0]))
    ]


def format_group(group: dict[str, Any]) -> Iterator[str]:
    """Yield the text lines for one result of `groups`."""
    sources = [
        f"{escape_unprintable(source)} ({count})" for source, count in group["sources"].items()
    ]
    more = len(sources) - MAX_SOURCES_SHOWN
    others = [f"and {more} others"] if more > 0 else []
    redriven = f", {group['redriven']} redriven before" if group["redriven"] else ""
    yield f"{escape_unprintable(group['code']) or 'without a code'}: {group['letters']}{redriven}"
    if group["oldest"]:
        yield f"  refused  {escape_unprintable(group['oldest'])} to {escape_unprintable(group['newest'])}"
    yield f"  from     {', '.join((*sources[:MAX_SOURCES_SHOWN], *others))}"
    yield f"  to do    {group['to_do']}"


def to_summary(letter: DeadLetter) -> dict[str, Any]:
    """Return a dead letter's metadata as JSON types."""
    return {
        "letter": letter.id,
        "code": letter.code,
        "detail": letter.detail,
        "received": letter.received,
        "redriven": letter.redriven,
        "first_refused": letter.first_rejected or None,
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
    attributes = {name: escape_unprintable(value) for name, value in letter.attributes.items()}
    yield f"letter {letter.id}"
    again = "again " if letter.redriven else ""
    when = escape_unprintable(letter.received) or "unknown when"
    if letter.redriven:
        yield f"  first     refused {escape_unprintable(letter.first_rejected) or 'unknown when'}"
        yield f"  redriven  {'once' if letter.redriven == 1 else f'{letter.redriven} times'} since"
    yield f"  refused   {again}{when}, {escape_unprintable(letter.code) or '-'}"
    yield f"  why       {escape_unprintable(letter.detail) or 'it does not say'}"
    yield f"  to do     {get_remedy(letter.code)}"
    names = ("type", "id", "source", "time", "subject")
    if letter.publisher:
        yield f"  from      broker user {escape_unprintable(letter.publisher)}"
    yield "  event     " + ", ".join(f"{name} {attributes.get(name, '-')}" for name in names)
    yield f"  body      {len(letter.body)} bytes"
    yield from (f"    {line}" for line in _body(letter))


def format_line(letter: DeadLetter) -> str:
    """Return one line that identifies a letter."""
    attributes = letter.attributes
    what = f"{attributes.get('type', 'no type')} {attributes.get('id', 'without id')}"
    return f"{letter.id}  {escape_unprintable(what)}  {escape_unprintable(attributes.get('subject', '-'))}"


def _body(letter: DeadLetter) -> list[str]:
    if letter.event is not None:
        return json.dumps(letter.event, indent=2, ensure_ascii=True).splitlines()
    start = escape_unprintable(letter.body[:MAX_BYTES_SHOWN].decode(errors="backslashreplace"))
    more = len(letter.body) - MAX_BYTES_SHOWN
    return [start, f"and {more} bytes more, see --json"] if more > 0 else [start]
