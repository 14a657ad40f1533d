"""A reference model that computes a seat's expected behaviour from the full event history.

It shares no code with the statechart and is written from the published policies and the
contract. Times are in microseconds. It never forgets an event, so it agrees with the service
only while the service has evicted nothing. `tests/property/test_retention.py` states how many
turns, sessions and hands the service retains.
"""

from __future__ import annotations

from dataclasses import replace

from tests.property.model import decisions, turns
from tests.property.model.history import (
    MILLISECOND,
    SECOND,
    Arrival,
    History,
    ModelEvent,
    PolicyConfig,
    seconds,
)
from tests.property.model.state import Step, discard_end

__all__ = [
    "MILLISECOND",
    "SECOND",
    "Arrival",
    "Model",
    "ModelEvent",
    "PolicyConfig",
    "Step",
    "seconds",
]

STALE_AFTER = 600 * SECOND


class Model(History):
    """The events received by one shard, and their expected results."""

    def receive(self, event: ModelEvent, at: int) -> str | None:
        """Record an event unless it is a duplicate. Return the error code if it is rejected."""
        reported, event = event.timestamp, self.correct(event, at)
        code = self._rejection_code(event, at, reported)
        is_duplicate = any(
            replace(item.event, id=event.id) == event or _is_older_departure(item.event, event)
            for item in self.arrivals
        )
        if code is None and not is_duplicate:
            self.arrivals.append(Arrival(len(self.arrivals), at, event, reported))
        return code

    def steps(self, table: str, seat: int, until: int) -> list[Step]:
        """Return a seat's state changes, including the deadlines strictly before `until`."""
        return decisions.steps(self, table, seat, until)

    def _rejection_code(self, event: ModelEvent, at: int, reported: int) -> str | None:
        if event.type == "turn.started":
            if at - reported > STALE_AFTER:
                return "stale"
            if "to_call" in event.data and event.data.get("stack") == 0:
                return "no-decision-to-make"
        if event.type == "card.chosen" and event.data["card"] is not None:
            for turn in turns.opened_turns(self, event.table, event.seat):
                same_hand = turn.event.data["hand_id"] == event.data["hand_id"]
                discard = turn.event.data.get("kind") == "discard"
                undecided = at <= discard_end(self, turn)
                if same_hand and discard and undecided and turns.closing_event(self, turn) is None:
                    return (
                        None if event.data["card"] in turn.event.data["cards"] else "unknown-card"
                    )
        return None


def _is_older_departure(known: ModelEvent, event: ModelEvent) -> bool:
    """Return whether the same departure is already known with a later timestamp."""
    older = event.type in turns.DEPARTURE_TYPES and event.timestamp < known.timestamp
    return older and replace(known, id=event.id, timestamp=event.timestamp) == event
