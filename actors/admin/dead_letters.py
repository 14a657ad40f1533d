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

from actors.broker.slots import TO_ALL, routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS, common
from actors.broker.transport import (
    Connection,
    ConnectionLost,
    Consumer,
    Delivery,
    Message,
    Published,
    Survey,
    close,
)
from actors.worker.messages import FIRST_REFUSED, PUBLISHER, REDRIVEN, passed_on_for
from statecharts.base.digests import long
from statecharts.base.formatting import shown
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages import batches, events
from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import STALE_AFTER, Code, Refusal
from statecharts.messages.events import TABLE, decode

PREFETCH = 65_535
"""The AMQP maximum. A smaller value would reorder the queue."""
PATIENCE_SECONDS = 5.0
"""How long to wait for the next delivery, or for another consumer to close."""
MAY_GET_BETTER = frozenset({Code.FAILED, Code.UNKNOWN_CARD})
"""Codes for which an unchanged message may succeed on retry."""
MAX_SOURCES_SHOWN = 3
MAX_BYTES_SHOWN = 2000
_ATTEMPTS = 25
_DELIVERY_LIMIT_VERSION = 4
"""From this major version, RabbitMQ by default drops a message after 20 redeliveries."""
_ARGUMENT_MISMATCH = "inequivalent arg"
_ATTRIBUTES = ("id", "source", "type", "time", "subject")
_TABLE = re.compile(TABLE, re.ASCII)
_RESET = f"seatwarden.{Trigger.GATEWAY_RESET}.v1"
_ANY_SLOT = "0.unreadable"
"""Routing key for a message without a readable table. Any shard can refuse it."""
_ADVICE: Mapping[Code, str] = {
    Code.MALFORMED: "the sender must send CloudEvents 1.0 as JSON, one or an array; then drop them",
    Code.UNKNOWN_TYPE: "the sender must use a known type; drop, or redrive after an upgrade",
    Code.INVALID: "the detail says which field; the sender must put it right; then drop them",
    Code.TOO_LARGE: (
        "the sender must keep to 64 KiB, 16 levels, strings of 256, a batch to 1 MiB and 256"
        " events; then drop them"
    ),
    Code.UNKNOWN_CARD: "a choice that no open discard had; redrive only while that turn is open",
    Code.STALE: "starts that came too late: look for what held them up; then drop them",
    Code.NO_DECISION_TO_MAKE: "the engine must open no turn for who has no chips; then drop them",
    Code.FORBIDDEN_PUBLISHER: (
        "somebody said what is not his to say: find out who, by the detail. If he may, put him into"
        " SEATWARDEN_PUBLISHERS, start the workers again and redrive; else drop them"
    ),
    Code.FAILED: "a fault of ours: tell us, keep them; redrive after the upgrade that mends it",
}
_DEFAULT_ADVICE = "not a code of this version: look at them with `show`"


class CannotHold(Exception):
    """The queue cannot be read safely. The message includes the remedy."""


class Stopped(Exception):
    """A redrive failed. The remaining messages stay in the queue."""


@dataclass(frozen=True, slots=True)
class Letter:
    """A dead-lettered message. Text fields are empty if their header is missing."""

    tag: int
    """The delivery tag."""
    name: str
    """A stable identifier: a digest of the code, refusal time and body."""
    body: bytes
    code: str
    detail: str
    received: str
    """When the service refused it, RFC 3339."""
    redriven: int
    """How often it has been redriven."""
    first_refused: str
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
    def instant(self) -> int | None:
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
            return TO_ALL
        table = _table(attributes)
        return routing_key(table) if table else _ANY_SLOT


