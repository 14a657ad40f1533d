"""Combine the records of a turn, and find those that contradict it.

The hash chain protects what is stored, but anyone who can append could store another version of a
turn. So a turn's first timeline stands, and a later one can only add what followed the decision.
A record that says anything else is a contradiction: lookups report it and ignore its content.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from functools import reduce
from itertools import islice
from typing import Any, NamedTuple

import sqlalchemy as sa

from actors.audit.chain import ERASED, load_bodies
from actors.audit.facts import ACKNOWLEDGED, Event, find_decision, find_ending
from actors.audit.formatting import format_turn
from actors.audit.records import MALFORMED
from actors.audit.schema import Kind, records
from actors.shard import late_disconnects
from actors.shard.timeline import entry_count
from statecharts.base.states import State
from statecharts.base.time import from_rfc3339

KINDS = (Kind.TURN, Kind.DECISION, Kind.LATE_DISCONNECT, Kind.COMPARISON)
"""The kinds of record that state how a turn went."""
BATCH_SIZE = 500
_DECISION_FIELDS = ("action", "card", "rule", "deadline")
_TIME_FIELDS = ("arrival", "at", "deadline")
_ENTRY_FIELDS = (
    *("kind", "type", "id", "source", "user", "time", "arrival", "verdict"),
    *("at", "from", "to", "until", "presence", "start", "end", *_DECISION_FIELDS),
)
"""The fields that two copies of an entry share. An upgrade may reword or add others."""


class Stored(NamedTuple):
    """A record with its number in the chain."""

    seq: int
    kind: str
    event: Event

    @property
    def data(self) -> Event:
        """The CloudEvent's payload."""
        data: Event = self.event["data"]
        return data


class Contradiction(NamedTuple):
    """A record that cannot be true if `accepted` is, and what they disagree about."""

    refused: Stored
    accepted: Stored
    subject: str

    def as_json(self) -> dict[str, Any]:
        """Return the numbers of both records, and the subject."""
        return {"record": self.refused.seq, "with": self.accepted.seq, "subject": self.subject}


class TurnRecords:
    """The records that have the same table, seat, hand id and turn id.

    An engine may reuse ids, so they can belong to several turns, which differ in `started_at`.

    Attributes:
        contradictions: One for each record that is ignored.
    """

    def __init__(self, stored: Iterable[Stored]) -> None:
        self.contradictions: list[Contradiction] = []
        self._accepted: list[Stored] = []
        # Timelines go first, because only they show which turn another record belongs to.
        self._all = sorted(stored, key=lambda record: (record.kind != Kind.TURN, record.seq))
        for record in self._all:
            found = (
                Contradiction(record, other, subject)
                for other in self._accepted
                if (subject := _find_disagreement(other, record))
            )
            if contradiction := next(found, None):
                self.contradictions.append(contradiction)
            else:
                self._accepted.append(record)

    def turn_of(self, seq: int) -> Event:
        """Return the combined record of the turn that the timeline `seq` belongs to or contradicts.

        Its data includes any late disconnect as an entry. If there are any, `contradictions` lists
        them as JSON, and `same_ids` lists the starts of other turns with these ids.
        """
        seq = next((c.accepted.seq for c in self.contradictions if c.refused.seq == seq), seq)
        start = next(record.data["started_at"] for record in self._all if record.seq == seq)
        turn = reduce(_combine, (record.event for record in self._select(Kind.TURN, start)))
        turn = late_disconnects.merge(
            turn, (item.event for item in self._select(Kind.LATE_DISCONNECT))
        )
        starts = {record.data["started_at"] for record in self._select(Kind.TURN)}
        notes = {
            "contradictions": [item.as_json() for item in self.contradictions],
            "same_ids": sorted(starts - {start}),
        }
        data = {**turn["data"], **notes}
        return {**turn, "data": {k: v for k, v in data.items() if v or k not in notes}}

    def decided_turn(self, deadline: str) -> Event | None:
        """Return the combined record of the turn that was decided at this time, if there is one."""
        for record in self._select(Kind.TURN):
            if (find_decision(record.data["entries"]) or {}).get("deadline") == deadline:
                return self.turn_of(record.seq)
        return None

    def _select(self, kind: Kind, start: str | None = None) -> list[Stored]:
        return [
            record
            for record in self._accepted
            if record.kind == kind and start in (None, record.data.get("started_at"))
        ]


