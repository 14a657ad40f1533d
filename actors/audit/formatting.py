"""Text rendering of turn histories, decisions and moved deadlines.

The text contains untrusted ids and must not be interpreted as markup.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from actors.audit import sessions
from actors.audit.answer import explain_outcome, has_text, reason
from actors.audit.stream import Decision, Event
from statecharts.base.formatting import (
    escape_unprintable,
    format_duration,
    format_lateness,
    format_time_of_day,
)
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339

Record = Mapping[str, Any]
Entry = Mapping[str, Any]
Facts = Mapping[str, Any]
INDENT = " " * 11
_OUTCOMES = {
    "decision": "played",
    "player": "not played: the engine closed the turn with his own action",
    "engine": "not played: the engine closed the turn by itself",
}


class Line(NamedTuple):
    """A line of text and the style (of `rich`) in which it is shown."""

    text: str
    style: str = ""


def explained(record: Record) -> dict[str, Any]:
    """Return the answer beside the record itself, as JSON types."""
    return {"answer": explain_outcome(record["data"]), "timeline": record}


def format_turn(record: Record) -> Iterator[Line]:
    """Yield a turn's heading, timeline and summary."""
    data = record["data"]
    entries = data["entries"]
    start = _start(entries, record["time"])
    yield Line(
        f"Turn {escape_unprintable(data['turn_id'])} of hand {escape_unprintable(data['hand_id'])}, "
        f"table {escape_unprintable(data['table_id'])}, seat {data['seat']}, "
        f"player {escape_unprintable(data['player_id'])}",
        "bold",
    )
    policy = data["policy"]
    yield Line(
        f"{record['time'][:10]}, all times in UTC; "
        f"policy {escape_unprintable(policy['name'])} ({escape_unprintable(policy['digest'])})"
    )
    yield from _sessions(data)
    yield Line("")
    is_decided = False
    for index, entry in enumerate(entries):
        after = entries[index + 1] if index + 1 < len(entries) else {}
        render: Renderer = _RENDERERS.get(entry["kind"], _unknown)
        yield from render(entry, _Context(start, data, after, is_decided))
        is_decided = is_decided or entry["kind"] == "decision"
    if data["omitted_entries"]:
        yield Line(
            f"{INDENT}({data['omitted_entries']} more entries of the middle were counted and not kept)",
            "dim",
        )
    yield Line("")
    yield Line(explain_outcome(data), "bold")


class _Context(NamedTuple):
    """The turn that an entry belongs to, and the entry's position in it."""

    start: int
    data: Mapping[str, Any]
    after: Entry
    is_decided: bool

    def when(self, stamp: str) -> str:
        """Format a timestamp as seconds since the start of the turn."""
        return f"{(from_rfc3339(stamp) - self.start) / SECOND:+9.3f}  "


def _start(entries: list[Entry], closed: str) -> int:
    """Return the instant from which the turn's time counts, or the first that is known."""
    first = next((one for one in entries if one["kind"] == "event"), None)
    if first is None:
        return from_rfc3339(closed)
    return from_rfc3339(first["effective_time" if first["type"] == "turn.started" else "arrival"])


def _sessions(data: Mapping[str, Any]) -> Iterator[Line]:
    """List the sessions known at the start of the turn."""
    known = sessions.at_start(data)
    for one in data["sessions"]:
        session = known[one["session"]]
        status = {"live": "live", "gone": "forgotten"}.get(one["status"], "dead")
        yield Line(
            f"known when the turn began: {session}, {status} since {format_time_of_day(session.since)}"
        )
    if any(session.name.startswith("#") for session in known.values()):
        yield Line(f"({sessions.HOW})", "dim")


def _input(entry: Entry, context: _Context) -> Iterator[Line]:
    words = _PHRASES.get(entry["type"], _generic)(entry["payload"], context)
    style = {"applied": "", "ignored": "dim"}.get(entry["verdict"], "yellow")
    name = entry["type"] or "a message that we could not take"
    yield Line(f"{context.when(entry['arrival'])}{name}{f': {words}' if words else ''}", style)
    ours = entry["processed_at"]
    stamps = [
        f"{escape_unprintable(entry['source'])} said it {format_time_of_day(entry['time']) if entry['time'] else '?'}",
        f"broker {format_time_of_day(entry['arrival'])}",
        f"ours {format_time_of_day(ours)}" if ours else "ours: in virtual time",
    ]
    yield Line(f"{INDENT}{', '.join(stamps)}; {_verdict(entry, context)}", "dim")


def _verdict(entry: Entry, context: _Context) -> str:
    verdict, why = entry["verdict"], _why(entry, context)
    code = f" ({entry['code']})" if "code" in entry else ""
    if verdict == "applied" and context.after.get("transition_id") == entry["transition_id"]:
        why = None  # the change tells it
    elif verdict == "applied" and context.is_decided:
        why = "noted, but the decision is final"
    about = f", event {escape_unprintable(entry['id'])}"
    return f"{verdict}{code}{f': {escape_unprintable(why)}' if why else ''}{about}"


def _why(entry: Entry, context: _Context) -> str | None:
    why: str | None = entry["reason"]
    return why and reason(why, context.data["policy"]["name"])


