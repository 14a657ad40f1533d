"""What a backend in Python needs to talk to the service: `from seatwarden.client import ...`.

A `Publisher` of events and a consumer of `Decisions`, each on a connection of its own that is made
anew when it is lost.  The payloads are the contract's own models.
"""

from actors.client.decisions import Decision, Decisions, MemoryOfIds, NoQueue, Store, Word
from actors.client.publisher import BufferFull, NotSent, Publisher
from actors.client.says import InvalidEvent
from statecharts.messages.payloads import (
    BettingTurn,
    BringInTurn,
    CardChosen,
    DiscardTurn,
    DrawTurn,
    GatewayReset,
    HandEnded,
    PlayerAway,
    PlayerBack,
    PlayerConnected,
    PlayerDisconnected,
    ProtectionReset,
    SeatVacated,
    TurnActed,
    TurnCancelled,
    TurnExtended,
    TurnStarted,
)

__all__ = [
    "BettingTurn",
    "BringInTurn",
    "BufferFull",
    "CardChosen",
    "Decision",
    "Decisions",
    "DiscardTurn",
    "DrawTurn",
    "GatewayReset",
    "HandEnded",
    "InvalidEvent",
    "MemoryOfIds",
    "NoQueue",
    "NotSent",
    "PlayerAway",
    "PlayerBack",
    "PlayerConnected",
    "PlayerDisconnected",
    "ProtectionReset",
    "Publisher",
    "SeatVacated",
    "Store",
    "TurnActed",
    "TurnCancelled",
    "TurnExtended",
    "TurnStarted",
    "Word",
]