def read(delivery: Delivery) -> Letter:
    """Parse a delivery from the dead-letter queue, tolerating any body and headers."""
    code, detail, received = (_text(delivery, name) for name in ("code", "detail", "received"))
    times = delivery.headers.get(REDRIVEN)
    redriven = times if isinstance(times, int) else 0
    try:
        event = pydantic_core.from_json(delivery.body, allow_inf_nan=False)
    except ValueError:
        event = None
    return Letter(
        tag=delivery.tag,
        name=long(code, received, delivery.body.hex())[:12],
        body=delivery.body,
        code=code,
        detail=detail,
        received=received,
        redriven=redriven,
        first_refused=_first_refused(delivery) if redriven else received,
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
    given = _text(delivery, FIRST_REFUSED)
    try:
        from_rfc3339(given)
    except ValueError:
        return ""
    return given


def _text(delivery: Delivery, header: str) -> str:
    value = delivery.headers.get(header)
    return value if isinstance(value, str) else ""


class Wanted(NamedTuple):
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
    def is_everything(self) -> bool:
        """Whether no condition is set."""
        return self == Wanted()

    @property
    def names_them(self) -> bool:
        """Whether messages are selected explicitly, by id or code."""
        return bool(self.ids or self.codes)

    def matches(self, letter: Letter) -> bool:
        """Return whether the filter selects a dead letter."""
        attributes = letter.attributes
        return (
            (not self.ids or letter.name in self.ids or attributes.get("id") in self.ids)
            and (not self.codes or letter.code in self.codes)
            and self.source in (None, attributes.get("source"))
            and self.table in (None, letter.table)
            and self._is_of_type(attributes.get("type", ""))
            and self._is_of_time(letter.instant)
        )

    def _is_of_type(self, type_: str) -> bool:
        return self.type in (None, type_, type_.removeprefix("seatwarden.").removesuffix(".v1"))

    def _is_of_time(self, instant: int | None) -> bool:
        if self.since is None and self.until is None:
            return True
        if instant is None:
            return False
        return (self.since or 0) <= instant and (self.until is None or instant < self.until)


class Held(NamedTuple):
    """The selected dead letters in queue order, and the consumer that holds them."""

    letters: Sequence[Letter]
    consumer: Consumer
    looked_at: int
    beyond: int
    """The number of messages that were not fetched."""


@asynccontextmanager
async def hold(
    connection: Connection, wanted: Wanted, *, limit_lifted: bool = False
) -> AsyncIterator[Held]:
    """Fetch the dead letters; those not acknowledged are requeued in order on exit.

    Args:
        connection: An open broker connection.
        wanted: Selects the messages to return.
        limit_lifted: Assume that a broker policy has disabled the queue's delivery limit.

    Raises:
        CannotHold: If the queue is missing, has another consumer or may have a delivery limit.
        TransportError: If the connection fails.
    """
    survey = await _wait_until_unused(connection)
    if survey is None:
        raise CannotHold(f"there is no queue {DEAD_LETTERS}: `seatwarden topology apply` first")
    if survey.consumers:
        raise CannotHold(
            f"somebody else has taken letters from {DEAD_LETTERS}: two at a time would change"
            " their order. Try again when he is done"
        )
    if not limit_lifted:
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
            letter = read(delivery)
            if wanted.matches(letter):
                letters.append(letter)
        yield Held(letters, consumer, looked_at, survey.messages - looked_at)
    finally:
        await close(consumer)


async def _wait_until_unused(connection: Connection) -> Survey | None:
    """Return the queue's counts, allowing time for a previous command's consumer to close."""
    for _ in range(_ATTEMPTS):
        survey = await connection.survey(DEAD_LETTERS)
        if survey is None or not survey.consumers:
            return survey
        await asyncio.sleep(PATIENCE_SECONDS / _ATTEMPTS)
    return survey


async def _check_limit(connection: Connection) -> None:
    """Raise CannotHold if repeated reads could make the broker drop messages."""
    major = connection.broker_version.partition(".")[0]
    if not major.isdecimal() or int(major) < _DELIVERY_LIMIT_VERSION:
        return
    if found := await connection.differences(common().only(DEAD_LETTERS)):
        if _ARGUMENT_MISMATCH not in found[0]:
            raise CannotHold(found[0])
        raise CannotHold(
            f"{found[0]}\nIt was not made for this RabbitMQ ({connection.broker_version}), which"
            " may drop a letter that has been looked at 20 times. Lift that limit:\n"
            "  rabbitmqctl set_policy -p VHOST --apply-to queues seatwarden-dead-letters"
            " '^seatwarden\\.dead-letters$' '{\"delivery-limit\": -1}'\n"
            "and say --limit-lifted"
        )


async def _next(connection: Connection, arrived: asyncio.Queue[Delivery]) -> Delivery | None:
    """Return the next delivery, or None after a timeout."""
    if not arrived.empty():
        return arrived.get_nowait()
    get = asyncio.ensure_future(arrived.get())
    try:
        ends: set[asyncio.Future[Any]] = {get, connection.lost}
        await asyncio.wait(ends, timeout=PATIENCE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        if get.done():
            return get.result()
        if connection.lost.done():
            raise ConnectionLost(connection.lost.result())
        return None
    finally:
        get.cancel()


class Plan(NamedTuple):
    """Which of the selected dead letters to redrive."""

    to_send: list[Letter]
    """In the order in which they were refused."""
    hopeless: list[tuple[Letter, str]]
    """Messages in `to_send` that will be refused again, with the code."""
    skipped: list[tuple[Letter, str]]
    """Messages that stay in the queue, with the reason."""


def planned(letters: Iterable[Letter], wanted: Wanted, now: int, *, again: bool) -> Plan:
    """Plan a redrive at time `now`. With `again`, include messages that were redriven before."""
    plan = Plan([], [], [])
    for letter in sorted(letters, key=lambda letter: (letter.instant or 0, letter.tag)):
        refusal_code = refused_again(letter, now)
        if letter.redriven and not again:
            times = "once" if letter.redriven == 1 else f"{letter.redriven} times"
            plan.skipped.append((letter, f"redriven {times} already: --again if it is to be"))
        elif not wanted.names_them and letter.code not in MAY_GET_BETTER:
            why = "does not get better by itself: --code or --id if it is to be"
            plan.skipped.append((letter, f"{letter.code or 'without a code'} {why}"))
        elif refusal_code and not wanted.names_them:
            why = "would be refused again: --code or --id if it is to be"
            plan.skipped.append((letter, f"{refusal_code}, it {why}"))
        else:
            plan.to_send.append(letter)
            if refusal_code:
                plan.hopeless.append((letter, refusal_code))
    return plan


def refused_again(letter: Letter, now: int) -> str | None:
    """Return the code with which a message is certain to be refused again, if any."""
    try:
        if is_batch(letter.body):
            Batch(letter.body)  # each of its events gets a verdict of its own
            return None
        event = decode(letter.body)
    except Refusal as refusal:
        return str(refusal.code)
    if event.name is Trigger.TURN_STARTED and event.stamp < now - STALE_AFTER:
        return str(Code.STALE)
    return None


async def redrive(connection: Connection, consumer: Consumer, letters: Iterable[Letter]) -> int:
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
            **passed_on_for(letter.publisher or None),
        }
        if letter.first_refused:
            headers[FIRST_REFUSED] = letter.first_refused
        message = Message(
            EVENTS, letter.routing_key, letter.body, letter.content_type, headers=headers
        )
        answer = await connection.publish(message)
        if answer is Published.RETURNED:
            raise Stopped(
                f"{done} redriven; no queue takes events with the key {letter.routing_key}:"
                " `seatwarden topology check` tells what is missing"
            )
        if answer is Published.NACKED:
            raise Stopped(f"{done} redriven; a shard's queue takes no more: try again later")
        await consumer.acknowledge(letter.tag)
        done += 1
    return done


def advice(code: str) -> str:
    """Return the recommended action for a refusal code."""
    return _ADVICE[Code(code)] if code in set(Code) else _DEFAULT_ADVICE


def groups(letters: Iterable[Letter]) -> list[dict[str, Any]]:
    """Summarize dead letters by code, most frequent first."""
    by_code: dict[str, list[Letter]] = {}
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
            "to_do": advice(code),
        }
        for code, group in sorted(by_code.items(), key=lambda each: (-len(each[1]), each[0]))
    ]


