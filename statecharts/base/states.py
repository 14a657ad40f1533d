"""The states of a seat and the triggers that it responds to."""

from enum import StrEnum


class State(StrEnum):
    """The state of a seat, as published in the `from` and `to` fields of `seat.changed`."""

    IDLE = "idle"
    ACTING = "acting"
    TIME_BANK = "time_bank"
    BUFFER = "buffer"
    DISCONNECTION_GRACE = "disconnection_grace"
    RETURNED = "returned"
    DISCARDING = "discarding"
    AUTO_ACTION = "auto_action"


class Trigger(StrEnum):
    """An input to a seat: an incoming event type, a timer or an outage.

    `deadline` is an expired timer, `answer` is the immediate timeout for a player who is marked
    away, `interruption` is a service or broker outage, and `gateway.expired` is the expiry of a
    gateway's heartbeat.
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
    GATEWAY_HEARTBEAT = "gateway.heartbeat"
    GATEWAY_EXPIRED = "gateway.expired"
    SEAT_VACATED = "seat.vacated"
    HAND_ENDED = "hand.ended"
    TABLE_PAUSED = "table.paused"
    TABLE_RESUMED = "table.resumed"
    PROTECTION_RESET = "protection.reset"
    TABLE_CLAIMED = "table.claimed"
    TABLE_QUERY = "table.query"
    TABLE_CLOSED = "table.closed"
    DEADLINE = "deadline"
    AWAY_TIMER = "answer"
    OUTAGE = "interruption"


STATE_DESCRIPTIONS = {
    State.IDLE: "no turn is open",
    State.ACTING: "the turn timer is running",
    State.TIME_BANK: "the time bank is running",
    State.BUFFER: "waiting for events that were in transit when the turn ended",
    State.DISCONNECTION_GRACE: "waiting for the player to reconnect",
    State.RETURNED: "the player has reconnected and may still act",
    State.DISCARDING: "the discard timer is running",
    State.AUTO_ACTION: "waiting for the engine to apply the decision",
}

TURN_TIME_STATES = (State.ACTING, State.TIME_BANK)
"""The states in which the player's normal time to act is running."""
BETTING_STATES = (*TURN_TIME_STATES, State.BUFFER, State.DISCONNECTION_GRACE, State.RETURNED)
"""The states that an undecided betting turn can be in."""
OPEN_STATES = (*BETTING_STATES, State.DISCARDING)
"""The states with an undecided turn."""
TURN_STATES = (*OPEN_STATES, State.AUTO_ACTION)
"""The states with a turn, decided or not."""

PRESENCE_TRIGGERS = (
    Trigger.PLAYER_CONNECTED,
    Trigger.PLAYER_DISCONNECTED,
    Trigger.GATEWAY_RESET,
    Trigger.GATEWAY_HEARTBEAT,
    Trigger.GATEWAY_EXPIRED,
)
"""The events that report changes to a player's connection."""
