"""Explain in plain English how a turn ended.

Queue order decides whether an event was in time. An event's arrival is when the worker took it from
the queue. Where the event's timestamp differs, both are given, because most complaints concern
that gap. Totals come from a record's `facts`, because a long timeline omits entries.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from actors.audit.connection import UNOBSERVED, find_late_change, find_late_disconnect, find_periods
from actors.audit.ending import NOTABLE_DELAY, Ending, Entry, How, find_ending
from actors.audit.facts import (
    count_extra_ms,
    find_earlier_disconnect,
    find_start,
    has_no_session,
    is_outdated,
    was_paused,
)
from actors.timeline.late_reports import DISCONNECT, TOO_LATE
from actors.timeline.shadow import ComparisonResult
from actors.timeline.timeline import LOST, REFUSED, session_digest
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.states import GRACE_STATES, Impairment, State, Trigger
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.model.presence import Presence
from statecharts.policies.rules import Action, Rule, is_name_of

TurnData = Mapping[str, Any]
"""The `data` of a turn's audit record."""

_NOTABLE_EVENT_DELAY = 10 * MILLISECOND
_SKEW_TOLERANCE = 100 * MILLISECOND

_HEADLINES: Mapping[str, str] = {
    Action.FOLD: "Folded",
    Action.CHECK: "Checked",
    Action.DISCARD: "Discarded",
    Action.PROTECT: "Treated as all-in",
    Action.POST: "Posted the bring-in",
    Action.STAND_PAT: "Stood pat",
}
_INFINITIVES: Mapping[str, str] = {
    Action.PROTECT: "treat the player as all-in",
    Action.POST: "post the bring-in",
    Action.STAND_PAT: "stand pat",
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
    Rule.ALL_IN_PROTECTED: "time ran out, and the player had all-in protection",
    Rule.BRING_IN_POSTED: "the player did not act in time",
    Rule.STOOD_PAT: "the player did not draw in time",
    Rule.CHOSEN_CARD: "time ran out, and the player had selected this card",
    Rule.RIGHTMOST_CARD: "time ran out with no card selected, and this was the rightmost card",
}
_ORIGINS = {
    How.PLAYER: "the player's action",
    How.ENGINE: "its own action",
    How.FALLBACK: "its fallback",
    How.OTHER_ACTION: "an action",
}
_FATES = {How.OTHER_ACTION: "", How.NO_ACTION: ", and no engine confirmed it"}
_GRACE_RULES = (Rule.GRACE_EXPIRED, Rule.CHECK_AFTER_GRACE)
_MINIMUM_TIME = ":minimum-time"
"""The end of the ids of the transitions that grant the minimum time after a reconnect."""
_LATE_CHANGES: Mapping[str, str] = {
    Trigger.PLAYER_CONNECTED: "A reconnect",
    Trigger.GATEWAY_HEARTBEAT: "The gateway's recovery",
}
_MISSED_EVENTS: Mapping[str, str] = {
    Trigger.TURN_EXTENDED: "an extension",
    Trigger.TABLE_PAUSED: "a pause",
}
_IMPAIRMENTS: Mapping[str, str] = {
    Impairment.GATEWAY_SILENT: "a gateway of the player's stopped sending heartbeats",
    Impairment.GATEWAY_RESET: "a gateway of the player's was reset or stopped",
    Impairment.OUTAGE: "the service or its broker was unavailable",
    Impairment.HANDOVER: "another worker took over the table",
    Impairment.CLOCK_STEP: "the worker's clock jumped",
    Impairment.LATE_START: "the turn's start reached the service late",
    Impairment.BACKLOG: "a pause or resume waited in the service's queue",
}
UNCOVERED_REASONS: Mapping[str, str] = {
    "format": "the policy does not cover this game format",
    "kind": "the policy does not cover this kind of turn",
    "variant": "the policy does not cover this poker variant",
    "failed": "the service had an internal error",
    "expired": "the table stayed paused for more than a day without events",
    REFUSED: "the service refused the event that started it",
    LOST: "the service had lost it, or had never received a valid start",
}
NOT_COVERED = ("format", "kind", "variant")
"""The reasons for leaving a turn to the engine that are no fault."""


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
    ending = find_ending(entries)
    decision, late = ending.awaited_decision, [*_describe_late_disconnect(entries)]
    sentences = [*_describe_ending(entries, ending)]
    if ending.is_engine_timed:
        sentences += [*_describe_engine_timer(data, ending), *_describe_comparison(data)]
    else:
        if decision:
            sentences += late or _describe_connection(data, decision)
            sentences += _describe_late_change(data, decision, has_late_disconnect=bool(late))
            sentences += _describe_wait(data, decision)
        elif ending.decision is None:
            sentences += [*_describe_backlog(entries, ending), *late]
        sentences += _describe_postponements(data, ending)
    sentences += [*_describe_outages(entries, ending), *_describe_totals(data, ending)]
    if decision:
        sentences += _describe_delivery(entries, decision, ending)
    if ending.decision or ending.how in {How.ENGINE, How.FALLBACK}:
        sentences += _describe_unobserved(data)
    others = data.get("same_ids", ())
    sentences[1:1] = (f"Another turn with the same ids started at {start}." for start in others)
    return [escape_unprintable(sentence) for sentence in sentences]


