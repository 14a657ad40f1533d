"""Whether the acting player is connected, and whether they are marked away.

A `sole` session replaces the player's other sessions.
"""

from __future__ import annotations

from dataclasses import dataclass

from tests.property.model import turns
from tests.property.model.history import (
    Arrival,
    History,
    ModelEvent,
)


@dataclass(frozen=True)
class Session:
    """A session's state, the time it last changed, and the reason for a disconnect."""

    is_live: bool
    was_live: bool
    since: int
    reason: str | None


def sessions(
    history: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> list[Session]:
    """Return the acting player's sessions, optionally as of an instant."""
    reports: dict[str, list[Arrival]] = {}
    replacements: list[tuple[Arrival, str]] = []
    removed: dict[str, int] = {}
    resets = [item for item in known if item.event.type == "gateway.reset"]
    for item in known:
        event = item.event
        # A departure after `instant` does not affect the sessions at that time.
        if turns.vacates_seat(event, turn.event) and (instant is None or item.at <= instant):
            is_old = turns.is_outdated(history, item, turn)
            for session_id, session_reports in [*reports.items()]:
                earlier = [
                    report
                    for report in session_reports + _relevant_resets(session_reports, resets)
                    if report.index < item.index
                ]
                latest = max(report.event.timestamp for report in earlier)
                same_source = session_reports[0].event.source == event.source
                if latest <= event.timestamp if same_source else not is_old:
                    removed[session_id] = latest
                    del reports[session_id]
        if not _is_presence_event(event, turn.event):
            continue
        session_id = event.data["session_id"]
        if removed.get(session_id, event.timestamp - 1) >= event.timestamp:
            continue
        own = reports.setdefault(session_id, [])
        own.append(item)
        before = [
            report for report in own + _relevant_resets(own, resets) if report.index < item.index
        ]
        if event.data.get("sole") and all(_precedes(report, item) for report in before):
            replacements += [(item, other) for other in reports if other != session_id]

    states = []
    for session_id, session_reports in reports.items():
        visible = [
            report for report in session_reports if instant is None or report.time <= instant
        ]
        if visible:
            visible_resets = [
                reset
                for reset in _relevant_resets(visible, resets)
                if instant is None or reset.time <= instant
            ]
            replaced_by = [
                replacement for replacement, other in replacements if other == session_id
            ]
            replaced_by = [
                replacement
                for replacement in replaced_by
                if instant is None or replacement.time <= instant
            ]
            states.append(_session(visible, visible_resets, replaced_by))
    return states


def _session(reports: list[Arrival], resets: list[Arrival], replacements: list[Arrival]) -> Session:
    """Return a session's state. The first disconnect after its last connect ends it."""
    connects = [report for report in reports if report.event.type == "player.connected"]
    disconnects = [report for report in reports if report.event.type == "player.disconnected"]
    connect = max(connects, key=lambda report: report.event.timestamp, default=None)
    opened_at = (
        min(report.event.timestamp for report in disconnects)
        if connect is None
        else connect.event.timestamp
    )
    endings = [
        report for report in disconnects if connect is None or report.event.timestamp > opened_at
    ]
    endings += [reset for reset in resets if reset.event.timestamp > opened_at]
    # Arrival order breaks ties. A reset counts as arriving no earlier than the first report.
    first_index = min(report.index for report in reports)
    first = min(
        endings,
        key=lambda report: (
            report.event.timestamp,
            max(report.index, first_index),
            report not in disconnects,
        ),
        default=None,
    )
    if connect is None:
        assert first is not None
        return Session(
            is_live=False, was_live=False, since=first.time,
            reason=first.event.data.get("reason"),
        )  # fmt: skip
    replacements = [
        replacement for replacement in replacements if replacement.index > connect.index
    ]
    if first is None:
        since = min((replacement.time for replacement in replacements), default=connect.time)
        return Session(is_live=not replacements, was_live=True, since=since, reason=None)
    for replacement in replacements:
        if connect.time <= replacement.time < first.time:
            first = replacement
    reason = first.event.data.get("reason")
    return Session(is_live=False, was_live=True, since=first.time, reason=reason)


def last_disconnect(
    history: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> Session | None:
    """Return the session whose end disconnected the player, or None.

    Sessions never reported as connected count only if there are no others.
    """
    states = [session for session in sessions(history, turn, known, instant) if not session.is_live]
    if any(session.was_live for session in states):
        return max(
            (session for session in states if session.was_live), key=lambda session: session.since
        )
    return min(states, key=lambda session: session.since, default=None)


def connected(
    history: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> bool:
    """Return whether the acting player is connected, optionally as of an instant."""
    states = sessions(history, turn, known, instant)
    if states:
        return any(session.is_live for session in states)
    return bool(turn.event.data.get("connected", True))


def _precedes(earlier: Arrival, later: Arrival) -> bool:
    """Whether `later` supersedes `earlier` in one session. A connect wins a tie."""
    pair = [
        (item.event.timestamp, item.event.type == "player.connected") for item in (earlier, later)
    ]
    return pair[0] < pair[1]


def _relevant_resets(reports: list[Arrival], resets: list[Arrival]) -> list[Arrival]:
    """Return the resets of a session's gateway that are dated after its first report."""
    first = min(report.event.timestamp for report in reports)
    gateway = reports[0].event.source
    return [
        reset
        for reset in resets
        if reset.event.data["gateway"] == gateway and reset.event.timestamp > first
    ]


def _is_presence_event(event: ModelEvent, start: ModelEvent) -> bool:
    """Whether the event is a connect or disconnect of the acting player."""
    return event.type in ("player.connected", "player.disconnected") and (
        (event.table, event.seat, event.data["player_id"])
        == (start.table, start.seat, start.data["player_id"])
    )


def is_marked_away(history: History, turn: Arrival, known: list[Arrival]) -> bool:
    """Whether the latest status event or action leaves the player marked away."""
    if history.config["away_status"] == "not_offered":
        return False
    start = turn.event
    latest: dict[str, tuple[int, bool]] = {}  # by source: timestamp, is back
    is_away = False
    for item in known:
        if turns.vacates_seat(item.event, start) and not turns.is_outdated(history, item, turn):
            latest, is_away = (
                {source: (report[0], True) for source, report in latest.items()},
                False,
            )
        if item.event.type == "turn.acted" and (
            _is_own_action(history, item, start)
            or (is_away and _is_action_outside_turn(history, item, start))
        ):
            report = (item.event.timestamp, True)
        elif (
            item.event.type in ("player.away", "player.back")
            and (item.event.table, item.event.seat) == (start.table, start.seat)
            and item.event.data["player_id"] == start.data["player_id"]
        ):
            report = (item.event.timestamp, item.event.type == "player.back")
        else:
            continue
        if item.event.source not in latest or report > latest[item.event.source]:
            latest[item.event.source], is_away = report, not report[1]
    return is_away


def _is_action_outside_turn(history: History, acted: Arrival, start: ModelEvent) -> bool:
    """Whether the seat's last known player acted outside an open turn."""
    return (
        acted.event.data.get("by", "player") == "player"
        and (acted.event.table, acted.event.seat) == (start.table, start.seat)
        and not any(
            turns.ends_turn(acted, turn) and turns.closing_event(history, turn) is acted
            for turn in turns.opened_turns(history, start.table, start.seat)
            if turn.index < acted.index
        )
        and _last_player(history, acted, start) == start.data["player_id"]
    )


def _last_player(history: History, acted: Arrival, start: ModelEvent) -> str | None:
    """Return the player of the seat's last turn, or else of its last status event."""
    before = history.arrivals[: acted.index]
    seat_events = [
        item for item in before if (item.event.table, item.event.seat) == (start.table, start.seat)
    ]
    starts = [
        item
        for item in turns.new_starts(history, start.table, start.seat)
        if item.index < acted.index
    ]
    statuses = [item for item in seat_events if item.event.type in ("player.away", "player.back")]
    last = (starts or statuses)[-1:]
    return str(last[0].event.data["player_id"]) if last else None


def _is_own_action(history: History, acted: Arrival, start: ModelEvent) -> bool:
    """Whether the same player closed one of their turns with this action."""
    return acted.event.data.get("by", "player") == "player" and any(
        turn.event.data["player_id"] == start.data["player_id"]
        and turn.index < acted.index
        and turns.ends_turn(acted, turn)
        and (end := turns.closing_event(history, turn)) is not None
        and end.index == acted.index
        for turn in turns.opened_turns(history, start.table, start.seat)
    )
