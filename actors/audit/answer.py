"""Explain in plain English how a turn ended.

Deadlines are compared with an event's arrival time. Where the producer's timestamp differs, both
are given, because most complaints concern that gap.

A storm hold postpones a decision when many players disconnect at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from actors.audit.facts import STORM_HOLDS, Ending, find_decision, find_ending, has_no_session
from actors.shard.late_reports import ENTRY_KIND, TOO_LATE
from actors.shard.timeline import session_digest
from statecharts.base.digests import digest64
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.policies.rules import Action, Rule

TurnData = Mapping[str, Any]
"""The `data` of a turn's audit record."""
Entry = Mapping[str, Any]

_NOTABLE_EVENT_DELAY = 10 * MILLISECOND
_NOTABLE_DECISION_DELAY = SECOND
_SKEW_TOLERANCE = 100 * MILLISECOND

_HEADLINES: Mapping[str, str] = {
    Action.FOLD: "Folded",
    Action.CHECK: "Checked",
    Action.DISCARD: "Discarded",
    Action.ALL_IN: "Treated as all-in",
    Action.POST: "Posted the bring-in",
    Action.STAND_PAT: "Stood pat",
}
_TIMED_OUT = "the player timed out while disconnected"
_REASONS: Mapping[str, str] = {
    Rule.CHECK_AVAILABLE: f"{_TIMED_OUT} and had no bet to call",
    Rule.NOTHING_IN_POT: f"{_TIMED_OUT}, facing a bet with no qualifying money in the pot",
    Rule.GRACE_EXPIRED: "the grace period expired",
    Rule.TURN_TIMEOUT: "the player did not act in time",
    Rule.AWAY_BEFORE_TURN: "the player was disconnected all turn, so no grace period applied",
    Rule.NO_GRACE: f"{_TIMED_OUT}, and the policy gives no grace period",
    Rule.CHECK_AFTER_GRACE: "the grace period expired, and there was no bet to call",
    Rule.NO_FREE_CHECK: "the policy folds a disconnected player even if they could check",
    Rule.GRACE_USED_UP: f"{_TIMED_OUT} and had used up their grace allowance",
    Rule.ALL_IN_PROTECTED: f"{_TIMED_OUT} and had all-in protection",
    Rule.AWAY_STATUS: "the player was marked away",
    Rule.BRING_IN_POSTED: "the player did not act in time",
    Rule.STOOD_PAT: "the player did not draw in time",
    Rule.CHOSEN_CARD: "time ran out, and the player had selected this card",
    Rule.RIGHTMOST_CARD: "time ran out with no card selected, and this was the rightmost card",
}
_UNDECIDED_ENDINGS = {
    "player": "The player acted in time{action} at {time}, so no decision was needed.",
    "engine": "The engine acted for the player{action} at {time}, before any decision.",
    "fallback": "The engine had received no decision, and applied its fallback{action} at {time}.",
    "decision": "The engine reported applying a decision{action} at {time}, but none was made.",
}
_REPLACEMENTS = {
    "player": "the player's action",
    "engine": "its own action",
    "fallback": "its fallback",
}
_GRACE_RULES = (Rule.GRACE_EXPIRED, Rule.CHECK_AFTER_GRACE)
_MINIMUM_TIME = "minimum-time"
_GATEWAY_FAILURES: Mapping[str, str] = {
    Trigger.GATEWAY_RESET: " when their gateway failed",
    Trigger.GATEWAY_EXPIRED: " when their gateway stopped sending heartbeats",
}
UNCOVERED_REASONS: Mapping[str, str] = {
    "format": "the policy does not cover this game format",
    "kind": "the policy does not cover this kind of turn",
    "variant": "the policy does not cover this poker variant",
    "failed": "the service had an internal error",
}


def explain_outcome(data: TurnData) -> str:
    """Return the result of `explain_sentences` as one paragraph."""
    return " ".join(explain_sentences(data))