def _change(entry: Entry, context: _Context) -> Iterator[Line]:
    until = entry["until"]
    lasts = ""
    if until:
        span = format_duration(from_rfc3339(until) - from_rfc3339(entry["at"]))
        lasts = f", until {format_time_of_day(until)} ({span})"
    source, target = (entry[name].replace("_", " ") for name in ("from", "to"))
    stays = source == target
    if stays and not until:
        lasts = ", and its time stands still"
    change = source if stays else f"{source} -> {target}"
    yield Line(f"{context.when(entry['at'])}{change}{lasts}", "cyan")
    late = f"; noticed {format_lateness(entry['late_ms'])}" if "late_ms" in entry else ""
    why = escape_unprintable(_why(entry, context) or entry["transition_id"])
    yield Line(
        f"{INDENT}{format_time_of_day(entry['at'])}, by {entry['trigger']}{late}: {why}", "dim"
    )
    yield from _left(entry)


def _left(entry: Entry) -> Iterator[Line]:
    if (left := entry.get("budget_left_ms")) is not None:
        yield Line(
            f"{INDENT}{format_duration(left * MILLISECOND)} of his disconnection time is left",
            "dim",
        )
    if (left := entry.get("protection_left")) is not None:
        yield Line(f"{INDENT}all-in protection is left {left} times", "dim")


def _advice(entry: Entry, context: _Context) -> Iterator[Line]:
    advice = {"sit_out": "have him sit out", "vacate": "give his seat to others"}
    when = " at the hand's end" if entry["when"] == "hand_end" else ""
    yield Line(
        f"{context.when(entry['at'])}advice to the backend: "
        f"{advice.get(entry['advice'], entry['advice'])}{when}"
    )
    yield Line(
        f"{INDENT}after {entry['decisions']} decisions without him, in {entry['hands']} hands",
        "dim",
    )


def _decision(entry: Entry, context: _Context) -> Iterator[Line]:
    card = f" {escape_unprintable(entry['card'])}" if "card" in entry else ""
    yield Line(f"{context.when(entry['deadline'])}DECISION: {entry['action']}{card}", "bold red")
    point = entry["clause"]
    policy = context.data["policy"]["name"]
    if not has_text(policy):
        basis = f"of the policy {escape_unprintable(policy)}"
    elif entry["basis"] == "text":
        basis = f"point {point} of the policy"
    elif point == "assumption":
        basis = "our reading of what the policy leaves open"
    else:
        basis = f"our reading of point {point} of the policy"
    late = format_lateness(entry["late_ms"])
    yield Line(
        f"{INDENT}rule {entry['rule']}, {basis}; due {format_time_of_day(entry['deadline'])}, made {late}"
    )
    yield Line(f'{INDENT}"{entry["player_message"]}"', "italic")
    yield from _left(entry)


def _interruption(entry: Entry, context: _Context) -> Iterator[Line]:
    span = "within a time in which nothing could be heard"
    if entry["start"]:
        span = f"nothing could be heard from {format_time_of_day(entry['start'])} to {format_time_of_day(entry['end'])}"
    until = (
        f"; the deadline moves to {format_time_of_day(entry['until'])}" if entry["until"] else ""
    )
    yield Line(f"{context.when(entry['at'])}interruption: {span}{until}", "magenta")


def _uncovered(entry: Entry, context: _Context) -> Iterator[Line]:
    yield Line(f"{context.when(entry['at'])}turn.uncovered ({entry['reason']}): nothing is decided")


def _unknown(entry: Entry, _context: _Context) -> Iterator[Line]:
    yield Line(f"{INDENT}{escape_unprintable(entry['kind'])}: of a newer version than this program")


Renderer = Callable[[Entry, _Context], Iterator[Line]]

_RENDERERS: Mapping[str, Renderer] = {
    "event": _input,
    "transition": _change,
    "decision": _decision,
    "outage": _interruption,
    "advice": _advice,
    "uncovered": _uncovered,
}


def _started(facts: Facts, context: _Context) -> str:
    if facts["turn_id"] != context.data["turn_id"]:
        return f"another turn, {escape_unprintable(facts['turn_id'])} of hand {escape_unprintable(facts['hand_id'])}"
    if "turn_seconds" not in facts:
        return "this turn, told again"
    parts = [f"{facts['turn_seconds']:g} s to act", f"{facts['format']} game", facts["kind"]]
    parts += [f"{name} {facts[name]}" for name in ("variant", "street", "policy") if name in facts]
    if "to_call" in facts:
        pots = " + ".join(map(str, facts["pots"]))
        own = facts.get("contributed_voluntarily")
        parts += [
            f"{facts['to_call']} to call",
            f"{facts['contributed']} of his in the pot",
            *([] if own is None else [f"{own} of it voluntarily"]),
            f"pots {pots}",
            f"big blind {facts['big_blind']}",
        ]
    if "protection_left" in facts:
        parts.append(f"all-in protection left {facts['protection_left']} times, says the engine")
    if facts.get("time_bank_seconds"):
        parts.append(f"time bank {facts['time_bank_seconds']:g} s")
    if "chosen" in facts:
        parts.append(f"chosen {facts['chosen']}")
    if "connected" in facts:
        parts.append(
            "connected, says the engine" if facts["connected"] else "away, says the engine"
        )
    return escape_unprintable(", ".join(parts))


