"""The time bank used by turns that ended with an action.

The engine cannot measure it, because only the service knows whether a failure has made a turn free.
"""

import asyncio

from seatwarden_client import events, outputs

WAIT_SECONDS = 1.5
"""How long to wait for the service's figure. Without one, the turn is free."""

_Key = tuple[str, str]


class PendingCharges:
    """The turns that have ended, and are waiting for the service's figure."""

    def __init__(self) -> None:
        self._waiting: dict[_Key, asyncio.Future[int]] = {}

    def add(self, turn: events.TurnStarted, used_ms: asyncio.Future[int]) -> None:
        """Resolve `used_ms` with the service's figure, or with 0 if that is late."""
        key = turn.table_id, turn.turn_id
        self._settle(key, 0)  # If a `turn_id` is reused, its earlier turn must not wait for ever.
        self._waiting[key] = used_ms
        asyncio.get_running_loop().call_later(WAIT_SECONDS, self._settle, key, 0)

    def observe(self, change: outputs.SeatChanged) -> None:
        """Take the figure from the message that closes a turn."""
        # A decision that crossed the action has a figure too, which may yet be refunded.
        if change.to == "idle" and change.time_bank_used_ms is not None:
            self._settle((change.table_id, change.turn_id), change.time_bank_used_ms)

    def _settle(self, key: _Key, used_ms: int) -> None:
        if future := self._waiting.pop(key, None):
            future.set_result(used_ms)
