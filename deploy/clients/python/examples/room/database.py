"""The room's own storage, in SQLite: each table's hand, the time banks, actions and prizes."""

import asyncio
import json
import logging
import sqlite3
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict

from game import Hand, deal

from seatwarden_client import BettingTurn, Outcome

PATH = "room.db"
FIRST_BANK_MS = 10_000
SCHEMA = """
CREATE TABLE IF NOT EXISTS hands (table_id TEXT PRIMARY KEY, hand TEXT, engine TEXT);
CREATE TABLE IF NOT EXISTS banks (player_id TEXT PRIMARY KEY, bank_ms INTEGER);
CREATE TABLE IF NOT EXISTS actions (
    table_id TEXT, step TEXT, turn_id TEXT, player_id TEXT, action TEXT, size INTEGER,
    ended_by TEXT, PRIMARY KEY (table_id, step)
);
CREATE TABLE IF NOT EXISTS prizes (
    table_id TEXT, hand_id TEXT, player_id TEXT, prize TEXT, amount INTEGER,
    PRIMARY KEY (table_id, hand_id, player_id, prize)
);
"""

log = logging.getLogger("room")
# The client connects to RabbitMQ in the default executor, which slow queries must not fill.
threads = ThreadPoolExecutor()


async def create_schema() -> None:
    """Create the database, unless it exists."""
    await transact(lambda connection: connection.executescript(SCHEMA))


async def take_table(table_id: str, engine_id: str) -> None:
    """Let only this engine save the table's turns. At a new table, deal the first hand.

    Otherwise an old engine's slow save of a timeout could overrule the action that the player takes
    in this engine.
    """
    query = "INSERT INTO hands VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET engine = excluded.engine"
    first_hand = json.dumps(asdict(deal(number=1, lead=0)))
    await transact(lambda connection: connection.execute(query, [table_id, first_hand, engine_id]))


async def load_hand(table_id: str) -> Hand:
    """Return the hand that is in progress at a table."""
    query = "SELECT hand FROM hands WHERE table_id = ?"
    (text,) = await transact(lambda connection: connection.execute(query, [table_id]).fetchone())
    return Hand(**json.loads(text))


async def load_bank_ms(player_id: str) -> int:
    """Return the balance of a player's time bank, in milliseconds."""

    def load(connection: sqlite3.Connection) -> int:
        connection.execute("INSERT OR IGNORE INTO banks VALUES (?, ?)", [player_id, FIRST_BANK_MS])
        rows = connection.execute("SELECT bank_ms FROM banks WHERE player_id = ?", [player_id])
        (bank_ms,) = rows.fetchone()
        return int(bank_ms)

    return await transact(load)


async def save_turn(
    engine_id: str, step: str, event: BettingTurn, outcome: Outcome, used_ms: int, hand: Hand
) -> bool:
    """Save a turn's action, the time bank that it used, and the hand that follows it.

    Returns:
        False if another engine has taken the table, in which case nothing changes.
    """

    def save(connection: sqlite3.Connection) -> bool:
        ids = [event.table_id, step, event.turn_id]
        values = [*ids, event.player_id, outcome.action, outcome.data, outcome.by]
        inserted = connection.execute(
            "INSERT INTO actions SELECT ?, ?, ?, ?, ?, ?, ?"
            " FROM hands WHERE table_id = ? AND engine = ? ON CONFLICT DO NOTHING",
            [*values, event.table_id, engine_id],
        )
        if inserted.rowcount == 0:  # An earlier attempt succeeded, or another engine has the table.
            rows = connection.execute(
                "SELECT 1 FROM actions WHERE table_id = ? AND step = ? AND turn_id = ?", ids
            )
            return rows.fetchone() is not None
        connection.execute(
            "UPDATE banks SET bank_ms = MAX(0, bank_ms - ?) WHERE player_id = ?",
            [used_ms, event.player_id],
        )
        connection.execute(
            "UPDATE hands SET hand = ? WHERE table_id = ?",
            [json.dumps(asdict(hand)), event.table_id],
        )
        return True

    return await transact(save)


async def pay_prize(table_id: str, hand_id: str, player_id: str, prize: str, amount: int) -> None:
    """Pay a prize, unless it has been paid. `hand_id` must be the same whenever the loop finds it.

    So for a prize that is won while play continues, save and pass the hand that decided it.
    If your room also changes a balance, do that in this transaction, and only if the row is new.
    """
    query = "INSERT INTO prizes VALUES (?, ?, ?, ?, ?) ON CONFLICT DO NOTHING"
    values = [table_id, hand_id, player_id, prize, amount]
    await transact(lambda connection: connection.execute(query, values))


async def transact[T](work: Callable[[sqlite3.Connection], T]) -> T:
    """Run a transaction in another thread, and repeat it until it succeeds."""

    def attempt() -> T:
        with closing(sqlite3.connect(PATH, timeout=5)) as connection, connection:
            return work(connection)

    while True:
        try:
            return await asyncio.get_running_loop().run_in_executor(threads, attempt)
        except sqlite3.Error as error:
            log.warning("retrying a transaction: %s", error)
            await asyncio.sleep(1)