def format_group(group: dict[str, Any]) -> Iterator[str]:
    """Yield the text lines for one result of `groups`."""
    sources = [f"{shown(source)} ({count})" for source, count in group["sources"].items()]
    more = len(sources) - MAX_SOURCES_SHOWN
    others = [f"and {more} others"] if more > 0 else []
    redriven = f", {group['redriven']} redriven before" if group["redriven"] else ""
    yield f"{shown(group['code']) or 'without a code'}: {group['letters']}{redriven}"
    if group["oldest"]:
        yield f"  refused  {shown(group['oldest'])} to {shown(group['newest'])}"
    yield f"  from     {', '.join((*sources[:MAX_SOURCES_SHOWN], *others))}"
    yield f"  to do    {group['to_do']}"


def summary(letter: Letter) -> dict[str, Any]:
    """Return a dead letter's metadata as JSON types."""
    return {
        "letter": letter.name,
        "code": letter.code,
        "detail": letter.detail,
        "received": letter.received,
        "redriven": letter.redriven,
        "first_refused": letter.first_refused or None,
        "publisher": letter.publisher or None,
        **{name: letter.attributes.get(name) for name in ("id", "source", "type", "time")},
        "table": letter.table,
    }


def details(letter: Letter) -> dict[str, Any]:
    """Return the summary plus the message, as `body` if it is JSON and otherwise as `base64`."""
    fields = {**summary(letter), "bytes": len(letter.body)}
    if letter.event is None:
        return {**fields, "base64": base64.b64encode(letter.body).decode()}
    return {**fields, "body": letter.event}


