"""The results of admission. Their ids and descriptions appear in audit records."""

from enum import Enum

from statecharts.base.states import Signal
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.model.step import Step

_IGNORE = "ignore"


class Admission(Enum):
    """What an input means to a seat: a signal for the chart, a recorded fact, or nothing."""

    TURN_STARTED = "a turn started", Signal.START
    ACTED = "the engine reported an action", Signal.CLOSE
    CANCELLED = "the engine cancelled the turn", Signal.CLOSE
    HAND_OVER = "the hand ended", Signal.CLOSE
    PLAYER_LEFT = "the player left the seat", Signal.CLOSE
    TABLE_CLOSED = "the table closed", Signal.CLOSE
    EXTENDED = "the engine extended the turn", Signal.EXTEND
    DISCONNECTED = "contact with the player was lost", Signal.DISCONNECT
    RECONNECTED = "the player opened a new session", Signal.RECONNECT
    RECOVERED = "the player's gateway is running again", Signal.RECOVER
    TIMER_DUE = "the timer expired", Signal.TIMEOUT

    SESSION_RECORDED = "the session's status is recorded", None
    CARD_CHOSEN = "the choice is stored until the discard ends", None
    CARD_CHOSEN_IN_ADVANCE = "the choice is stored until that hand's discard starts", None
    EXTENSION_BEFORE_START = "the extension is stored until its turn starts", None
    CLOSED_BEFORE_START = "that turn has not started, and will not be opened", None
    GATEWAY_FAILED = "the player's gateway could not report their return", None
    ADVICE_RESET = "that turn is not open, but the action resets the counts for seat advice", None
    DEPARTURE_RECORDED = "the departure ends no turn; earlier sessions are removed", None
    PAUSE_RECORDED = "the turn's clock does not run while the table is paused", None
    MISSED_BY_DECISION = "it was too late to move the decision, so the turn is free", None
    OUTAGE = "the turn's clock does not run during an outage", None
    HELD = "the turn's clock does not run while no player gets through", None

    DUPLICATE_START = "the turn has already started or ended", _IGNORE
    DUPLICATE = "the same or a newer event was already received", _IGNORE
    TURN_CLOSED = "the turn is closed", _IGNORE
    HAND_CLOSED = "the hand has ended", _IGNORE
    NOT_AFFECTED = "the seat has no turn that this affects", _IGNORE

    def __init__(self, description: str, effect: str | None) -> None:
        self.id = self.name.lower().replace("_", "-")
        self.description = description
        self.signal = effect if isinstance(effect, Signal) else None
        self.is_ignored = effect == _IGNORE


def refusal(step: Step, code: RefusalCode, detail: str) -> EventRefusedError:
    """Return the error that refuses a step's event."""
    return EventRefusedError(code, detail, step.event.identity)