def load_turns(db: sa.Connection, keys: Collection[str]) -> dict[str, TurnRecords]:
    """Return the records for each of these values of `turn_key`.

    Raises:
        ArchiveError: If a body is damaged.
    """
    query = sa.select(records.c.turn_key, records.c.seq, records.c.kind, records.c.body)
    groups, remaining = defaultdict[str, list[Stored]](list), iter(keys)
    while batch := list(islice(remaining, BATCH_SIZE)):
        # A condition on the kind would make SQLite choose the wrong index.
        found = db.execute(query.where(records.c.turn_key.in_(batch)))
        rows = [row for row in found if row.kind in KINDS]
        for row, body in zip(rows, load_bodies(db, (row.body for row in rows)), strict=True):
            groups[row.turn_key].append(Stored(row.seq, row.kind, body))
    return {key: TurnRecords(stored) for key, stored in groups.items()}


def find_contradictions(db: sa.Connection) -> Iterator[Contradiction]:
    """Yield the contradictions in the whole archive, in no particular order."""
    key = records.c.turn_key
    query = sa.select(key).where(key.is_not(None)).group_by(key).having(sa.func.count() > 1)
    with db.execute(query.execution_options(stream_results=True)) as result:
        for keys in result.scalars().partitions(BATCH_SIZE):
            for turn in load_turns(db, keys).values():
                yield from turn.contradictions


def _find_disagreement(accepted: Stored, record: Stored) -> str | None:
    """Return what two records disagree about. If either is a timeline, `accepted` is one."""
    try:
        if not _is_same_turn(accepted, record):
            return "when the turn took place" if _overlaps(accepted, record) else None
        players = {accepted.data["player_id"], record.data["player_id"]} - {ERASED}
        policies = {r.data["policy"]["digest"] for r in (accepted, record) if "policy" in r.data}
        if len(players) > 1 or len(policies) > 1:
            return "the player" if len(players) > 1 else "the policy"
        if accepted.kind == record.kind == Kind.TURN:
            return _compare_timelines(accepted.event, record.event)
        return _compare_statements(accepted, record)
    except MALFORMED:
        return "the format of the record"


def _is_same_turn(accepted: Stored, record: Stored) -> bool:
    if record.kind == Kind.DECISION:
        return bool(_decision(accepted).get("deadline") == record.data["deadline"])
    return bool(accepted.data.get("started_at") == record.data["started_at"])


def _overlaps(accepted: Stored, record: Stored) -> bool:
    """Return whether a record puts another turn, or its decision, in the middle of a turn."""
    if accepted.kind != Kind.TURN or record.kind not in {Kind.TURN, Kind.DECISION}:
        return False
    (start, end), (other_start, other_end) = _period(accepted), _period(record)
    return start < other_end and other_start < end


def _period(record: Stored) -> tuple[int, int]:
    """Return the period that a timeline or a decision accounts for, by the worker's clock."""
    if record.kind == Kind.DECISION:
        return (deadline := from_rfc3339(record.data["deadline"])), deadline
    # Only the entries count: they are what is shown, and `started_at` may be backdated.
    entries = record.data["entries"]
    times = [from_rfc3339(item[name]) for item in entries for name in _TIME_FIELDS if name in item]
    return min(times), max(times)


def _decision(record: Stored) -> dict[str, Any]:
    """Return the decision in a timeline or decision record, or nothing."""
    if record.kind == Kind.TURN:
        decision = find_decision(record.data["entries"])
    else:
        decision = record.data if record.kind == Kind.DECISION else None
    return {name: decision.get(name) for name in _DECISION_FIELDS} if decision else {}


def _compare_statements(accepted: Stored, record: Stored) -> str | None:
    """Compare a turn's decision, late disconnect or comparison with another of its records."""
    old, new = accepted.data, record.data
    match accepted.kind, record.kind:
        case _, Kind.DECISION if _decision(accepted) != _decision(record):
            return "the decision"
        case Kind.TURN, Kind.LATE_DISCONNECT if not ("connected_timeout" in old or _is_sequel(old)):
            return "whether the player timed out while connected"
        case Kind.LATE_DISCONNECT, Kind.LATE_DISCONNECT if _differ(old, new):
            return "the late disconnect"
        case Kind.TURN, Kind.COMPARISON:
            ending = find_ending(old["entries"])
            if ending and ending.by in ACKNOWLEDGED and ending.by != "engine":
                return "how the turn ended"
        case Kind.COMPARISON, Kind.COMPARISON if old["engine_action"] != new["engine_action"] or (
            old["revision"] == new["revision"] and _differ(old, new)
        ):
            return "the shadow mode comparison"
    return None