def _describe_ending(entries: list[Entry], ending: Ending) -> Iterator[str]:
    """State what happened at the table, and then any decision that it differs from."""
    decision = ending.decision
    if decision is None or (ending.is_shadow and ending.is_before_decision):
        yield _describe_closing(ending)
        return
    action, rule = decision["action"], decision["rule"]
    card = f" {decision['card']}" if "card" in decision else ""
    deadline = format_time_of_day(decision["deadline"])
    reason = _REASONS.get(rule, f"rule {rule} applied")
    if rule in _GRACE_RULES and not _had_grace_period(entries):
        reason = "the extra time ran out"
    if ending.how is How.APPLIED:
        time = format_time_of_day(ending.at) if ending.is_held else deadline
        if ending.has_other_card:
            yield f"{_HEADLINES.get(action, action)} {ending.card} at {time}: time ran out."
            yield f"The engine chose this card. The decision had named{card or ' none'}."
        else:
            yield f"{_HEADLINES.get(action, action)}{card} at {time}: {reason}."
    elif ending.is_shadow:
        yield _describe_closing(ending)
        yield f"The policy would have decided ({action}{card}) at {deadline} because {reason}."
    elif ending.how is How.UNCONFIRMED:
        yield f"Decided to {_INFINITIVES.get(action, action)}{card} at {deadline}: {reason}."
    else:
        yield _describe_closing(ending)
        if ending.is_action or ending.is_before_decision:
            yield f"Its report arrived {_format_late_arrival(ending.reported_at, decision)}."
        if ending.is_before_decision:
            reason = "that report had not arrived"
        fate = _FATES.get(ending.how, ", and was not applied")
        yield f"The decision ({action}{card}) was made at {deadline} because {reason}{fate}."


def _describe_closing(ending: Ending) -> str:
    """State how a turn ended, unless that was by the decision."""
    time, action = format_time_of_day(ending.at), format_applied(ending)
    match ending.how:
        case How.UNCOVERED:
            return _describe_uncovered(ending)
        case How.UNCONFIRMED:
            return "The record does not show how the turn ended."
        case How.NO_ACTION:
            reason = "the next turn started" if ending.by == Trigger.TURN_STARTED else ending.reason
            return f"The turn closed at {time} without a reported action: {reason or ending.by}."
        case How.PLAYER if ending.decision is None and not ending.uncovered:
            return f"The player acted in time{action} at {time}, so no decision was needed."
        case How.OTHER_ACTION if ending.decision is None:
            return f"The engine reported applying a decision{action} at {time}, but none was made."
    is_routine = ending.how is How.FALLBACK and ending.uncovered in NOT_COVERED
    origin = "its own timeout" if is_routine else _ORIGINS[ending.how]
    return f"The engine applied {origin}{action} at {time}."


def _describe_uncovered(ending: Ending) -> str:
    reason = UNCOVERED_REASONS.get(ending.uncovered or "", ending.uncovered)
    return f"The turn was left to the engine: {reason}."


def _describe_engine_timer(data: TurnData, ending: Ending) -> Iterator[str]:
    """Describe a turn that the engine timed, without the deadlines that it did not use."""
    if ending.how is How.UNCOVERED:
        yield "The engine has not reported how it ended."
    elif ending.uncovered:
        yield _describe_uncovered(ending)
    elif ending.is_shadow:
        yield "This was a shadow turn: the engine's own timer applied, and not the policy's."
    elif ending.how is How.FALLBACK:
        yield "No decision had reached the engine, so its own timer applied, and not the policy's."
    if find_earlier_disconnect(data, ending):
        is_known = data["facts"]["presence"] == Presence.DISCONNECTED
        yield _describe_disconnect(data, data["entries"]) if is_known else _describe_silence(data)
    elif late := find_late_disconnect(data, ending):
        yield f"The player {describe_late_disconnect({**late, 'missed': 'nothing'})}."
    if find_earlier_disconnect(data, ending) or find_late_disconnect(data, ending):
        change = find_late_change(data)
        if change and change.is_return and not ending.precedes(change.time):
            yield f"The player was connected again from {format_time_of_day(change.time)}."
    is_discard = ending.is_action and is_name_of(ending.action or "", Action.DISCARD)
    if is_discard and ending.card is None:
        yield "The engine did not report which card it discarded."


