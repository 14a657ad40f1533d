"""Whether the acting player is connected, and whether they are marked away.

A `sole` session replaces the player's other sessions.
"""

from __future__ import annotations

from dataclasses import dataclass, field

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
    logs = _logs(history, turn, known, instant)
    return [log.state() for log in logs.values() if log.connect or log.endings]


def opens_session(history: History, turn: Arrival, known: list[Arrival]) -> bool:
    """Whether the last event gave the acting player a new live session."""
    before, after = (
        {
            name
            for name, log in _logs(history, turn, events).items()
            if log.connect and not log.endings
        }
        for events in (known[:-1], known)
    )
    return bool(after - before)


def is_reconnect(history: History, turn: Arrival, known: list[Arrival]) -> bool:
    """Whether the last event opened a session that is known not to be the player's first."""
    was_seen = "connected" in turn.event.data or bool(_logs(history, turn, known[:-1]))
    return was_seen and opens_session(history, turn, known)


def _logs(
    history: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> dict[str, _SessionLog]:
    visible = [item for item in known if instant is None or item.time <= instant]
    logs: dict[str, _SessionLog] = {}
    resets: list[Arrival] = []
    for item in visible:
        event = item.event
        if event.type == "gateway.reset":
            resets.append(item)
        # A departure that arrives after `instant` does not affect the sessions at that time.
        elif turns.vacates_seat(event, turn.event) and (instant is None or item.at <= instant):
            for log in logs.values():
                log.depart(item, is_outdated=turns.is_outdated(history, item, turn))
        elif _is_presence_event(event, turn.event):
            log = logs.setdefault(event.data["session_id"], _SessionLog(event.source))
            log.add(item)
        for log in logs.values():
            log.endings += [reset for reset in resets if log.predates(reset)]
        if event.data.get("sole") and any(
            log.connect is item and not log.endings for log in logs.values()
        ):
            for log in logs.values():
                if log.is_replaced_by(item):
                    log.endings.append(item)
    return logs


@dataclass
class _SessionLog:
    """A session's reports, its current connect, and the events that ended that connect."""

    source: str
    reports: list[Arrival] = field(default_factory=list)
    connect: Arrival | None = None
    endings: list[Arrival] = field(default_factory=list)

    def add(self, item: Arrival) -> None:
        event = item.event
        not_older = [other for other in self.reports if other.event.timestamp >= event.timestamp]
        same_type = [other.event.timestamp for other in not_older if other.event.type == event.type]
        if event.type == "player.disconnected":
            if event.timestamp in same_type:
                return
            self.endings.append(item)
        elif same_type or (not_older and not self.connect and not self.endings):
            return
        else:
            self.source, self.connect = event.source, item
            self.endings = sorted(not_older, key=lambda other: other.event.timestamp)
        self.reports.append(item)

    def depart(self, departure: Arrival, *, is_outdated: bool) -> None:
        if not (self.connect or self.endings):
            return
        if self.source == departure.event.source:
            is_kept = any(item.event.timestamp > departure.event.timestamp for item in self.reports)
        else:
            latest = max(self.state().since, *(item.time for item in self.reports))
            is_kept = is_outdated or latest > departure.time
        if not is_kept:
            self.connect, self.endings = None, []

    def predates(self, reset: Arrival) -> bool:
        return (
            self.connect is not None
            and self.source == reset.event.data["gateway"]
            and self.connect.event.timestamp < reset.event.timestamp
        )

    def is_replaced_by(self, sole: Arrival) -> bool:
        if self.connect is None or self.connect is sole:
            return False
        is_newer = self.connect.event.timestamp > sole.event.timestamp
        return not (is_newer and self.source == sole.event.source)

    def state(self) -> Session:
        start = self.connect.time if self.connect else min(item.time for item in self.endings)
        if not self.endings:
            return Session(is_live=True, was_live=True, since=start, reason=None)
        # An ending dated before the connect counts only if it found the session open.
        endings = [self.endings[0], *(item for item in self.endings if item.time >= start)]
        first = min(endings, key=lambda item: item.time)
        return Session(
            is_live=False,
            was_live=self.connect is not None,
            since=max(start, first.time),
            reason=first.event.data.get("reason"),
        )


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
    times: dict[str, int] = {}  # by source: effective time
    is_away, last_source = False, None
    for item in known:
        if turns.vacates_seat(item.event, start) and not turns.is_outdated(history, item, turn):
            for source, (timestamp, _) in latest.items():
                same_source = source == item.event.source
                if timestamp <= item.event.timestamp if same_source else times[source] <= item.time:
                    latest[source] = (timestamp, True)
                    is_away = is_away and source != last_source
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
            times[item.event.source], last_source = item.time, item.event.source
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