def explain_sentences(data: TurnData) -> list[str]:
    """Explain the outcome of a turn.

    Args:
        data: The `data` of the turn's audit record.

    Returns:
        Sentences that are safe to print. The first states what happened at the table, which is
        not the service's decision if the engine closed the turn in another way.
    """
    entries = data["entries"]
    decision, ending = find_decision(entries), find_ending(entries)
    late = [*_describe_late_disconnect(entries)]
    if decision is None:
        sentences = [_describe_undecided(entries, ending), *late, *_describe_postponements(entries)]
    else:
        sentences = [
            *_describe_decision(entries, decision, ending),
            *(late or _describe_connection(data, decision)),
            *_describe_wait(data, decision),
            *_describe_postponements(entries),
            *_describe_delivery(decision, ending),
        ]
    if has_no_session(data) and (decision or (ending and ending.by in {"engine", "fallback"})):
        sentences.append("No gateway had reported a connection for this player at this seat.")
    return [escape_unprintable(sentence) for sentence in sentences]


def _describe_undecided(entries: list[Entry], ending: Ending | None) -> str:
    uncovered = next((entry["reason"] for entry in entries if entry["kind"] == "uncovered"), None)
    if uncovered is not None:
        return f"The turn was left to the engine: {UNCOVERED_REASONS.get(uncovered, uncovered)}."
    if ending is None:
        # Only the first uncovered turn of a hand has an `uncovered` entry.
        return "The turn was left to the engine: the policy does not cover it."
    time, action = format_time_of_day(ending.time), _action_suffix(ending)
    if sentence := _UNDECIDED_ENDINGS.get(ending.by):
        return sentence.format(action=action, time=time)
    last = next(entry for entry in reversed(entries) if entry["kind"] == "transition")
    return f"The turn closed at {time} without a decision: {last['reason'] or ending.by}."


def _describe_decision(
    entries: list[Entry], decision: Entry, ending: Ending | None
) -> Iterator[str]:
    action, rule = decision["action"], decision["rule"]
    card = f" {decision['card']}" if "card" in decision else ""
    deadline = format_time_of_day(decision["deadline"])
    reason = _REASONS.get(rule, f"rule {rule} applied")
    extra = _find_transition(entries, *STORM_HOLDS, _MINIMUM_TIME)
    if extra is not None and extra["from"] != extra["to"] and rule in _GRACE_RULES:
        # The extra time used the grace state, but the player had no grace period.
        reason = "the player was still disconnected when the extra time ran out"
    if ending is None or ending.by == "decision":
        yield f"{_HEADLINES.get(action, action)}{card} at {deadline}: {reason}."
        return
    if origin := _REPLACEMENTS.get(ending.by):
        yield f"The engine applied {origin}{_action_suffix(ending)} instead of the decision."
        yield f"Its report arrived {_format_late_arrival(ending.at, decision)}."
    else:
        yield (
            f"The turn closed at {format_time_of_day(ending.at)} ({ending.by}), with no record"
            " that the engine applied the decision."
        )
    yield f"The decision ({action}{card}) was made at {deadline} because {reason}."


