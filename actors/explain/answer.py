"""Explain in plain English how a turn ended.

The explanation is for the operator's staff, and `reply` writes the one for the player. The module
`ending` defines the terms *at the table*, *closing*, *shadow turn* and *left to the engine*.

An explanation is a list of sentences, and depends only on the turn's audit record.
`explain_sentences` puts them in order. Each section of this module answers one question:

1. What happened at the table?
2. Whose timer applied?
3. Was the player connected?
4. What was reported too late?
5. How much time did the player get?
6. Did the engine receive the decision?

A `_describe_*` function yields no sentence if its subject did not arise. Every sentence must be
true of what happened at the table, which `tests/property/test_explanations.py` checks. So keep to
these rules:

- The service only decides, and the engine acts. The service's deadlines and rule explain a turn
  only if the table waited for them (`Ending.awaited_decision`).
- Queue order decides whether an event was in time. An event's arrival is when the worker took it
  from the queue. If the event's timestamp differs from its arrival, give both times, because most
  complaints concern that gap.
- A disconnect is dated at the last answer to a ping, and the connection may have lasted longer. So
  write that the connection ended *after* the time that `find_last_contact` returns.
- Take totals from the record's `facts`, because a long timeline omits entries.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from actors.contract.audit import (
    CutOffEntry,
    DecisionEntry,
    Entry,
    EventEntry,
    GracePeriod,
    LateDisconnectEntry,
    LateReconnectEntry,
    OutageEntry,
    Session,
    TransitionEntry,
    TurnData,
)
from actors.explain.connection import (
    UNOBSERVED,
    find_interruptions,
    find_last_contact,
    find_late_change,
    find_late_disconnect,
    find_periods,
    find_uncertain_disconnect,
    had_left,
    is_leave,
    is_leave_at,
    with_last_contact,
)
from actors.explain.ending import NOTABLE_DELAY, Ending, How, find_ending
from actors.explain.entries import (
    find_opening,
    is_start_lost,
    list_deadlines,
    publisher_time,
    select_events,
    select_transitions,
)
from actors.explain.facts import (
    count_extra_ms,
    elapsed,
    find_bank_charge,
    find_earlier_disconnect,
    find_late_choice,
    find_start,
    find_unmatched_choice,
    get_facts,
    has_no_session,
    is_foreign,
    is_outdated,
    select_adjustments,
    was_paused,
)
from actors.explain.stops import select_late_resumes
from actors.timeline.late_reports import TOO_LATE
from actors.timeline.shadow import ComparisonResult
from actors.timeline.timeline import LOST, NOT_COVERED, REFUSED, session_digest
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.formatting import (
    escape_unprintable,
    format_duration,
    format_time_of_day,
    pluralize,
)
from statecharts.base.money import format_sum
from statecharts.base.states import GRACE_STATES, Impairment, State, Trigger
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.model.presence import LEFT, PING_INTERVAL, Presence
from statecharts.policies.rules import Action, Rule, is_name_of


def explain_outcome(data: TurnData) -> str:
    """Return the result of `explain_sentences` as one paragraph."""
    return " ".join(explain_sentences(data))


def explain_sentences(data: TurnData, *, is_simulated: bool = False) -> list[str]:
    """Explain the outcome of a turn.

    Args:
        data: The `data` of the turn's audit record.
        is_simulated: Whether the console has simulated the turn. If so, the sentences about the
            engine's confirmation, and about the extra time that the report counts, are left out.

    Returns:
        Sentences that are safe to print. The first states what happened at the table, which is
        not the service's decision if the engine closed the turn in another way.
    """
    ending = find_ending(data["entries"])
    decision = ending.awaited_decision

    headline, *ending_details = [*_describe_replay(data), *_describe_ending(data, ending)]
    sentences = [headline]
    sentences += _describe_reused_ids(data)
    sentences += ending_details
    sentences += _describe_replayed_fold(data)

    if ending.is_engine_timed:
        if ending.how is How.UNCOVERED and not is_simulated:
            sentences.append("The engine has not reported how it ended.")
        sentences += _explain_engine_timed(data, ending)
    else:
        sentences += _explain_service_timed(data, ending)

    sentences += _describe_replaced_policy(data)
    sentences += _describe_outages(data, ending)
    sentences += _describe_impairment(data, ending)
    sentences += _describe_time_bank(data, ending)
    if not is_simulated:
        sentences += _describe_extra_time(data, ending)
    if decision:
        sentences += _describe_delivery(data, decision, ending)
        if not is_simulated:
            sentences += _describe_confirmation(ending)
    if ending.decision or ending.how in {How.ENGINE, How.FALLBACK}:
        sentences += _describe_unobserved(data)
    return [escape_unprintable(sentence) for sentence in sentences]


def _explain_engine_timed(data: TurnData, ending: Ending) -> Iterator[str]:
    """Explain a turn that the engine timed. The service's deadlines did not apply, so omit them."""
    yield from _describe_engine_timer(ending)
    yield from _describe_adjustments(data, ending)
    yield from _describe_interruptions(data, ending)
    yield from _describe_presence_at_closing(data, ending)
    yield from _describe_uncertain_disconnect(data, ending)
    yield from _describe_unreported_card(ending)
    yield from _describe_comparison(data)


