"""Admit `card.chosen`, and select the choice that applies to a discard.

A card can be chosen before its discard starts, so the seat stores all recent choices. The turn
holds two of them:

- `Turn.choice` is the latest choice.
- `Turn.early_choice` is the latest *early* choice, made before the discard timer started. At a
  paused table, the timer starts only with the resume.

Which of the two counts is known only when the time runs out: see `entitlements.find_choice`.

A choice's *source* is the engine or gateway that published it. Among the choices from one source,
the latest is the one with the latest date. Between sources, it is the last to arrive. A choice of
no card withdraws the previous choice (assumption 7 in `policies/adda52.md`). A choice of a card
that the player does not hold never applies.

An engine can stop after it has accepted a discard, and before it has saved it. Its successor then
asks the player again, and may first publish an outdated choice from its storage. So the seat
remembers the discard, which outranks every choice from before the repeated turn.
"""

from msgspec.structs import replace

from statecharts.admission.results import Admission, refusal
from statecharts.base.digests import digest64
from statecharts.base.states import (
    OPEN_STATES,
)
from statecharts.base.time import Instant
from statecharts.messages import payloads
from statecharts.messages.errors import RefusalCode
from statecharts.model.clock import START
from statecharts.model.seat import (
    MAX_CHOICES,
    Seat,
)
from statecharts.model.step import Step
from statecharts.model.turn import CardChoice, Discard, Turn


def admit_choice(step: Step) -> Admission:
    """Admit `card.chosen`."""
    chosen = step.payload(payloads.CardChosen)
    choice = _as_choice(step, chosen, chosen.card)
    admission = _classify_choice(step, chosen, choice)

    if not admission.is_ignored:
        _store_choice(step, choice)
    if admission is Admission.CARD_CHOSEN and choice.card in (None, *step.turn.cards):
        _apply_choice(step, choice)
    return admission


def _apply_choice(step: Step, choice: CardChoice) -> None:
    turn = step.turn
    own = [item for item in _valid_choices(step) if item.source == choice.source]
    later = [item for item in own if item.date > choice.date]
    if not later:
        turn.choice = choice
        if choice.date > turn.date:
            step.seat.discard = None

    is_replaced = any(_is_early(turn, item.date) or item == turn.early_choice for item in later)
    if precedes_timer(turn, step.source, step.event.timestamp, step.at) and not is_replaced:
        turn.early_choice = choice


def precedes_timer(turn: Turn, source: str, timestamp: int, arrival: int) -> bool:
    """Return whether a choice that arrived during a discard was made before its timer started."""
    # If the backend's clocks are ahead of the shard's, both the choice and `turn.started` are dated
    # at their arrival. Only their timestamps then show that the choice came first. `Turn.skew` is
    # how far the engine's clock is known to be ahead, so subtracting it converts a timestamp to the
    # shard's clock. Convert the timestamp of another source only if it is in the future, which
    # shows that this source's clock is ahead too.
    if source == turn.engine or timestamp > arrival:
        timestamp -= turn.skew
    return _is_early(turn, min(timestamp, arrival))


def _is_early(turn: Turn, date: int) -> bool:
    """Return whether a date is no later than the moment at which the discard timer began to run."""
    return turn.clock.reading(Instant(date)) <= START


def apply_paused_choices(step: Step) -> None:
    """Update `early_choice` with the choices made while a pause delayed the discard timer's start.

    A gateway's choice can overtake the engine's events. So a choice made during the pause may have
    arrived before `table.paused` or `turn.started`, when it could not yet be recognized as early.
    """
    turn = step.turn
    since = max(turn.date, step.seat.choices_from)
    early = [
        item
        for item in _valid_choices(step)
        if item == turn.early_choice or (item.date > since and _is_early(turn, item.date))
    ]
    turn.early_choice = _find_latest(early)


def _classify_choice(step: Step, chosen: payloads.CardChosen, choice: CardChoice) -> Admission:
    seat = step.seat
    if choice.hand in step.table.ended_hands:
        return Admission.HAND_CLOSED
    if chosen.turn_id is not None and seat.has_closed(chosen.turn_id):
        return Admission.TURN_CLOSED

    is_current = _is_for_turn(chosen, seat.turn)
    if is_current and seat.state not in OPEN_STATES:
        return Admission.TURN_CLOSED
    # Refuse a card that the player does not hold only if an engine sent the choice. A gateway could
    # otherwise try the whole deck, and learn the player's cards from the refusals.
    if is_current and step.event.role is payloads.Role.ENGINE:
        validate_card(step, chosen.card, step.turn.cards)

    if choice in seat.choices:
        return Admission.DUPLICATE
    if is_current:
        return Admission.CARD_CHOSEN
    return Admission.CARD_CHOSEN_IN_ADVANCE


