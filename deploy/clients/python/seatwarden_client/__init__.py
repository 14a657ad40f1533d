"""Publish events to seatwarden and consume its decisions."""

from seatwarden_client._handles import TableRun, Turn
from seatwarden_client._outcome import Outcome
from seatwarden_client.client import Options
from seatwarden_client.engine import Engine
from seatwarden_client.errors import (
    AccessDeniedError,
    BufferFullError,
    ClientClosedError,
    ClientError,
    TableStoppedError,
    UnavailableError,
    UnsavedActionsError,
)
from seatwarden_client.events import (
    BettingTurn,
    BringInTurn,
    CardChosen,
    DiscardTurn,
    DrawTurn,
    HandEnded,
    InputEvent,
    ProtectionReset,
    SeatVacated,
    TableClosed,
    TablePaused,
    TableResumed,
    TurnExtended,
    TurnStarted,
)
from seatwarden_client.gateway import Gateway, Session
from seatwarden_client.outputs import (
    Decision,
    EventRefused,
    OutputEvent,
    SeatAdvice,
    SeatChanged,
    SeatState,
    TableState,
    TableTaken,
    TurnUncovered,
)

__all__ = [
    "AccessDeniedError",
    "BettingTurn",
    "BringInTurn",
    "BufferFullError",
    "CardChosen",
    "ClientClosedError",
    "ClientError",
    "Decision",
    "DiscardTurn",
    "DrawTurn",
    "Engine",
    "EventRefused",
    "Gateway",
    "HandEnded",
    "InputEvent",
    "Options",
    "Outcome",
    "OutputEvent",
    "ProtectionReset",
    "SeatAdvice",
    "SeatChanged",
    "SeatState",
    "SeatVacated",
    "Session",
    "TableClosed",
    "TablePaused",
    "TableResumed",
    "TableRun",
    "TableState",
    "TableStoppedError",
    "TableTaken",
    "Turn",
    "TurnExtended",
    "TurnStarted",
    "TurnUncovered",
    "UnavailableError",
    "UnsavedActionsError",
]
