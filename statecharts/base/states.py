"""The states of a seat and the triggers that it responds to."""

from enum import StrEnum


class State(StrEnum):
    """Where a seat stands.  The values are those of `from` and `to` in `seat.changed`."""

    IDLE = "idle"
    ACTING = "acting"
    TIME_BANK = "time_bank"
    BUFFER = "buffer"
    DISCONNECTION_GRACE = "disconnection_grace"
    RETURNED = "returned"
    DISCARDING = "discarding"
    AUTO_ACTION = "auto_action"


class Trigger(StrEnum):
    """What can happen to a seat: an event, its own deadline or answer, and an interruption.

    `answer` is due at once where the player has said that he is away.
    """

    TURN_STARTED = "turn.started"
    TURN_ACTED = "turn.acted"
    TURN_CANCELLED = "turn.cancelled"
    TURN_EXTENDED = "turn.extended"
    CARD_CHOSEN = "card.chosen"
    PLAYER_CONNECTED = "player.connected"
    PLAYER_DISCONNECTED = "player.disconnected"
    PLAYER_AWAY = "player.away"
    PLAYER_BACK = "player.back"
    GATEWAY_RESET = "gateway.reset"
    SEAT_VACATED = "seat.vacated"
    HAND_ENDED = "hand.ended"
    TABLE_PAUSED = "table.paused"
    TABLE_RESUMED = "table.resumed"
    PROTECTION_RESET = "protection.reset"
    TABLE_CLOSED = "table.closed"
    DEADLINE = "deadline"
    AWAY_TIMER = "answer"
    OUTAGE = "interruption"
