"""Turn lookup: open turns come from the journals, and closed turns from the archive."""

import csv
import io
from collections import OrderedDict
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import NamedTuple

import sqlalchemy as sa
from msgspec import to_builtins

from actors.archive import queries
from actors.archive.export import escape_cell
from actors.archive.queries import CONFIRMATION_WAIT, Coverage, Cursor, TurnFilter
from actors.archive.records import describe_skipped
from actors.archive.turns import Turn
from actors.console.archive import query
from actors.console.errors import ApiError
from actors.console.freshness import find_seat_problem
from actors.console.projections.monitor import Monitor
from actors.console.search import list_divisions
from actors.console.views import Json, describe_rule_source, describe_seat
from actors.contract.audit import Decision, Entry, Unknown
from actors.explain.answer import explain_sentences
from actors.explain.ending import How
from actors.explain.faults import UNCONFIRMED, Fault
from actors.explain.formatting import describe_entry, describe_omissions, find_row_time
from actors.explain.phrases import describe_fault, format_certainty
from actors.explain.reply import write_reply
from actors.explain.story import Story
from statecharts.base.states import OPEN_STATES, State
from statecharts.base.time import from_rfc3339, to_rfc3339
from statecharts.decision_table import DECISION_TABLE
from statecharts.model.presence import Presence
from statecharts.model.seat import Seat

NO_RECORD: Json = {
    "record": None,
    "started_at": None,
    "ending": None,
    "rows": [],
    "omissions": None,
    "connection": [],
    "explanation": [],
    "reply": None,
    "decision_row": None,
    "rule_source": None,
    "session_ids": {},
    "warnings": [],
    "is_provisional": False,
}
LATEST_DECISIONS = 20
MAX_WATCHED_TURNS = 1_000
MAX_CSV_TURNS = 10_000
_CSV_FIELDS = (
    "time",
    "table_id",
    "seat",
    "hand_id",
    "turn_id",
    "player_id",
    "outcome",
    "action",
    "certainty",
    "fault",
)


class Listing(NamedTuple):
    """Which page of the matching turns to list."""

    limit: int
    before: Cursor | None = None
    at_fault: bool = False
    """Whether to list only the turns that a player lost while the operator was at fault."""


class _Search(NamedTuple):
    """A page of archived turns, and what may be missing from it."""

    page: queries.Page[Json]
    covered: Coverage
    description: str
    """Sentences about refused events and about the period covered."""
    skipped: list[str]
    has_refusal: bool
    tally: queries.Tally | None


@dataclass
class _Sighting:
    """What the journals have shown of a turn that someone has looked up."""

    started: int | None = None
    """The turn's start, if it was seen open."""
    ended_by: int | None = None
    """When it was first seen to have ended."""


async def search_turns(monitor: Monitor, match: TurnFilter, text: str, listing: Listing) -> Json:
    """Return `find_turns` for the first way of dividing a text into ids that finds a turn.

    Raises:
        ApiError: If the archive is unavailable and no open turn matches.
    """
    if not text.strip():
        return await find_turns(monitor, match, listing)
    await monitor.catch_up()
    divisions = list(list_divisions(text))
    candidates = {id_ for division in divisions for id_ in division}
    known = {id_ for _, seat in monitor.seats(*OPEN_STATES) for id_ in _list_ids(seat)}
    with suppress(ApiError):  # `find_turns` reports an unavailable archive.
        known |= await query(monitor.archive, lambda db: queries.find_known_ids(db, candidates))

    possible = [division for division in divisions if known.issuperset(division)]
    for ids in possible or divisions[-1:]:
        page = await find_turns(monitor, replace(match, any_ids=ids), listing)
        if page["turns"]:
            break
    return page