def describe_late_report(entry: Entry) -> str:
    """State when a player disconnected, and how late that was reported."""
    time = entry["disconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    consequence = TOO_LATE[entry["missed"]]
    return f"disconnected at {format_time_of_day(time)}, reported {delay} later, {consequence}"


def _describe_late_disconnect(entries: list[Entry]) -> Iterator[str]:
    for entry in entries:
        if entry["kind"] == ENTRY_KIND:
            yield f"The player {describe_late_report(entry)}."
            yield f"The late report ({entry['trigger']}) concerns the gateway {entry['gateway']}."


def _describe_wait(data: TurnData, decision: Entry) -> Iterator[str]:
    timeout = data.get("connected_timeout")
    if timeout and (wait := elapsed(timeout["at"], decision["deadline"])) > 0:
        yield (
            f"The turn ended at {format_time_of_day(timeout['at'])}, and the service waited"
            f" {format_duration(wait)} for delayed reports."
        )


def _describe_connection(data: TurnData, decision: Entry) -> Iterator[str]:
    """Describe the player's connection at the deadline, and its next change."""
    entries, timeout = data["entries"], data.get("connected_timeout")
    index, connected = entries.index(decision), decision["connected"]
    changes = [*_connection_changes(entries[:index], None)]
    last = changes[-1] if changes and changes[-1]["connected"] == connected else None
    if not connected:
        yield _describe_disconnect(data, last)
        if timeout:
            yield "That was after the turn had ended, so no grace period applied."
    elif last and last["type"] == "gateway.heartbeat":
        yield f"Gateway {last['source']} resumed its heartbeats at {_format_arrival(last)}."
    elif reconnect := last or _find_reconnect(entries):
        yield f"The player reconnected at {_format_arrival(reconnect)}."
    else:
        yield "The player counted as connected at the deadline."
        yield from _describe_other_sessions(data, timeout["sessions"] if timeout else [])

    late = next(_connection_changes(entries[index + 1 :], connected), None)
    if late is not None:
        change = "disconnect" if connected else "reconnect"
        yield f"A {change} was reported {_format_late_arrival(late['arrival'], decision)}."
        if not connected and elapsed(late["time"], decision["deadline"]) >= 0:
            yield (
                f"The gateway dated it {format_time_of_day(late['time'])}, within the deadline,"
                " but only the arrival time counts."
            )
    elif not connected:
        yield "No later reconnect is recorded for this turn."


def _find_reconnect(entries: list[Entry]) -> Entry | None:
    """Return the connect that counted as a reconnect, even if no disconnect was reported."""
    connect = None
    for entry in entries:
        if entry.get("type") == "player.connected" and entry["verdict"] == "applied":
            connect = entry
        elif entry.get("to") == "returned" or entry.get("rule") == Rule.ALL_IN_PROTECTED:
            return connect
    return None


def _connection_changes(entries: list[Entry], connected: bool | None) -> Iterator[Entry]:
    """Yield the events that change the connection status, given its initial value if known."""
    for entry in entries:
        if entry["kind"] == "transition" and connected is None:
            connected = entry["connected"]
        elif entry["kind"] == "event" and entry.get("connected", connected) != connected:
            connected = entry["connected"]
            yield entry


def _describe_disconnect(data: TurnData, event: Entry | None) -> str:
    if event is not None:
        cause = _GATEWAY_FAILURES.get(event["type"], "")
        time = event["effective_time" if cause else "time"]
        delay, note = elapsed(time, event["arrival"]), ""
        if delay < -_SKEW_TOLERANCE:
            note = " (by the gateway's clock, which is ahead)"
        elif delay >= _NOTABLE_EVENT_DELAY:
            note = f" (reported {format_duration(delay)} later)"
        return f"The player disconnected at {format_time_of_day(time)}{cause}{note}."
    # "gone" means that the player left the seat, which is not a disconnect.
    times = [session["since"] for session in data["sessions"] if session["status"] != "gone"]
    if any(session["status"] == "suspended" for session in data["sessions"]):
        return (
            "The player's gateway had stopped sending heartbeats, so they counted as disconnected"
            f" from {format_time_of_day(max(times))}, before the turn."
        )
    if times:
        return f"The player disconnected at {format_time_of_day(max(times))}, before the turn."
    return "The engine reported the player as disconnected when the turn started."


def _describe_other_sessions(data: TurnData, sessions: list[Entry]) -> Iterator[str]:
    """Name the sessions that kept the player connected after another one closed."""
    # A repeated connect moves `since`, so prefer the session as it was when the turn started.
    initial = {item["session"]: item for item in data["sessions"] if item["status"] == "live"}
    live = [initial.get(item["session"], item) for item in sessions if item["status"] == "live"]
    closed = [session for session in sessions if session["status"] in {"dead", "suspended"}]
    latest = max(closed, key=lambda session: session["since"], default=None)
    if latest is None or all(session["since"] > latest["since"] for session in live):
        return  # No session closed, or the player reconnected afterwards.
    name, time = session_name(data, latest), format_time_of_day(latest["since"])
    yield f"Session {name} disconnected at {time}, but the player had another session open."
    for session in live:
        name, time = session_name(data, session), format_time_of_day(session["since"])
        yield f"Session {name}, open since {time}, had not been reported closed."


def session_ids(data: TurnData) -> dict[str, str]:
    """Map digests to session ids. An id is known only if an event in the turn contains it."""
    ids = (entry.get("payload", {}).get("session_id") for entry in data["entries"])
    return {session_digest(digest64(id_)): id_ for id_ in ids if id_}


def session_name(data: TurnData, session: Entry) -> str:
    """Return a session's id or, if that is unknown, `#` and the start of its digest."""
    return session_ids(data).get(session["session"], f"#{session['session'][:8]}")


def _describe_postponements(entries: list[Entry]) -> Iterator[str]:
    if (minimum := _find_transition(entries, _MINIMUM_TIME)) and minimum["until"]:
        until = format_time_of_day(minimum["until"])
        yield f"A reconnect shortly before the turn ended gave the player until {until} to act."
    hold = _find_transition(entries, *STORM_HOLDS)
    if hold is not None and hold["until"]:
        period = "grace period" if hold["from"] == hold["to"] else "turn"
        yield (
            f"Many players disconnected at once, so the {period} was extended by"
            f" {format_duration(elapsed(hold['at'], hold['until']))},"
            f" from {format_time_of_day(hold['at'])} to {format_time_of_day(hold['until'])}."
        )
    outages = [entry for entry in entries if entry["kind"] == "outage" and entry["until"]]
    if outages:
        until = format_time_of_day(outages[-1]["until"])
        yield f"A service outage postponed the deadline to {until}."


def _describe_delivery(decision: Entry, ending: Ending | None) -> Iterator[str]:
    delay = decision["late_ms"] * MILLISECOND
    if delay >= _NOTABLE_DECISION_DELAY:
        yield f"The service issued the decision {format_duration(delay)} late."
    if ending is None:
        yield "No engine has confirmed that it applied the decision."
    elif ending.by == "decision":
        time = format_time_of_day(ending.at)
        yield f"The engine confirmed the decision{_action_suffix(ending)} at {time}."


def _find_transition(entries: list[Entry], *prefixes: str) -> Entry | None:
    """Return the first transition whose id starts with one of the prefixes, if any."""
    for entry in entries:
        if entry["kind"] == "transition" and entry["transition_id"].startswith(prefixes):
            return entry
    return None


def _action_suffix(ending: Ending) -> str:
    return f" ({ending.action})" if ending.action else ""


def _format_arrival(event: Entry) -> str:
    """Format an arrival time, adding the gateway's timestamp if it differs noticeably."""
    arrival = format_time_of_day(event["arrival"])
    if abs(elapsed(event["time"], event["arrival"])) < _NOTABLE_EVENT_DELAY:
        return arrival
    return f"{arrival} (gateway time {format_time_of_day(event['time'])})"


def _format_late_arrival(arrival: str, decision: Entry) -> str:
    delay = elapsed(decision["deadline"], arrival)
    duration = "less than 1 ms" if 0 <= delay < MILLISECOND else format_duration(delay)
    return f"at {format_time_of_day(arrival)}, {duration} after the deadline"


def elapsed(start: str, end: str) -> int:
    """Return the microseconds between two RFC 3339 timestamps."""
    return from_rfc3339(end) - from_rfc3339(start)
