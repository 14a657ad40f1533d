"""Saves each turn's outcome in PostgreSQL, in a server with callbacks.

The table `actions` has the primary key `(table_id, turn_id)`.

Create the pool with `ConnectionPool(url, open=True, **POOL_OPTIONS)`. Close it only after
`engine.close()` has returned, or an action that is still waiting to be saved is lost. Use
`atexit.register(pool.close)` only if you close the engine yourself, because Python would close the
pool before an engine that is still open.
"""

import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from psycopg_pool import ConnectionPool

from seatwarden_client import Outcome, TurnStarted, sync

CONNECTION_OPTIONS = {
    # Otherwise the pool can keep read-only connections after a failover.
    "target_session_attrs": "read-write",
    # Otherwise an abandoned attempt can keep its locks, and block the retry.
    "connect_timeout": 5,
    "options": "-c statement_timeout=5s -c idle_in_transaction_session_timeout=5s",
    # These detect a lost host, but not a frozen proxy.
    "tcp_user_timeout": 10_000,
    "keepalives_idle": 5,
    "keepalives_interval": 1,
}
# Without these timeouts, the pool can stay disconnected long after an outage. With them, do not
# use `pool.wait` or `open(wait=True)`, which would fail if the database starts late.
POOL_OPTIONS: dict[str, Any] = {"reconnect_timeout": 5, "timeout": 5, "kwargs": CONNECTION_OPTIONS}

log = logging.getLogger(__name__)


@dataclass
class Outcomes:
    """Saves each outcome, and then applies it to the game.

    Attributes:
        play: Your function that changes the game. It gets the turn's event, the outcome and the
            milliseconds of time bank that the turn used. It may start the next turn.
    """

    pool: ConnectionPool
    play: Callable[[TurnStarted, Outcome, int], object]

    def apply(self, turn: sync.Turn, outcome: Outcome) -> None:
        """Handle the end of a turn. Pass this method to `start_turn` as `on_outcome`."""
        if outcome.by == "cancelled":  # There is no action to apply.
            return
        used_ms = turn.time_bank_used_ms()
        while True:
            try:
                self.save(turn.event, outcome, used_ms)
                break
            except Exception as error:  # noqa: BLE001 - giving up would lose the action
                log.warning("retrying to save turn %s: %r", turn.event.turn_id, error)
                time.sleep(1)
        self.play(turn.event, outcome, used_ms)

    def save(self, event: TurnStarted, outcome: Outcome, used_ms: int) -> None:
        """Save the action and charge the time bank, in one transaction that is safe to repeat."""
        with self.pool.connection() as database:
            inserted = database.execute(
                "INSERT INTO actions (table_id, turn_id, action, card, amount)"
                " VALUES (%s, %s, %s, %s, %s) ON CONFLICT (table_id, turn_id) DO NOTHING",
                [event.table_id, event.turn_id, outcome.action, outcome.card, outcome.data],
            )
            if inserted.rowcount:  # Otherwise an earlier attempt has charged the time bank.
                database.execute(
                    "UPDATE players SET bank_ms = GREATEST(0, bank_ms - %s) WHERE id = %s",
                    [used_ms, event.player_id],
                )