async def find_turns(monitor: Monitor, match: TurnFilter, listing: Listing) -> Json:
    """Return a page of archived turns, newest first, with the `total` unless that is too large.

    On the first page, the matching open turns come before them. The field `is_complete` is false if
    matching turns may exist that the console does not know yet. `is_current` is false if the reason
    is that the console's data is behind.

    Raises:
        ApiError: If the archive is unavailable and no open turn matches.
    """
    await monitor.catch_up()
    limit = listing.limit
    rows: list[Json] = []
    if listing.before is None and not listing.at_fault:
        rows += islice(_open_turns(monitor, match), limit + 1)
        rows.sort(key=lambda row: row["time"], reverse=True)
    warnings = []
    if len(rows) > limit:
        rows.pop()
        warnings.append(f"Only {limit} of the turns in progress are listed.")
    if problem := find_seat_problem(monitor):
        warnings.append(f"Turns in progress may be missing or out of date. {problem.label}.")

    def summarize(story: Story, covered: Coverage) -> Json:
        # Every row in a list of losses needs its mark, even if that may yet change.
        return summarize_turn(story, None if listing.at_fault else covered)

    due = monitor.archive_due
    try:
        found = await _search(monitor, match, listing, summarize, is_counted=True)
    except ApiError as error:
        if not rows:
            raise
        return {
            "turns": rows,
            "warnings": [*warnings, str(error)],
            "coverage": "Only open turns are shown.",
            "next_cursor": None,
            "total": len(rows),
            "certain": None,
            "still_open": None,
            "is_current": False,
            "is_complete": False,
        }

    cursor = found.page.next
    tally = found.tally or queries.Tally(0)
    is_exact = listing.at_fault or tally.total <= queries.MAX_COUNT
    omissions = list(found.covered.describe_omissions(match, due)) if listing.at_fault else []
    is_current = _is_known(monitor, found.covered, match.until)
    return {
        "turns": rows + found.page.turns,
        "warnings": warnings + omissions + found.skipped,
        "coverage": found.description,
        "next_cursor": f"{cursor.time}.{cursor.seq}" if cursor else None,
        "total": len(rows) + tally.total if is_exact else None,
        "certain": tally.certain,
        "still_open": tally.describe_open(),
        "is_current": is_current,
        "is_complete": is_current and not omissions,
    }


def format_csv(page: Json) -> str:
    """Return the closed turns in a result of `find_turns` as CSV, oldest first.

    Raises:
        ApiError: If the result is only the first page of its list.
    """
    if page["next_cursor"]:
        detail = f"the list has more than {MAX_CSV_TURNS:,} turns"
        raise ApiError(400, "list-too-long", detail, "Choose a shorter period.")
    output = io.StringIO()
    writer = csv.DictWriter(output, _CSV_FIELDS, quoting=csv.QUOTE_NONNUMERIC)
    writer.writeheader()
    for turn in reversed(page["turns"]):
        if not turn["open"]:
            fields = {**turn, "outcome": turn["ending"]["how"], "action": turn["ending"]["action"]}
            writer.writerow({name: escape_cell(fields[name]) for name in _CSV_FIELDS})
    # Without the byte order mark, Excel would misread an id with a letter beyond ASCII.
    return "\N{BYTE ORDER MARK}" + output.getvalue()


async def list_decided_turns(monitor: Monitor) -> Json:
    """Return the turns of the latest decisions, newest first.

    Raises:
        ApiError: If the archive is unavailable.
    """
    due = monitor.archive_due

    def read(db: sa.Connection) -> Json:
        found = queries.find_decided_turns(db, LATEST_DECISIONS)
        covered = queries.coverage(db)
        return {
            "turns": [summarize_turn(turn.story, covered) for turn in found],
            "coverage": covered.describe_period(),
            "warnings": describe_skipped(db),
            "is_complete": (covered.until or 0) >= due,
        }

    return await query(monitor.archive, read)