def _explain_service_timed(data: TurnData, ending: Ending) -> Iterator[str]:
    """Explain a turn in which the policy's deadlines applied."""
    late_disconnect = list(_describe_late_disconnects(data))
    if decision := ending.awaited_decision:
        yield from _describe_denied_protection(decision)
        yield from _describe_unmatched_choice(data)
        yield from _describe_uncounted_choice(data, ending)
        if late_disconnect:
            # The late report shows that the presence known at the decision was wrong, so describe
            # the report instead of that presence.
            yield from late_disconnect
        else:
            yield from _describe_presence_at_deadline(data, decision)
        yield from _describe_late_change(data, decision, has_late_disconnect=bool(late_disconnect))
        yield from _describe_uncertain_disconnect(data, ending)
        yield from _describe_wait(data, decision)
    elif ending.decision is None:
        yield from _describe_backlog(data, ending)
        yield from late_disconnect
    yield from _describe_grace_period(data, ending)
    yield from _describe_postponements(data, ending)


# -- 1. What happened at the table?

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
_TIMED_OUT = "the player timed out while {absent}"
_REASONS: Mapping[str, str] = {
    Rule.CHECK_AVAILABLE: f"{_TIMED_OUT} and had no bet to call",
    Rule.NOTHING_IN_POT: (
        f"{_TIMED_OUT}, facing a bet with no qualifying money of their own in the pot"
    ),
    Rule.GRACE_EXPIRED: "the grace period expired",
    Rule.TURN_TIMEOUT: "the player did not act in time",
    Rule.AWAY_BEFORE_TURN: "the player was {absent} all turn, so no grace period applied",
    Rule.NO_GRACE: f"{_TIMED_OUT}, and the policy gives no grace period",
    Rule.CHECK_AFTER_GRACE: "the grace period expired, and there was no bet to call",
    Rule.NO_FREE_CHECK: "the policy folds a player who is {absent} even if they could check",
    Rule.GRACE_USED_UP: f"{_TIMED_OUT} and had used up their grace allowance",
    Rule.ALL_IN_PROTECTED: "time ran out, and the player had all-in protection",
    Rule.BRING_IN_POSTED: "the player did not act in time",
    Rule.STOOD_PAT: "the player did not draw in time",
    Rule.CHOSEN_CARD: "time ran out, and the player had selected this card",
    Rule.RIGHTMOST_CARD: (
        "time ran out with no card selected in time, and this was the rightmost card"
    ),
}
_ORIGINS = {
    How.PLAYER: "the player's action",
    How.ENGINE: "its own action",
    How.FALLBACK: "its fallback",
    How.OTHER_ACTION: "an action",
}
_FATES = {How.OTHER_ACTION: "", How.NO_ACTION: ", and no engine confirmed it"}
_GRACE_RULES = (Rule.GRACE_EXPIRED, Rule.CHECK_AFTER_GRACE)


def _describe_replay(data: TurnData) -> Iterator[str]:
    """If a turn's fold did not stand, state how the turn ended when it was played again."""
    replay = data.get("replay")
    if replay is None:
        return
    action = f" ({replay['action']})" if replay["action"] else ""
    time = format_time_of_day(replay["ended_at"] or "")
    if replay["by"] is None:
        yield "Played again: no action is recorded for the new turn."
    elif replay["by"] == How.PLAYER:
        yield f"Played again: the player acted{action} at {time}."
    else:
        yield f"Played again: the engine acted for the player{action} at {time}."
    yield (
        f"This turn's fold did not stand, because an engine started turn {replay['turn_id']} in its"
        f" place at {format_time_of_day(replay['started_at'])}."
    )


def _describe_replayed_fold(data: TurnData) -> Iterator[str]:
    if fold := data.get("replay_of"):
        yield f"This turn was played in place of turn {fold['turn_id']}, whose fold did not stand."


def _describe_ending(data: TurnData, ending: Ending) -> Iterator[str]:
    """State what happened at the table. If the decision was different, state the decision too."""
    decision = ending.decision
    if decision is None or (ending.is_shadow and ending.is_before_decision):
        yield _describe_closing(ending)
        return

    action = decision["action"]
    card = _format_card(decision)
    deadline = format_time_of_day(decision["deadline"])
    reason = _format_reason(data, decision)
    if ending.how is How.APPLIED and "replay" not in data:
        yield from _describe_applied(ending, decision, reason)
    elif ending.is_shadow:
        yield _describe_closing(ending)
        yield f"The policy would have decided ({action}{card}) at {deadline} because {reason}."
    elif ending.how in {How.UNCONFIRMED, How.APPLIED}:
        yield f"Decided to {_INFINITIVES.get(action, action)}{card} at {deadline}: {reason}."
    else:
        yield _describe_closing(ending)
        if ending.is_action or ending.is_before_decision:
            yield f"Its report arrived {_format_late_arrival(ending.reported_at, decision)}."
        if ending.is_before_decision:
            reason = "that report had not arrived"
        fate = _FATES.get(ending.how, ", and was not applied")
        yield f"The decision ({action}{card}) was made at {deadline} because {reason}{fate}."


