"""The Dead letters page: dead letters grouped by error code."""

import asyncio
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from actors.admin.connection import with_connection
from actors.admin.dead_letters import (
    DeadLetter,
    Filter,
    QueueUnavailableError,
    fetch_dead_letters,
    get_cause,
    summarize_by_code,
)
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Connection, Transport, TransportError, is_access_refused
from actors.console.errors import CHECK_ACCESS, ApiError
from actors.console.views import Json

MAX_DEAD_LETTERS = 2_000
"""The length of the longest queue that the console reads, which bounds its memory use.

A longer queue must be read with `seatwarden dead-letters`.
"""
MAX_EXAMPLES = 20
MAX_BODY_BYTES = 4_096
CACHE_SECONDS = 2.0
WITHHELD = "This message may contain cards. Use `seatwarden dead-letters show` to read it."
_MAY_HAVE_CARDS = re.compile("card|chosen|base64", re.IGNORECASE)


@dataclass
class DeadLetters:
    """Serializes access to the dead-letter queue, because concurrent readers would reorder it."""

    _transport: Transport | None
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _cache: tuple[float, Json] | None = None

    async def summary(self) -> Json:
        """Return the dead letters grouped by error code, leaving them in the queue.

        Raises:
            ApiError: If the broker is unavailable, refuses access, or the queue has another reader.
        """
        async with self._lock:
            now = asyncio.get_running_loop().time()
            if self._cache is None or now - self._cache[0] > CACHE_SECONDS:
                self._cache = now, await self._read()
            return self._cache[1]

    async def _read(self) -> Json:
        if self._transport is None:
            raise ApiError(503, "no-broker", "no broker is configured", "Set SEATWARDEN_AMQP_URL.")
        try:
            return await with_connection(self._transport, _summarize)
        except QueueUnavailableError as error:
            raise ApiError(409, "queue-busy", str(error), "Try again in a moment.") from error
        except TransportError as error:
            if is_access_refused(error):
                raise ApiError(503, "access-refused", str(error), f"{CHECK_ACCESS}.") from error
            advice = "Try again, or run `seatwarden doctor`."
            raise ApiError(503, "broker-unavailable", str(error), advice) from error


async def _summarize(connection: Connection) -> Json:
    stats = await connection.queue_stats(DEAD_LETTERS)
    if stats and stats.messages > MAX_DEAD_LETTERS:
        count = stats.messages
        warning = (
            f"there are {count} dead letters, and the console reads at most {MAX_DEAD_LETTERS}."
            " Use `seatwarden dead-letters` instead."
        )
        return {"total": count, "unread": count, "groups": [], "warning": warning}
    letters, unread = await fetch_dead_letters(connection, Filter())
    groups = [_describe_group(group, letters) for group in summarize_by_code(letters)]
    return {"total": len(letters) + unread, "unread": unread, "groups": groups}


def _describe_group(group: Mapping[str, Any], letters: Iterable[DeadLetter]) -> Json:
    code = group["code"]
    members = [letter for letter in letters if letter.code == code]
    return {
        "code": code,
        "count": group["count"],
        "description": get_cause(code),
        "advice": group["remedy"],
        "examples": [_describe_letter(letter) for letter in members[:MAX_EXAMPLES]],
    }


def _describe_letter(letter: DeadLetter) -> Json:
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
        "body": _describe_body(letter.body[:MAX_BODY_BYTES].decode(errors="replace")),
    }


def _describe_body(text: str) -> str:
    """Return a message's body, or `WITHHELD` if the body may contain a player's cards.

    The whole body is withheld because it may be malformed, so the cards cannot be reliably removed
    from it.
    """
    if _MAY_HAVE_CARDS.search(text.replace("\0", "")):
        return WITHHELD
    return text
