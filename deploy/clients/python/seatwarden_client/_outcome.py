"""How a turn ended, and the event that reports it to the service."""

from dataclasses import dataclass
from typing import Literal

from seatwarden_client import events, outputs

Reason = Literal["uncovered", "refused", "unavailable"]
"""The turn is not covered by the policy, its start was refused, or no decision came in time."""


@dataclass(frozen=True)
class Outcome:
    """How a turn ended. The client has already reported it to the service.

    Attributes:
        by: What ended the turn. It is `player` or `engine` after `Turn.act`, `decision` if the
            service decided, and `fallback` if the client ended the turn because no decision came.
            It is `cancelled` if the turn, hand or table was closed without an action.
        action: The action to apply, or `None` if the turn was cancelled.
        card: The card to discard. Use this field and not `decision.card`, which may have missed the
            player's latest choice.
        data: The value passed to `Turn.act`, such as the size of a raise.
        decision: The service's message, with the rule that applied, if `by` is `decision`.
        reason: Why no decision came, if `by` is `fallback`.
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
        # Name the player, because the service may never have received `turn.started`. Without the
        # id, support staff could not find the turn's record by searching for the player.
        ids["player_id"] = turn.player_id
    return events.TurnActed(**ids, action=outcome.action, by=outcome.by, card=outcome.card)
