"""Conditions that classify an incoming event as new, duplicate, outdated or invalid.

Timestamps are compared only between events from the same source (the CloudEvents `source`
attribute), because the clocks of different sources may disagree. The exception is the choice
between ignoring and rejecting the start of a turn that is already over.
"""

from __future__ import annotations

from statecharts.base import money
from statecharts.base.digests import digest64
from statecharts.base.states import OPEN_STATES, TURN_STATES, State, Trigger
from statecharts.messages.errors import STALE_AFTER
from statecharts.messages.payloads import (
    CardChosen,
    DiscardTurn,
    HandEnded,
    PlayerPayload,
    TurnActed,
    TurnPayload,
    TurnStarted,
)
from statecharts.model import accounts
from statecharts.model.seat import NEVER_STARTED, Turn, is_marked_away, is_newer_status, with_status
from statecharts.model.step import Step
from statecharts.model.transitions import Condition
from statecharts.policies.policy import Policy


class Start(Condition):
    """What a `turn.started` event opens, or why it opens nothing."""

    STALE = "older than 10 minutes"
    NO_CHIPS = "betting turn without chips"
    UNKNOWN_CARD = "chosen card not held"
    DUPLICATE = "duplicate turn"
    HAND_ENDED = "hand has ended"
    TURN_ID_REUSED = "turn id reused"
    HAND_ID_REUSED = "hand id reused"
    SUPERSEDED = "later turn has started"
    DEPARTED = "player has left"
    UNCOVERED = "not covered by the policy"
    DISCARD = "discard"
    TURN = "not a discard"

    @classmethod
    def evaluate(cls, step: Step) -> Start:  # noqa: PLR0911 - one return per result
        start, event, seat, table = step.payload(TurnStarted), step.message, step.seat, step.table
        kind, stack = start.kind, start.stack
        if event.reported_time < step.at - STALE_AFTER:
            return cls.STALE
        if kind == "betting" and stack is not None and money.is_zero(stack):
            return cls.NO_CHIPS
        if type(start) is DiscardTurn and start.chosen not in (None, *start.cards):
            return cls.UNKNOWN_CARD
        if seat.has_seen(start.turn_id):
            return cls.DUPLICATE if _is_same_turn(step) else cls.TURN_ID_REUSED
        if table.ended_hands and digest64(start.hand_id) in table.ended_hands:
            # The table stores no time per hand, but a new turn follows the end of every hand.
            is_new = all(step.timestamp > ended.latest for ended in table.hand_watermarks)
            return cls.HAND_ID_REUSED if is_new else cls.HAND_ENDED
        if _is_superseded(seat.latest_starts, digest64(event.source), event.timestamp):
            return cls.SUPERSEDED
        if (seat.departures or table.closings) and _has_departed(step, digest64(start.player_id)):
            return cls.DEPARTED
        if step.policy.uncovered_reason(start.format, kind, start.variant):
            return cls.UNCOVERED
        return cls.DISCARD if kind == "discard" else cls.TURN


class TurnId(Condition):
    """Which turn an event refers to."""

    CURRENT = "current turn"
    CLOSED = "closed turn"
    UNKNOWN = "unknown turn"

    @classmethod
    def evaluate(cls, step: Step) -> TurnId:
        seat, turn_id = step.seat, step.payload(TurnPayload).turn_id
        if seat.turn and seat.turn.turn_id == turn_id:
            return cls.CURRENT
        return cls.CLOSED if seat.has_closed(turn_id) else cls.UNKNOWN

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        return self is not TurnId.CURRENT or state in TURN_STATES


class HandId(Condition):
    """Whether the current turn belongs to the hand that ended."""

    CURRENT = "current hand"
    OTHER = "other hand"

    @classmethod
    def evaluate(cls, step: Step) -> HandId:
        turn, hand_id = step.seat.turn, step.payload(HandEnded).hand_id
        return cls.CURRENT if turn and turn.hand_id == hand_id else cls.OTHER

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        return self is not HandId.CURRENT or state in TURN_STATES


class Extension(Condition):
    """Which turn a `turn.extended` event extends, unless it is a duplicate."""

    CURRENT = "extends current turn"
    CLOSED = "extends closed turn"
    EARLY = "extends future turn"
    DUPLICATE = "duplicate extension"

    @classmethod
    def evaluate(cls, step: Step) -> Extension:
        if step.as_extension() in step.seat.extensions:
            return cls.DUPLICATE
        turn_id = TurnId.evaluate(step)
        if turn_id is TurnId.CURRENT:
            return cls.CURRENT
        return cls.CLOSED if turn_id is TurnId.CLOSED else cls.EARLY

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        return self is not Extension.CURRENT or state in TURN_STATES


class Departure(Condition):
    """How a `seat.vacated` or `table.closed` event relates to the current turn."""

    ENDS_TURN = "affects current turn"
    BEFORE_TURN = "dated before current turn"
    NO_TURN = "affects no turn"
    DUPLICATE = "duplicate departure"

    @classmethod
    def evaluate(cls, step: Step) -> Departure:
        turn, player_id = step.seat.turn, step.departing_player_id
        if player_id is not None and any(
            departure.player == digest64(player_id)
            and departure.source == step.source
            and departure.timestamp >= step.timestamp
            for departure in step.seat.departures
        ):
            return cls.DUPLICATE
        if turn is None or player_id not in (None, turn.player_id):
            return cls.NO_TURN
        if turn.source == step.source and turn.timestamp > step.timestamp:
            return cls.BEFORE_TURN
        return cls.ENDS_TURN

    def can_occur(self, state: State, trigger: Trigger) -> bool:
        if self is Departure.DUPLICATE:  # a duplicate `table.closed` is detected per table
            return trigger is Trigger.SEAT_VACATED
        if self is Departure.NO_TURN:  # closing a table affects every turn at it
            return state is State.IDLE or trigger is Trigger.SEAT_VACATED
        return state in TURN_STATES


