"""The facts that queries and reports need, derived from an audit record alone.

The module `ending` defines the terms *at the table*, *closing*, *shadow turn* and *left to the
engine*. *Extra time* is the time after the end of the turn that a player used because they had
disconnected or reconnected. An impaired turn has *free time* instead, for which the player is not
responsible. Free time is all the time used beyond the turn timer and its extensions, so it also
includes the time bank and the cut-off stop.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple, cast

from actors.contract.audit import Entry, EventEntry, Facts, LateDisconnectEntry, TurnData
from actors.explain.ending import REPLACED, Ending, How, find_ending
from actors.explain.entries import (
    find_decision,
    find_opening,
    publisher_time,
    select_events,
    select_transitions,
)
from actors.timeline.timeline import (
    ALREADY_CHOSEN,
    ALREADY_PAUSED,
    CHOICE_NOT_COUNTED,
    LEFT_TO_ENGINE,
)
from statecharts.admission import Admission
from statecharts.base.formatting import process_name
from statecharts.base.states import GRACE_STATES, OPEN_STATES, State, Trigger
from statecharts.base.time import MILLISECOND, from_rfc3339, from_seconds
from statecharts.messages.errors import RefusalCode
from statecharts.model.presence import Presence
from statecharts.policies.rules import Action, Rule

Event = Mapping[str, Any]
"""An output, or a record of any type, as JSON types."""
HIDDEN_CARD = "[hidden until the hand ends]"
HIDDEN_OTHER_CARD = "[another card, hidden until the hand ends]"
"""Stands for a discarded card that is not the decision's."""
_ADJUSTMENTS = (
    LEFT_TO_ENGINE,
    ALREADY_PAUSED,
    # The next three ids are for events that arrived before the service left the turn to the engine.
    Admission.PAUSE_RECORDED.id,
    Admission.EXTENDED.id,
    Admission.CARD_CHOSEN.id,
)


class Decision(NamedTuple):
    """A published decision and its outcome."""

    event: Event
    ending: Ending
    late_disconnect: LateDisconnectEntry | None = None
    """A disconnect that was reported only after the decision."""
    is_played_again: bool = False
    """Whether the decision was a fold that did not stand."""

    @property
    def is_unapplied(self) -> bool:
        """Whether the engine should have responded with an action, and has reported none."""
        return not (self.ending.is_action or self.ending.is_shadow)


class LateChoice(NamedTuple):
    """A disconnected player's card choice, made after the discard timer had started.

    Under some policies such a choice does not count (clause D6b of the default policy).
    """

    time: str
    is_hidden: bool
    """Whether the chosen card is hidden, because the hand has not ended.

    An explanation must then not state whether that card was discarded, or a reader could confirm a
    guess about the player's cards.
    """
    is_discarded: bool
    """Whether the chosen card is known to have been discarded, even though the choice was late."""

    @property
    def verdict(self) -> str:
        """The phrase that describes this choice in an explanation, unless `is_discarded`."""
        return "came after the timer had started" if self.is_hidden else "did not count"


class BankCharge(NamedTuple):
    """What a turn took from the player's time bank. Durations are in microseconds."""

    used: int
    bank: int | None
    """The time bank at the turn's start, unless the record lacks that start."""

    @property
    def is_used_up(self) -> bool:
        """Whether nothing was left of the time bank. A charge is rounded down to milliseconds."""
        return self.bank is not None and self.bank - self.used < MILLISECOND


def elapsed(start: str, end: str) -> int:
    """Return the microseconds between two RFC 3339 timestamps."""
    return from_rfc3339(end) - from_rfc3339(start)


def get_facts(data: TurnData) -> Facts:
    """Return the totals of a turn that was decided or closed.

    Raises:
        ValueError: If it has none, which means that the record is malformed.
    """
    if data["facts"] is None:
        raise ValueError("the turn has no facts")
    return data["facts"]


def find_start(data: TurnData) -> str:
    """Return when a turn started at the table.

    If the start was reported late, this is earlier than `started_at`, when the turn's clock
    started.
    """
    if opening := find_opening(data["entries"]):
        return min(data["started_at"], publisher_time(opening))
    return data["started_at"]


def find_time(data: TurnData) -> str:
    """Return when the last thing in a timeline happened: its closing, its decision or its start.

    The record's own `time` is when the service learned of that event, which after an outage can be
    much later.
    """
    ending = find_ending(data["entries"])
    start = find_start(data)
    if ending.at:
        return max(start, ending.at)
    if ending.decision:
        return max(start, ending.decision["deadline"])
    return start


def find_earlier_disconnect(data: TurnData, ending: Ending) -> str | None:
    """Return the date of the disconnect, if the player was disconnected when the turn ended."""
    facts = data["facts"]
    if not facts or facts["presence"] == Presence.CONNECTED or not facts["disconnected_at"]:
        return None
    # `facts` cover the time until the closing's report arrived, so they can include a disconnect
    # that happened after the turn had ended at the table.
    if ending.precedes(facts["disconnected_at"]):
        return None
    return facts["disconnected_at"]