def _describe_comparison(data: TurnData) -> Iterator[str]:
    """Describe how the policy would have treated a player whom a shadow turn's timer cut off."""
    comparison = data.get("comparison")
    if not comparison or comparison["result"] != ComparisonResult.CUT_OFF:
        return
    yield "The engine's timer cut the player off: the policy would have given them more time."
    lost, back, deadline = (
        comparison[name] and format_time_of_day(comparison[name])
        for name in ("disconnected_at", "returned_at", "deadline")
    )
    if back:
        lead = f"They had disconnected at {lost}, and" if lost else "They"
        yield f"{lead} came back at {back}, within that time."
    elif lost and deadline:
        yield f"They had disconnected at {lost}, and were not back when it ended at {deadline}."


def _describe_unobserved(data: TurnData) -> Iterator[str]:
    """State when the service did not know whether the player was connected."""
    if has_no_session(data):
        yield "No gateway had reported a connection for this player at this seat."
        return
    for presence, *times in find_periods(data):
        if presence == UNOBSERVED and elapsed(*times) >= NOTABLE_DELAY:
            since, until = map(format_time_of_day, times)
            yield f"It is not known whether the player was connected from {since} to {until}."


def _describe_outages(entries: list[Entry], ending: Ending) -> Iterator[str]:
    """Describe the outages in a turn, and their new deadlines if those applied at the table."""
    for entry in (entry for entry in entries if entry["kind"] == "outage"):
        if ending.is_engine_timed or ending.precedes(entry["at"]):
            if entry["start"] < min(entry["end"], ending.at or entry["end"]):
                start, end = (format_time_of_day(entry[name]) for name in ("start", "end"))
                yield f"A service outage or handover lasted from {start} to {end}."
        elif entry["until"]:
            until = format_time_of_day(entry["until"])
            yield f"The deadline moved to {until}, because {describe_outage(entry)}."


def _describe_backlog(entries: list[Entry], ending: Ending) -> Iterator[str]:
    """Explain why an action counted although the worker took it from the queue late."""
    timers = [entry["until"] for entry in entries if "until" in entry]
    deadline = timers[-2] if len(timers) > 1 else None  # the last is that of the closing
    if ending.how is How.PLAYER and deadline and elapsed(deadline, ending.reported_at) > 0:
        yield (
            f"The timer was due at {format_time_of_day(deadline)}, and the action arrived at"
            f" {format_time_of_day(ending.reported_at)}, ahead of the timeout in the service's"
            " queue."
        )


