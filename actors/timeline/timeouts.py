"""Remember a seat's recent timeouts, to which `late_reports` attaches what arrives afterwards."""

from collections.abc import Sequence

from msgspec.structs import replace

from actors.contract import audit
from actors.timeline.late_reports import MAX_TIMEOUTS, RETENTION, Timeout, find_timeout
from actors.timeline.recording import SeatRecording, summarize_sessions
from actors.timeline.timeline import JsonEntry, Timeline
from statecharts.base.digests import digest64
from statecharts.base.time import to_rfc3339
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.messages.payloads import TurnActed
from statecharts.model.presence import Presence, last_ended_session


def remember_timeout(recording: SeatRecording, outcome: Outcome) -> None:
    """Remember a `Timeout` if a timer's step ended the player's time."""
    timeout = find_timeout(outcome)
    if timeout is None:
        return
    _add_timeout(recording, timeout, outcome.at)
    if recording.timeline is not None and timeout.is_connected:
        sessions = summarize_sessions(outcome.before, recording.users, timeout.player_id)
        fields = audit.ConnectedTimeout(
            at=to_rfc3339(timeout.ended_at), sessions=[session.publish() for session in sessions]
        )
        recording.timeline = replace(recording.timeline, connected_timeout=fields)


def remember_engine_timeout(
    recording: SeatRecording, timeline: Timeline, outcome: Outcome, origins: Sequence[str]
) -> None:
    """Remember a `Timeout` if a step's `turn.acted` shows that the engine timed the player out.

    A gateway needs some seconds to notice a dead socket, so the player's disconnect may arrive
    after the turn has closed. Without a `Timeout` to which `late_reports` can attach the
    disconnect, the record would show the player as connected.

    `origins` lists the values of the event's `by` field that count as a timeout. If the service
    ran the turn's timer, only "fallback" counts. In a turn that was left to the engine, "engine"
    counts too. Nothing is remembered for a shadow turn, or for a turn that has a decision.
    """
    acted = outcome.cause
    if not (isinstance(acted, Event) and isinstance(acted.data, TurnActed) and timeline.facts):
        return
    is_decided = any(
        isinstance(entry, JsonEntry) and entry.kind == "decision" for entry in timeline.entries
    )
    if acted.data.by not in origins or timeline.start_fields.get("shadow") or is_decided:
        return

    lost = last_ended_session(outcome.seat.sessions, digest64(timeline.player_id))
    timeout = Timeout(
        hand_id=timeline.hand_id,
        turn_id=timeline.turn_id,
        player_id=timeline.player_id,
        started_at=timeline.started_at,
        ended_at=outcome.date,
        is_connected=timeline.facts.presence == Presence.CONNECTED,
        decided_at=outcome.date,
        lost_at=lost.since if lost else 0,
    )
    # If the player's reconnect overtook the engine's `turn.acted`, the facts show the player as
    # connected, although they were disconnected at the timeout. The facts stay as they are, but the
    # `Timeout` must be right. Otherwise a duplicate of the player's disconnect would be recorded as
    # a late report.
    if timeout.find_disconnect(outcome.seat.sessions):
        timeout = replace(timeout, is_connected=False)
    _add_timeout(recording, timeout, outcome.at)


def _add_timeout(recording: SeatRecording, timeout: Timeout, now: int) -> None:
    recent = [item for item in recording.timeouts if now <= item.ended_at + RETENTION]
    recent.append(timeout)
    recording.timeouts = tuple(recent[-MAX_TIMEOUTS:])