def is_outdated(data: TurnData) -> bool:
    """Return whether a turn was decided only because an extension or a pause was delayed."""
    admissions = (event.get("transition_id") for event in select_events(data["entries"]))
    return Admission.MISSED_BY_DECISION.id in admissions


def find_late_choice(data: TurnData, ending: Ending) -> LateChoice | None:
    """Return the player's last card choice, if the decision ignored it as too late.

    Return None if the engine reported a different action or card than the decision's.
    """
    decision = ending.awaited_decision
    is_overruled = ending.has_other_card or (ending.is_action and ending.how is not How.APPLIED)
    if decision is None or is_overruled:
        return None
    for event in select_events(data["entries"]):
        if event["transition_id"] != CHOICE_NOT_COUNTED:
            continue
        card = event["payload"].get("card", "")
        if card is None and decision["rule"] == Rule.RIGHTMOST_CARD:
            # The player withdrew their choice, which would also have led to the rightmost card.
            return None
        is_hidden = card == HIDDEN_CARD
        is_discarded = not is_hidden and card == decision.get("card")
        return LateChoice(event["effective_time"], is_hidden, is_discarded)
    return None


def find_unmatched_choice(data: TurnData) -> EventEntry | None:
    """Return the last card choice before a decision, if the player did not hold its card.

    Usually the backend has spelt the card differently in the choice and in the discard.
    """
    entries = data["entries"]
    decision = find_decision(entries)
    if decision is None or decision["action"] != Action.DISCARD or data["omitted_entries"]:
        return None  # A later choice may be among the omitted entries.
    events = select_events(entries[: entries.index(decision)])
    choices = [event for event in events if _is_choice_for_turn(event)]
    if not choices:
        return None

    choice = choices[-1]
    # A choice's card is recorded only if the player holds it.
    if choice["verdict"] == "refused" or "card" not in choice["payload"]:
        return choice
    # While the cards are hidden, only the rule shows that a choice in advance had no effect.
    is_hidden = choice["payload"]["card"] == HIDDEN_CARD
    is_in_advance = choice["transition_id"] == ALREADY_CHOSEN
    if is_hidden and is_in_advance and decision["rule"] == Rule.RIGHTMOST_CARD:
        return choice
    return None


def _is_choice_for_turn(event: EventEntry) -> bool:
    if event["type"] != Trigger.CARD_CHOSEN:
        return False
    is_accepted = event["transition_id"] in (ALREADY_CHOSEN, Admission.CARD_CHOSEN.id)
    return is_accepted or event.get("code") == RefusalCode.UNKNOWN_CARD


def find_bank_charge(data: TurnData, ending: Ending) -> BankCharge | None:
    """Return the charge to the time bank, if there was one and the turn's action stood."""
    if not ending.is_action or ending.is_shadow or ending.uncovered or "replay" in data:
        return None
    # Read only the closing's figure, because the closing may have refunded the decision's.
    closings = (entry for entry in select_transitions(data["entries"]) if entry["to"] == State.IDLE)
    closing = next(closings, None)
    if closing is None or not closing.get("time_bank_used_ms"):
        return None
    bank = None
    if opening := find_opening(data["entries"]):
        bank = from_seconds(opening["payload"]["time_bank_seconds"])
    return BankCharge(closing["time_bank_used_ms"] * MILLISECOND, bank)


def is_waived(data: TurnData, ending: Ending) -> bool:
    """Return whether the way in which a turn closed made it free, as in `actions.close_turn`."""
    return is_outdated(data) or ending.by in ("fallback", Trigger.TURN_CANCELLED)


def count_extra_ms(data: TurnData, ending: Ending) -> int:
    """Return the extra time for which the report holds the player responsible."""
    facts = data.get("facts")
    if ending.is_shadow or is_waived(data, ending) or not facts:
        return 0
    if ending.is_before_decision:
        transitions = select_transitions(data["entries"])
        grants = (entry for entry in transitions if entry["to"] in GRACE_STATES)
        if all(ending.precedes(entry["at"]) for entry in grants):
            return 0
    return _subtract_unused(int(facts["extra_time_ms"]), ending)


def count_free_ms(data: TurnData, ending: Ending) -> int:
    """Return the uncharged time that an impaired turn gave the player.

    The report uses this figure to find players who cause failures on purpose. So the time is
    counted even if the turn ended with a fallback, because a player who can stall a backend can
    also cause a fallback. Such a player can also delay an extension, so a turn whose decision
    missed an extension or a pause (`is_outdated`) is counted like an impaired turn.
    """
    facts = data.get("facts")
    if ending.is_shadow or not facts:
        return 0
    free_ms = facts["free_time_ms"]
    if is_outdated(data):
        free_ms += facts["extra_time_ms"]
    return _subtract_unused(int(free_ms), ending)


