"""The columns of `records` that a turn's story fills.

The hash chain covers these columns, and readers derive them again to check a record. So they must
keep their values for every record that any release has written. A fact that is new, or whose
definition may improve, belongs in `stories` instead.
"""

from typing import Any

from actors.explain.ending import How
from actors.explain.record import Json, parse_time
from actors.explain.story import Story
from statecharts.base.formatting import process_name
from statecharts.model.presence import Presence

_NO_TIMELINE = dict.fromkeys(
    (
        "entry_count",
        "shadow",
        "disconnects",
        "returned",
        "extra_ms",
        "protected",
        "free_ms",
        "free_protection",
    ),
    0,
)


def derive_turn_columns(story: Story) -> dict[str, Any]:
    """Return the derived columns of a timeline."""
    ending = story.ending
    decision = None if ending.is_before_decision else story.decision
    disconnects = story.counted_disconnects
    is_back = decision is None and ending.how is How.PLAYER
    is_protection = story.used_protection
    # The report judges the policy, which had no part in a turn that was left to the engine.
    if story.recorded_facts and not ending.uncovered:
        is_back = is_back or story.facts.presence == Presence.CONNECTED
    is_free = story.is_free
    is_protected = is_protection and not is_free

    # Count at least one disconnect if the player got extra time or protection. A player can get
    # those by connecting a second session, while the first session still appears to be open.
    extra_ms = story.extra_ms
    if extra_ms > 0 or is_protected:
        disconnects = max(disconnects, 1)
    return {
        "time": parse_time(story.last_time),
        "started_at": parse_time(story.started_at),
        "decided_at": parse_time(story.decision.deadline) if story.decision else None,
        "entry_count": len(story.entries) + story.omitted_entries,
        "ended_by": ending.by,
        "shadow": int(ending.is_shadow),
        "uncovered": ending.uncovered,
        "rule": decision.rule if decision else None,
        "action": decision.action if decision else None,
        "disconnects": disconnects,
        "returned": int(disconnects > 0 and is_back),
        "extra_ms": extra_ms,
        "protected": int(is_protected),
        "free_ms": story.free_ms,
        "free_protection": int(is_protection and is_free),
    }


def derive_message_columns(data: Json) -> dict[str, Any]:
    """Return the derived columns of a record that concerns a turn, but is not its timeline."""
    if "entries" in data or "facts" in data:
        raise ValueError("only a timeline has entries and facts")
    return {
        **_NO_TIMELINE,
        "started_at": parse_time(data["started_at"]) if "started_at" in data else None,
        "decided_at": parse_time(data["deadline"]) if "deadline" in data else None,
        "rule": data.get("rule"),
        "action": data.get("action"),
        "gateway": process_name(data["gateway"]) if "gateway" in data else None,
        "missed": data.get("missed"),
    }
