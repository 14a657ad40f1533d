"""Find the covered turns that engines end by fallback.

A client also reports a fallback for every timeout of a turn that the policy does not cover, and it
may repeat any report. So a report counts only if it is the first for its turn, and the service
should have decided that turn (`was_owed_decision`).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from actors.contract.audit import NOT_COVERED
from actors.shard.result import Result
from actors.shard.shard import Shard
from actors.timeline.recorder import AuditRecord
from actors.timeline.timeline import EventEntry, Timeline
from statecharts.admission import Admission
from statecharts.machine import Outcome
from statecharts.messages.errors import RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnActed
from statecharts.policies.policy import Policies

MAX_UNREPORTED = 1000
"""The most closed turns that a shard remembers while waiting for the report of their action.

Most turns that close without an action never get such a report, so the oldest are dropped.
"""

TurnKey = tuple[str, int, str]
"""A table id, a seat number and a turn id."""


class FallbackMonitor:
    """Follows a shard's turns, and yields the report of each fallback once."""

    def __init__(self, shard: Shard) -> None:
        self._shard = shard
        self._unreported: dict[TurnKey, None] = {}
        """The covered turns that have closed and whose action is not yet known, oldest first.

        Another process may close a table while the table's engine cannot reach the broker. When the
        engine's report of its fallback arrives, the seat ignores the report as it would a
        duplicate. This set shows that the report is nevertheless the first.
        """

    def follow(self, result: Result, records: Sequence[AuditRecord]) -> Iterator[Event]:
        """Yield the `turn.acted` events that count. Pass every result, with its audit records."""
        for step in result.steps:
            if not isinstance(step, Outcome):
                continue
            self._remember_closed_turn(step)
            event = step.cause
            if not isinstance(event, Event) or not isinstance(event.data, TurnActed):
                continue

            key = step.seat.table_id, step.seat.number, event.data.turn_id
            if event.data.by == "fallback" and self._counts(key, step.admission, records):
                yield event
            self._unreported.pop(key, None)

    def _remember_closed_turn(self, step: Outcome) -> None:
        seat = step.seat
        turn = step.before.turn
        if turn is None or turn.is_shadow:
            return
        if seat.turn and seat.turn.turn_id == turn.turn_id:
            return
        self._unreported[seat.table_id, seat.number, turn.turn_id] = None
        if len(self._unreported) > MAX_UNREPORTED:
            oldest = next(iter(self._unreported))
            del self._unreported[oldest]

    def _counts(self, key: TurnKey, admission: Admission, records: Iterable[AuditRecord]) -> bool:
        if key in self._unreported:
            return True

        # The seat forgets a turn that it leaves to the engine, but the turn's timeline continues.
        is_new_to_seat = admission is Admission.CLOSED_BEFORE_START
        timeline = next((record for record in records if isinstance(record, Timeline)), None)
        if timeline is None:
            return is_new_to_seat
        if not is_new_to_seat and _may_be_retry(timeline):
            return False
        entries = timeline.as_json()["data"]["entries"]
        return was_owed_decision(entries, self._shard.policies)


def _may_be_retry(timeline: Timeline) -> bool:
    """Return whether a timeline's start was refused before it could be recognized as a duplicate.

    Each retry of a stale `turn.started` is refused again, and begins another timeline of the same
    turn. Counting each of those timelines would count one fallback several times.
    """
    start = timeline.entries[0]
    return isinstance(start, EventEntry) and start.code not in (None, RefusalCode.TURN_ID_REUSED)


def was_owed_decision(entries: Sequence[Mapping[str, Any]], policies: Policies | None) -> bool:
    """Return True unless a turn is known to be a shadow turn, or not covered by its policy.

    Args:
        entries: The turn's timeline.
        policies: The policies, if they are known, by which to test whether a refused start was
            covered. After a long outage, even a tournament's starts are refused as stale, so their
            timelines do not show that they were uncovered.
    """
    if any(entry["kind"] == "uncovered" and entry["reason"] in NOT_COVERED for entry in entries):
        return False
    start = entries[0]
    if start["kind"] != "event" or "format" not in start["payload"]:  # The start was lost.
        return True

    fields = start["payload"]
    if fields.get("shadow"):
        return False
    if policies is None or start["verdict"] != "refused":
        return True
    policy = policies.get(fields.get("policy"))
    game = fields["format"], fields["kind"], fields.get("variant")
    if policy is None or policy.uncovered_reason(*game) is None:
        return True
    return policies.find_covering(fields.get("if_uncovered"), *game) is not None