class TurnLookup:
    """Looks up single turns, and remembers enough about them to say why one has no record."""

    def __init__(self, monitor: Monitor) -> None:
        """Create a lookup that has seen no turns."""
        self._monitor = monitor
        self._sightings = OrderedDict[TurnFilter, _Sighting]()
        """By the whole filter. A lookup with another player's id finds no record of a fold either,
        and must not conclude from someone else's sighting that the player acted."""

    async def get(self, match: TurnFilter, at: int | None = None) -> Json:
        """Return a turn: its seat if it is open, or else its explained record.

        Args:
            match: The turn's ids, which include the table and the turn.
            at: The time in a link to an archived turn. Without it, the latest matching turn is
                returned.

        Raises:
            ApiError: If the turn is not found or the archive is unavailable. The error
                `unknown-turn` has a `reason`: `pending` if the console cannot know yet,
                `acted-in-time` if there was nothing to record, `refused` if the service refused one
                of the turn's events, and otherwise `unrecorded`.
        """
        monitor = self._monitor
        await monitor.catch_up()
        if at is None and (seat := next(_open_turns(monitor, match), None)):
            if match.until is None:  # Otherwise the filter may exclude the turn's record.
                self._remember(match, _Sighting(started=from_rfc3339(seat["since"])))
            return {**NO_RECORD, "open": seat, "at": to_rfc3339(monitor.clock.now())}

        def describe(story: Story, covered: Coverage) -> Json:
            return describe_turn(story, is_provisional=_is_provisional(story, covered))

        found = await _search(monitor, match, Listing(1), describe, linked_at=at)
        if not found.page.turns:
            searched = match if at is None else replace(match, since=at)
            raise self._explain_absence(searched, found)
        return found.page.turns[0] | {"warnings": found.skipped}

    def _explain_absence(self, match: TurnFilter, found: _Search) -> ApiError:
        # If damaged records were skipped, do not return `unknown-turn`. For that error the page
        # shows that the player probably acted in time, which would hide tampering with the record.
        if found.skipped:
            advice = " ".join([*found.skipped, found.description])
            return ApiError(404, "damaged-record", "this turn's record is damaged", advice)

        sighting = self._note_end(match)
        covered = found.covered
        if sighting.ended_by is None:
            is_known = _is_known(self._monitor, covered, None)
        else:
            is_known = (covered.until or 0) >= sighting.ended_by

        reason = "unrecorded" if is_known else "pending"
        has_ended = sighting.ended_by is not None
        # The service records every turn except one that a connected player played in time.
        if is_known and has_ended and sighting.started and _is_intact(covered, sighting.started):
            reason = "acted-in-time"
        elif found.has_refusal:
            reason = "refused"
        extra = {"reason": reason, "has_ended": has_ended}
        detail = "this turn is not in the archive"
        return ApiError(404, "unknown-turn", detail, found.description, extra)

    def _note_end(self, match: TurnFilter) -> _Sighting:
        """Return what is known of a turn, after noting whether its seat shows that it has ended."""
        sighting = self._sightings.get(match, _Sighting())
        seats = (seat for _, seat in self._monitor.seats(*State) if seat.table_id == match.table)
        if sighting.ended_by is None and any(seat.has_closed(match.turn or "") for seat in seats):
            sighting.ended_by = self._monitor.clock.now()
            self._remember(match, sighting)
        return sighting

    def _remember(self, match: TurnFilter, sighting: _Sighting) -> None:
        self._sightings[match] = sighting
        if len(self._sightings) > MAX_WATCHED_TURNS:
            self._sightings.popitem(last=False)


def _is_known(monitor: Monitor, covered: Coverage, until: int | None) -> bool:
    """Return whether the console knows of every turn before a time, or for None, up to now."""
    covered_until = covered.until or 0
    if until is not None and until <= covered_until:
        return True
    return covered_until >= monitor.archive_due and find_seat_problem(monitor) is None


def _is_provisional(story: Story, covered: Coverage) -> bool:
    """Return whether a turn has no closing, but the archive may not have received it yet."""
    settled_at = from_rfc3339(story.timeline.last_time) + CONFIRMATION_WAIT
    return story.ending.by is None and (covered.until or 0) < settled_at


def _is_intact(covered: Coverage, since: int) -> bool:
    """Return whether the archive has lost no record from a time on."""
    losses = [from_rfc3339(gap.until) for gap in covered.gaps]
    start = max(covered.since or 0, covered.pruned_before or 0, *losses)
    return start <= since and not covered.unreadable


def summarize_turn(story: Story, covered: Coverage | None = None) -> Json:
    """Return a turn as a row of the search results, given what the archive covers."""
    is_provisional = covered is not None and _is_provisional(story, covered)
    loss = story.loss
    if is_provisional and loss == Fault(UNCONFIRMED):  # The confirmation may be on its way.
        loss = None
    summary: Json = {
        "turn_id": story.timeline.turn_id,
        "hand_id": story.timeline.hand_id,
        "table_id": story.timeline.table_id,
        "player_id": story.timeline.player_id,
        "seat": story.timeline.seat,
        "ending": _describe_ending(story),
        "is_provisional": is_provisional,
        "fault": loss and describe_fault(loss),
        "certainty": loss and format_certainty(loss),
        "late_ms": None,
        "time": story.time,
        "at": story.timeline.last_time,
        "open": False,
    }
    if decision := story.timeline.decision:
        summary["late_ms"] = decision.late_ms
        summary["at"] = decision.deadline
    return summary


