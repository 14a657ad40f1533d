"""Turn lookup: open turns come from the journals, and closed turns from the audit stream."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from actors.audit.answer import explain_sentences, session_ids
from actors.broker.streams import StreamMissingError
from actors.broker.transport import TransportError
from actors.console.errors import ApiError, broker_unavailable
from actors.console.projections.audit import Record, format_time, transitions_taken, turn_key
from actors.console.projections.monitor import Monitor
from actors.console.projections.search import (
    ID_FIELDS,
    Match,
    Position,
    Query,
    SearchResult,
    search,
)
from actors.console.views import Json, describe_rule_source, describe_seat
from statecharts.base.states import OPEN_STATES
from statecharts.base.time import to_rfc3339

NO_RECORD: Json = {
    "record": None,
    "explanation": [],
    "rule": None,
    "path": [],
    "rule_source": None,
    "sessions": [],
}
UNSUPPORTED_RECORD = "This record cannot be explained. A newer version may have written it."
_SUMMARY_FIELDS = ("action", "rule", "late_ms")
_RULE_FIELDS = (*_SUMMARY_FIELDS, "card", "basis", "clause", "player_message", "deadline")


async def find_turns(monitor: Monitor, text: str, limit: int, before: Position | None) -> Json:
    """Return a page of matching turns: open turns first, then the most recently closed.

    Args:
        monitor: The source of the data.
        text: One or more exact turn, hand, table or player ids, separated by spaces.
        limit: The page size.
        before: The `next_cursor` of the previous page, or None for the first page.

    Raises:
        ApiError: If the audit stream is unavailable.
    """
    query = Query.for_text(text)
    await monitor.catch_up()
    result = await _search(monitor, query, limit, before)
    rows = [
        row
        for row in (() if before else _open_turns(monitor))
        if query.matches(row) and turn_key(row) not in result.matches
    ][:limit]
    closed = sorted(result.matches.values(), key=lambda match: match.position, reverse=True)
    remaining = limit - len(rows)
    rows += [summarize_record(match.record) for match in closed[:remaining]]
    rows.sort(key=lambda row: (row["open"], str(row["at"])), reverse=True)
    cursor = _next_cursor(result, closed[remaining:])
    return {
        "q": text,
        "turns": rows,
        "omitted": len(closed[remaining:]),
        "searched_since": format_time(result.searched_since),
        # A cursor that has not advanced would return the same page forever.
        "next_cursor": None if cursor in (None, before) else str(cursor),
    }


async def get_turn(monitor: Monitor, table_id: str, turn_id: str) -> Json:
    """Return a closed turn's explained record, or an open turn's seat.

    Raises:
        ApiError: If the turn is not found or the audit stream is unavailable.
    """
    await monitor.catch_up()
    for shard, seat in monitor.seats(*OPEN_STATES):
        if seat.table_id == table_id and seat.turn and seat.turn.turn_id == turn_id:
            return {**NO_RECORD, "open": describe_seat(shard, seat)}
    result = await _search(monitor, Query.for_turn(table_id, turn_id), 1, None)
    if match := next(iter(result.matches.values()), None):
        return describe_record(result.reports.merge(match.record)["data"])
    since = format_time(result.searched_since) or "now"
    raise ApiError(
        404,
        "unknown-turn",
        f"no turn with these ids is open, and none has closed since {since}",
        "Use the ids exactly as the engine sent them. `seatwarden explain` finds older turns.",
    )


def summarize_record(record: Record) -> Json:
    """Return an audit record as a row of the search results."""
    data = record["data"]
    decision = _find_decision(data) or {}
    return {
        **{name: data[name] for name in (*ID_FIELDS, "seat")},
        **{name: decision.get(name) for name in _SUMMARY_FIELDS},
        "at": record["time"],
        "open": False,
    }


def describe_record(data: Record) -> Json:
    """Return an audit record's data with its explanation and its path through the statechart."""
    decision = _find_decision(data)
    description = {
        **NO_RECORD,
        "record": data,
        "rule": decision and {name: decision[name] for name in _RULE_FIELDS if name in decision},
        "path": [transition for transition, _ in transitions_taken(data)],
    }
    try:
        policy = (data["policy"]["name"], data["policy"]["digest"])
        return description | {
            "explanation": explain_sentences(data),
            "rule_source": decision
            and describe_rule_source(*policy, decision["basis"], decision["clause"]),
            "sessions": _describe_sessions(data),
        }
    except (LookupError, ValueError, TypeError):
        return description | {"explanation": [UNSUPPORTED_RECORD]}


async def _search(
    monitor: Monitor, query: Query, limit: int, before: Position | None
) -> SearchResult:
    try:
        connection = await monitor.connection()
        end = None if monitor.audit.offset is None else monitor.audit.offset + 1
        return await search(connection, query, monitor.clock.now(), limit, end, before)
    except (StreamMissingError, TransportError) as error:
        raise broker_unavailable(error) from error


def _open_turns(monitor: Monitor) -> Iterator[Json]:
    for _, seat in monitor.seats(*OPEN_STATES):
        if turn := seat.turn:
            yield {
                "table_id": seat.table_id,
                "seat": seat.number,
                "hand_id": turn.hand_id,
                "turn_id": turn.turn_id,
                "player_id": turn.player_id,
                **dict.fromkeys(_SUMMARY_FIELDS),
                "at": to_rfc3339(turn.started),
                "open": True,
            }


def _next_cursor(result: SearchResult, omitted: Sequence[Match]) -> Position | None:
    if omitted:
        offset, item = omitted[0].position
        return Position(offset, item + 1)
    if result.is_exhausted or result.read_from is None:
        return None
    return Position(result.read_from, 0)


def _find_decision(data: Record) -> Record | None:
    return next((entry for entry in data["entries"] if entry["kind"] == "decision"), None)


def _describe_sessions(data: Record) -> list[Json]:
    """Return the player's sessions at the start of the turn."""
    by_digest = session_ids(data)
    return [
        {
            "id": by_digest.get(session["session"]),
            "digest": session["session"][:8],
            "status": session["status"],
            "since": session["since"],
        }
        for session in data["sessions"]
    ]
