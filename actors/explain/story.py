"""A turn's story: the conclusions that explanations, lists and the report have in common.

Any timeline that `record` has read has a story. The readers of a story take from it how the turn
ended, who was at fault and how much time the player got, so they agree on those points. For the
details of their sentences, `answer` and `reply` also read the timeline itself.

The module `ending` defines the terms *at the table*, *closing*, *shadow turn* and *left to the
engine*. *Extra time* is the time after the end of the turn that a player used because they had
disconnected or reconnected. An impaired turn has *free time* instead, for which the player is not
responsible. Free time is all the time used beyond the turn timer and its extensions, so it also
includes the time bank, the cut-off stop and holds.
"""

from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from msgspec import UNSET

from actors.contract.audit import (
    ALREADY_CHOSEN,
    ALREADY_PAUSED,
    CHOICE_NOT_COUNTED,
    LEFT_TO_ENGINE,
    Event,
)
from actors.explain.connection import Connection
from actors.explain.ending import NOTABLE_DELAY, REPLACED, Ending, How, find_ending
from actors.explain.faults import Fault, find_faults
from actors.explain.record import HIDDEN_CARD, Json, Timeline, elapsed
from actors.explain.stops import Stops, measure_stops
from statecharts.admission import Admission
from statecharts.base.money import format_sum
from statecharts.base.states import GRACE_STATES, State, Trigger
from statecharts.base.time import MILLISECOND, from_seconds
from statecharts.messages.errors import RefusalCode
from statecharts.model.presence import Presence
from statecharts.policies.rules import Action, Rule

_ADJUSTING_EVENTS = (
    Trigger.TABLE_PAUSED,
    Trigger.TABLE_RESUMED,
    Trigger.TURN_EXTENDED,
    Trigger.CARD_CHOSEN,
)
_ADJUSTMENTS = (
    LEFT_TO_ENGINE,
    ALREADY_PAUSED,
    # The next three ids are for events that arrived before the service left the turn to the engine.
    Admission.PAUSE_RECORDED.id,
    Admission.EXTENDED.id,
    Admission.CARD_CHOSEN.id,
)
_MINIMUM_TIME = ":minimum-time"
"""The suffix of the id of each transition that grants the minimum time after a reconnect."""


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


class BankUse(NamedTuple):
    """For how long the player's time bank ran. Only the engine knows what it then charged."""

    used: int
    bank: int | None
    """The time bank at the turn's start, unless the record lacks that start."""

    @property
    def is_used_up(self) -> bool:
        """Whether the whole time bank ran. `used` is rounded down to milliseconds."""
        return self.bank is not None and self.bank - self.used < MILLISECOND