def _acted(facts: Facts, context: _Context) -> str:
    action = f": {facts['action']}" if "action" in facts else ""
    return escape_unprintable(
        f"{_named(facts, context)} is closed{action}, by {facts.get('by', 'player')}"
    )


def _named(facts: Facts, context: _Context) -> str:
    own = facts["turn_id"] == context.data["turn_id"]
    return "the turn" if own else f"turn {facts['turn_id']}"


def _cancelled(facts: Facts, context: _Context) -> str:
    return escape_unprintable(f"{_named(facts, context)} is called off")


def _extended(facts: Facts, context: _Context) -> str:
    return escape_unprintable(f"{_named(facts, context)} lasts {facts['seconds']:g} s longer")


def _chosen(facts: Facts, _context: _Context) -> str:
    if "card" not in facts:
        return "a choice that is none of this discard"
    return (
        "the choice is withdrawn"
        if facts["card"] is None
        else escape_unprintable(f"he chose {facts['card']}")
    )


def _session(facts: Facts, context: _Context) -> str:
    parts = [f"session {facts['session_id']}"]
    if facts["player_id"] != context.data["player_id"]:
        parts.append(f"of another player, {facts['player_id']}")
    if facts.get("sole"):
        parts.append("all his others are dead")
    if "reason" in facts:
        parts.append(facts["reason"])
    return escape_unprintable(", ".join(parts))


def _generic(facts: Facts, _context: _Context) -> str:
    return escape_unprintable(", ".join(f"{name} {value}" for name, value in facts.items()))


def _template(name: str, text: str) -> Callable[[Facts, _Context], str]:
    return lambda facts, _: escape_unprintable(text.format(facts.get(name, "?")))


_PHRASES: Mapping[str, Callable[[Facts, _Context], str]] = {
    "turn.started": _started,
    "turn.acted": _acted,
    "turn.cancelled": _cancelled,
    "turn.extended": _extended,
    "card.chosen": _chosen,
    "player.connected": _session,
    "player.disconnected": _session,
    "player.away": _template("player_id", "player {} says that he is away"),
    "player.back": _template("player_id", "player {} says that he is back"),
    "seat.vacated": _template("player_id", "player {} has left the seat"),
    "hand.ended": _template("hand_id", "hand {} is over"),
    "table.closed": lambda _facts, _context: "the table is closed",
    "table.paused": lambda _facts, _context: "the table's clocks stand still",
    "table.resumed": lambda _facts, _context: "the table's clocks go on",
    "protection.reset": lambda facts, _context: escape_unprintable(
        f"the all-in protection of {facts.get('player_id', 'everybody at the table')} is whole"
    ),
    "gateway.reset": _template("gateway", "all older sessions of {} are dead"),
}


def format_decision(decision: Decision) -> str:
    """Format a decision and its outcome on one line."""
    data = decision.event["data"]
    card = f" {data['card']}" if data.get("card") else ""
    deadline = data["deadline"]
    return escape_unprintable(
        f"{deadline[:10]} {format_time_of_day(deadline)}  {data['table_id']}/{data['seat']}"
        f"  {data['action']}{card}  {data['rule']}"
        f"  turn {data['turn_id']} of hand {data['hand_id']}, player {data['player_id']},"
        f" policy {data['policy']['name']}; made {format_lateness(data['late_ms'])}; {_outcome(decision)}"
    )


def _outcome(decision: Decision) -> str:
    if decision.ending is None:
        return "no word that it was played"
    by, when = decision.ending.by, format_time_of_day(decision.ending.at)
    if decision.is_acknowledged:
        return f"{_OUTCOMES[by]}, said at {when}"
    return f"no word that it was played; the turn closed at {when} by {by}"


def summarize_decisions(decisions: list[Decision]) -> str:
    """Format the number of decisions, and how many no engine has reported on."""
    pending = sum(not decision.is_acknowledged for decision in decisions)
    total = _count(len(decisions), "decision")
    return f"{total}, of which {pending} without a word of the engine on what became of it"


def format_moved_deadline(change: Event) -> str:
    """Format a moved deadline on one line."""
    data = change["data"]
    until = (
        f"moved to {format_time_of_day(data['until'])}"
        if data["until"]
        else "its time stands still"
    )
    return escape_unprintable(
        f"{change['time'][:10]} {format_time_of_day(change['time'])}  {data['table_id']}/{data['seat']}"
        f"  {data['to'].replace('_', ' ')}  turn {data['turn_id']} of hand {data['hand_id']},"
        f" player {data['player_id']}: {until}"
    )


def summarize_moved_deadlines(changes: list[Event]) -> str:
    """Format the number of moved deadlines and of affected tables."""
    tables = {change["data"]["table_id"] for change in changes}
    return f"{_count(len(changes), 'deadline')} moved, at {_count(len(tables), 'table')}"


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
