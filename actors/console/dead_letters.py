"""The Dead letters page: dead letters grouped by error code, newest first."""

import asyncio
import re
from bisect import insort
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from actors.admin.connection import with_connection
from actors.admin.dead_letters import (
    DeadLetter,
    QueueUnavailableError,
    get_cause,
    get_remedy,
    scan_dead_letters,
)
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Connection, Transport, TransportError, is_access_refused
from actors.console.errors import CHECK_ACCESS, ApiError
from actors.console.views import Json
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode

MAX_EXAMPLES = 20
"""How many dead letters are shown of each code, unless one code is selected."""
PAGE_SIZE = 100
MAX_BODY_BYTES = 4_096
MAX_CACHED_PAGES = 16
CACHE_SECONDS = 30.0
"""How long a page is reused while the queue's length stays the same.

The content can change all the same, as when the queue is purged and another event is refused.
"""
UNCHANGED_REST_FACTOR = 100
"""Replaces `REST_FACTOR` while the queue's length stays the same."""
REST_FACTOR = 10
"""A page is reused for at least this many times as long as it took to read.

Each read fetches the whole queue. While a backend floods the queue, an open page would otherwise
keep the console reading, and lock `seatwarden dead-letters` out.
"""
WITHHELD = "This message may contain cards. Use `seatwarden dead-letters show` to read it."
_MAY_HAVE_CARDS = re.compile("card|chosen|base64", re.IGNORECASE)
# In a malformed body, an unclosed id can run into the next field. So an id may have either a colon,
# as "user:ricardo" does, or spaces and commas, but not both.
_ID = r'"(?:[^"\\:\[{]*|[^"\\\s,:\[{]*:[^"\\\s,\[{]*)"'
_IDS = re.compile(rf'"(\w*id|source|subject|players)"\s*:\s*({_ID}|\[\s*{_ID}(\s*,\s*{_ID})*\s*\])')
"""The values of the fields that hold ids, such as the player "ricardo"."""
_ABBREVIATED = re.compile(r"; and \d+ more")


class Position(NamedTuple):
    """A dead letter's place in the order of refusals."""

    refused_at: int
    id: str


class Selection(NamedTuple):
    """A page of dead letters: those with a code, or with any code, that precede a position."""

    code: str | None = None
    before: Position | None = None


class CachedPage(NamedTuple):
    """A page, with when it was read and how many seconds that took."""

    content: Json
    read_at: float
    duration: float

    def is_usable(self, now: float, queue_length: int) -> bool:
        """Return whether the page can be served without reading the queue again."""
        age = now - self.read_at
        if queue_length == self.content["total"]:
            return age < max(CACHE_SECONDS, UNCHANGED_REST_FACTOR * self.duration)
        return age < REST_FACTOR * self.duration


@dataclass
class DeadLetters:
    """Serializes access to the dead-letter queue, because concurrent readers would reorder it."""

    _transport: Transport | None
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _cache: dict[Selection, CachedPage] = field(default_factory=dict)

    async def get_page(self, selection: Selection) -> Json:
        """Return the selected dead letters grouped by error code, leaving them in the queue.

        Raises:
            ApiError: If the broker is unavailable, refuses access, or the queue has another reader.
        """
        if self._transport is None:
            raise ApiError(503, "no-broker", "no broker is configured", "Set SEATWARDEN_AMQP_URL.")
        try:
            async with self._lock:
                return await with_connection(self._transport, partial(self._read, selection))
        except QueueUnavailableError as error:
            raise ApiError(409, "queue-busy", str(error), "Try again in a moment.") from error
        except TransportError as error:
            if is_access_refused(error):
                raise ApiError(503, "access-refused", str(error), f"{CHECK_ACCESS}.") from error
            advice = "Try again, or run `seatwarden doctor`."
            raise ApiError(503, "broker-unavailable", str(error), advice) from error

    async def _read(self, selection: Selection, connection: Connection) -> Json:
        loop = asyncio.get_running_loop()
        stats = await connection.queue_stats(DEAD_LETTERS)
        started = loop.time()
        cached = self._cache.get(selection)
        if cached and stats and cached.is_usable(started, stats.messages):
            return cached.content

        page = _Page(selection)
        unread = await scan_dead_letters(connection, page.add)
        total = page.counts.total() + unread
        content = {"total": total, "unread": unread, "groups": page.describe_groups()}
        if len(self._cache) >= MAX_CACHED_PAGES:
            self._cache.clear()
        self._cache[selection] = CachedPage(content, loop.time(), loop.time() - started)
        return content


class _Page:
    """Counts the dead letters as they are read, and keeps only those of one page.

    A long queue therefore needs no more memory than a short one.
    """

    def __init__(self, selection: Selection) -> None:
        self.counts = Counter[str]()
        self._selection = selection
        self._size = MAX_EXAMPLES if selection.code is None else PAGE_SIZE
        self._newest = defaultdict[str, list[DeadLetter]](list)

    def add(self, letter: DeadLetter) -> None:
        """Count a dead letter, and keep it if it is among the page's newest."""
        self.counts[letter.code] += 1
        code, before = self._selection
        if code in (None, letter.code) and (before is None or _locate(letter) < before):
            newest = self._newest[letter.code]
            insort(newest, letter, key=_locate)
            del newest[: -self._size - 1]  # One more than a page shows that there are older ones.

    def describe_groups(self) -> list[Json]:
        """Describe each code's dead letters. The code of the newest dead letter comes first."""
        codes = sorted(self._newest, key=lambda code: _locate(self._newest[code][-1]), reverse=True)
        return [self._describe_group(code) for code in codes]

    def _describe_group(self, code: str) -> Json:
        letters = self._newest[code][::-1]
        shown = letters[: self._size]
        last = _locate(shown[-1])
        return {
            "code": code,
            "count": self.counts[code],
            "description": get_cause(code),
            "advice": get_remedy(code),
            "examples": [_describe_letter(letter) for letter in shown],
            "next_cursor": f"{last.refused_at}.{last.id}" if len(letters) > len(shown) else None,
        }


def _locate(letter: DeadLetter) -> Position:
    return Position(letter.refused_at or 0, letter.id)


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
        "omitted_problems": _find_omitted_problems(letter),
        "body": _describe_body(letter.body[:MAX_BODY_BYTES].decode(errors="replace")),
    }


def _find_omitted_problems(letter: DeadLetter) -> list[str]:
    """Return the problems that a reason such as "...; and 6 more" leaves out.

    The worker does not store them, so the event is decoded again.
    """
    if not _ABBREVIATED.search(letter.detail):
        return []
    try:
        decode(letter.body)
    except EventRefusedError as refusal:
        return refusal.omitted_problems[:PAGE_SIZE]
    return []


def _describe_body(text: str) -> str:
    """Return a message's body, or `WITHHELD` if the body may contain a player's cards.

    The whole body is withheld because it may be malformed, so the cards cannot be reliably removed
    from it.
    """
    without_ids = _IDS.sub(r"\1", text.replace("\0", ""))
    if _MAY_HAVE_CARDS.search(without_ids):
        return WITHHELD
    return text