def _describe_applied(ending: Ending, decision: DecisionEntry, reason: str) -> Iterator[str]:
    headline = _HEADLINES.get(decision["action"], decision["action"])
    card = _format_card(decision)
    time = format_time_of_day(ending.at if ending.is_held else decision["deadline"])
    if ending.has_other_card:
        yield f"{headline} {ending.card} at {time}: time ran out."
        yield f"The engine chose this card. The decision had named{card or ' none'}."
    else:
        yield f"{headline}{card} at {time}: {reason}."


def _describe_closing(ending: Ending) -> str:
    """State how a turn ended, for every ending except `How.APPLIED`."""
    time = format_time_of_day(ending.at)
    action = format_applied(ending)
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

    origin = _ORIGINS[ending.how]
    if ending.how is How.FALLBACK and ending.uncovered in NOT_COVERED:
        # A client reports the timeout of an uncovered turn as a fallback, although nothing has
        # failed.
        origin = "its own timeout"
    return f"The engine applied {origin}{action} at {time}."


def _describe_denied_protection(decision: DecisionEntry) -> Iterator[str]:
    if reason := decision.get("protection_denied_for"):
        yield (
            f'All-in protection was denied: the gateway gave "{reason}" as the reason for the'
            " disconnect, which the policy excludes (not_for_reasons)."
        )


def _describe_unmatched_choice(data: TurnData) -> Iterator[str]:
    if choice := find_unmatched_choice(data):
        yield (
            f"At {format_time_of_day(choice['effective_time'])}, {choice['source']} reported the"
            " choice of a card that was not one of the discard's cards, so it had no effect."
        )


def _describe_uncounted_choice(data: TurnData, ending: Ending) -> Iterator[str]:
    choice = find_late_choice(data, ending)
    if choice and not choice.is_discarded:
        time = format_time_of_day(choice.time)
        yield (
            f"The player's choice at {time} {choice.verdict}: if a player is away"
            " when the discard timer ends, the policy uses only a selection from before it started"
            " (discard_choice)."
        )


def _describe_unreported_card(ending: Ending) -> Iterator[str]:
    is_discard = ending.is_action and is_name_of(ending.action or "", Action.DISCARD)
    if is_discard and ending.card is None:
        yield "The engine did not report which card it discarded."


def _describe_reused_ids(data: TurnData) -> Iterator[str]:
    for start in data.get("same_ids", ()):
        yield f"Another turn with the same ids started at {start}."


def _format_reason(data: TurnData, decision: DecisionEntry) -> str:
    rule = decision["rule"]
    if rule in _GRACE_RULES and not _had_grace_period(data):
        return "the extra time ran out"
    choice = find_late_choice(data, find_ending(data["entries"]))
    if rule == Rule.RIGHTMOST_CARD and choice and choice.is_discarded:
        return "time ran out, and this was the rightmost card, which the player had also selected"
    if rule == Rule.RIGHTMOST_CARD and find_unmatched_choice(data):
        return "time ran out with no valid selection, and this was the rightmost card"
    if rule not in _REASONS:
        return f"rule {rule} applied"
    return _REASONS[rule].format(absent=_format_absence(data))


def _format_absence(data: TurnData) -> str:
    if is_leave_at(data, get_facts(data)["disconnected_at"]):
        return "away from the table"
    return "disconnected"


def _format_card(decision: DecisionEntry) -> str:
    if "card" not in decision:
        return ""
    return f" {decision['card']}"


def format_applied(ending: Ending) -> str:
    """Format the action and the card that the engine reported, as a suffix in parentheses."""
    words = [word for word in (ending.action, ending.card) if word]
    if not words:
        return ""
    return f" ({' '.join(words)})"


# -- 2. Whose timer applied?

_NOT_COVERED = {"format": "game format", "kind": "kind of turn", "variant": "poker variant"}
UNCOVERED_REASONS: Mapping[str, str] = {
    **{reason: f"the policy does not cover this {name}" for reason, name in _NOT_COVERED.items()},
    "failed": "the service had an internal error",
    "expired": "the table stayed paused for more than a day without events",
    REFUSED: "the service refused the event that started it",
    LOST: "the service had lost it, or had never received a valid start",
}
_ADJUSTMENTS: Mapping[str | None, str] = {
    Trigger.TABLE_PAUSED: "paused the table",
    Trigger.TABLE_RESUMED: "resumed the table",
    Trigger.TURN_EXTENDED: "extended the turn",
    Trigger.CARD_CHOSEN: "reported a card choice",
}


def _describe_engine_timer(ending: Ending) -> Iterator[str]:
    """State why the engine's timer applied, and not the policy's."""
    if ending.how is How.UNCOVERED:
        # `_describe_closing` has already given the reason, in the first sentence.
        return
    if ending.uncovered:
        yield _describe_uncovered(ending)
    elif ending.is_shadow:
        yield "This was a shadow turn: the engine's own timer applied, and not the policy's."
    elif ending.how is How.FALLBACK:
        yield "No decision had reached the engine, so its own timer applied, and not the policy's."