def _describe_ending(story: Story) -> Json:
    """Return how and when a turn ended, and its action. Include the rule if the decision stood."""
    ending = story.ending
    description = {
        "how": ending.how.value,
        "shadow": ending.is_shadow,
        "action": ending.final_action,
        "card": ending.card,
        "rule": None,
        "at": ending.at or None,
        "uncovered": ending.uncovered,
    }

    decision = ending.decision
    is_pending = ending.how is How.UNCONFIRMED and not ending.is_shadow
    if decision and (ending.how is How.APPLIED or is_pending):
        description["card"] = ending.card or decision.card
        description["at"] = story.time
    if decision and (story.stands or is_pending):
        description["rule"] = decision.rule
    if story.timeline.replay:
        description |= {"how": "played_again", "action": None, "rule": None}
    return description


def describe_turn(
    story: Story, *, is_simulated: bool = False, is_provisional: bool = False
) -> Json:
    """Return a turn's record with its explanation and the reply to the player."""
    timeline = story.timeline
    decision = timeline.decision
    return NO_RECORD | {
        "record": to_builtins(timeline),
        "is_provisional": is_provisional,
        "started_at": timeline.start,
        "ending": _describe_ending(story),
        "rows": [_describe_row(entry, story) for entry in timeline.entries],
        "omissions": describe_omissions(story),
        "connection": [period._asdict() for period in story.connection.spans.periods],
        "explanation": explain_sentences(
            story, is_simulated=is_simulated, is_provisional=is_provisional
        ),
        "reply": write_reply(story),
        "rule_source": decision and describe_rule_source(decision.basis, decision.clause),
        "decision_row": decision and _find_decision_row(story, decision),
        "session_ids": timeline.session_ids,
    }


def _describe_row(entry: Entry, story: Story) -> Json:
    row = describe_entry(entry, story)
    time = None if isinstance(entry, Unknown) else find_row_time(entry, story)
    return {"time": time, "label": row.label, "details": row.details}


def _find_decision_row(story: Story, decision: Decision) -> int | None:
    """Return the index in `DECISION_TABLE` of the row that applied, if this release has it."""
    result = decision.rule, decision.action
    rows = [index for index, row in enumerate(DECISION_TABLE) if (row.rule, row.action) == result]
    if not rows:
        return None

    # A record names only the rule and the action, and two rows have the rule `turn-timeout` with
    # the action check. The first is for a player who counts as present (see `guards.present`), and
    # the second for a player whose gateway has failed. Work out from the record which applied.
    facts = story.timeline.facts
    if story.timeline.extra_time:
        is_present = decision.connected
    else:
        is_present = facts.presence != Presence.DISCONNECTED or bool(
            story.timeline.connected_timeout
        )
    return rows[-1] if facts.impairment and not is_present else rows[0]


async def _search(
    monitor: Monitor,
    match: TurnFilter,
    listing: Listing,
    describe: Callable[[Story, Coverage], Json],
    *,
    linked_at: int | None = None,
    is_counted: bool = False,
) -> _Search:
    """Return a page of archived turns, or only the turn that a link with a time refers to."""

    def read(db: sa.Connection) -> _Search:
        covered = queries.coverage(db)

        def convert(turn: Turn) -> Json:
            return describe(turn.story, covered)

        if linked_at is None:
            find = queries.map_losses if listing.at_fault else queries.map_turns
            page = find(db, match, listing.limit, listing.before, convert)
        else:
            turn = queries.find_first_turn(db, replace(match, since=linked_at))
            page = queries.Page([convert(turn)] if turn else [], None)
        refusals = []
        if not page.turns and not listing.at_fault:
            refusals = queries.describe_refusals(db, match)
        description = " ".join([*refusals, covered.describe()])
        tally = queries.tally_turns(db, match, at_fault=listing.at_fault) if is_counted else None
        return _Search(page, covered, description, describe_skipped(db), bool(refusals), tally)

    return await query(monitor.archive, read)


def _list_ids(seat: Seat) -> tuple[str, ...]:
    turn = seat.turn
    return (turn.turn_id, turn.hand_id, seat.table_id, turn.player_id) if turn else ()


def _open_turns(monitor: Monitor, match: TurnFilter) -> Iterator[Json]:
    now = monitor.clock.now()
    wanted = (match.turn, match.hand, match.table, match.player)
    if now < (match.since or 0) or (match.until is not None and match.until <= now):
        return
    for shard, seat in monitor.seats(*OPEN_STATES):
        if turn := seat.turn:
            ids = _list_ids(seat)
            has_ids = all(value in (None, id_) for value, id_ in zip(wanted, ids, strict=True))
            if has_ids and set(match.any_ids) <= set(ids):
                start = to_rfc3339(turn.clock.started)
                summary = {"ending": None, "late_ms": None, "time": start, "at": start}
                yield {**describe_seat(shard, seat), **summary, "open": True}
