"""Turn lookup: open turns come from the journals, and closed turns from the archive."""

from collections.abc import Iterator
from dataclasses import replace
from itertools import islice

import sqlalchemy as sa

from actors.audit import queries
from actors.audit.answer import explain_sentences, session_ids
from actors.audit.connection import find_periods
from actors.audit.ending import How, find_ending
from actors.audit.entries import find_decision, select_transitions
from actors.audit.facts import find_start, find_time, get_facts
from actors.audit.queries import Cursor, TurnFilter
from actors.audit.records import MALFORMED, describe_skipped
from actors.audit.reply import write_reply
from actors.console.archive import query
from actors.console.errors import ApiError
from actors.console.projections.monitor import Monitor
from actors.console.views import Json, describe_rule_source, describe_seat
from actors.contract.audit import DecisionEntry, TimelineRecord, TurnData
from statecharts.base.states import GRACE_STATES, OPEN_STATES
from statecharts.base.time import to_rfc3339
from statecharts.decision_table import DECISION_TABLE
from statecharts.model.presence import Presence

NO_RECORD: Json = {
    "record": None,
    "started_at": None,
    "ending": None,
    "connection": [],
    "explanation": [],
    "reply": None,
    "decision_row": None,
    "rule_source": None,
    "session_ids": {},
    "warnings": [],
}
UNSUPPORTED_RECORD = "This record cannot be explained. A newer version may have written it."
LATEST_DECISIONS = 20
_PAGE_SIZE = 100


async def find_turns(
    monitor: Monitor, match: TurnFilter, limit: int, before: Cursor | None
) -> Json:
    """Return up to `limit` archived turns, newest first.

    On the first page, the matching open turns come before them.

    Raises:
        ApiError: If the archive is unavailable and no open turn matches.
    """
    await monitor.catch_up()
    rows: list[Json] = []
    if before is None:
        rows += islice(_open_turns(monitor, match), limit)
    warnings = []
    if monitor.transport:
        warnings = monitor.errors + monitor.loading

    try:
        page, coverage, skipped = await _search(monitor, match, limit, before)
        warnings += skipped
    except ApiError as error:
        if not rows:
            raise
        page = queries.Page([], None)
        coverage = "Only open turns are shown."
        warnings.append(str(error))

    rows += [summarize_record(record) for record in page.turns]
    next_cursor = None
    if page.next:
        next_cursor = f"{page.next.time}.{page.next.seq}"
    return {"turns": rows, "warnings": warnings, "coverage": coverage, "next_cursor": next_cursor}


async def list_decided_turns(monitor: Monitor) -> Json:
    """Return the turns of the latest decisions, newest first.

    Raises:
        ApiError: If the archive is unavailable.
    """

    def read(db: sa.Connection) -> Json:
        found = queries.find_decided_turns(db, LATEST_DECISIONS)
        return {
            "turns": [summarize_record(record) for record in found],
            "coverage": queries.coverage(db).describe_period(),
            "warnings": describe_skipped(db),
        }

    return await query(monitor.archive, read)


async def get_turn(monitor: Monitor, match: TurnFilter) -> Json:
    """Return the latest matching turn: its seat if it is open, or else its explained record.

    A link to an archived turn includes the turn's time, which sets `match.since`. In that case the
    oldest matching record is returned, instead of the latest.

    Raises:
        ApiError: If the turn is not found or the archive is unavailable.
    """
    await monitor.catch_up()
    if seat := next(_open_turns(monitor, match), None):
        return {**NO_RECORD, "open": seat}
    page, coverage, skipped = await _search(monitor, match, 1, None)
    # If no record has exactly the link's time, accept a later one. A link to a decided turn has the
    # time of the decision. But the turn's closing can be archived before its decision, and the turn
    # is then found only under the closing's later time.
    if not page.turns and match.until:
        match = replace(match, until=None)
        page, coverage, skipped = await _search(monitor, match, 1, None)
    # Page back to the oldest matching record. Someone could append a forged copy of the record,
    # with another seat or start time, and a link to the original must not open that copy.
    while match.since is not None and page.next:
        older, coverage, warnings = await _search(monitor, match, _PAGE_SIZE, page.next)
        page = queries.Page(older.turns or page.turns, older.next)
        skipped = warnings or skipped

    # If damaged records were skipped, do not return `unknown-turn`. For that error the page shows
    # that the player probably acted in time, which would hide tampering with the record.
    if not page.turns and skipped:
        advice = " ".join([*skipped, coverage])
        raise ApiError(404, "damaged-record", "this turn's record is damaged", advice)
    if not page.turns:
        raise ApiError(404, "unknown-turn", "this turn is not in the archive", coverage)
    return {**describe_record(page.turns[-1]["data"]), "warnings": skipped}


