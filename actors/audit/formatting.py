"""Text rendering of timelines, decisions and moved deadlines.

The text contains untrusted ids. Control characters are escaped here, and callers must not interpret
the text as markup.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from actors.audit.answer import (
    UNCOVERED_REASONS,
    TurnData,
    describe_late_disconnect,
    describe_late_reconnect,
    describe_outage,
    describe_stop,
    elapsed,
    explain_sentences,
    format_applied,
    session_name,
)
from actors.audit.ending import Ending, Entry, How, find_ending
from actors.audit.facts import Decision, Event, find_start, find_time
from actors.audit.reply import write_reply
from actors.timeline import late_reports
from actors.timeline.timeline import Payload
from statecharts.base.formatting import (
    escape_unprintable,
    format_duration,
    format_lateness,
    format_time_of_day,
    pluralize,
)
from statecharts.base.states import State
from statecharts.base.time import MILLISECOND, SECOND
from statecharts.policies.rules import Basis

_ROW = "{:<12}  {:>7}  {:<19}  {}"
_DETAILS_COLUMN = len(_ROW.format("", "", "", ""))
_LABEL_WIDTH = 9
_RAW_INDENT = 14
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
    """What the timeline's table says about an entry."""

    label: str
    details: str
    style: str = ""


def format_turn(record: Event, *, verbose: bool = False) -> Iterator[Line]:
    """Yield a turn's outcome, then its ids and rule, then its timeline.

    Args:
        record: The turn's audit record.
        verbose: Whether to add the player's sessions, ignored events and each entry's raw fields.
    """
    headline, *sentences = explain_sentences(record["data"])
    lines = [
        Line(headline, "bold"),
        *(Line(f"- {sentence}", indent=2) for sentence in sentences),
        Line(""),
        *(
            Line(f"{label:<{_LABEL_WIDTH}}{value}", indent=_LABEL_WIDTH)
            for label, value in _summary_fields(record, verbose=verbose)
        ),
        Line(""),
        *_format_timeline(record, verbose=verbose),
    ]
    for line in lines:
        yield line._replace(text=escape_unprintable(line.text))


def _summary_fields(record: Event, *, verbose: bool) -> Iterator[tuple[str, str]]:
    data = record["data"]
    policy = data["policy"]["name"]
    yield "Player", f"{data['player_id']} at table {data['table_id']}, seat {data['seat']}"
    yield "Turn", f"{data['turn_id']} of hand {data['hand_id']}, {find_time(data)[:10]}"
    if digest := data["policy"]["digest"]:  # A turn whose start was refused or lost has none.
        yield "Policy", f"{policy} (digest {digest})" if verbose else policy
    if decision := find_ending(data["entries"]).awaited_decision:
        yield "Rule", _format_rule(decision)
    if reply := write_reply(data):
        yield "Reply", f'"{reply}"'
    if verbose:
        for session in data["sessions"]:
            status = _SESSION_STATUSES.get(session["status"], "disconnected")
            name, since = session_name(data, session), format_time_of_day(session["since"])
            user = f", reported by user {session['user']}" if "user" in session else ""
            yield "Session", f"{name}: {status} at the start of the turn, since {since}{user}"
            if name.startswith("#"):
                yield "", "To match this digest to a session id: printf %s ID | b2sum -l 64"


def _format_rule(decision: Entry) -> str:
    rule, clause = decision["rule"], decision["clause"]
    if decision["basis"] != Basis.PUBLISHED:
        return f"{rule} (an assumption: the published policy does not cover this case)"
    return f"{rule} ({f'clause {clause} of' if clause else 'stated in'} the published policy)"