@dataclass(frozen=True)
class Story:
    """The conclusions about a turn. Each is worked out when it is first needed."""

    timeline: Timeline

    # -- How did it end?

    @cached_property
    def ending(self) -> Ending:
        """How the turn ended at the table."""
        return find_ending(self.timeline)

    @property
    def time(self) -> str:
        """The time by which lists show and order the turn. `queries.turn_time` selects it."""
        decision = self.timeline.decision
        is_answered = decision and self.ending.by == "decision"
        if (
            decision
            and is_answered
            and elapsed(decision.deadline, self.timeline.last_time) < NOTABLE_DELAY
        ):
            return decision.deadline
        return self.timeline.last_time

    @property
    def stands(self) -> bool:
        """Whether the engine applied the decision as it was made, and no replay has undone that."""
        return self.ending.follows_decision and not self.timeline.replay

    @property
    def adjustments(self) -> list[Event]:
        """The pauses, resumes, extensions and choices in a turn that was left to the engine."""
        if not self.ending.uncovered:
            return []
        events = (event for event in self.timeline.events if event.type in _ADJUSTING_EVENTS)
        adjustments = [
            event
            for event in events
            if event.transition_id in _ADJUSTMENTS
            and not self.ending.precedes(event.effective_time)
        ]
        return sorted(adjustments, key=lambda event: event.effective_time)

    # -- Who was at fault?

    @cached_property
    def faults(self) -> list[Fault]:
        """The operator's failures that affected the turn or may have. The first matters most."""
        return find_faults(self.timeline, self.ending, self.connection)

    @property
    def fault(self) -> Fault | None:
        """The fault that the headline and the list of losses name."""
        return next(iter(self.faults), None)

    @property
    def loss(self) -> Fault | None:
        """The operator's fault, if the turn then ended for good without the player's action."""
        ending = self.ending
        if self.timeline.replay or ending.how is How.PLAYER:
            return None
        is_timeout = ending.is_action or ending.awaited_decision is not None
        return self.fault if is_timeout or ending.was_restarted else None

    # -- Was the player connected?

    @cached_property
    def disconnects(self) -> int:
        """How often the player is known to have been disconnected, or has gained by seeming so.

        `facts.disconnects` also counts a gateway that merely fell silent.
        """
        facts = self.timeline.facts
        is_counted = facts.presence == Presence.DISCONNECTED or facts.reconnects
        count = facts.disconnects if is_counted and not self.ending.uncovered else 0
        # A player can get extra time or protection by connecting a second session, while the first
        # session still appears to be open.
        if self.extra_ms > 0 or (self.used_protection and not self.is_free):
            return max(count, 1)
        return count if count > 0 and self.connection.shows_disconnect else 0

    @property
    def has_returned(self) -> bool:
        """Whether the player was back in time after a disconnect."""
        ending = self.ending
        if not self.disconnects:
            return False
        if ending.how is How.PLAYER and (ending.decision is None or ending.is_before_decision):
            return True
        # The report judges the policy, which had no part in a turn that was left to the engine.
        return not ending.uncovered and self.timeline.facts.presence == Presence.CONNECTED

    @cached_property
    def connection(self) -> Connection:
        """The player's presence during the turn."""
        return Connection(self.timeline, self.ending)

    # -- How much time did the player get?

    @cached_property
    def stops(self) -> Stops:
        """For how long the turn's clock was stopped before the decision, and why."""
        if self.timeline.decision is None:
            return Stops([], 0, 0, 0, 0, 0)
        return measure_stops(self.timeline, self.timeline.decision)

    @property
    def is_free(self) -> bool:
        """Whether a failure has made the turn cost the player nothing."""
        return bool(self.timeline.facts.impairment) or self.timeline.is_outdated

    @property
    def used_protection(self) -> bool:
        """Whether the service charged or gave all-in protection, and the engine did not undo it."""
        ending = self.ending
        if self.timeline.decision is None or ending.is_before_decision or ending.by in REPLACED:
            return False
        return self.timeline.decision.action == Action.PROTECT

    @property
    def had_grace_period(self) -> bool:
        """Whether the player got a grace period, and not just the minimum time to act."""
        extra = self.timeline.extra_time
        return extra is not None and not extra.transition_id.endswith(_MINIMUM_TIME)

    @cached_property
    def tier_pot(self) -> str | None:
        """The sum of the pots that selected the length of the grace period, if any did."""
        if not (
            self.timeline.opening
            and self.timeline.grace_period
            and self.timeline.grace_period.pot_basis
        ):
            return None
        pots = self.timeline.opening.payload.pots or []
        if self.timeline.grace_period.pot_basis == "main":
            pots = pots[:1]
        if not pots:
            return None
        note = " with side pots" if len(pots) > 1 else ""
        return format_sum(pots) + note

    @property
    def bank_use(self) -> BankUse | None:
        """The time bank that the service reported to the engine, if the turn's action stood."""
        ending = self.ending
        if not ending.is_action or ending.is_shadow or ending.uncovered or self.timeline.replay:
            return None
        # Read only the closing's figure, because the closing may have refunded the decision's.
        closing = next(
            (entry for entry in self.timeline.transitions if entry.to == State.IDLE), None
        )
        if closing is None or not closing.time_bank_used_ms:
            return None
        opening = self.timeline.opening
        bank = from_seconds(opening.payload.time_bank_seconds or 0) if opening else None
        return BankUse(closing.time_bank_used_ms * MILLISECOND, bank)

    @cached_property
    def extra_ms(self) -> int:
        """The extra time for which the report holds the player responsible."""
        ending = self.ending
        # As in `actions.close_turn`, these ways of closing a turn make it free.
        is_waived = self.timeline.is_outdated or ending.by in ("fallback", Trigger.TURN_CANCELLED)
        if ending.is_shadow or is_waived:
            return 0
        if ending.is_before_decision:
            grants = (entry for entry in self.timeline.transitions if entry.to in GRACE_STATES)
            if all(ending.precedes(entry.at) for entry in grants):
                return 0
        return self._subtract_unused(self.timeline.facts.extra_time_ms)

    @property
    def free_ms(self) -> int:
        """The uncharged time that an impaired turn gave the player.

        The report uses this figure to find players who cause failures on purpose. So the time is
        counted even if the turn ended with a fallback, because a player who can stall a backend can
        also cause a fallback. Such a player can also delay an extension, so a turn whose decision
        missed an extension or a pause (`is_outdated`) is counted like an impaired turn.
        """
        if self.ending.is_shadow:
            return 0
        free_ms = self.timeline.facts.free_time_ms
        if self.timeline.is_outdated:
            free_ms += self.timeline.facts.extra_time_ms
        return self._subtract_unused(free_ms)

    def _subtract_unused(self, total_ms: int) -> int:
        """Subtract from a total the time between the closing at the table and a later decision.

        The service counts up to its decision if the report of the closing is late.
        """
        if self.timeline.decision and self.ending.is_before_decision:
            unused = elapsed(self.ending.at, self.timeline.decision.deadline)
            return max(0, total_ms - unused // MILLISECOND)
        return total_ms

    # -- What became of the player's choice of a card?

    @property
    def late_choice(self) -> LateChoice | None:
        """The player's last card choice, if the decision ignored it as too late.

        It is None if the engine reported a different action or card than the decision's.
        """
        ending = self.ending
        decision = ending.awaited_decision
        is_overruled = ending.has_other_card or (ending.is_action and ending.how is not How.APPLIED)
        if decision is None or is_overruled:
            return None
        for event in self.timeline.events:
            if event.transition_id != CHOICE_NOT_COUNTED:
                continue
            card = event.payload.card
            if card is None and decision.rule == Rule.RIGHTMOST_CARD:
                # The player withdrew their choice, which would also have led to the rightmost card.
                return None
            is_hidden = card == HIDDEN_CARD
            is_discarded = not is_hidden and card == decision.card
            return LateChoice(event.effective_time, is_hidden, is_discarded)
        return None

    @property
    def unmatched_choice(self) -> Event | None:
        """The last card choice before the decision, if the player did not hold its card.

        Usually the backend has spelt the card differently in the choice and in the discard.
        """
        decision = self.timeline.decision
        if decision is None or decision.action != Action.DISCARD or self.timeline.omitted_entries:
            return None  # A later choice may be among the omitted entries.
        events = (entry for entry in self.timeline.until_decision if isinstance(entry, Event))
        choices = [event for event in events if _is_choice_for_turn(event)]
        if not choices:
            return None

        choice = choices[-1]
        if choice.verdict == "refused" or choice.payload.card is UNSET:
            return choice
        # While the cards are hidden, only the rule shows that a choice in advance had no effect.
        is_hidden = choice.payload.card == HIDDEN_CARD
        is_in_advance = choice.transition_id == ALREADY_CHOSEN
        if is_hidden and is_in_advance and decision.rule == Rule.RIGHTMOST_CARD:
            return choice
        return None


def _is_choice_for_turn(event: Event) -> bool:
    if event.type != Trigger.CARD_CHOSEN:
        return False
    is_accepted = event.transition_id in (ALREADY_CHOSEN, Admission.CARD_CHOSEN.id)
    return is_accepted or event.code == RefusalCode.UNKNOWN_CARD


class PublishedDecision(NamedTuple):
    """A `decision.made` message, and its turn's story if the archive has that."""

    event: Json
    story: Story | None

    @property
    def ending(self) -> Ending:
        """How the turn ended."""
        return self.story.ending if self.story else Ending(How.UNCONFIRMED, None, is_shadow=False)

    @property
    def is_unapplied(self) -> bool:
        """Whether the engine should have responded with an action, and has reported none."""
        return not (self.ending.is_action or self.ending.is_shadow)
