"""Admit the events that start and close a turn.

A turn's *start* is its `turn.started`, and its *closing* is the event that ends it, such as
`turn.acted` or `turn.cancelled`. An event's *source* is the process that published it.

A turn is opened at most once. The seat remembers the ids of its recent turns, including any turn
whose closing arrived before its start. It also stores a hash of each `turn.started`, to distinguish
a retry of that event from a new turn that reuses the id.

A start is ignored only if it is a duplicate or its turn is over. Any other start that cannot be
opened is refused, because its engine would otherwise wait for a decision that never comes.
"""

from zlib import crc32

from msgspec.structs import replace

from statecharts.admission.discards import release_choices, remember_discard, validate_card
from statecharts.admission.results import Admission, refusal
from statecharts.base import money
from statecharts.base.digests import checksum32, digest64, non_default_fields
from statecharts.messages import payloads
from statecharts.messages.errors import STALE_AFTER, RefusalCode
from statecharts.messages.events import Event
from statecharts.model.seat import (
    FINGERPRINT_MASK,
    NEVER_STARTED,
)
from statecharts.model.step import Step
from statecharts.model.table import EVERYONE, PlayerEvent, add_if_newer, is_newer
from statecharts.model.turn import Turn

# -- Starting a turn


def admit_start(step: Step) -> Admission:
    """Admit `turn.started`, for which the chart opens the turn.

    If the seat still has a turn, `machine` closes that turn first. This is not a cancellation, so
    the closed turn does not get a cancelled turn's refund.
    """
    start = step.payload(payloads.TurnStarted)
    _validate_start(step, start)
    admission = _classify_start(step, start)

    previous = step.seat.turn
    if previous and admission is Admission.TURN_STARTED:
        release_choices(step, previous.turn_id)
    return admission


def _validate_start(step: Step, start: payloads.TurnStarted) -> None:
    if step.date < step.at - STALE_AFTER:
        detail = "the turn began more than 10 minutes before the message arrived"
        raise refusal(step, RefusalCode.STALE, detail)
    if start.kind == "betting" and start.stack is not None and money.is_zero(start.stack):
        detail = "a betting turn requires a stack above 0"
        raise refusal(step, RefusalCode.NO_DECISION_TO_MAKE, detail)
    if isinstance(start, payloads.DiscardTurn):
        validate_card(step, start.chosen, start.cards)


def _classify_start(step: Step, start: payloads.TurnStarted) -> Admission:
    if step.seat.has_seen(start.turn_id):
        if _is_same_turn(step, start):
            return Admission.DUPLICATE_START
        detail = "a different turn in this seat had this turn_id; use a new id for every turn"
        raise refusal(step, RefusalCode.TURN_ID_REUSED, detail)

    table = step.table
    if table.ended_hands and digest64(start.hand_id) in table.ended_hands:
        # The hand has ended. If some source has sent a `hand.ended` that is dated at or after this
        # start, the start was merely delayed. Otherwise a new hand has reused the id, and ignoring
        # the start would leave the engine waiting for a decision.
        if any(step.date <= ended.latest for ended in table.hand_watermarks):
            return Admission.HAND_CLOSED
        detail = "a hand with this hand_id ended before the turn; use a new id for every hand"
        raise refusal(step, RefusalCode.HAND_ID_REUSED, detail)

    # Refuse a start that is dated before a start or a departure from the same source. It may be a
    # delayed start, or a new turn from an engine whose clock has stepped back, and the two look the
    # same. Opening a delayed start could cancel the real turn, and ignoring a new turn could hang
    # the table.
    if _is_superseded(step):
        detail = "the turn is dated before this seat's latest turn; check the engine's clock"
        raise refusal(step, RefusalCode.OUT_OF_ORDER, detail)
    if _precedes_departure(step, start):
        detail = "the turn is dated before the player left or the table closed"
        raise refusal(step, RefusalCode.OUT_OF_ORDER, f"{detail}; check the engine's clock")
    return Admission.TURN_STARTED


def start_hashes(event: Event) -> tuple[int, int]:
    """Return the checksum and the fingerprint of a `turn.started` event, as in `Turn`.

    The checksum covers the payload. The fingerprint is shorter, and also covers the timestamp.
    Neither hash includes the event id: a retry may have a new id, and an engine whose counters were
    reset repeats old ids. The field `connected` is also left out, because it may change before a
    retry. So are the fields that an older client does not send and an older worker does not
    read. A retry across an upgrade of either would otherwise be refused.
    """
    start = event.payload(payloads.TurnStarted)
    fields = non_default_fields(start)
    for name in ("connected", "if_uncovered", "opened_us", "batch_changes", "step"):
        fields.pop(name, None)
    # Add `kind` separately. It equals its model's default, so `non_default_fields` omits it.
    checksum = checksum32(start.kind, fields)
    with_time = crc32(b"%d" % event.timestamp, checksum)
    return checksum, with_time % FINGERPRINT_MASK + 1