def summarize_record(record: TimelineRecord) -> Json:
    """Return an audit record as a row of the search results."""
    data = record["data"]
    summary: Json = {
        "turn_id": data["turn_id"],
        "hand_id": data["hand_id"],
        "table_id": data["table_id"],
        "player_id": data["player_id"],
        "seat": data["seat"],
        "ending": _describe_ending(data),
        "late_ms": None,
        "at": find_time(data),
        "open": False,
    }
    if decision := find_decision(data["entries"]):
        summary["late_ms"] = decision.get("late_ms")
        summary["at"] = decision["deadline"]
    return summary


def _describe_ending(data: TurnData) -> Json:
    """Return how and when a turn ended, and its action. Include the rule if the decision stood."""
    ending = find_ending(data["entries"])
    description = {
        "how": ending.how.value,
        "shadow": ending.is_shadow,
        "action": ending.action,
        "card": ending.card,
        "rule": None,
        "at": ending.at or None,
        "uncovered": ending.uncovered,
    }

    decision = ending.decision
    stands = ending.how is How.APPLIED or (ending.how is How.UNCONFIRMED and not ending.is_shadow)
    if decision and stands:
        description["action"] = decision["action"]
        description["card"] = ending.card or decision.get("card")
        if not ending.has_other_card:
            description["rule"] = decision["rule"]
        if not ending.is_held:
            description["at"] = decision["deadline"]
    return description


def describe_record(data: TurnData, *, is_simulated: bool = False) -> Json:
    """Return an audit record's data with its explanation and the reply to the player."""
    decision = find_decision(data["entries"])
    description = {**NO_RECORD, "record": data}
    try:
        rule_source = None
        row = None
        if decision:
            rule_source = describe_rule_source(decision["basis"], decision["clause"])
            row = _find_decision_row(data, decision)
        return description | {
            "started_at": find_start(data),
            "ending": _describe_ending(data),
            "connection": [period._asdict() for period in find_periods(data)],
            "explanation": explain_sentences(data, is_simulated=is_simulated),
            "reply": write_reply(data),
            "rule_source": rule_source,
            "decision_row": row,
            "session_ids": session_ids(data),
        }
    except MALFORMED:
        return description | {"explanation": [UNSUPPORTED_RECORD]}


def _find_decision_row(data: TurnData, decision: DecisionEntry) -> int | None:
    """Return the index in `DECISION_TABLE` of the row that applied, if this release has it."""
    result = decision["rule"], decision["action"]
    rows = [index for index, row in enumerate(DECISION_TABLE) if (row.rule, row.action) == result]
    if not rows:
        return None

    # A record names only the rule and the action, and two rows have the rule `turn-timeout` with
    # the action check. The first is for a player who counts as present (see `guards.present`), and
    # the second for a player whose gateway has failed. Work out from the record which applied.
    facts = get_facts(data)
    if any(entry["to"] in GRACE_STATES for entry in select_transitions(data["entries"])):
        is_present = decision["connected"]
    else:
        is_present = facts["presence"] != Presence.DISCONNECTED or "connected_timeout" in data
    return rows[-1] if facts["impairment"] and not is_present else rows[0]


async def _search(
    monitor: Monitor, match: TurnFilter, limit: int, before: Cursor | None
) -> tuple[queries.Page, str, list[str]]:
    """Return a page of archived turns, the coverage, and warnings about skipped records."""

    def read(db: sa.Connection) -> tuple[queries.Page, str, list[str]]:
        page = queries.find_turns(db, match, limit, before)
        sentences = []
        if not page.turns:
            sentences += queries.describe_refusals(db, match)
        sentences.append(queries.coverage(db).describe())
        return page, " ".join(sentences), describe_skipped(db)

    return await query(monitor.archive, read)


def _open_turns(monitor: Monitor, match: TurnFilter) -> Iterator[Json]:
    now = monitor.clock.now()
    wanted = (match.turn, match.hand, match.table, match.player)
    if now < (match.since or 0) or (match.until is not None and match.until <= now):
        return
    for shard, seat in monitor.seats(*OPEN_STATES):
        if turn := seat.turn:
            ids = (turn.turn_id, turn.hand_id, seat.table_id, turn.player_id)
            has_ids = all(value in (None, id_) for value, id_ in zip(wanted, ids, strict=True))
            if has_ids and set(match.any_ids) <= set(ids):
                summary = {"ending": None, "late_ms": None, "at": to_rfc3339(turn.clock.started)}
                yield {**describe_seat(shard, seat), **summary, "open": True}
