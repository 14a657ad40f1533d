"""The Dead letters page: list dead letters by error code and redrive them."""

import asyncio
import re
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Annotated, Any, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator
from structlog.typing import FilteringBoundLogger

from actors.admin.connection import with_connection
from actors.admin.dead_letters import (
    RETRYABLE_CODES,
    DeadLetter,
    Filter,
    QueueUnavailableError,
    RedriveError,
    fetch_dead_letters,
    get_cause,
    plan_redrive,
    predict_refusal,
    summarize_by_code,
)
from actors.broker.clock import Clock
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Connection, Transport, TransportError
from actors.console.errors import ApiError
from actors.console.views import Json
from actors.shard.operations import Attribution, Text
from statecharts.messages.errors import format_errors

MAX_DEAD_LETTERS = 2_000
"""Bounds the console's memory use. Larger queues need `seatwarden dead-letters`."""
MAX_EXAMPLES = 20
MAX_BODY_BYTES = 4_096
CACHE_SECONDS = 2.0
USE_COMMAND = "Use `seatwarden dead-letters` instead."
WITHHELD = "This message may contain cards. Use `seatwarden dead-letters show` to read it."
_MAY_HAVE_CARDS = re.compile("card|chosen|base64", re.IGNORECASE)
Id = Annotated[str, Field(min_length=1, max_length=256)]


class _Selection(BaseModel):
    """The dead letters to redrive, and why."""

    model_config = ConfigDict(extra="forbid", strict=True)

    reason: Text
    code: Id | None = None
    ids: Annotated[list[Id], Field(min_length=1, max_length=MAX_DEAD_LETTERS)] | None = None

    @model_validator(mode="after")
    def _require_one_field(self) -> Self:
        if (self.code is None) == (self.ids is None):
            raise ValueError("provide either code or ids")
        return self


@dataclass
class DeadLetters:
    """Serializes access to the dead-letter queue, because concurrent readers would reorder it."""

    _transport: Transport | None
    _clock: Clock
    _log: FilteringBoundLogger
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _cache: tuple[float, Json] | None = None

    async def summary(self) -> Json:
        """Return the dead letters grouped by error code, leaving them in the queue.

        Raises:
            ApiError: If the broker is unavailable or another client is reading the queue.
        """
        async with self._lock:
            now = asyncio.get_running_loop().time()
            if self._cache is None or now - self._cache[0] > CACHE_SECONDS:
                self._cache = now, await self._run(self._summarize)
            return self._cache[1]

    async def redrive(self, body: bytes, user: str, address: str) -> Json:
        """Republish the selected dead letters in order, skipping any that were redriven before.

        Args:
            body: A JSON object with a `reason`, and either `code` or `ids`.
            user: The user's name, for the audit record.
            address: The client's address, for the log.

        Raises:
            ApiError: If the body is invalid, or the queue is unavailable or too long.
        """
        try:
            selection = _Selection.model_validate_json(body)
        except ValidationError as error:
            advice = 'Send {"reason": ..., "code": ...} or {"reason": ..., "ids": [...]}.'
            raise ApiError(
                422, "invalid-request", format_errors(error, "body")[0], advice
            ) from None
        async with self._lock:
            self._cache = None
            # Cancellation between publishing and acknowledging would duplicate a message.
            return await asyncio.shield(self._redrive_and_log(selection, user, address))

    async def _summarize(self, connection: Connection) -> Json:
        if (count := await _queue_length(connection)) > MAX_DEAD_LETTERS:
            reason = f"{_too_many(count)}. {USE_COMMAND}"
            return {"total": count, "unread": count, "groups": [], "warning": reason}
        async with fetch_dead_letters(connection, Filter()) as held:
            letters, now = held.letters, self._clock.now()
        groups = [_describe_group(group, letters, now) for group in summarize_by_code(letters)]
        return {"total": len(letters) + held.unread, "unread": held.unread, "groups": groups}

    async def _redrive_and_log(self, selection: _Selection, user: str, address: str) -> Json:
        ids = tuple(selection.ids or ())
        criteria = Filter(ids, (selection.code,) if selection.code else ())
        log = self._log.bind(user=user, address=address, code=selection.code, ids=len(ids))
        by = Attribution(user=user, reason=selection.reason)
        try:
            result = await self._run(partial(self._redrive, criteria, by))
        except ApiError as error:
            log.warning("console_redrive_failed", reason=error.detail)
            raise
        log.info("console_redrive", redriven=result["redriven"], remaining=result["remaining"])
        return result

    async def _redrive(self, criteria: Filter, by: Attribution, connection: Connection) -> Json:
        if (count := await _queue_length(connection)) > MAX_DEAD_LETTERS:
            raise ApiError(409, "queue-too-long", _too_many(count), USE_COMMAND)
        async with fetch_dead_letters(connection, criteria) as held:
            plan = plan_redrive(held.letters, criteria, self._clock.now(), include_redriven=False)
            redriven = await held.remove("redrive", plan.to_send, by)
        notes = [
            *_count_reasons("skipped", plan.skipped),
            *_count_reasons("will be refused again", plan.expected_refusals),
        ]
        return {
            "redriven": redriven,
            "remaining": held.scanned + held.unread - redriven,
            "notes": notes if held.letters else ["No matching dead letters."],
        }

    async def _run(self, operation: Callable[[Connection], Awaitable[Json]]) -> Json:
        if self._transport is None:
            raise ApiError(503, "no-broker", "no broker is configured", "Set SEATWARDEN_AMQP_URL.")
        try:
            return await with_connection(self._transport, operation)
        except (QueueUnavailableError, RedriveError) as error:
            raise ApiError(409, "queue-busy", str(error), "Try again in a moment.") from error
        except TransportError as error:
            advice = "Try again, or run `seatwarden doctor`."
            raise ApiError(503, "broker-unavailable", str(error), advice) from error


