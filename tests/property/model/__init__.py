"""A reference model that computes a seat's expected behaviour from the full event history.

It shares no code with the statechart and is written from the published policies and the
contract. Times are in microseconds. It never forgets an event, so it agrees with the service
only within the contract's memory limits: 16 turns and 8 sessions per seat, and 16 hands per
table.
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
    Room,
    seconds,
)
from tests.property.model.state import Step, discard_end

__all__ = ["MILLISECOND", "SECOND", "Arrival", "Model", "ModelEvent", "Room", "Step", "seconds"]

STALE = 600 * SECOND


class Model(History):
    """The events received by one shard, and their expected results."""

    def hear(self, event: ModelEvent, at: int) -> str | None:
        """Record an event unless it is a duplicate. Return the error code if it is rejected."""
        code = self._refusal(event, at)
        known = any(
            replace(h.event, id=event.id) == event or _same_but_later(h.event, event)
            for h in self.history
        )
        if code is None and not known:
            self.history.append(Arrival(len(self.history), at, event))
        return code

    def steps(self, table: str, seat: int, fired: int) -> list[Step]:
        """Return every change of a seat, deadlines strictly before ``fired`` included."""
        return decisions.steps(self, table, seat, fired)

    def _refusal(self, event: ModelEvent, at: int) -> str | None:
        if event.type == "turn.started":
            if at - event.stamp > STALE:
                return "stale"
            if "to_call" in event.data and event.data.get("stack") == 0:
                return "no-decision-to-make"
        if event.type == "card.chosen" and event.data["card"] is not None:
            for turn in turns.opened(self, event.table, event.seat):
                mine = turn.event.data["hand_id"] == event.data["hand_id"]
                discard = turn.event.data.get("kind") == "discard"
                undecided = at <= discard_end(self, turn)
                if mine and discard and undecided and turns.closing(self, turn) is None:
                    return (
                        None if event.data["card"] in turn.event.data["cards"] else "unknown-card"
                    )
        return None


def _same_but_later(known: ModelEvent, event: ModelEvent) -> bool:
    """Return whether the same departure is already known with a later timestamp."""
    older = event.type in turns.ENDS and event.stamp < known.stamp
    return older and replace(known, id=event.id, stamp=event.stamp) == event
