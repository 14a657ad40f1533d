"""Text rendering of timelines, decisions and moved deadlines.

The text contains untrusted ids. Control characters are escaped here, and callers must not interpret
the text as markup.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from actors.contract.audit import (
    AdviceEntry,
    DecisionEntry,
    Entry,
    EventEntry,
    EventPayload,
    OutageEntry,
    Session,
    TimelineRecord,
    TransitionEntry,
    TurnData,
)
from actors.explain.answer import explain_sentences
from actors.explain.connection import is_leave, with_last_contact
from actors.explain.ending import Ending, How, find_ending
from actors.explain.entries import entry_time, list_deadlines, select_events
from actors.explain.facts import Decision, Event, elapsed, find_start, find_time, is_foreign
from actors.explain.phrases import (
    UNCOVERED_REASONS,
    describe_late_disconnect,
    describe_late_reconnect,
    describe_outage,
    describe_stop,
    format_applied,
    format_interval,
    session_name,
)
from actors.explain.reply import write_reply
from actors.timeline.timeline import (
    ALREADY_CHOSEN,
    ALREADY_LEFT,
    ALREADY_PAUSED,
    CHOICE_NOT_COUNTED,
    LEFT_TO_ENGINE,
    NOT_COVERED,
)
from statecharts.admission import Admission
from statecharts.base.formatting import (
    escape_unprintable,
    format_duration,
    format_lateness,
    format_time_of_day,
    pluralize,
)
from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.machine import ABANDONED
from statecharts.policies.rules import Basis

_ROW = "{:<12}  {:>7}  {:<19}  {}"
_DETAILS_COLUMN = len(_ROW.format("", "", "", ""))
_LABEL_WIDTH = 9
_RAW_INDENT = 14
_ID_FIELDS: Final = ("turn_id", "hand_id", "player_id")
_STATE_LABELS: Mapping[str, str] = {
    State.ACTING: "Turn timer",
    State.DISCONNECTION_GRACE: "Grace period",
    State.RETURNED: "Time to act",
    State.AUTO_ACTION: "Waiting for engine",
    State.IDLE: "Turn closed",
}
_GATEWAY_LABELS = {
    "gateway.expired": "Gateway expired",
    "gateway.forgotten": "Gateway forgotten",
    "gateway.heartbeat": "Gateway recovered",  # Other heartbeats do not reach a seat.
}
_SESSION_STATUSES = {"live": "connected", "suspended": "gateway silent", "gone": "expired"}
_ACTION_ORIGINS = {
    "decision": "in response to the decision",
    "player": "chosen by the player",
    "engine": "chosen by the engine",
    "fallback": "the engine's fallback",
}
_REPLACEMENTS = {
    How.PLAYER: "the player's action",
    How.ENGINE: "the engine's action",
    How.FALLBACK: "the engine's fallback",
}


class Line(NamedTuple):
    """A line of text, its `rich` style and the hanging indent to use if it is wrapped."""

    text: str
    style: str = ""
    indent: int = 0


class _Row(NamedTuple):
    """One entry's row in the table of a timeline."""

    label: str
    details: str
    style: str = ""


def format_turn(record: TimelineRecord, *, verbose: bool = False) -> Iterator[Line]:
    """Yield a turn's outcome, then its ids and rule, then its timeline.

    Args:
        record: The turn's audit record.
        verbose: Whether to add the player's sessions, ignored events and each entry's raw fields.
    """
    data = record["data"]
    headline, *sentences = explain_sentences(data)
    lines = [Line(headline, "bold")]
    lines += [Line(f"- {sentence}", indent=2) for sentence in sentences]

    lines.append(Line(""))
    for label, value in _summary_fields(data, verbose=verbose):
        lines.append(Line(f"{label:<{_LABEL_WIDTH}}{value}", indent=_LABEL_WIDTH))

    lines.append(Line(""))
    lines += _format_timeline(data, verbose=verbose)
    lines += [Line(note, "dim") for note in _timeline_notes(data, verbose=verbose)]

    for line in lines:
        yield line._replace(text=escape_unprintable(line.text))


def format_short_turn(data: TurnData) -> Iterator[Line]:
    """Yield only a turn's headline and its timeline."""
    headline, *_ = explain_sentences(data)
    for line in (Line(headline, "bold"), *_format_timeline(data, verbose=False)):
        yield line._replace(text=escape_unprintable(line.text))