def _differ(first: Event, second: Event) -> bool:
    """Compare the fields that both have, because an upgrade may add some."""
    return any(first[name] != second[name] for name in first.keys() & second.keys() - {"player_id"})


def _compare_timelines(first: Event, second: Event) -> str | None:
    short, long = (event["data"] for event in sorted((first, second), key=_progress))
    added = _added_entries(short, long)
    endings = {find_ending(data["entries"]) for data in (short, long)}
    if _is_closed(short) and (added or len(endings) > 1):
        return "how the turn ended"
    if not all(map(_can_follow_decision, added)):
        return "what happened after the decision"
    if added and not _is_readable(_combine(first, second)) and _is_readable(first):
        return "the format of the record"
    return None if _is_sequel(long) else _compare_start(short, long, added)


def _compare_start(short: Event, long: Event, added: list[Event]) -> str | None:
    """Compare the part that the longer timeline should only repeat."""
    old, new = (_identify(find_decision(data["entries"]) or {}) for data in (short, long))
    if old != new:
        return "the decision"
    if _differ(short["facts"] or {}, long["facts"] or {}) or not _repeats(short, long, added):
        return "what happened during the turn"
    return None


def _is_readable(turn: Event) -> bool:
    """Return whether a turn can be explained. An addition must not prevent that."""
    try:
        return any([*format_turn(turn)])
    except MALFORMED:
        return False


def _repeats(short: Event, long: Event, added: list[Event]) -> bool:
    """Return whether a timeline has the entries of a shorter one, apart from those omitted."""
    old, new = ([_identify(entry) for entry in data["entries"]] for data in (short, long))
    if not short["omitted_entries"] and not long["omitted_entries"]:
        return new == old + [_identify(entry) for entry in added]
    lost, gained = Counter(old) - Counter(new), Counter(new) - Counter(old)
    return bool(
        lost.total() <= long["omitted_entries"]
        and gained.total() - len(added) <= short["omitted_entries"]
    )


def _combine(first: Event, second: Event) -> Event:
    """Return the first timeline with what the second adds. They must not contradict each other."""
    short, long = sorted((first, second), key=_progress)
    if _is_closed(short["data"]) or (long is first and not _is_sequel(long["data"])):
        return first
    data = short["data"]
    entries = [*data["entries"], *_added_entries(data, long["data"])]
    omitted = max(data["omitted_entries"], entry_count(long) - len(entries))
    return {**long, "data": {**data, "entries": entries, "omitted_entries": omitted}}


def _progress(timeline: Event) -> tuple[bool, bool, int]:
    return _is_closed(timeline["data"]), _is_sequel(timeline["data"]), entry_count(timeline)


def _is_closed(data: Event) -> bool:
    return find_ending(data["entries"]) is not None or find_decision(data["entries"]) is None


def _is_sequel(data: Event) -> bool:
    """Return whether a timeline starts after the decision, because it could not be restored."""
    sources = {entry["from"] for entry in data["entries"] if entry["kind"] == "transition"}
    return sources == {State.AUTO_ACTION} and find_decision(data["entries"]) is None


def _added_entries(short: Event, long: Event) -> list[Event]:
    """Return the entries after the decision that only the longer timeline has."""
    entries, known = long["entries"], set(map(_identify, _after_decision(short["entries"])))
    following = entries if _is_sequel(long) else _after_decision(entries)
    return [entry for entry in following if _identify(entry) not in known]


def _after_decision(entries: list[Event]) -> list[Event]:
    decision = find_decision(entries)
    return [] if decision is None else entries[entries.index(decision) + 1 :]


def _can_follow_decision(entry: Event) -> bool:
    return (
        entry["kind"] not in {"decision", late_disconnects.ENTRY_KIND}
        and entry.get("from", State.AUTO_ACTION) == State.AUTO_ACTION
        and entry.get("until") is None
    )


def _identify(entry: Event) -> str:
    """Return an entry's content in a form that can be compared and counted."""
    payload = {**entry.get("payload", {}), "player_id": None}  # which may have been erased
    return json.dumps([payload, *map(entry.get, _ENTRY_FIELDS)], sort_keys=True)