def _is_for_turn(chosen: payloads.CardChosen, turn: Turn | None) -> bool:
    if turn is None or turn.kind != "discard":
        return False
    return chosen.hand_id == turn.hand_id and chosen.turn_id in (None, turn.turn_id)


def validate_card(step: Step, card: str | None, held: tuple[str, ...]) -> None:
    """Raise `EventRefusedError` if a card is chosen that the player does not hold."""
    if card is not None and card not in held:
        detail = "the chosen card is not one of the player's cards"
        raise refusal(step, RefusalCode.UNKNOWN_CARD, detail)


def apply_initial_choice(step: Step, start: payloads.DiscardTurn) -> None:
    """Set the choice of a new discard, from the stored choices and its `turn.started`."""
    candidates = [item for item in _valid_choices(step) if item.date > step.seat.choices_from]

    # Ignore `chosen` if an earlier `turn.started` already named that card. An engine that restarts
    # a discard may repeat a choice that the player has since changed.
    is_repeated = any(item.is_initial and item.card == start.chosen for item in candidates)
    card = None if is_repeated else start.chosen
    discard = step.seat.discard
    if discard and discard.question == _digest_question(step.turn):
        card = discard.card
    if card is not None:
        initial = _as_choice(step, start, card)
        candidates.append(initial)
        _store_choice(step, initial)

    turn = step.turn
    turn.choice = _find_latest(candidates)
    # A choice from the turn's engine is early if it is dated no later than the turn. A choice from
    # any other source is early whatever its date, because it arrived before `turn.started`. Its
    # later date may only mean that the engine's clock is behind.
    early = [item for item in candidates if item.source != turn.engine or item.date <= turn.date]
    turn.early_choice = _find_latest(early)
    # That choice stands, unless the player made a later one while a pause delayed the timer.
    apply_paused_choices(step)


def remember_discard(step: Step, card: str | None) -> None:
    """Store the card with which a player has ended their turn, if that was a discard."""
    if card is not None and card in step.turn.cards:
        step.seat.discard = Discard(_digest_question(step.turn), card)


def _digest_question(turn: Turn) -> int:
    return digest64(repr((turn.hand_id, turn.player_id, sorted(turn.cards))))


def find_stored_choice(seat: Seat, turn: Turn) -> CardChoice | None:
    """Return the latest choice for a discard, even if the player does not hold its card."""
    choices = [
        choice
        for choice in seat.choices
        if choice.hand == digest64(turn.hand_id)
        and choice.turn in (None, digest64(turn.turn_id))
        and choice.date > seat.choices_from
    ]
    return _find_latest(choices)


def _find_latest(choices: list[CardChoice]) -> CardChoice | None:
    latest = None
    latest_dates: dict[str, int] = {}
    for choice in choices:
        if choice.date >= latest_dates.get(choice.source, choice.date):
            latest_dates[choice.source] = choice.date
            latest = choice
    return latest


def release_choices(step: Step, turn_id: str) -> None:
    """Remove a cancelled discard's turn id from the stored choices (clause D6a).

    The choices then still apply if the engine restarts the discard with a new turn id.
    """
    cancelled = digest64(turn_id)
    choices = list(step.seat.choices)
    for index, choice in enumerate(choices):
        if choice.turn == cancelled:
            choices[index] = replace(choice, turn=None)
    step.seat.choices = tuple(choices)


def _store_choice(step: Step, choice: CardChoice) -> None:
    step.seat.choices = (*step.seat.choices, choice)[-MAX_CHOICES:]


def _valid_choices(step: Step) -> list[CardChoice]:
    """Return the choices that can apply to the open discard, in order of arrival.

    Such a choice is for this hand, and names either this turn or no turn. Its card, if it has one,
    is among the player's cards.
    """
    turn = step.turn
    evicted = [item for item in (turn.early_choice, turn.choice) if item not in step.seat.choices]
    return [
        choice
        for choice in (*evicted, *step.seat.choices)
        if choice is not None
        and choice.hand == digest64(turn.hand_id)
        and choice.turn in (None, digest64(turn.turn_id))
        and choice.card in (None, *turn.cards)
    ]


def _as_choice(
    step: Step, data: payloads.CardChosen | payloads.DiscardTurn, card: str | None
) -> CardChoice:
    turn = None if data.turn_id is None else digest64(data.turn_id)
    is_initial = isinstance(data, payloads.DiscardTurn)
    return CardChoice(digest64(data.hand_id), turn, card, step.source, step.date, is_initial)