def _summary_fields(data: TurnData, *, verbose: bool) -> Iterator[tuple[str, str]]:
    policy = data["policy"]["name"]
    yield "Player", f"{data['player_id']} at table {data['table_id']}, seat {data['seat']}"
    yield "Turn", f"{data['turn_id']} of hand {data['hand_id']}, {find_time(data)[:10]}"
    # A turn whose start was refused or lost has no policy, and so no digest.
    if digest := data["policy"]["digest"]:
        if verbose:
            policy = f"{policy} (digest {digest})"
        yield "Policy", policy
    if decision := find_ending(data["entries"]).awaited_decision:
        yield "Rule", _format_rule(decision)
    if reply := write_reply(data):
        yield "Reply", f'"{reply}"'
    if verbose:
        for session in data["sessions"]:
            name = session_name(data, session)
            yield "Session", f"{name}: {_format_session(session)}"
            if name.startswith("#"):
                yield "", "To match this digest to a session id: printf %s ID | b2sum -l 64"


def _format_session(session: Session) -> str:
    status = _SESSION_STATUSES.get(session["status"], "closed")
    time = format_time_of_day(session["since"])
    if session["status"] in ("dead", "suspended"):
        text = f"{status} when the turn's start arrived, last contact at {time}"
    else:
        text = f"{status} at the start of the turn, since {time}"
    if "user" in session:
        text += f", reported by user {session['user']}"
    return text


def _format_rule(decision: DecisionEntry) -> str:
    rule = decision["rule"]
    clause = decision["clause"]
    if decision["basis"] != Basis.PUBLISHED:
        return f"{rule} (an assumption: not stated by the room)"
    if clause:
        return f"{rule} (clause {clause} of the published policy)"
    return f"{rule} (stated in the policy)"


def _format_timeline(data: TurnData, *, verbose: bool) -> Iterator[Line]:
    start = find_start(data)
    yield Line(_ROW.format("TIME (UTC)", "ELAPSED", "EVENT", "DETAILS"), "bold")
    for entry in data["entries"]:
        if not verbose and _is_routine(entry):
            continue
        row = _build_row(entry, data)
        if row is None:
            yield Line(f"Unknown entry {entry['kind']!r}. Upgrade seatwarden to read it.", "dim")
            continue

        time = entry_time(entry)
        offset = f"{elapsed(start, time) / SECOND:.1f} s"
        text = _ROW.format(format_time_of_day(time), offset, row.label, row.details)
        yield Line(text.rstrip(), row.style, _DETAILS_COLUMN)
        if verbose:
            yield from _format_raw_fields(entry)


def _timeline_notes(data: TurnData, *, verbose: bool) -> Iterator[str]:
    entries = data["entries"]
    if find_ending(entries).is_engine_timed and any(list_deadlines(entries)):
        yield "These timers are the service's. They did not apply at the table."
    ignored = [event for event in select_events(entries) if event["verdict"] == "ignored"]
    if ignored and not verbose:
        yield f"{pluralize(len(ignored), 'ignored event')} hidden. Use --verbose to show all."
    if omitted := data["omitted_entries"]:
        yield f"The timeline was too long to keep in full. Entries dropped: {omitted}."


def _is_routine(entry: Entry) -> bool:
    """Return whether an entry had no effect, or only repeats the row before it."""
    if entry["kind"] == "event":
        return entry["verdict"] == "ignored"
    if entry["kind"] != "transition":
        return False
    if entry["to"] == State.IDLE:
        return entry["trigger"] == "turn.acted" or entry["transition_id"] == ABANDONED
    return entry["to"] == State.AUTO_ACTION


def _format_raw_fields(entry: Entry) -> Iterator[Line]:
    for name, value in entry.items():
        if name != "kind" and value is not None:
            label = f"{'':<{_RAW_INDENT}}{name:<16}"
            text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
            yield Line(label + text, "dim", len(label))


def _build_row(entry: Entry, data: TurnData) -> _Row | None:
    row = None
    match entry["kind"]:
        case "event":
            row = _event_row(entry, data)
        case "transition":
            label = _STATE_LABELS.get(entry["to"], _humanize(entry["to"]))
            row = _Row(label, _format_transition(entry) + _format_allowances(entry), "cyan")
        case "decision":
            label = "Shadow decision" if find_ending(data["entries"]).is_shadow else "Decision"
            action = _format_action(entry["action"], entry.get("card"))
            row = _Row(label, action + _format_allowances(entry), "bold red")
        case "outage":
            row = _outage_row(entry, data)
        case "cut_off":
            row = _Row("Player cut off", f"the clock stops {describe_stop(entry)}", "magenta")
        case "advice":
            row = _Row("Advice to engine", _format_advice(entry))
        case "uncovered":
            row = _Row("Left to engine", UNCOVERED_REASONS.get(entry["reason"], entry["reason"]))
        case "late_disconnect":
            label = "Player left" if is_leave(entry) else "Late disconnect"
            row = _Row(label, describe_late_disconnect(with_last_contact(data, entry)), "yellow")
        case "late_reconnect":
            row = _Row("Late reconnect", describe_late_reconnect(entry), "yellow")
    return row