def _is_same_turn(step: Step, start: payloads.TurnStarted) -> bool:
    """Return whether a start with a known turn id belongs to that turn rather than a new one."""
    checksum, fingerprint = start_hashes(step.event)
    closed = step.seat.closed_fingerprint(start.turn_id)
    if closed is None:
        # The turn is still open. Compare only the payload, so that a retry with a new timestamp
        # counts as the same turn. Its engine will receive the open turn's decision.
        return checksum == step.turn.checksum
    if closed == NEVER_STARTED:
        # The closing arrived first, so there is no hash to compare. Treat the start as that turn's
        # if its timestamp is no later than the closing's, even if their sources differ.
        return step.event.timestamp <= step.seat.closed_early_at
    return fingerprint == closed


def _is_superseded(step: Step) -> bool:
    """Return whether the same source has already started a later turn in this seat.

    A start with the same date as the source's latest start is also superseded, if another source
    has started a turn since. The event is then a duplicate whose turn id may no longer be stored.
    """
    starts = step.seat.latest_starts
    for source, latest in starts:
        if source == step.source and step.date <= latest:
            last_source, _ = starts[-1]
            return step.date < latest or last_source != source
    return False


def _precedes_departure(step: Step, start: payloads.TurnStarted) -> bool:
    """Return whether the same source has since vacated the player's seat or closed the table."""
    for departure in (*step.seat.departures, *step.table.closings):
        is_later = departure.source == step.source and departure.date > step.date
        if is_later and departure.player in (EVERYONE, digest64(start.player_id)):
            return True
    return False


# -- Closing a turn


def resolve_action(event: Event, turn: Turn | None) -> Event:
    """Return the event, with `by` filled in if it is a `turn.acted` that omits that field.

    `by` records who chose the action: for example the player, or the service's decision.
    """
    acted = event.data
    if not isinstance(acted, payloads.TurnActed) or acted.by:
        return event
    is_decided = turn is not None and turn.turn_id == acted.turn_id and turn.decision
    by = "decision" if is_decided else "player"
    return replace(event, data=acted.model_copy(update={"by": by}))


def admit_action(step: Step) -> Admission:
    """Admit `turn.acted`. A player's own action also resets their counts of timeouts."""
    acted = step.payload(payloads.TurnActed)
    admission = _classify_close(step, acted.turn_id, if_current=Admission.ACTED)
    is_current = admission is Admission.ACTED
    affects_advice = _affects_advice(step, is_current=is_current)

    if admission is Admission.CLOSED_BEFORE_START:
        _record_early_close(step, acted.turn_id)
    if affects_advice:
        # Remember the event, so that its duplicate cannot reset the counts of timeouts on which
        # advice is based. If a `turn.acted` omits `by`, `resolve_action` attributes it to the
        # turn's decision. But once the turn is gone, it attributes a duplicate to the player, whose
        # actions reset the counts.
        step.seat.actions = add_if_newer(step.seat.actions, _as_player_event(step))
    if acted.by != "player":
        return admission

    if is_current:
        remember_discard(step, acted.card)
    if affects_advice:
        step.store(step.account.without_advice())
    if is_current and step.has_disconnected_turns:
        step.store(step.account.after_reconnect())
    if affects_advice and not is_current:
        return Admission.ADVICE_RESET
    return admission


def admit_cancellation(step: Step) -> Admission:
    """Admit `turn.cancelled`."""
    turn_id = step.payload(payloads.TurnCancelled).turn_id
    admission = _classify_close(step, turn_id, if_current=Admission.CANCELLED)

    release_choices(step, turn_id)
    if admission is Admission.CLOSED_BEFORE_START:
        _record_early_close(step, turn_id)
    return admission


def admit_hand_end(step: Step) -> Admission:
    """Admit `hand.ended`, which the table has already recorded."""
    turn = step.seat.turn
    if turn and turn.hand_id == step.payload(payloads.HandEnded).hand_id:
        return Admission.HAND_OVER
    return Admission.NOT_AFFECTED


def _classify_close(step: Step, turn_id: str, *, if_current: Admission) -> Admission:
    seat = step.seat
    if seat.turn and seat.turn.turn_id == turn_id:
        return if_current
    if seat.has_closed(turn_id):
        return Admission.TURN_CLOSED
    return Admission.CLOSED_BEFORE_START


def _affects_advice(step: Step, *, is_current: bool) -> bool:
    """Return whether an action is new and also matters for the counts that lead to advice."""
    if step.account.has_advice_counts or (is_current and step.turn.policy.advice):
        return is_newer(step.seat.actions, _as_player_event(step))
    return False


def _as_player_event(step: Step) -> PlayerEvent:
    return PlayerEvent(step.seat.player, step.source, step.date)


def _record_early_close(step: Step, turn_id: str) -> None:
    """Remember a turn whose closing has arrived before its start.

    Otherwise the start would open a turn that nobody would close.
    """
    seat = step.seat
    seat.remember_closed(turn_id, NEVER_STARTED)
    seat.closed_early_at = max(seat.closed_early_at, step.event.timestamp)
