"""How long the client waits for a decision, and what it does if no decision comes."""

from seatwarden_client import events, outputs
from seatwarden_client._choices import CardChoices
from seatwarden_client._outcome import Outcome, Reason

TIMER_ONLY = "timer-only"
"""The policy under which a turn runs if its own policy does not cover it."""


class Allowances:
    """Each policy's allowance: the most time that it can add after the turn timer and time bank."""

    def __init__(self, default_seconds: float) -> None:
        self._default_seconds = default_seconds
        self._reply: outputs.TableState | None = None

    @property
    def are_known(self) -> bool:
        """Whether the service has listed its policies."""
        return self._reply is not None

    def learn(self, reply: outputs.TableState) -> None:
        """Use the allowances that the reply to a query lists."""
        self._reply = reply

    def seconds(self, turn: events.TurnStarted, *, is_refused: bool = False) -> float:
        """Return a turn's allowance."""
        if self._reply is None:
            return self._default_seconds

        by_policy = {allowance.policy: allowance for allowance in self._reply.allowances}
        policy = turn.policy or self._reply.default_policy
        # The reply may come from another worker than the turn's, so a policy that it does not list
        # may still exist. Such a turn gets the client's default allowance. Once the service has
        # refused the turn, use the default policy's allowance instead.
        if is_refused and policy not in by_policy:
            policy = self._reply.default_policy

        if policy not in by_policy:
            return self._default_seconds

        # Only the service knows under which of the two policies the turn runs.
        possible = [by_policy[name] for name in (policy, TIMER_ONLY) if name in by_policy]
        return max(each.seconds + each.turn_time_factor * turn.turn_seconds for each in possible)


def fallback_outcome(turn: events.TurnStarted, choices: CardChoices, reason: Reason) -> Outcome:
    """Return the outcome of a turn that the service has not decided."""
    card = None
    match turn:
        case events.BettingTurn():
            action = "fold" if float(turn.to_call) else "check"
        case events.DiscardTurn():
            action = "discard"
            card = choices.card_to_discard(turn)
        case events.BringInTurn():
            action = "post"
        case _:
            action = "stand_pat"
    return Outcome("fallback", action, card, reason=reason)