class PresenceUpdate(Condition):
    """Whether a connect, disconnect or gateway reset changed any session."""

    NEW = "session changed"
    DUPLICATE = "no session changed"

    @classmethod
    def evaluate(cls, step: Step) -> PresenceUpdate:
        return cls.NEW if step.presence_changed else cls.DUPLICATE


class AwayUpdate(Condition):
    """Whether a `player.away` or `player.back` event is new and affects the open turn."""

    AFFECTS_TURN = "status affects open turn"
    NEW = "new status"
    DUPLICATE = "duplicate or older status"

    @classmethod
    def evaluate(cls, step: Step) -> AwayUpdate:
        seat, turn = step.seat, step.seat.turn
        player = digest64(step.payload(PlayerPayload).player_id)
        update = step.as_away_status(player)
        if not is_newer_status(seat.statuses, update):
            return cls.DUPLICATE
        if turn is None or seat.state not in OPEN_STATES or digest64(turn.player_id) != player:
            return cls.NEW
        if turn.policy.away_status == "not_offered":
            return cls.NEW
        was_away = turn.away_action_at is not None
        is_away = is_marked_away(with_status(seat.statuses, update), player)
        return cls.AFFECTS_TURN if is_away != was_away else cls.NEW

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        return self is not AwayUpdate.AFFECTS_TURN or state in OPEN_STATES

    def is_enabled(self, policy: Policy, _state: State) -> bool:
        return self is not AwayUpdate.AFFECTS_TURN or policy.away_status != "not_offered"


class Activity(Condition):
    """Whether an action outside the current turn shows that an absent player is back."""

    PLAYER_BACK = "absent player acted"
    NO_CHANGE = "player status unchanged"

    @classmethod
    def evaluate(cls, step: Step) -> Activity:
        statuses, player = step.seat.statuses, step.seat.last_player
        if step.payload(TurnActed).by != "player" or not player:
            return cls.NO_CHANGE
        has_missed_turns = accounts.find(step.table.accounts, player).decisions > 0
        was_absent = has_missed_turns or is_marked_away(statuses, player)
        if was_absent and is_newer_status(statuses, step.as_away_status(player)):
            return cls.PLAYER_BACK
        return cls.NO_CHANGE


class CardChoice(Condition):
    """Which discard a `card.chosen` event applies to, or why it applies to none."""

    CURRENT = "for current discard"
    EARLY = "for future discard"
    TOO_LATE = "for closed discard"
    UNKNOWN_CARD = "card not held"
    DUPLICATE = "duplicate or older choice"

    @classmethod
    def evaluate(cls, step: Step) -> CardChoice:
        chosen, seat, turn = step.payload(CardChosen), step.seat, step.seat.turn
        choice = step.as_choice(chosen)
        is_closed = chosen.turn_id is not None and seat.has_closed(chosen.turn_id)
        if is_closed or choice.hand in step.context.table.ended_hands:
            return cls.TOO_LATE
        is_duplicate = any(map(choice.is_same, seat.choices))
        if (
            turn is None
            or turn.kind != "discard"
            or turn.hand_id != chosen.hand_id
            or chosen.turn_id not in (None, turn.turn_id)
        ):
            return cls.DUPLICATE if is_duplicate else cls.EARLY
        if seat.state is not State.DISCARDING:
            return cls.TOO_LATE
        if chosen.card not in (None, *turn.cards):
            return cls.UNKNOWN_CARD
        return cls.DUPLICATE if is_duplicate or _has_later_choice(step, turn) else cls.CURRENT

    def can_occur(self, state: State, _trigger: Trigger) -> bool:
        needs_open_discard = self in (CardChoice.CURRENT, CardChoice.UNKNOWN_CARD)
        return not needs_open_discard or state is State.DISCARDING


def _is_same_turn(step: Step) -> bool:
    """Return whether a start with a known turn id belongs to that turn rather than a new one."""
    checksum, fingerprint = step.start_hashes()
    closed = step.seat.closed_fingerprint(digest64(step.payload(TurnStarted).turn_id))
    if closed is None:  # The turn is still open, so a retry with a new time gets its decision.
        return checksum == step.turn.checksum
    if closed == NEVER_STARTED:
        return step.timestamp <= step.seat.closed_early_at
    return fingerprint == closed


def _is_superseded(starts: tuple[tuple[int, int], ...], source: int, timestamp: int) -> bool:
    """Return whether the same source has already started a later turn in this seat.

    An equal timestamp also counts if another source has started a turn since. The event is then
    a duplicate whose turn id may no longer be stored.
    """
    for other, latest in starts:
        if other == source and timestamp <= latest:
            return timestamp < latest or starts[-1][0] != source
    return False


def _has_departed(step: Step, player: int) -> bool:
    """Return whether the same source has reported a later departure or table closure."""
    closed_at = dict(step.context.table.closings).get(step.source, step.timestamp)
    return closed_at > step.timestamp or any(
        departure.player == player
        and departure.source == step.source
        and departure.timestamp > step.timestamp
        for departure in step.seat.departures
    )


def _has_later_choice(step: Step, turn: Turn) -> bool:
    """Return whether the same source has sent a later valid choice for the open discard."""
    return any(
        choice.source == step.source
        and choice.timestamp > step.timestamp
        and choice.hand == digest64(turn.hand_id)
        and choice.turn in (None, digest64(turn.turn_id))
        and choice.card in (None, *turn.cards)
        for choice in (*step.seat.choices, turn.choice)
        if choice is not None
    )