def _describe_uncovered(ending: Ending) -> str:
    reason = UNCOVERED_REASONS.get(ending.uncovered or "", ending.uncovered)
    return f"The turn was left to the engine: {reason}."


def _describe_replaced_policy(data: TurnData) -> Iterator[str]:
    if replaced := data.get("replaced_policy"):
        subject = _NOT_COVERED.get(replaced["reason"], "turn")
        yield (
            f"The turn ran under {data['policy']['name']}, because {replaced['name']} does not"
            f" cover this {subject}."
        )


def _describe_adjustments(data: TurnData, ending: Ending) -> Iterator[str]:
    """Describe the pauses, resumes, extensions and card choices in a turn left to the engine.

    The sentences give no new deadline, because only the engine knows it.
    """
    for event in select_adjustments(data, ending):
        action = _ADJUSTMENTS[event["type"]]
        if "seconds" in event["payload"]:
            action += f" by {event['payload']['seconds']:g} s"
        action += f" at {format_time_of_day(event['effective_time'])}"
        if is_foreign(event, data):
            source = event["source"]
            yield f"Another process ({source}) {action}, which the engine may not have seen."
        else:
            yield f"The engine {action}."


def _describe_comparison(data: TurnData) -> Iterator[str]:
    """Describe a shadow turn in which the policy would have given the player more time.

    Here "cut off" means that the engine's timer ended the turn early. No gateway has failed.
    """
    comparison = data.get("comparison")
    if not comparison or comparison["result"] != ComparisonResult.CUT_OFF:
        return
    yield "The engine's timer cut the player off: the policy would have given them more time."

    lost = ""
    if date := comparison["disconnected_at"]:
        lost = format_time_of_day(find_last_contact(data, date))
    back = format_time_of_day(comparison["returned_at"] or "")
    deadline = format_time_of_day(comparison["deadline"] or "")
    # Write only that the player was "away". A comparison does not show whether they left the table
    # or lost their connection, nor whether that happened before the engine's timeout.
    absence = f"They were away after the last contact at {lost}"
    if lost and back:
        yield f"{absence}, and came back at {back}, within that time."
    elif back:
        yield f"They came back at {back}, within that time."
    elif lost and deadline:
        yield f"{absence}, and were not back when it ended at {deadline}."


# -- 3. Was the player connected?

_NOTABLE_EVENT_DELAY = 10 * MILLISECOND
_SKEW_TOLERANCE = 100 * MILLISECOND


def _describe_presence_at_deadline(data: TurnData, decision: DecisionEntry) -> Iterator[str]:
    """Describe the presence on which the service based its decision."""
    facts = get_facts(data)
    entries = data["entries"]
    until_decision = entries[: entries.index(decision) + 1]
    if facts["presence"] == Presence.CONNECTED:
        yield from _describe_connected(data, until_decision)
    else:
        yield _describe_absence(data, until_decision)
        if data.get("connected_timeout"):
            yield "They still counted as connected when the turn ended, and got no extra time."
    if facts["disconnects"] > 1:
        yield f"The service lost contact with the player {facts['disconnects']} times in this turn."


def _describe_interruptions(data: TurnData, ending: Ending) -> Iterator[str]:
    for since, until, by_operator in find_interruptions(data, ending):
        loss = "Contact with the player was interrupted"
        if since > find_start(data):
            loss += f" after {format_time_of_day(since)}"
        if by_operator:
            loss += " because their gateway fell silent or stopped"
        yield f"{loss}, and resumed at {_format_return(until, ending)}."


def _format_return(time: str, ending: Ending) -> str:
    note = ", after the turn had ended" if ending.precedes(time) else ""
    return format_time_of_day(time) + note


def _describe_presence_at_closing(data: TurnData, ending: Ending) -> Iterator[str]:
    """Describe a disconnect in a turn that the engine timed, and any return."""
    if find_earlier_disconnect(data, ending):
        yield _describe_absence(data, data["entries"])
    elif late := find_late_disconnect(data, ending):
        # The engine's timer gives no grace period or all-in protection, so the player lost nothing
        # by the report's delay.
        harmless: LateDisconnectEntry = {**with_last_contact(data, late), "missed": "nothing"}
        yield f"The player {describe_late_disconnect(harmless)}."
    else:
        return

    change = find_late_change(data)
    if change and change.is_return:
        yield f"The player was connected again from {_format_return(change.time, ending)}."


def _describe_uncertain_disconnect(data: TurnData, ending: Ending) -> Iterator[str]:
    if find_uncertain_disconnect(data, ending):
        yield "It is not known whether the connection ended before or after the turn did."


