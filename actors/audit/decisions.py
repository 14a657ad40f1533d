"""All decisions of a time, from the audit: what an engine has missed can be read, and given to it.

The audit has a copy of each decision as it was published, and the timeline of its turn, which tells
whether the engine has said since that it has played it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from actors.audit.outputs import Event, outputs
from actors.broker.streams import end_of, messages
from actors.broker.topology import AUDIT
from actors.broker.transport import Connection, Delivery, Since
from actors.shard.timeline import records
from statecharts.base.formatting import clock, made_late, shown
from statecharts.base.time import SECOND, from_rfc3339, to_datetime
from statecharts.chart import TABLE
from statecharts.messages.outputs import DecisionMade
from statecharts.model.transitions import Row

EARLIER = 60 * SECOND
"""The stream is read from so much before: it counts by the broker's clock, deadlines by others."""
BEHIND = 3600 * SECOND
"""What is written so much after the time that is asked for tells nothing more of it."""
FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "action", "rule", "policy",
          "deadline", "late_ms"}  # fmt: skip


_WORDS: Mapping[str, str] = {
    "decision": "played",
    "player": "not played: the engine closed the turn with his own action",
    "engine": "not played: the engine closed the turn by itself",
}


class Ending(NamedTuple):
    """How a decided turn was closed, and when (RFC 3339)."""

    by: str
    """`decision`: the engine has played it; `player`, `engine`, or the event that closed it."""
    at: str


class Made(NamedTuple):
    """A decision as it was published, and what became of it."""

    event: Event
    ending: Ending | None
    """None: nothing has been heard of the turn since."""

    @property
    def is_played(self) -> bool:
        """Whether the engine has closed the turn, with this decision or otherwise."""
        return self.ending is not None and self.ending.by in _WORDS


class Span(NamedTuple):
    """From `since` on, before `until`; instants in microseconds since 1970, None: no bound."""

    since: int | None = None
    until: int | None = None

    def has(self, instant: int) -> bool:
        """Say whether an instant lies in it."""
        return (self.since is None or instant >= self.since) and (
            self.until is None or instant < self.until
        )


class Heard:
    """What messages of the audit tell of the decisions of a time."""

    def __init__(self, span: Span) -> None:
        """Begin with nothing heard; `span` is that of the deadlines."""
        self._span = span
        self._events: dict[tuple[str, str], Event] = {}
        self._endings: dict[tuple[str, str], Ending] = {}
        self.latest = 0
        """The latest instant that has been heard of."""
        self.is_whole = True
        """Whether all was read that there is of that time."""
        self.policies: Counter[tuple[str, str]] = Counter()
        """Name and digest of the policies of turns that have closed, with how many there were."""
        self.defaults: Counter[tuple[str, str]] = Counter()
        """The same, of those whose start names no policy."""

    @property
    def is_behind(self) -> bool:
        """Whether what comes now is too late to be of the time that is asked for."""
        return self._span.until is not None and self.latest > self._span.until + BEHIND

    def hear(self, delivery: Delivery) -> None:
        """Take a message of the audit; any other tells nothing."""
        for event in outputs(delivery, DecisionMade, FIELDS):
            at = self._at(event)
            if self._span.has(at):
                self._events.setdefault(_turn(event), event)
        for record in records(delivery):
            if self._span.has(self._at(record)):
                policy = record["data"]["policy"]
                which = policy["name"], policy["digest"]
                self.policies[which] += 1
                self.defaults[which] += _names_none(record["data"]["entries"])
            ending = _ending(record["data"]["entries"])
            if ending is not None:
                self._endings[_turn(record)] = ending

    def made(self) -> list[Made]:
        """Return the decisions in order of their deadlines, each once."""
        found = [Made(one, self._endings.get(turn)) for turn, one in self._events.items()]
        return sorted(found, key=lambda one: from_rfc3339(one.event["data"]["deadline"]))

    def _at(self, event: Event) -> int:
        at = from_rfc3339(event["time"])
        self.latest = max(self.latest, at)
        return at


async def heard(connection: Connection, span: Span, most: int | None = None) -> Heard:
    """Read the audit for a time, `most` messages of it; raises StreamMissing, ConnectionLost."""
    since: Since = "first" if span.since is None else to_datetime(span.since - EARLIER)
    told, count = Heard(span), 0
    end = await end_of(connection, AUDIT)
    async with messages(connection, AUDIT, since, end) as read:
        async for delivery in read:
            told.hear(delivery)
            count += 1
            if told.is_behind:
                break
            if count == most:
                told.is_whole = False
                break
    return told


def line(made: Made) -> str:
    """Return what is said of a decision: one line, whatever the ids are."""
    data = made.event["data"]
    card = f" {data['card']}" if data.get("card") else ""
    deadline = data["deadline"]
    return shown(
        f"{deadline[:10]} {clock(deadline)}  {data['table_id']}/{data['seat']}"
        f"  {data['action']}{card}  {data['rule']}"
        f"  turn {data['turn_id']} of hand {data['hand_id']}, player {data['player_id']},"
        f" policy {data['policy']['name']}; made {made_late(data['late_ms'])}; {_became(made)}"
    )


def counted(found: list[Made]) -> str:
    """Say how many there are, and of how many nothing was heard."""
    silent = sum(not one.is_played for one in found)
    decisions = "1 decision" if len(found) == 1 else f"{len(found)} decisions"
    return f"{decisions}, of which {silent} without a word of the engine on what became of it"


def _became(made: Made) -> str:
    if made.ending is None:
        return "no word that it was played"
    by, when = made.ending.by, clock(made.ending.at)
    if by in _WORDS:
        return f"{_WORDS[by]}, said at {when}"
    return f"no word that it was played; the turn closed at {when} by {by}"


def _turn(event: Event) -> tuple[str, str]:
    return event["data"]["table_id"], event["data"]["turn_id"]


BEGINS = {line.id for line in TABLE if isinstance(line, Row) and line.effect == "open_turn"}


def _names_none(entries: list[dict[str, Any]]) -> bool:
    """Say whether a turn's start is told, and names no policy."""
    starts = (one for one in entries if one["what"] == "input" and one["line"] in BEGINS)
    return any("policy" not in start["facts"] for start in starts)


def _ending(entries: list[Event]) -> Ending | None:
    """Return how a turn was closed after its decision; None if it was not, or without one."""
    is_decided = False
    for before, entry in pairwise([{}, *entries]):
        is_decided = is_decided or entry["what"] == "decision"
        if is_decided and entry["what"] == "change" and entry["to"] == "idle":
            acted = before.get("type") == "turn.acted"
            by = before["facts"].get("by", "player") if acted else entry["trigger"]
            return Ending(by, entry["at"])
    return None