def _outage_row(entry: OutageEntry, data: TurnData) -> _Row:
    if find_ending(data["entries"]).uncovered and entry["until"] is None:
        # The service had left the turn to the engine, so the outage stopped no clock.
        return _Row("Outage or handover", format_interval(entry["start"], entry["end"]), "magenta")
    details = f"{describe_outage(entry)}, {_format_new_deadline(entry['until'])}"
    return _Row("Clock adjusted", details, "magenta")


def _event_row(entry: EventEntry, data: TurnData) -> _Row:
    name = entry["type"] or "message"
    label = "Action reported" if name == "turn.acted" else _humanize(name)
    if entry["verdict"] == "refused":
        sender = f" from user {entry['user']}" if "user" in entry else ""
        details = f"{name}{sender} ({entry['code']}): {entry['reason']}"
        return _Row("Refused", details, "yellow")
    if entry["verdict"] == "ignored":
        return _Row("Ignored", name, "dim")
    if name in _GATEWAY_LABELS:
        return _Row(_GATEWAY_LABELS[name], entry["source"])

    if is_leave(entry):
        label = "Player left"
    phrases = list(_describe_other_ids(entry["payload"], data))
    phrases += _describe_payload(entry, data)
    if entry["transition_id"] in (LEFT_TO_ENGINE, ALREADY_PAUSED) and is_foreign(entry, data):
        phrases.append(f"from another process ({entry['source']})")
    return _Row(label, ", ".join(phrases))


def _describe_other_ids(payload: EventPayload, data: TurnData) -> Iterator[str]:
    """Yield the ids that belong to another turn, hand or player."""
    for key in _ID_FIELDS:
        if key in payload and payload[key] != data[key]:
            yield f"{key.removesuffix('_id')} {payload[key]}"


def _describe_payload(event: EventEntry, data: TurnData) -> Iterator[str]:
    payload = event["payload"]
    fields = {name: value for name, value in payload.items() if name not in _ID_FIELDS}
    match event["type"]:
        case "turn.started" if fields:
            yield from _describe_start(payload)
        case "turn.acted":
            yield payload.get("action", "unspecified action")
            if card := payload.get("card"):
                yield card
            yield _format_origin(payload["by"], data)
        case _ if event["transition_id"] in (ALREADY_PAUSED, ALREADY_LEFT):
            yield f"since {format_time_of_day(event['effective_time'])}"
        case "turn.extended":
            yield f"by {payload['seconds']:g} s"
        case "card.chosen":
            yield _format_choice(event)
        case "player.connected" | "player.disconnected":
            yield f"session {payload['session_id']}"
            if payload.get("sole"):
                yield "replaces all other sessions"
            if "reason" in payload:
                yield payload["reason"]
        case _:
            yield from (f"{name} {value}" for name, value in fields.items())


def _format_choice(event: EventEntry) -> str:
    if event["transition_id"] == Admission.CARD_CHOSEN_IN_ADVANCE.id:
        # The choice is for a later discard, so its card is not in this turn's record.
        return "in advance"
    text = event["payload"].get("card", "not a card of this discard") or "choice withdrawn"
    if event["transition_id"] == CHOICE_NOT_COUNTED:
        return f"{text}, after the timer had started"
    if event["transition_id"] == ALREADY_CHOSEN:
        return f"{text}, in advance"
    return text


def _format_origin(by: str, data: TurnData) -> str:
    if by == "fallback" and find_ending(data["entries"]).uncovered in NOT_COVERED:
        return "the engine's own timeout"
    return _ACTION_ORIGINS[by]


def _describe_start(payload: EventPayload) -> Iterator[str]:
    yield f"{payload['turn_seconds']:g} s to act"
    if payload.get("time_bank_seconds"):
        yield f"time bank {payload['time_bank_seconds']:g} s"
    if payload["kind"] != "betting":
        yield payload["kind"].replace("_", "-")
    if "to_call" in payload:
        voluntary = payload.get("contributed_voluntarily")
        note = "" if voluntary is None else f" ({voluntary} voluntarily)"
        yield f"{payload['to_call']} to call"
        yield f"put in {payload['contributed']}{note}"
        yield f"pot {' + '.join(map(str, payload['pots']))}"
        yield f"big blind {payload['big_blind']}"
    if "chosen" in payload:
        yield f"{payload['chosen']} selected"