def _format_timeline(record: Event, *, verbose: bool) -> Iterator[Line]:
    data = record["data"]
    entries = data["entries"]
    start = find_start(data)
    yield Line(_ROW.format("TIME (UTC)", "ELAPSED", "EVENT", "DETAILS"), "bold")
    for entry in entries:
        if not verbose and _is_routine(entry):
            continue
        if (row := _build_row(entry, data)) is None:
            yield Line(f"Unknown entry {entry['kind']!r}. Upgrade seatwarden to read it.", "dim")
            continue
        time = entry.get("arrival") or entry.get("at") or entry["deadline"]
        offset = f"{elapsed(start, time) / SECOND:.1f} s"
        text = _ROW.format(format_time_of_day(time), offset, row.label, row.details)
        yield Line(text.rstrip(), row.style, _DETAILS_COLUMN)
        if verbose:
            yield from _format_raw_fields(entry)
    if find_ending(entries).is_engine_timed and any(entry.get("until") for entry in entries):
        yield Line("These timers are the service's. They did not apply at the table.", "dim")
    ignored = sum(entry.get("verdict") == "ignored" for entry in entries)
    if ignored and not verbose:
        yield Line(
            f"{pluralize(ignored, 'ignored event')} hidden. Use --verbose to show all.", "dim"
        )
    if omitted := data["omitted_entries"]:
        yield Line(f"The timeline was too long to keep in full. Entries dropped: {omitted}.", "dim")


def _is_routine(entry: Entry) -> bool:
    """Return whether an entry had no effect, or only repeats the row before it."""
    if entry.get("to") == State.IDLE:
        return bool(entry["trigger"] == "turn.acted")
    return entry.get("to") == State.AUTO_ACTION or entry.get("verdict") == "ignored"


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
            row = _Row(label, _add_allowances(_format_transition(entry), entry), "cyan")
        case "decision":
            label = "Shadow decision" if find_ending(data["entries"]).is_shadow else "Decision"
            row = _Row(label, _add_allowances(_format_action(entry), entry), "bold red")
        case "outage":
            row = _outage_row(entry, data)
        case "cut_off":
            row = _Row("Player cut off", f"the clock stops {describe_stop(entry)}", "magenta")
        case "advice":
            row = _Row("Advice to engine", _format_advice(entry))
        case "uncovered":
            row = _Row("Left to engine", UNCOVERED_REASONS.get(entry["reason"], entry["reason"]))
        case late_reports.DISCONNECT:
            row = _Row("Late disconnect", describe_late_disconnect(entry), "yellow")
        case late_reports.RECONNECT:
            row = _Row("Late reconnect", describe_late_reconnect(entry), "yellow")
    return row


def _outage_row(entry: Entry, data: TurnData) -> _Row:
    if find_ending(data["entries"]).uncovered and entry["until"] is None:  # There was no clock.
        start, end = (format_time_of_day(entry[name]) for name in ("start", "end"))
        return _Row("Outage or handover", f"from {start} to {end}", "magenta")
    details = f"{describe_outage(entry)}, {_format_new_deadline(entry['until'])}"
    return _Row("Clock adjusted", details, "magenta")


def _event_row(entry: Entry, data: TurnData) -> _Row:
    name = entry["type"] or "message"
    label = "Action applied" if name == "turn.acted" else _humanize(name)
    if entry["verdict"] == "refused":
        sender = f" from user {entry['user']}" if "user" in entry else ""
        details = f"{name}{sender} ({entry['code']}): {entry['reason']}"
        return _Row("Refused", details, "yellow")
    if entry["verdict"] == "ignored":
        return _Row("Ignored", name, "dim")
    if name in _GATEWAY_LABELS:
        return _Row(_GATEWAY_LABELS[name], entry["source"])
    # Ids are shown only if they belong to another turn, hand or player.
    payload = entry["payload"]
    ids = {key: payload[key] for key in ("turn_id", "hand_id", "player_id") if key in payload}
    other_ids = [
        f"{key.removesuffix('_id')} {value}" for key, value in ids.items() if value != data[key]
    ]
    fields = {key: value for key, value in payload.items() if key not in ids}
    return _Row(label, ", ".join([*other_ids, *_describe_payload(name, fields)]))


