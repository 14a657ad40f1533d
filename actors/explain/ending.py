"""Work out how a turn ended at the table. Every explanation of a turn starts from this.

The service only decides. The engine acts, and may apply its own timeout or its fallback instead of
the decision. This package uses the following terms for that difference:

- *At the table* means in the engine's game, as the players saw it. The service learns what happened
  at the table from the engine's events, which can arrive late.
- A turn's *closing* is the event that ends the turn at the table, such as `turn.acted`,
  `turn.cancelled` or the start of the next turn.
- In a *shadow turn*, the engine runs its own timer, and the service only records what the policy
  would have done (see `actors.timeline.shadow`).
- A turn is *left to the engine* if the service will make no decision for it. Either the policy does
  not cover the turn, or something has failed (see `phrases.UNCOVERED_REASONS`). The code calls
  all these turns `uncovered`.
"""

from enum import StrEnum
from typing import NamedTuple

from actors.contract.audit import Decision, Event
from actors.explain.record import Timeline, elapsed
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND
from statecharts.policies.rules import Action, is_name_of

ACKNOWLEDGED = ("decision", "player", "engine", "fallback")
"""The values of `Ending.by` for which the engine has reported an action."""
REPLACED = ("player", "engine", "fallback", Trigger.TURN_CANCELLED.value)
"""The values of `Ending.by` that show that a decision was not applied."""
NOTABLE_DELAY = SECOND
"""The shortest delay of a decision, or gap in the service's knowledge, that is worth mentioning.

For example, if the engine applies a decision less than this long after the deadline, the
explanation gives the deadline as the time of the action.
"""
KNOWN_ACTIONS = (*Action, "bet", "call", "raise", "sit_out")


class How(StrEnum):
    """The ways in which a turn can end."""

    APPLIED = "applied"
    """The engine applied the decision."""
    OTHER_ACTION = "other_action"
    """The engine answered the decision with an action that is not known to be the decided one."""
    PLAYER = "player"
    ENGINE = "engine"
    FALLBACK = "fallback"
    NO_ACTION = "no_action"
    """The turn closed without a report of an action, for example because the hand ended."""
    UNCOVERED = "uncovered"
    """The service left the turn to the engine, which has not reported how it ended."""
    UNCONFIRMED = "unconfirmed"
    """The record stops before the turn closed."""


class Ending(NamedTuple):
    """How a turn ended. Times are RFC 3339, and empty if the turn is not known to have closed."""

    how: How
    decision: Decision | None
    """The service's decision, whether or not it was applied."""
    is_shadow: bool
    by: str | None = None
    """The `by` field of `turn.acted`. If another trigger closed the turn, that trigger's name."""
    at: str = ""
    """When the turn closed at the table. The engine's report of that can arrive much later."""
    reported_at: str = ""
    action: str | None = None
    """The engine's name for its action, if it gave one."""
    reason: str | None = None
    """Why the turn closed without an action."""
    card: str | None = None
    """The card that the engine discarded, if it named one."""
    uncovered: str | None = None
    """Why the service left the turn to the engine, if it did."""
    source: str | None = None
    """The process that reported the closing."""
    opened_by: str | None = None
    """The engine that started the turn, if the record has that start."""

    @property
    def is_action(self) -> bool:
        """Whether the engine reported an action."""
        return self.by in ACKNOWLEDGED

    @property
    def final_action(self) -> str | None:
        """The decided action if it was applied or still may be, and otherwise the engine's own."""
        is_decided = self.how in {How.APPLIED, How.UNCONFIRMED} and not self.is_shadow
        return self.decision.action if self.decision and is_decided else self.action

    @property
    def was_restarted(self) -> bool:
        """Whether another engine closed the turn, as it does when it takes a table over."""
        is_withdrawn = self.by in (Trigger.TURN_CANCELLED, Trigger.TURN_STARTED)
        return is_withdrawn and bool(self.opened_by) and self.source not in (None, self.opened_by)

    @property
    def is_engine_timed(self) -> bool:
        """Whether the engine's own timer applied at the table, and not the service's deadlines."""
        return self.is_shadow or bool(self.uncovered) or self.how in {How.ENGINE, How.FALLBACK}

    @property
    def is_before_decision(self) -> bool:
        """Whether the service decided only because the report of the closing was late."""
        return self.decision is not None and self.precedes(self.decision.deadline)

    @property
    def awaited_decision(self) -> Decision | None:
        """The decision if the table waited for it, and otherwise None.

        If the table did not wait, the decision's deadline and rule do not explain the turn.
        """
        if self.is_engine_timed or self.is_before_decision:
            return None
        return self.decision

    @property
    def is_delayed(self) -> bool:
        """Whether the engine applied the decision at least `NOTABLE_DELAY` after its deadline.

        A client holds a decision until the deadline that it last showed to the player. An
        explanation must then give the time of the engine's action, and not the decision's deadline.
        """
        if self.decision is None or self.how is not How.APPLIED:
            return False
        return elapsed(self.decision.deadline, self.at) >= NOTABLE_DELAY

    @property
    def follows_decision(self) -> bool:
        """Whether the engine reported applying the decision, and named no other action or card.

        An engine may have its own names, such as "F". Such a name does not contradict the report.
        """
        if self.by != "decision" or self.decision is None or self.is_shadow or self.has_other_card:
            return False
        if self.how is How.APPLIED:
            return True
        return not any(is_name_of(self.action or "", known) for known in KNOWN_ACTIONS)

    @property
    def has_other_card(self) -> bool:
        """Whether the engine discarded another card than the decision's."""
        return self.decision is not None and self.card not in {None, self.decision.card}

    def precedes(self, time: str) -> bool:
        """Return whether the turn had already ended at the table at an RFC 3339 time."""
        # If the engine closed the turn in response to the decision, the closing cannot have come
        # early, even if the engine's clock is behind. So do not compare the times in that case.
        return self.by not in {None, "decision"} and self.at < time


def find_ending(timeline: Timeline) -> Ending:
    """Return how a turn ended."""
    decision = timeline.decision
    closing = timeline.closing
    ending = Ending(
        how=How.UNCOVERED if timeline.uncovered else How.UNCONFIRMED,
        decision=decision,
        is_shadow=timeline.is_shadow,
        by=timeline.closed_by,
        at=timeline.closed_at,
        reported_at=closing.at if closing else "",
        uncovered=timeline.uncovered,
        source=closing.source if isinstance(closing, Event) else None,
        opened_by=timeline.opening.source if timeline.opening else None,
    )
    if closing is None:
        return ending
    if not isinstance(closing, Event) or closing.type != Trigger.TURN_ACTED:
        return ending._replace(how=How.NO_ACTION, reason=closing.reason)

    action = closing.payload.action
    if ending.by and ending.by != "decision":
        how = How(ending.by)
    elif decision is None or ending.is_shadow:
        how = How.OTHER_ACTION
    else:
        is_same = action is None or is_name_of(action, decision.action)
        how = How.APPLIED if is_same else How.OTHER_ACTION
    return ending._replace(how=how, action=action, card=closing.payload.card or None)