def _format_transition(entry: TransitionEntry) -> str:
    if entry["to"] in {State.IDLE, State.AUTO_ACTION}:
        return entry["reason"] or ""
    until = entry["until"]
    if until is None:
        return "paused"
    remaining = format_duration(elapsed(entry["at"], until))
    return f"until {format_time_of_day(until)} ({remaining} left)"


def _format_allowances(entry: TransitionEntry | DecisionEntry) -> str:
    details = ""
    if "budget_left_ms" in entry:
        details += f", grace budget {format_duration(entry['budget_left_ms'] * MILLISECOND)}"
    if entry["kind"] == "decision" and "protection_left" in entry:
        details += f", {pluralize(entry['protection_left'], 'all-in protection')} left"
    return details


def _format_advice(entry: AdviceEntry) -> str:
    advice = {"sit_out": "sit the player out", "vacate": "vacate the seat"}
    when = " after this hand" if entry["when"] == "hand_end" else ""
    return (
        f"{advice.get(entry['advice'], entry['advice'])}{when}"
        f" ({pluralize(entry['decisions'], 'automatic decision')}"
        f" in {pluralize(entry['hands'], 'hand')})"
    )


def format_decision(decision: Decision) -> str:
    """Format a decision and the engine's response on one line."""
    data = decision.event["data"]
    action = _format_action(data["action"], data.get("card"))
    summary = f"{action} ({data['rule']})  {_format_response(decision.ending)}"
    if decision.is_played_again:
        summary += ", then played again"
    notes = [f"policy {data['policy']['name']}", f"decided {format_lateness(data['late_ms'])}"]
    if decision.late_disconnect is not None:
        notes.append(describe_late_disconnect(decision.late_disconnect))
    return _format_list_item(data["deadline"], data, summary, *notes)


def _format_response(ending: Ending) -> str:
    action = format_applied(ending)
    time = format_time_of_day(ending.at)
    unapplied = "shadow" if ending.is_shadow else "unapplied"
    match ending.how:
        case How.APPLIED if ending.has_other_card:
            return f"applied{action} at {time}"
        case How.APPLIED:
            return f"applied at {time}"
        case How.OTHER_ACTION:
            return f"answered with an action{action} at {time}"
        case How.PLAYER | How.ENGINE | How.FALLBACK:
            shadow = "shadow, " if ending.is_shadow else ""
            return f"{shadow}replaced by {_REPLACEMENTS[ending.how]}{action} at {time}"
        case How.NO_ACTION:
            return f"{unapplied}, closed by {ending.by} at {time}"
    return unapplied


def summarize_decisions(decisions: list[Decision]) -> str:
    """Format the number of decisions, and how many no engine has responded to."""
    unapplied = [decision for decision in decisions if decision.is_unapplied]
    return f"{pluralize(len(decisions), 'decision')}, {len(unapplied)} unapplied"


def format_moved_deadline(change: Event) -> str:
    """Format the `seat.changed` message for a moved deadline on one line."""
    data = change["data"]
    summary = _format_new_deadline(data["until"])
    return _format_list_item(change["time"], data, summary, f"state {data['to']}")


def summarize_moved_deadlines(changes: list[Event]) -> str:
    """Format the number of moved deadlines and of affected tables."""
    tables = {change["data"]["table_id"] for change in changes}
    return f"{pluralize(len(changes), 'deadline')} moved at {pluralize(len(tables), 'table')}"


def _format_list_item(time: str, data: Event, summary: str, *notes: str) -> str:
    ids = f"turn {data['turn_id']}, hand {data['hand_id']}, player {data['player_id']}"
    return escape_unprintable(
        f"{time[:10]} {format_time_of_day(time)}  {data['table_id']}/{data['seat']}"
        f"  {summary}  {', '.join([ids, *notes])}"
    )


def _format_action(action: str, card: str | None) -> str:
    return f"{action} {card}" if card else action


def _format_new_deadline(until: str | None) -> str:
    if not until:
        return "timer paused"
    return f"deadline moved to {format_time_of_day(until)}"


def _humanize(name: str) -> str:
    return name.replace(".", " ").replace("_", " ").capitalize()