def _subtract_unused(total_ms: int, ending: Ending) -> int:
    """Subtract from a total the time between the closing at the table and a later decision.

    The service counts up to its decision if the report of the closing is late.
    """
    if ending.decision and ending.is_before_decision:
        unused = elapsed(ending.at, ending.decision["deadline"])
        return max(0, total_ms - unused // MILLISECOND)
    return total_ms


def was_paused(entries: list[Entry]) -> bool:
    """Return whether a turn's record shows that a pause of the table stopped its clock."""
    transitions = select_transitions(entries)
    return any(entry["to"] in OPEN_STATES and entry["until"] is None for entry in transitions)


def select_adjustments(data: TurnData, ending: Ending) -> list[EventEntry]:
    """Return the pauses, resumes, extensions and choices in a turn that was left to the engine."""
    if not ending.uncovered:
        return []
    adjustments = [
        event
        for event in select_events(data["entries"])
        if event["transition_id"] in _ADJUSTMENTS and not ending.precedes(event["effective_time"])
    ]
    return sorted(adjustments, key=lambda event: event["effective_time"])


def is_foreign(event: EventEntry, data: TurnData) -> bool:
    """Return whether an event is from another process than the engine that started the turn.

    The engine does not receive such an event. It sees only the event's effect on the service's
    deadlines and decision.
    """
    opening = find_opening(data["entries"])
    return opening is not None and event["source"] != opening["source"]


def has_no_session(data: TurnData) -> bool:
    """Return whether no gateway had reported a session for the player by the end of a record."""
    # "gone" marks a session from before the player last left the seat.
    if any(session["status"] != "gone" for session in data["sessions"]):
        return False
    facts = data["facts"]
    if facts and (facts.get("reconnects") or facts.get("disconnected_at")):
        return False

    payloads = (event["payload"] for event in select_events(data["entries"]))
    reported = (payload.get("player_id") for payload in payloads if "session_id" in payload)
    return data["player_id"] not in reported


# -- The archive's derived columns


def extract_facts(event: Event) -> dict[str, Any]:
    """Return the derived columns for a timeline, decision, late report or state change.

    A malformed record raises `LookupError`, `TypeError` or `ValueError`.
    """
    data = event["data"]
    # Treat a record that is not a timeline as a timeline without entries.
    turn = cast("TurnData", {"entries": [], **data})
    ending = find_ending(turn["entries"])
    # A `decision.made` or a comparison has the decision's fields itself.
    decision: Event = ending.decision or data
    choice = {} if ending.is_before_decision else decision

    columns = {
        "started_at": None,
        "entry_count": len(turn["entries"]) + turn.get("omitted_entries", 0),
        "decided_at": None,
        "ended_by": ending.by,
        "shadow": int(ending.is_shadow),
        "uncovered": ending.uncovered,
        "rule": choice.get("rule"),
        "action": choice.get("action"),
        "gateway": None,
        **_count_benefits(turn, ending),
        "missed": data.get("missed"),
    }
    if "started_at" in data:
        columns["started_at"] = from_rfc3339(data["started_at"])
    if "deadline" in decision:
        columns["decided_at"] = from_rfc3339(decision["deadline"])
    if "gateway" in data:
        columns["gateway"] = process_name(data["gateway"])
    return columns


def _count_benefits(data: TurnData, ending: Ending) -> dict[str, int]:
    """Return the columns for a turn's disconnects, and for what the player gained by them."""
    decision = None if ending.is_before_decision else ending.decision
    extra_ms = count_extra_ms(data, ending)
    disconnects = 0
    is_back = decision is None and ending.how is How.PLAYER
    is_protected = False
    is_free_protection = False

    # The report judges the policy, which had no part in a turn that was left to the engine.
    facts = data.get("facts")
    if facts and not ending.uncovered:
        # Count disconnects only if the player ended the turn disconnected, or has reconnected.
        # `facts["disconnects"]` also counts a gateway that merely fell silent.
        if facts.get("presence") == Presence.DISCONNECTED or facts.get("reconnects"):
            disconnects = facts["disconnects"]
        if facts.get("presence") == Presence.CONNECTED:
            is_back = True
        if decision and decision.get("action") == Action.PROTECT and ending.by not in REPLACED:
            is_free_protection = bool(facts["impairment"]) or is_outdated(data)
            is_protected = not is_free_protection

    # Count at least one disconnect if the player got extra time or protection. A player can get
    # those by connecting a second session, while the first session still appears to be open.
    if extra_ms > 0 or is_protected:
        disconnects = max(disconnects, 1)
    return {
        "disconnects": disconnects,
        "returned": int(disconnects > 0 and is_back),
        "extra_ms": extra_ms,
        "protected": int(is_protected),
        "free_ms": count_free_ms(data, ending),
        "free_protection": int(is_free_protection),
    }