def _describe_connected(data: TurnData, entries: list[Entry]) -> Iterator[str]:
    """Describe a player who was connected at the decision. `entries` end with the decision."""
    last = find_last_return(entries)
    if last is None or data["omitted_entries"]:  # The latest return may have been omitted.
        yield "The player counted as connected at the deadline."
        if timeout := data.get("connected_timeout"):
            yield from _describe_other_sessions(data, timeout["sessions"])
    elif last["type"] == Trigger.GATEWAY_HEARTBEAT:
        yield f"Gateway {last['source']} resumed its heartbeats at {_format_arrival(last)}."
    elif had_left(data, last["effective_time"]):
        yield f"The player returned to the table at {_format_arrival(last)}."
    else:
        yield f"The player reconnected at {_format_arrival(last)}."


def find_last_return(entries: list[Entry]) -> EventEntry | None:
    """Return the event with which the player last came back, if they had been away."""
    changes = list(_presence_changes(entries))
    if changes and changes[-1]["connected"]:
        return changes[-1]

    # A connect can count as a reconnect although no disconnect was reported, so that the presence
    # never changed. Return such a connect only if it had an effect: the seat entered the state
    # `returned`, or the player got all-in protection.
    connect = None
    for entry in entries:
        if entry["kind"] == "event" and entry["transition_id"] == Admission.RECONNECTED.id:
            connect = entry
        if entry["kind"] == "transition" and entry["to"] == State.RETURNED:
            return connect
        if entry["kind"] == "decision" and entry["rule"] == Rule.ALL_IN_PROTECTED:
            return connect
    return None


def _presence_changes(entries: list[Entry]) -> Iterator[EventEntry]:
    """Yield the events that change the player's presence."""
    presence = None
    for entry in entries:
        if entry["kind"] == "transition" and presence is None:
            presence = entry["presence"]
        elif entry["kind"] == "event" and entry.get("presence", presence) != presence:
            presence = entry["presence"]
            yield entry


def _format_arrival(event: EventEntry) -> str:
    """Format an arrival time, adding the gateway's timestamp if it differs noticeably."""
    arrival = format_time_of_day(event["arrival"])
    sent = publisher_time(event)
    if abs(elapsed(sent, event["arrival"])) < _NOTABLE_EVENT_DELAY:
        return arrival
    return f"{arrival} (gateway time {format_time_of_day(sent)})"


def _describe_absence(data: TurnData, entries: list[Entry]) -> str:
    """State since when a player was not connected.

    If `entries` include the gateway's report of the disconnect, also state how late it arrived.
    """
    facts = get_facts(data)
    date = facts["disconnected_at"]
    if date is None:
        return "The engine reported the player as disconnected when the turn started."

    time = format_time_of_day(date)
    # Write "before the turn" only if the date is at least one ping interval before the turn's
    # start. A socket that closes 0.1 s after the start may have answered its last ping 0.9 s before
    # the start.
    is_before_turn = elapsed(date, find_start(data)) >= PING_INTERVAL
    note = ", before the turn" if is_before_turn and not is_start_lost(entries) else ""
    if facts["presence"] != Presence.DISCONNECTED:
        return (
            f"From the player's gateway, the service read no heartbeats after {time}{note}, so it"
            " is not known whether they were connected."
        )
    if facts["lost_to_gateway"]:
        return f"The player's gateway failed or stopped at about {time}{note}."
    if is_leave_at(data, date):
        return f"The player left the table at {time}{note}."

    last_contact = find_last_contact(data, date)
    time = format_time_of_day(last_contact)
    if report := _find_disconnect_report(entries, date):
        note = _format_report_delay(report, last_contact)
    elif last_contact != date:
        note = ""
    return f"The player disconnected after the last contact at {time}{note}."


def _find_disconnect_report(entries: list[Entry], date: str) -> EventEntry | None:
    for event in select_events(entries):
        is_disconnected = event.get("presence") == Presence.DISCONNECTED
        if is_disconnected and event["verdict"] == "applied" and event["effective_time"] == date:
            return event
    return None


def _format_report_delay(report: EventEntry, last_contact: str) -> str:
    """Format any notable gap between the last contact and a report's arrival, as a suffix."""
    dated = publisher_time(report)
    if elapsed(report["arrival"], dated) > _SKEW_TOLERANCE:
        return f" (the gateway's clock was ahead, and showed {format_time_of_day(dated)})"
    delay = elapsed(last_contact, report["arrival"])
    if delay >= _NOTABLE_EVENT_DELAY:
        return f" (reported {format_duration(delay)} later)"
    return ""


def _describe_unobserved(data: TurnData) -> Iterator[str]:
    """Describe the periods in which the service did not know the player's presence."""
    if has_no_session(data):
        yield "No gateway had reported a connection for this player at this seat."
        return
    for period in find_periods(data):
        if period.presence == UNOBSERVED and elapsed(period.since, period.until) >= NOTABLE_DELAY:
            interval = format_interval(period.since, period.until)
            yield f"It is not known whether the player was connected {interval}."


