"""Publish events to seatwarden and consume its decisions."""

from seatwarden_client.consumer import DecisionConsumer, IdStore, MemoryIdStore
from seatwarden_client.publisher import Publisher
from seatwarden_client.errors import ClientError, BufferFullError, PublisherClosedError, QueueNotFoundError
from seatwarden_client.events import InputEvent, BettingTurn, DiscardTurn, BringInTurn, DrawTurn, TurnActed, TurnCancelled, TurnExtended, CardChosen, PlayerConnected, PlayerDisconnected, PlayerAway, PlayerBack, SeatVacated, HandEnded, TableClosed, TablePaused, TableResumed, ProtectionReset, GatewayReset, OutputEvent, Decision

__all__ = ['BettingTurn', 'BringInTurn', 'BufferFullError', 'CardChosen', 'ClientError', 'Decision', 'DecisionConsumer', 'DiscardTurn', 'DrawTurn', 'GatewayReset', 'HandEnded', 'IdStore', 'InputEvent', 'MemoryIdStore', 'OutputEvent', 'PlayerAway', 'PlayerBack', 'PlayerConnected', 'PlayerDisconnected', 'ProtectionReset', 'Publisher', 'PublisherClosedError', 'QueueNotFoundError', 'SeatVacated', 'TableClosed', 'TablePaused', 'TableResumed', 'TurnActed', 'TurnCancelled', 'TurnExtended']
