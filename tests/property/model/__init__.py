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
            return self._start_conflict(Arrival(len(self.arrivals), at, event, reported))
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

    def _start_conflict(self, turn: Arrival) -> str | None:
        """Return the error code for a start that opens nothing and is not a known turn's own."""
        event, turn_id = turn.event, turn.event.data["turn_id"]
        accepted = turns.new_starts(self, event.table, event.seat)
        starts = {item.event.data["turn_id"]: item for item in accepted}
        if first := starts.get(turn_id):
            steps = self.steps(event.table, event.seat, turn.at)
            states = [step.state for step in steps if step.turn_id == turn_id]
            is_open = bool(states) and states[-1] not in ("idle", "auto_action")
            is_same = first.event.data == event.data and (
                is_open or first.reported == turn.reported
            )
            return None if is_same else "turn-id-reused"
        closed_early: dict[str, int] = {}
        ended: dict[str, int] = {}
        for other in (item.event for item in self.arrivals if item.event.table == event.table):
            if other.type == "hand.ended":
                hand = other.data["hand_id"]
                ended[hand] = max(ended.get(hand, 0), other.timestamp)
            closes = other.type in ("turn.acted", "turn.cancelled") and other.seat == event.seat
            if closes and other.data["turn_id"] not in starts:
                closed_early.setdefault(other.data["turn_id"], other.timestamp)
        if turn_id in closed_early:
            return "turn-id-reused" if event.timestamp > max(closed_early.values()) else None
        if event.data["hand_id"] in ended:
            return "hand-id-reused" if event.timestamp > max(ended.values()) else None
        after = replace(self, arrivals=[*self.arrivals, turn])
        return None if turn in turns.new_starts(after, event.table, event.seat) else "out-of-order"


def _is_older_departure(known: ModelEvent, event: ModelEvent) -> bool:
    """Return whether the same departure is already known with a later timestamp."""
    older = event.type in turns.DEPARTURE_TYPES and event.timestamp < known.timestamp
    return older and replace(known, id=event.id, timestamp=event.timestamp) == event