def _describe_other_sessions(data: TurnData, sessions: list[Session]) -> Iterator[str]:
    """Name the sessions that kept the player connected after another one closed."""
    # If a gateway reports a session's connect again, the session's `since` moves to that time. So
    # prefer the session as it was when the turn started.
    initial = {item["session"]: item for item in data["sessions"] if item["status"] == "live"}
    live = [initial.get(item["session"], item) for item in sessions if item["status"] == "live"]
    closed = [session for session in sessions if session["status"] == "dead"]
    latest = max(closed, key=lambda session: session["since"], default=None)
    if latest is None or all(session["since"] > latest["since"] for session in live):
        return  # No session closed, or the player reconnected afterwards.

    name = session_name(data, latest)
    time = format_time_of_day(latest["since"])
    yield (
        f"Session {name} closed after the last contact at {time}, but the player had another"
        " session open."
    )
    for session in live:
        name = session_name(data, session)
        time = format_time_of_day(session["since"])
        yield f"Session {name}, open since {time}, had not been reported closed."


def session_ids(data: TurnData) -> dict[str, str]:
    """Map digests to session ids. An id is known only if an event in the turn contains it."""
    payloads = (event.get("payload", {}) for event in select_events(data["entries"]))
    ids = (payload.get("session_id") for payload in payloads)
    return {session_digest(digest64(id_)): id_ for id_ in ids if id_}


def session_name(data: TurnData, session: Session) -> str:
    """Return a session's id or, if that is unknown, `#` and the start of its digest."""
    digest = session["session"]
    return session_ids(data).get(digest, f"#{digest[:8]}")


# -- 4. What was reported too late?

_LATE_CHANGES: Mapping[str | None, str] = {
    Trigger.PLAYER_CONNECTED: "A reconnect",
    Trigger.GATEWAY_HEARTBEAT: "The gateway's recovery",
    LEFT: "The player's departure from the table",
}


def _describe_late_disconnects(data: TurnData) -> Iterator[str]:
    for entry in data["entries"]:
        if entry["kind"] == "late_disconnect":
            yield f"The player {describe_late_disconnect(with_last_contact(data, entry))}."
            report = "report" if is_leave(entry) else f"disconnect ({entry['trigger']})"
            yield f"The late {report} came from gateway {entry['gateway']}."


def _describe_late_change(
    data: TurnData, decision: DecisionEntry, *, has_late_disconnect: bool
) -> Iterator[str]:
    """Describe a change of presence that was reported too late to affect the decision."""
    late = find_late_change(data)
    if late is None:
        if get_facts(data)["presence"] == Presence.DISCONNECTED:
            yield "No later reconnect is recorded for this turn."
    elif late.is_return or not has_late_disconnect:
        change = _LATE_CHANGES.get(late.trigger, "A disconnect")
        yield f"{change} was reported {_format_late_arrival(late.arrival, decision)}."
        if late.is_return and late.time <= decision["deadline"]:
            yield (
                f"The gateway dated it {format_time_of_day(late.time)}, within the deadline,"
                " but its report reached the service after the timeout."
            )


def _describe_backlog(data: TurnData, ending: Ending) -> Iterator[str]:
    """Explain why an action counted although the worker took it from the queue late."""
    # Drop the last item, which belongs to the transition that closed the turn.
    deadlines = list_deadlines(data["entries"])[:-1]
    if ending.how is not How.PLAYER or not deadlines:
        return
    deadline = deadlines[-1]
    if deadline and elapsed(deadline, ending.reported_at) > 0:
        yield (
            f"The timer was due at {format_time_of_day(deadline)}, and the action arrived at"
            f" {format_time_of_day(ending.reported_at)}, ahead of the timeout in the service's"
            " queue."
        )


