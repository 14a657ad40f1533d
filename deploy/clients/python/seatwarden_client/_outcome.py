"""How a turn ended, and the event that reports it to the service."""

from dataclasses import dataclass
from typing import Literal

from seatwarden_client import events, outputs

Reason = Literal["uncovered", "refused", "unavailable"]
"""The policy does not cover the turn, the service refused it, or no decision came in time."""


@dataclass(frozen=True)
class Outcome:
    """How a turn ended. The client has already reported it to the service.

    Attributes:
        by: `player` or `engine` after `Turn.act`, `decision` if the service decided, `fallback` if
            the client did, or `cancelled` if the turn, hand or table was closed without an action.
        action: The action to apply, or `None` if the turn was cancelled.
        card: The card to discard. Apply this one, which may be newer than that of `decision`.
        data: The value passed to `Turn.act`, such as the size of a raise.
        decision: The service's message, with the rule that applied.
        reason: Why the client fell back.
    """

    by: Literal["player", "engine", "decision", "fallback", "cancelled"]
    action: str | None = None
    card: str | None = None
    data: object = None
    decision: outputs.Decision | None = None
    reason: Reason | None = None


CANCELLED = Outcome("cancelled")


def closing_event(turn: events.TurnStarted, outcome: Outcome) -> events.InputEvent:
    """Return the event that closes a turn in the service."""
    ids = turn.model_dump(include={"table_id", "seat", "hand_id", "turn_id"})
    if outcome.by == "cancelled":
        return events.TurnCancelled(**ids)
    if outcome.by == "fallback":
        # The service may have lost the turn's start. Support could then not find it by its player.
        ids["player_id"] = turn.player_id
    return events.TurnActed(**ids, action=outcome.action, by=outcome.by, card=outcome.card)