def describe_late_disconnect(entry: Entry) -> str:
    """State when a player disconnected, and how late that was reported."""
    time = entry["disconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    consequence = TOO_LATE[entry["missed"]]
    change = "became unreachable" if entry["trigger"] == Trigger.GATEWAY_EXPIRED else "disconnected"
    return f"{change} at {format_time_of_day(time)}, reported {delay} later, {consequence}"


def describe_late_reconnect(entry: Entry) -> str:
    """State when a player reconnected, and how late that was reported."""
    time = entry["reconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    return f"reconnected at {format_time_of_day(time)}, reported {delay} later"


def _describe_late_disconnect(entries: list[Entry]) -> Iterator[str]:
    for entry in entries:
        if entry["kind"] == DISCONNECT:
            yield f"The player {describe_late_disconnect(entry)}."
            yield f"The late disconnect ({entry['trigger']}) came from gateway {entry['gateway']}."


def _describe_wait(data: TurnData, decision: Entry) -> Iterator[str]:
    timeout = data.get("connected_timeout")
    if timeout and elapsed(timeout["at"], decision["deadline"]) > 0 and not is_outdated(data):
        # The turn's clock leaves out any pause or outage.
        wait = (data["facts"]["elapsed_ms"] - data["facts"]["turn_time_ms"]) * MILLISECOND
        yield (
            f"The turn ended at {format_time_of_day(timeout['at'])}, and the service waited"
            f" {format_duration(wait)} for events in transit."
        )


def _describe_connection(data: TurnData, decision: Entry) -> Iterator[str]:
    """Describe the player's presence at the deadline."""
    entries, facts, timeout = data["entries"], data["facts"], data.get("connected_timeout")
    index, presence = entries.index(decision), facts["presence"]
    if presence == Presence.CONNECTED:
        yield from _describe_connected(data, entries[: index + 1])
    else:
        is_known = presence == Presence.DISCONNECTED
        yield _describe_disconnect(data, entries[:index]) if is_known else _describe_silence(data)
        if timeout:
            yield "They still counted as connected when the turn ended, so they got no extra time."
    if facts["disconnects"] > 1:
        yield f"The service lost contact with the player {facts['disconnects']} times in this turn."


def _describe_late_change(
    data: TurnData, decision: Entry, *, has_late_disconnect: bool
) -> Iterator[str]:
    """Describe the change of the player's presence that came too late for the decision."""
    if (late := find_late_change(data)) is None:
        if data["facts"]["presence"] == Presence.DISCONNECTED:
            yield "No later reconnect is recorded for this turn."
    elif late.is_return or not has_late_disconnect:
        change = _LATE_CHANGES.get(late.trigger, "A disconnect")
        yield f"{change} was reported {_format_late_arrival(late.arrival, decision)}."
        if late.is_return and late.time <= decision["deadline"]:
            yield (
                f"The gateway dated it {format_time_of_day(late.time)}, within the deadline,"
                " but its report reached the service after the timeout."
            )


def _describe_connected(data: TurnData, entries: list[Entry]) -> Iterator[str]:
    """Describe a player who was connected at the decision, given the entries up to it."""
    changes = [*_presence_changes(entries)]
    last = changes[-1] if changes and changes[-1]["connected"] else _find_reconnect(entries)
    if last is None or data["omitted_entries"]:  # the latest may have been omitted
        yield "The player counted as connected at the deadline."
        timeout = data.get("connected_timeout")
        yield from _describe_other_sessions(data, timeout["sessions"] if timeout else [])
    elif last["type"] == Trigger.GATEWAY_HEARTBEAT:
        yield f"Gateway {last['source']} resumed its heartbeats at {_format_arrival(last)}."
    else:
        yield f"The player reconnected at {_format_arrival(last)}."


def _is_reconnect(entry: Entry) -> bool:
    return bool(entry["kind"] == "event" and entry["transition_id"] == Admission.RECONNECTED.id)


def _find_reconnect(entries: list[Entry]) -> Entry | None:
    """Return the connect that counted as a reconnect, even if no disconnect was reported."""
    connect = None
    for entry in entries:
        if _is_reconnect(entry):
            connect = entry
        elif entry.get("to") == State.RETURNED or entry.get("rule") == Rule.ALL_IN_PROTECTED:
            return connect
    return None


def _presence_changes(entries: list[Entry]) -> Iterator[Entry]:
    """Yield the events that change the player's presence."""
    presence = None
    for entry in entries:
        if entry["kind"] == "transition" and presence is None:
            presence = entry["presence"]
        elif entry["kind"] == "event" and entry.get("presence", presence) != presence:
            presence = entry["presence"]
            yield entry


def _describe_silence(data: TurnData) -> str:
    return (
        "From the player's gateway, the service read no heartbeats after"
        f" {_format_disconnect_time(data)}, so it is not known whether they were connected."
    )


def _describe_disconnect(data: TurnData, entries: list[Entry]) -> str:
    if (time := data["facts"]["disconnected_at"]) is None:
        return "The engine reported the player as disconnected when the turn started."
    if data["facts"]["lost_to_gateway"]:
        return f"The player's gateway failed or stopped at about {_format_disconnect_time(data)}."
    reports = (
        entry
        for entry in entries
        if entry.get("presence") == Presence.DISCONNECTED
        and entry.get("verdict") == "applied"
        and entry["effective_time"] == time
    )
    if (event := next(reports, None)) is None:
        return f"The player disconnected at {_format_disconnect_time(data)}."
    note = ""
    if elapsed(event["arrival"], event["time"]) > _SKEW_TOLERANCE:
        note = f" (the gateway's clock was ahead, and showed {format_time_of_day(event['time'])})"
    elif (delay := elapsed(time, event["arrival"])) >= _NOTABLE_EVENT_DELAY:
        note = f" (reported {format_duration(delay)} later)"
    return f"The player disconnected at {format_time_of_day(time)}{note}."


def _format_disconnect_time(data: TurnData) -> str:
    time = data["facts"]["disconnected_at"]
    is_earlier = elapsed(time, find_start(data)) > 0
    return format_time_of_day(time) + (", before the turn" if is_earlier else "")


def _describe_other_sessions(data: TurnData, sessions: list[Entry]) -> Iterator[str]:
    """Name the sessions that kept the player connected after another one closed."""
    # A repeated connect moves `since`, so prefer the session as it was when the turn started.
    initial = {item["session"]: item for item in data["sessions"] if item["status"] == "live"}
    live = [initial.get(item["session"], item) for item in sessions if item["status"] == "live"]
    closed = [session for session in sessions if session["status"] == "dead"]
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


def _describe_postponements(data: TurnData, ending: Ending) -> Iterator[str]:
    entries, start = data["entries"], find_start(data)
    if start != data["started_at"] and not ending.precedes(data["started_at"]):
        yield (
            f"The turn started at {format_time_of_day(start)}, but was reported so late that its"
            f" clock started at {format_time_of_day(data['started_at'])}."
        )
    extra = _find_extra_time(entries)
    if extra and extra["transition_id"].endswith(_MINIMUM_TIME) and extra["until"]:
        until = format_time_of_day(extra["until"])
        yield f"A reconnect shortly before the turn ended gave the player until {until} to act."
    for entry in entries:
        if entry["kind"] == "cut_off" and not ending.precedes(entry["at"]):
            yield f"The player was cut off, so the turn's clock stopped {describe_stop(entry)}."
    if was_paused(entries):
        yield "The table was paused during the turn, which stopped its clock."


def _describe_totals(data: TurnData, ending: Ending) -> Iterator[str]:
    if (cause := data["facts"] and data["facts"]["impairment"]) and not ending.is_engine_timed:
        yield f"The operator was at fault: {_IMPAIRMENTS.get(cause, cause)}."
        yield "The turn was impaired, so it got the most time that the policy allows, uncharged."
    if extra := count_extra_ms(data, ending) * MILLISECOND:
        yield f"The report counts {format_duration(extra)} of extra time for this turn."


def describe_stop(entry: Entry) -> str:
    """State how long a turn's clock stops for a player who was cut off, and from when."""
    length = format_duration(entry["stop_ms"] * MILLISECOND)
    return f"for {length} from {format_time_of_day(entry['start'])}"


def describe_outage(entry: Entry) -> str:
    """State what an outage entry did to the turn's clock."""
    if (length := elapsed(entry["start"], entry["end"])) < 0:
        return f"the service's clock was set back by {format_duration(-length)}"
    start, end = (format_time_of_day(entry[name]) for name in ("start", "end"))
    return f"a service outage or handover stopped the turn's clock from {start} to {end}"


def _find_extra_time(entries: list[Entry]) -> Entry | None:
    """Return the transition that first gave the player extra time, if any."""
    return next((entry for entry in entries if entry.get("to") in GRACE_STATES), None)


def _had_grace_period(entries: list[Entry]) -> bool:
    """Return whether any extra time was a grace period, not only a minimum time."""
    extra = _find_extra_time(entries)
    if extra is None:
        return False
    return not extra["transition_id"].endswith(_MINIMUM_TIME)


def _describe_delivery(entries: list[Entry], decision: Entry, ending: Ending) -> Iterator[str]:
    delay = decision["late_ms"] * MILLISECOND
    if delay >= NOTABLE_DELAY:
        yield f"The service issued the decision {format_duration(delay)} late."
    if ending.is_held:
        wait = format_duration(elapsed(decision["deadline"], ending.at))
        deadline = format_time_of_day(decision["deadline"])
        yield f"The service's deadline was {deadline}, and the engine acted {wait} after it."
        later = {e.get("type") for e in entries[entries.index(decision) :] if e["kind"] == "event"}
        for trigger, name in _MISSED_EVENTS.items():
            if trigger in later:
                yield f"The engine reported {name}, which arrived after the decision."
    if ending.how is How.UNCONFIRMED:
        yield "No engine has confirmed that it applied the decision."
    elif ending.how is How.APPLIED:
        time = format_time_of_day(ending.reported_at)
        yield f"The engine confirmed the decision{format_applied(ending)} at {time}."


def format_applied(ending: Ending) -> str:
    """Format the action and the card that the engine reported, as a suffix in parentheses."""
    words = " ".join(filter(None, (ending.action, ending.card)))
    return f" ({words})" if words else ""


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
