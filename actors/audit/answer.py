"""A one-paragraph explanation of how a turn ended.

Decisions depend on when events reached the broker. Where an event's own timestamp differs, both
times are given, because most complaints concern that gap.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from actors.audit import sessions
from statecharts.base.formatting import escape_unprintable, format_duration, format_time_of_day
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339
from statecharts.policies.rules import Rule

Entry = Mapping[str, Any]
CITED_POLICY = "adda52"
"""The policy whose published clauses, such as `I.ii.B`, the transition table cites."""
_CLAUSE = r"(?:I(?:\.[ivx]+)?(?:\.[A-Z])?|[A-Z]\d+[a-z]?|reading \d+|ours)"
_CITATION = re.compile(rf"{_CLAUSE}(?:, {_CLAUSE})*: ")


_REASONS: Mapping[str, str] = {
    Rule.CHECK_AVAILABLE: "he was away when his time was over, and a check was free",
    Rule.NOTHING_IN_POT: (
        "he was away when his time was over, faced a bet and had no money in the pot"
    ),
    Rule.GRACE_EXPIRED: "the grace was over",
    Rule.TURN_TIMEOUT: "his time was over, and he had not acted",
    Rule.AWAY_BEFORE_TURN: "he was away before his turn began, and this room gives no grace then",
    Rule.NO_GRACE: "he was away when his time was over, and this room gives no grace",
    Rule.CHECK_AFTER_GRACE: "the grace was over, and a check was free",
    Rule.NO_FREE_CHECK: "he was away, and this room takes no free check for one who is",
    Rule.GRACE_USED_UP: (
        "he was away when his time was over, and his disconnection time was used up"
    ),
    Rule.ALL_IN_PROTECTED: "he was away, faced a bet, and had all-in protection left",
    Rule.AWAY_STATUS: "he had said that he was away",
    Rule.BRING_IN_POSTED: "his time was over, and the bring-in was his to post",
    Rule.STOOD_PAT: "his time to draw was over",
    Rule.CHOSEN_CARD: "his time was over, and this card he had chosen",
    Rule.RIGHTMOST_CARD: "his time was over with no card chosen, so the rightmost went",
}
_HELD_AT_END: Mapping[str, str] = {
    Rule.GRACE_EXPIRED: "he was still away when it was held no longer",
    Rule.CHECK_AFTER_GRACE: "he was still away when it was held no longer, and a check was free",
}
"""Reasons for a player who had no grace period but was given time by a storm hold."""
_UNCOVERED: Mapping[str, str] = {
    "format": "the policy does not cover this format of game; the turn was the engine's",
    "kind": "the policy does not cover this kind of turn; the turn was the engine's",
    "variant": "the policy does not cover this variant; the turn was the engine's",
    "failed": "an error of ours kept us from deciding; the turn was the engine's",
}
_DONE = {
    "fold": "Folded",
    "check": "Checked",
    "discard": "Discarded",
    "all_in": "All in for what he had paid",
    "post": "Posted",
    "stand_pat": "Stood pat",
}


SKEW_TOLERANCE = 100 * MILLISECOND


class _PresenceChange(NamedTuple):
    """A connect or disconnect. Without an entry, the status at the start of the turn."""

    connected: bool
    entry: Entry | None


def explain_outcome(data: Mapping[str, Any]) -> str:
    """Explain the outcome of a turn, given the `data` of its audit record."""
    entries = data["entries"]
    index = next((n for n, one in enumerate(entries) if one["kind"] == "decision"), None)
    hold = _hold(entries if index is None else entries[:index])
    if index is None:
        text = [_undecided(data), *_held(hold)]
    else:
        decision = entries[index]
        changes = [*_presence_changes(entries[:index])]
        later = [*_presence_changes(entries[index + 1 :], decision["connected"])]
        text = [
            _decided(decision, hold),
            *_held(hold),
            *_presence(data, decision, changes, later),
            *_lateness(decision),
            *_ending(data, decision, entries[index + 1 :]),
        ]
    moved = [one for one in entries if one["kind"] == "outage" and one["until"]]
    if moved:
        until = format_time_of_day(moved[-1]["until"])
        text.append(f"An interruption had moved his deadline to {until}, which gave him more time.")
    return " ".join(text)


def _decided(decision: Entry, hold: Entry | None) -> str:
    card = f" {escape_unprintable(decision['card'])}" if "card" in decision else ""
    done = _DONE.get(decision["action"], decision["action"])
    rule = decision["rule"]
    why = _REASONS.get(rule, f"by the rule {rule}")
    if hold is not None and hold["from"] != hold["to"]:
        why = _HELD_AT_END.get(rule, why)
    return f"{done}{card} at {format_time_of_day(decision['deadline'])}: {why}."


def _hold(entries: list[Entry]) -> Entry | None:
    """Return the change by which a storm held the decision, if one did."""
    return next((one for one in entries if one["kind"] == "transition" and _is_hold(one["transition_id"])), None)


def _is_hold(line: str) -> bool:
    return line.partition(":")[0] in {"storm-hold-in-grace", "storm-hold-at-turn-end"}


def _held(hold: Entry | None) -> Iterator[str]:
    if hold is None or not hold["until"]:
        return
    over = "The grace itself" if hold["from"] == hold["to"] else "His time"
    more = format_duration(from_rfc3339(hold["until"]) - from_rfc3339(hold["at"]))
    yield (
        f"{over} was over at {format_time_of_day(hold['at'])}; many players had been lost at once (a storm), so"
        f" the decision was held for {more} more, until {format_time_of_day(hold['until'])}."
    )


def _presence(
    data: Mapping[str, Any],
    decision: Entry,
    changes: list[_PresenceChange],
    later: list[_PresenceChange],
) -> Iterator[str]:
    last = changes[-1] if changes else None
    if decision["connected"]:
        if last is None or last.entry is None or not last.connected:
            text = f"For us he was connected{_by_another(data, decision)}"
        else:
            text = f"For us he was back since {format_time_of_day(last.entry['arrival'])}{_event_time(last.entry)}"
        lost = later[0].entry if later else None
        if lost is None:
            yield f"{text}."
        else:
            after = _after(lost, decision)
            yield f"{text}; the word that he was lost came {after}{_event_time(lost)}."
        return
    text = f"He had been away {_since(data, last)}"
    back = later[0].entry if later else None
    if back is None:
        yield f"{text}; no word of a return came before this was written."
        return
    yield f"{text}, and came back, for us, at {format_time_of_day(back['arrival'])}, {_after(back, decision)}."
    if from_rfc3339(back["time"]) <= from_rfc3339(decision["deadline"]):
        yield (
            f"The gateway stamped that word {format_time_of_day(back['time'])}, before the deadline;"
            " what counts is when it reached the broker."
        )


def _by_another(data: Mapping[str, Any], decision: Entry) -> str:
    """Name the sessions that kept the player connected after another one closed."""
    entries = data["entries"]
    index = entries.index(decision)
    known = sessions.after(data, entries[:index])
    live = [digest for digest, one in known.items() if one.is_live]
    lost = next(sessions.losses(data, reversed(entries[:index])), None)
    if lost is not None:
        named = escape_unprintable(lost["payload"]["session_id"])
        when = f"{format_time_of_day(lost['arrival'])}{_event_time(lost)}"
        text = f": the word that his session {named} was lost came at {when}"
    else:
        dead = [one for one in sessions.at_start(data).values() if one.is_live is False]
        latest = max(dead, key=lambda one: one.since, default=None)
        if latest is None or all(known[one].since > latest.since for one in live):
            return ""  # none was lost, or he has come back since
        text = (
            f": his {latest} was lost at {format_time_of_day(latest.since)}, before his turn began"
        )
    if not live:
        return f"{text}, but another connection of his was open"
    later = sessions.after(data, entries)
    never = all(later[digest].is_live for digest in live)
    ones = sessions.listed(known[digest] for digest in live)
    others = "another connection" if len(live) == 1 else f"{len(live)} other connections"
    closed = "never reported closed" if never else "reported closed only later"
    return f"{text}, but {others} of his ({ones}) {'was' if len(live) == 1 else 'were'} {closed}"


def _since(data: Mapping[str, Any], last: _PresenceChange | None) -> str:
    if last is not None and last.entry is not None and not last.connected:
        entry = last.entry
        late = from_rfc3339(entry["arrival"]) - from_rfc3339(entry["time"])
        if late < -SKEW_TOLERANCE:
            heard = "its clock is ahead of ours"
        else:
            is_later = late >= MILLISECOND
            heard = (
                f"we heard it {format_duration(late)} later" if is_later else "we heard it at once"
            )
        return f"since {format_time_of_day(entry['time'])} (the gateway's stamp; {heard})"
    ends = [one["since"] for one in data["sessions"] if one["status"] != "gone"]
    if ends:
        return f"since {format_time_of_day(max(ends))}, before his turn began"
    return "since before his turn began, as the engine said"


def _lateness(decision: Entry) -> Iterator[str]:
    late = decision["late_ms"]
    when = f"{format_duration(late * MILLISECOND)} after" if late else "within a millisecond of"
    yield f"We made the decision {when} its deadline."


def _ending(data: Mapping[str, Any], decision: Entry, entries: list[Entry]) -> Iterator[str]:
    closing = next((pair for pair in pairwise(entries) if pair[1].get("to") == "idle"), None)
    if closing is None:
        return
    cause, change = closing
    when = format_time_of_day(change["at"])
    if cause.get("type") != "turn.acted":
        yield f"The turn was over at {when}: {_why(change, data)}."
        return
    by, action = cause["payload"].get("by"), cause["payload"].get("action")
    what = f" ({escape_unprintable(action)})" if action else ""
    if by == "decision":
        yield f"The engine has played it{what}: it said so at {when}."
    elif by == "engine":
        yield f"The engine has closed the turn by itself{what}: it said so at {when}."
    else:
        after = _after(cause, decision)
        yield f"The engine closed the turn with his own action{what}: its word came {after}."


def _undecided(data: Mapping[str, Any]) -> str:
    entries = data["entries"]
    nothing = "Nothing was decided for him:"
    uncovered = next((one for one in entries if one["kind"] == "uncovered"), None)
    if uncovered is not None:
        return f"{nothing} {_UNCOVERED.get(uncovered['reason'], uncovered['reason'])}."
    change = next((one for one in reversed(entries) if one["kind"] == "transition"), None)
    if change is None:
        return f"{nothing} the policy does not cover this turn, as was told before in this hand."
    when = format_time_of_day(change["at"])
    acted = next(
        (one for one in entries if one.get("type") == "turn.acted" and one["verdict"] == "applied"),
        None,
    )
    if change["trigger"] != "turn.acted" or acted is None:
        return f"{nothing} at {when}, {_why(change, data)}."
    by, action = acted["payload"].get("by"), acted["payload"].get("action")
    what = f" ({escape_unprintable(action)})" if action else ""
    if by == "engine":
        return f"{nothing} the engine has closed the turn by itself{what}, at {when}."
    if by == "decision":
        return (
            f"{nothing} the engine says that it has played a decision{what}, but there was none; it"
            f" closed the turn at {when}."
        )
    return f"{nothing} he acted in time{what}, at {when}."


def _why(change: Entry, data: Mapping[str, Any]) -> str:
    return reason(change["reason"] or change["transition_id"], data["policy"]["name"])


def _presence_changes(
    entries: list[Entry], connected: bool | None = None
) -> Iterator[_PresenceChange]:
    """Yield the initial status, unless `connected` gives it, and every change."""
    for entry in entries:
        now = entry.get("connected")
        if now is None or entry["kind"] == "decision":
            continue
        if connected is None and entry["kind"] == "transition":
            yield _PresenceChange(now, None)
            connected = now
        elif entry["kind"] == "event" and now != connected:
            yield _PresenceChange(now, entry)
            connected = now


def _event_time(entry: Entry) -> str:
    """Format the event time if it differs noticeably from the arrival time."""
    late = from_rfc3339(entry["arrival"]) - from_rfc3339(entry["time"])
    return (
        ""
        if abs(late) < SECOND // 100
        else f" (the gateway's stamp: {format_time_of_day(entry['time'])})"
    )


def _after(entry: Entry, decision: Entry) -> str:
    after = from_rfc3339(entry["arrival"]) - from_rfc3339(decision["deadline"])
    span = "less than 1 ms" if 0 <= after < MILLISECOND else format_duration(after)
    return f"{span} after the deadline"


def has_text(policy: str) -> bool:
    """Return whether the transition table's citations apply to a policy."""
    return policy == CITED_POLICY


def reason(why: str, policy: str) -> str:
    """Return a transition's reason, without its citation unless that applies to `policy`."""
    if has_text(policy):
        return why
    cited = _CITATION.match(why)
    return why[cited.end() :] if cited else why
