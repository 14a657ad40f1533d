"""Whether the acting player is connected, and whether they are marked away."""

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
    """What is known of a session: if it is live, or ever was, and when and why it was lost."""

    is_live: bool
    was_live: bool
    since: int
    reason: str | None


def sessions(
    past: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> list[Session]:
    """Return the acting player's sessions, optionally as of an instant."""
    reports: dict[str, list[Arrival]] = {}
    kills: list[tuple[Arrival, str]] = []
    forgotten: dict[str, int] = {}
    resets = [h for h in known if h.event.type == "gateway.reset"]
    for h in known:
        event = h.event
        # What is forgotten after the turn end changes nothing of how it was then.
        if turns.empties(event, turn.event) and (instant is None or h.at <= instant):
            is_old = turns.is_outdated(past, h, turn)
            for name, heard in [*reports.items()]:
                gone = [w for w in heard + _ends(heard, resets) if w.n < h.n]
                latest = max(w.event.stamp for w in gone)
                same_clock = heard[0].event.source == event.source
                if latest <= event.stamp if same_clock else not is_old:
                    forgotten[name] = latest
                    del reports[name]
        if not _is_presence_event(event, turn.event):
            continue
        name = event.data["session_id"]
        if forgotten.get(name, event.stamp - 1) >= event.stamp:
            continue
        own = reports.setdefault(name, [])
        own.append(h)
        before = [w for w in own + _ends(own, resets) if w.n < h.n]
        if event.data.get("sole") and all(_precedes(w, h) for w in before):
            kills += [(h, other) for other in reports if other != name]

    found = []
    for name, heard in reports.items():
        then = [w for w in heard if instant is None or w.time <= instant]
        if then:
            ends = [r for r in _ends(then, resets) if instant is None or r.time <= instant]
            ended = [by for by, other in kills if other == name]
            ended = [by for by in ended if instant is None or by.time <= instant]
            found.append(_session(then, ends, ended))
    return found


def _session(reports: list[Arrival], resets: list[Arrival], kills: list[Arrival]) -> Session:
    """Return a session's state. The first disconnect after its last connect ends it."""
    ups = [w for w in reports if w.event.type == "player.connected"]
    own = [w for w in reports if w.event.type == "player.disconnected"]
    up = max(ups, key=lambda w: w.event.stamp, default=None)
    begun = min(w.event.stamp for w in own) if up is None else up.event.stamp
    losses = [w for w in own if up is None or w.event.stamp > begun]
    losses += [r for r in resets if r.event.stamp > begun]
    # Of two with one stamp the one that came first; no reset comes before the first report.
    heard_of = min(w.n for w in reports)
    first = min(losses, key=lambda w: (w.event.stamp, max(w.n, heard_of), w not in own),
                default=None)  # fmt: skip
    if up is None:
        assert first is not None
        return Session(
            is_live=False, was_live=False, since=first.time,
            reason=first.event.data.get("reason"),
        )  # fmt: skip
    kills = [by for by in kills if by.n > up.n]
    if first is None:
        since = min((by.time for by in kills), default=up.time)
        return Session(is_live=not kills, was_live=True, since=since, reason=None)
    for by in kills:
        if up.time <= by.time < first.time:
            first = by
    reason = first.event.data.get("reason")
    return Session(is_live=False, was_live=True, since=first.time, reason=reason)


def lost(
    past: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> Session | None:
    """Return the session whose end disconnected the player, or None.

    Sessions never reported as connected count only if there are no others.
    """
    found = [one for one in sessions(past, turn, known, instant) if not one.is_live]
    if any(one.was_live for one in found):
        return max((one for one in found if one.was_live), key=lambda one: one.since)
    return min(found, key=lambda one: one.since, default=None)


def connected(
    past: History, turn: Arrival, known: list[Arrival], instant: int | None = None
) -> bool:
    """Return whether the acting player is connected, optionally as of an instant."""
    found = sessions(past, turn, known, instant)
    if found:
        return any(session.is_live for session in found)
    return bool(turn.event.data.get("connected", True))


def _precedes(earlier: Arrival, later: Arrival) -> bool:
    """Whether the one yields to the other, both of one session: by the stamps of one clock."""
    pair = [(h.event.stamp, h.event.type == "player.connected") for h in (earlier, later)]
    return pair[0] < pair[1]


def _ends(reports: list[Arrival], resets: list[Arrival]) -> list[Arrival]:
    """Return the resets that speak of a session: its gateway's, later than its first report."""
    first = min(w.event.stamp for w in reports)
    gateway = reports[0].event.source
    return [r for r in resets if r.event.data["gateway"] == gateway and r.event.stamp > first]


def _is_presence_event(event: ModelEvent, begun: ModelEvent) -> bool:
    """Whether this is a report on the presence of the player on turn."""
    return event.type in ("player.connected", "player.disconnected") and (
        (event.table, event.seat, event.data["player_id"])
        == (begun.table, begun.seat, begun.data["player_id"])
    )


def is_marked_away(past: History, turn: Arrival, known: list[Arrival]) -> bool:
    """Whether the latest status event or action leaves the player marked away."""
    if past.room["away_status"] == "not_offered":
        return False
    begun = turn.event
    latest: dict[str, tuple[int, bool]] = {}  # by source: stamp, and if he is back
    is_away = False
    for h in known:
        if turns.empties(h.event, begun) and not turns.is_outdated(past, h, turn):
            latest, is_away = (
                {source: (report[0], True) for source, report in latest.items()},
                False,
            )
        if h.event.type == "turn.acted" and (
            _is_own_action(past, h, begun) or (is_away and _is_action_outside_turn(past, h, begun))
        ):
            report = (h.event.stamp, True)
        elif (
            h.event.type in ("player.away", "player.back")
            and (h.event.table, h.event.seat) == (begun.table, begun.seat)
            and h.event.data["player_id"] == begun.data["player_id"]
        ):
            report = (h.event.stamp, h.event.type == "player.back")
        else:
            continue
        if h.event.source not in latest or report > latest[h.event.source]:
            latest[h.event.source], is_away = report, not report[1]
    return is_away


def _is_action_outside_turn(past: History, acted: Arrival, begun: ModelEvent) -> bool:
    """Whether the seat's last known player acted outside an open turn."""
    return (
        acted.event.data.get("by", "player") == "player"
        and (acted.event.table, acted.event.seat) == (begun.table, begun.seat)
        and not any(
            turns.ends_turn(acted, turn) and turns.closing(past, turn) is acted
            for turn in turns.opened(past, begun.table, begun.seat)
            if turn.n < acted.n
        )
        and _whose(past, acted, begun) == begun.data["player_id"]
    )


def _whose(past: History, acted: Arrival, begun: ModelEvent) -> str | None:
    """Return the player of the seat's last turn, or else of its last status event."""
    before = past.history[: acted.n]
    here = [h for h in before if (h.event.table, h.event.seat) == (begun.table, begun.seat)]
    starts = [h for h in turns.new_starts(past, begun.table, begun.seat) if h.n < acted.n]
    event = [h for h in here if h.event.type in ("player.away", "player.back")]
    last = (starts or event)[-1:]
    return str(last[0].event.data["player_id"]) if last else None


def _is_own_action(past: History, acted: Arrival, begun: ModelEvent) -> bool:
    """Whether the same player closed one of their turns with this action."""
    return acted.event.data.get("by", "player") == "player" and any(
        turn.event.data["player_id"] == begun.data["player_id"]
        and turn.n < acted.n
        and turns.ends_turn(acted, turn)
        and (end := turns.closing(past, turn)) is not None
        and end.n == acted.n
        for turn in turns.opened(past, begun.table, begun.seat)
    )