def _describe_payload(event_type: str, payload: Payload) -> Iterator[str]:
    match event_type:
        case "turn.started" if payload:
            yield from _describe_start(payload)
        case "turn.acted":
            yield payload.get("action", "unspecified action")
            if "card" in payload:
                yield payload["card"]
            yield _ACTION_ORIGINS[payload["by"]]
        case "turn.extended":
            yield f"by {payload['seconds']:g} s"
        case "card.chosen":
            yield payload.get("card", "not a card of this discard") or "choice withdrawn"
        case "player.connected" | "player.disconnected":
            yield f"session {payload['session_id']}"
            if payload.get("sole"):
                yield "replaces all other sessions"
            if "reason" in payload:
                yield payload["reason"]
        case _:
            yield from (f"{name} {value}" for name, value in payload.items())


def _describe_start(payload: Payload) -> Iterator[str]:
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


def _format_transition(entry: Entry) -> str:
    if entry["to"] in {State.IDLE, State.AUTO_ACTION}:
        return entry["reason"] or ""
    if (until := entry["until"]) is None:
        return "paused"
    remaining = format_duration(elapsed(entry["at"], until))
    return f"until {format_time_of_day(until)} ({remaining} left)"


def _add_allowances(details: str, entry: Entry) -> str:
    if "budget_left_ms" in entry:
        details += f", grace budget {format_duration(entry['budget_left_ms'] * MILLISECOND)}"
    if "protection_left" in entry:
        details += f", {pluralize(entry['protection_left'], 'all-in protection')} left"
    return details


def _format_advice(entry: Entry) -> str:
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
    summary = f"{_format_action(data)} ({data['rule']})  {_format_response(decision.ending)}"
    notes = [f"policy {data['policy']['name']}", f"decided {format_lateness(data['late_ms'])}"]
    if decision.late_disconnect is not None:
        notes.append(describe_late_disconnect(decision.late_disconnect))
    return _format_list_item(data["deadline"], data, summary, *notes)


def _format_response(ending: Ending) -> str:
    action = format_applied(ending)
    time, unapplied = format_time_of_day(ending.at), "shadow" if ending.is_shadow else "unapplied"
    match ending.how:
        case How.APPLIED:
            return f"applied{action if ending.has_other_card else ''} at {time}"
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
    unapplied = sum(decision.is_unapplied for decision in decisions)
    return f"{pluralize(len(decisions), 'decision')}, {unapplied} unapplied"


def format_moved_deadline(change: Event) -> str:
    """Format the `seat.changed` message for a moved deadline on one line."""
    data = change["data"]
    summary = _format_new_deadline(data["until"])
    return _format_list_item(change["time"], data, summary, f"state {data['to']}")


def summarize_moved_deadlines(changes: list[Event]) -> str:
    """Format the number of moved deadlines and of affected tables."""
    tables = {change["data"]["table_id"] for change in changes}
    return f"{pluralize(len(changes), 'deadline')} moved at {pluralize(len(tables), 'table')}"


def _format_list_item(time: str, data: Payload, summary: str, *notes: str) -> str:
    ids = f"turn {data['turn_id']}, hand {data['hand_id']}, player {data['player_id']}"
    return escape_unprintable(
        f"{time[:10]} {format_time_of_day(time)}  {data['table_id']}/{data['seat']}"
        f"  {summary}  {', '.join([ids, *notes])}"
    )


def _format_action(decision: Entry) -> str:
    card = f" {decision['card']}" if decision.get("card") else ""
    return f"{decision['action']}{card}"


def _format_new_deadline(until: str | None) -> str:
    return f"deadline moved to {format_time_of_day(until)}" if until else "timer paused"


def _humanize(name: str) -> str:
    return name.replace(".", " ").replace("_", " ").capitalize()