def format_letter(letter: Letter) -> Iterator[str]:
    """Yield the text lines of a dead letter, including its body."""
    attributes = {name: shown(value) for name, value in letter.attributes.items()}
    yield f"letter {letter.name}"
    again = "again " if letter.redriven else ""
    when = shown(letter.received) or "unknown when"
    if letter.redriven:
        yield f"  first     refused {shown(letter.first_refused) or 'unknown when'}"
        yield f"  redriven  {'once' if letter.redriven == 1 else f'{letter.redriven} times'} since"
    yield f"  refused   {again}{when}, {shown(letter.code) or '-'}"
    yield f"  why       {shown(letter.detail) or 'it does not say'}"
    yield f"  to do     {advice(letter.code)}"
    names = ("type", "id", "source", "time", "subject")
    if letter.publisher:
        yield f"  from      broker user {shown(letter.publisher)}"
    yield "  event     " + ", ".join(f"{name} {attributes.get(name, '-')}" for name in names)
    yield f"  body      {len(letter.body)} bytes"
    yield from (f"    {line}" for line in _body(letter))


def format_line(letter: Letter) -> str:
    """Return one line that identifies a letter."""
    attributes = letter.attributes
    what = f"{attributes.get('type', 'no type')} {attributes.get('id', 'without id')}"
    return f"{letter.name}  {shown(what)}  {shown(attributes.get('subject', '-'))}"


def _body(letter: Letter) -> list[str]:
    if letter.event is not None:
        return json.dumps(letter.event, indent=2, ensure_ascii=True).splitlines()
    start = shown(letter.body[:MAX_BYTES_SHOWN].decode(errors="backslashreplace"))
    more = len(letter.body) - MAX_BYTES_SHOWN
    return [start, f"and {more} bytes more, see --json"] if more > 0 else [start]