def describe_late_disconnect(entry: LateDisconnectEntry) -> str:
    """State the last contact with a player, and how late their disconnect was reported."""
    time = entry["disconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    consequence = TOO_LATE[entry["missed"]]
    if is_leave(entry):
        time = format_time_of_day(time)
        return f"left the table at {time}, reported {delay} later, {consequence}"
    change = "became unreachable" if entry["trigger"] == Trigger.GATEWAY_EXPIRED else "disconnected"
    last_contact = f"the last contact at {format_time_of_day(time)}"
    return f"{change} after {last_contact}, reported {delay} later, {consequence}"


def describe_late_reconnect(entry: LateReconnectEntry) -> str:
    """State when a player reconnected, and how late that was reported."""
    time = entry["reconnected_at"]
    delay = f"{elapsed(time, entry['at']) / SECOND:.1f} s"
    return f"reconnected at {format_time_of_day(time)}, reported {delay} later"


def _format_late_arrival(arrival: str, decision: DecisionEntry) -> str:
    delay = elapsed(decision["deadline"], arrival)
    duration = "less than 1 ms" if 0 <= delay < MILLISECOND else format_duration(delay)
    return f"at {format_time_of_day(arrival)}, {duration} after the deadline"


# -- 5. How much time did the player get?

_MINIMUM_TIME = ":minimum-time"
"""The suffix of the id of each transition that grants the minimum time after a reconnect."""
_IMPAIRMENTS: Mapping[str, str] = {
    Impairment.GATEWAY_SILENT: "a gateway of the player's stopped sending heartbeats",
    Impairment.GATEWAY_RESET: "a gateway of the player's was reset or stopped",
    Impairment.OUTAGE: "the service or its broker was unavailable",
    Impairment.HANDOVER: "the table was without a worker for a time",
    Impairment.CLOCK_STEP: "the worker's clock jumped",
    Impairment.LATE_START: "the turn's start reached the service late",
    Impairment.LATE_EVENT: "a pause, resume or extension reached the service late",
}


def _describe_wait(data: TurnData, decision: DecisionEntry) -> Iterator[str]:
    """Explain the gap between the end of a connected player's turn and the decision."""
    timeout = data.get("connected_timeout")
    if timeout and elapsed(timeout["at"], decision["deadline"]) > 0 and not is_outdated(data):
        # Measure the wait on the turn's clock. The difference between the two times of day would
        # include any pause or outage.
        facts = get_facts(data)
        wait = (facts["elapsed_ms"] - facts["turn_time_ms"]) * MILLISECOND
        yield (
            f"The turn ended at {format_time_of_day(timeout['at'])}, and the service waited"
            f" {format_duration(wait)} for events in transit."
        )


def _describe_postponements(data: TurnData, ending: Ending) -> Iterator[str]:
    """Describe what moved the deadline, other than a grace period or an outage."""
    start = find_start(data)
    if start != data["started_at"] and not ending.precedes(data["started_at"]):
        yield (
            f"The turn started at {format_time_of_day(start)}, but was reported so late that its"
            f" clock started at {format_time_of_day(data['started_at'])}."
        )

    extra = _find_extra_time(data)
    if extra and extra["transition_id"].endswith(_MINIMUM_TIME) and extra["until"]:
        until = format_time_of_day(extra["until"])
        yield f"A reconnect shortly before the turn ended gave the player until {until} to act."

    for entry in data["entries"]:
        if entry["kind"] == "cut_off" and not ending.precedes(entry["at"]):
            yield f"The player was cut off, so the turn's clock stopped {describe_stop(entry)}."
    if was_paused(data["entries"]):
        yield "The table was paused during the turn, which stopped its clock."
    for resume in select_late_resumes(data):
        time = format_time_of_day(resume["effective_time"])
        arrival = format_time_of_day(resume["arrival"])
        yield f"The table was resumed at {time}, but that reached the service only at {arrival}."


def _describe_grace_period(data: TurnData, ending: Ending) -> Iterator[str]:
    """State why the grace period had its length, if it started before the turn closed."""
    period = data.get("grace_period")
    extra = _find_extra_time(data)
    if period is None or extra is None or ending.precedes(extra["at"]):
        return

    length = format_duration(period["tier_ms"] * MILLISECOND)
    if factor := period["turn_time_factor"]:
        length += f" ({factor:.12g} x the turn time)"
    if period["from_disconnect"]:
        origin = "player's departure" if had_left(data, extra["at"]) else "disconnect"
        length += f", counted from the {origin}"
    is_changed = period["limited_by"] or period["moved_ms"]
    name = "normal grace period" if is_changed else "grace period"
    yield f"{_format_tier(data, period)}, so the {name} was {length}."

    allowed = format_duration(period["allowed_ms"] * MILLISECOND)
    if period["limited_by"] == "budget":
        yield f"The player's grace budget had {allowed} left, which shortened it."
    elif period["limited_by"]:
        yield f"The limit for consecutive absences shortened it to {allowed}."
    if moved := period["moved_ms"] * MILLISECOND:
        change = "lengthened" if moved > 0 else "shortened"
        duration = format_duration(abs(moved))
        yield f"The policy's time to act after a reconnect {change} it by {duration}."


def _format_tier(data: TurnData, period: GracePeriod) -> str:
    """State what selected the tier of a grace period."""
    if period["pot_basis"] is None:
        return "The policy gives the same time for any pot"

    terms = []
    if lower := period["lower_limit"]:
        relation = "at least" if lower["inclusive"] else "over"
        terms.append(f"{relation} {pluralize(lower['big_blinds'], 'big blind')}")
    if upper := period["upper_limit"]:
        relation = "at most" if upper["inclusive"] else "under"
        terms.append(f"{relation} {pluralize(upper['big_blinds'], 'big blind')}")
    if not terms:
        return "A game without a big blind gets the time for the largest pots"

    size = " and ".join(terms)
    name = "main pot" if period["pot_basis"] == "main" else "pot"
    if opening := find_opening(data["entries"]):
        pots = opening["payload"]["pots"]
        counted = pots[:1] if period["pot_basis"] == "main" else pots
        note = " with side pots" if len(counted) > 1 else ""
        size = f"{format_sum(counted)}{note}, {size}"
    return f"The {name} was {size}"


def _describe_outages(data: TurnData, ending: Ending) -> Iterator[str]:
    """Describe the outages in a turn, and their new deadlines if those applied at the table."""
    for entry in data["entries"]:
        if entry["kind"] != "outage":
            continue
        if ending.is_engine_timed or ending.precedes(entry["at"]) or entry["until"] is None:
            is_clock_step = entry["end"] <= entry["start"]
            began_in_turn = not ending.at or entry["start"] < ending.at
            if began_in_turn and not is_clock_step:
                interval = format_interval(entry["start"], entry["end"])
                yield f"A service outage or handover lasted {interval}."
        else:
            until = format_time_of_day(entry["until"])
            yield f"The deadline moved to {until}, because {describe_outage(entry)}."


def _describe_impairment(data: TurnData, ending: Ending) -> Iterator[str]:
    """State that a failure on the operator's side impaired the turn, and so made it free."""
    facts = data["facts"]
    if facts and facts["impairment"] and not ending.is_engine_timed:
        cause = facts["impairment"]
        yield f"The operator was at fault: {_IMPAIRMENTS.get(cause, cause)}."
        yield "The turn was impaired, so it got the most time that the policy allows, uncharged."


def _describe_time_bank(data: TurnData, ending: Ending) -> Iterator[str]:
    charge = find_bank_charge(data, ending)
    if charge is None:
        return
    bank = "the player's time bank"
    if charge.bank is not None:
        bank += f" of {format_duration(charge.bank)}"
    if charge.is_used_up:
        yield f"The turn used up {bank}."
    else:
        yield f"The turn used {format_duration(charge.used)} of {bank}."


def _describe_extra_time(data: TurnData, ending: Ending) -> Iterator[str]:
    """State how much extra time the player used, which is the figure that `report` adds up."""
    extra = count_extra_ms(data, ending) * MILLISECOND
    if not extra or ending.uncovered:
        # If the turn was left to the engine, the service stopped counting at that moment, so the
        # figure would be incomplete.
        return
    # The figure includes the buffer, so mention it. Otherwise 18 s of extra time would seem to
    # contradict a grace period of 15 s.
    had_buffer = any(entry["to"] == State.BUFFER for entry in select_transitions(data["entries"]))
    note = "Including the buffer" if had_buffer else "In all"
    yield f"{note}, the player used {format_duration(extra)} of extra time."


def describe_stop(entry: CutOffEntry) -> str:
    """State how long a turn's clock stops for a player who was cut off, and from when."""
    length = format_duration(entry["stop_ms"] * MILLISECOND)
    return f"for {length} from {format_time_of_day(entry['start'])}"


def describe_outage(entry: OutageEntry) -> str:
    """State what an outage entry did to the turn's clock."""
    length = elapsed(entry["start"], entry["end"])
    if length < 0:
        return f"the service's clock was set back by {format_duration(-length)}"
    interval = format_interval(entry["start"], entry["end"])
    return f"a service outage or handover stopped the turn's clock {interval}"


def format_interval(start: str, end: str) -> str:
    """Format two RFC 3339 timestamps as a period of the day."""
    return f"from {format_time_of_day(start)} to {format_time_of_day(end)}"


def _find_extra_time(data: TurnData) -> TransitionEntry | None:
    """Return the transition that first gave the player extra time, if any."""
    transitions = select_transitions(data["entries"])
    return next((entry for entry in transitions if entry["to"] in GRACE_STATES), None)


def _had_grace_period(data: TurnData) -> bool:
    """Return whether the player got a grace period, and not just the minimum time to act."""
    extra = _find_extra_time(data)
    if extra is None:
        return False
    return not extra["transition_id"].endswith(_MINIMUM_TIME)


# -- 6. Did the engine receive the decision?

_MISSED_EVENTS: Mapping[str, str] = {
    Trigger.TURN_EXTENDED: "an extension",
    Trigger.TABLE_PAUSED: "a pause",
}


def _describe_delivery(data: TurnData, decision: DecisionEntry, ending: Ending) -> Iterator[str]:
    delay = decision["late_ms"] * MILLISECOND
    if delay >= NOTABLE_DELAY:
        yield f"The service issued the decision {format_duration(delay)} late."
    if ending.is_held:
        yield from _describe_hold(data, decision, ending)


def _describe_confirmation(ending: Ending) -> Iterator[str]:
    # A client confirms a decision before the backend's own code has applied or saved it.
    if ending.how is How.UNCONFIRMED:
        yield "No engine has confirmed that it received the decision."
    elif ending.how is How.APPLIED:
        time = format_time_of_day(ending.reported_at)
        action = format_applied(ending)
        yield f"The engine confirmed at {time} that it had received the decision{action}."


def _describe_hold(data: TurnData, decision: DecisionEntry, ending: Ending) -> Iterator[str]:
    """State how long the engine held the decision, and any late pause or extension behind that."""
    wait = format_duration(elapsed(decision["deadline"], ending.at))
    deadline = format_time_of_day(decision["deadline"])
    yield f"The service's deadline was {deadline}, and the engine acted {wait} after it."

    entries = data["entries"]
    later_events = select_events(entries[entries.index(decision) :])
    for trigger, name in _MISSED_EVENTS.items():
        if any(event["type"] == trigger for event in later_events):
            yield f"The engine reported {name}, which arrived after the decision."