async def _queue_length(connection: Connection) -> int:
    stats = await connection.queue_stats(DEAD_LETTERS)
    return stats.messages if stats else 0


def _too_many(count: int) -> str:
    return f"there are {count} dead letters, and the console reads at most {MAX_DEAD_LETTERS}"


def _count_reasons(outcome: str, letters: Iterable[tuple[DeadLetter, str]]) -> list[str]:
    reasons = Counter(reason for _, reason in letters)
    return [f"{count} {outcome}: {reason}" for reason, count in reasons.items()]


def _describe_group(group: Mapping[str, Any], letters: Iterable[DeadLetter], now: int) -> Json:
    code = group["code"]
    members = [letter for letter in letters if letter.code == code]
    return {
        "code": code,
        "count": group["count"],
        "redriven": group["redriven"],
        "description": get_cause(code),
        "advice": group["remedy"],
        "retryable": code in RETRYABLE_CODES,
        "expected_refusals": sum(
            1 for letter in members if not letter.redriven and predict_refusal(letter, now)
        ),
        "examples": [_describe_letter(letter, now) for letter in members[:MAX_EXAMPLES]],
    }


def _describe_letter(letter: DeadLetter, now: int) -> Json:
    attributes = letter.attributes
    return {
        "id": letter.id,
        "received": letter.received or None,
        "source": attributes.get("source"),
        "type": attributes.get("type"),
        "event_id": attributes.get("id"),
        "time": attributes.get("time"),
        "table_id": letter.table,
        "detail": letter.detail,
        "redriven": letter.redriven,
        "first_refused": letter.first_refused or None,
        "expected_refusal": predict_refusal(letter, now),
        "body": _describe_body(letter.body[:MAX_BODY_BYTES].decode(errors="replace")),
    }


def _describe_body(text: str) -> str:
    """Withhold a body that may contain cards. It may be malformed, so they cannot be cut out."""
    return WITHHELD if _MAY_HAVE_CARDS.search(text.replace("\0", "")) else text
