"""Deterministic streams of input events, for tests that need volume.

Timestamps are microseconds since the epoch and durations are seconds.

The buffer is a short wait for delayed events before the grace period.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Any, NamedTuple

from statecharts.base.time import SECOND, from_seconds, to_rfc3339

SEATS_PER_TABLE = 6
TURNS_PER_HAND = 12
RECONNECT_SHARE = 0.05
ENGINE_DELAY = 2.0
"""Time from a decision's deadline until the engine closes the turn."""
BUFFER = 3.0
GRACE_PERIOD = 18.0
"""Extra time that the default policy grants for the pot used here, including its buffer."""

FREE_CHECK = {"to_call": 0, "contributed": 100}
NOTHING_IN_POT = {"to_call": 100, "contributed": 0}
MONEY_IN_POT = {"to_call": 100, "contributed": 50}
WITH_BANK = {**MONEY_IN_POT, "time_bank_seconds": 30}


class TimedEvent(NamedTuple):
    """An encoded event and the time at which it is to be published."""

    time: int
    body: bytes


@dataclass(frozen=True)
class Turn:
    """Builds the events of one turn, at offsets from its start."""

    table_id: str
    seat: int
    number: int
    start: int
    event_ids: Iterator[int]

    def started(self, seconds: float, amounts: dict[str, int]) -> TimedEvent:
        data = {
            **self._ids,
            "player_id": self._player_id,
            "turn_seconds": seconds,
            "format": "cash",
            "street": "flop",
            "pots": [450],
            "big_blind": 100,
            "stack": 10_000,
            **amounts,
        }
        return self._event(0, "turn.started", data)

    def acted(self, offset: float, by: str) -> TimedEvent:
        return self._event(offset, "turn.acted", {**self._ids, "by": by})

    def disconnected(self, offset: float) -> TimedEvent:
        return self._event(offset, "player.disconnected", self._session(""))

    def reconnected(self, offset: float) -> TimedEvent:
        return self._event(offset, "player.connected", self._session("-again"))

    @property
    def _ids(self) -> dict[str, str]:
        return {
            "hand_id": f"{self.table_id}-h{self.number // TURNS_PER_HAND}",
            "turn_id": f"{self.table_id}-{self.number}",
        }

    @property
    def _player_id(self) -> str:
        return f"player-{self.table_id}-{self.seat}"

    def _session(self, suffix: str) -> dict[str, str]:
        session_id = f"{self._player_id}-s{self.number // SEATS_PER_TABLE}{suffix}"
        return {"player_id": self._player_id, "session_id": session_id}

    def _event(self, offset: float, name: str, data: dict[str, Any]) -> TimedEvent:
        time = self.start + from_seconds(offset)
        role = "gateway" if name.startswith("player.") else "engine"
        event = {
            "specversion": "1.0",
            "id": f"bench-{next(self.event_ids)}",
            "source": "/gateways/eu-1" if role == "gateway" else "/engines/ring-3",
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(time),
            "subject": f"{self.table_id}/{self.seat}",
            "data": data,
        }
        body = json.dumps(event, separators=(",", ":")).encode()
        return TimedEvent(time, body)


@dataclass(frozen=True)
class MixedWorkload:
    """Ordinary play: most players act, some reconnect first and a few time out.

    Attributes:
        turns: Number of turns.
        seconds: Period over which the turns start, evenly spaced.
        turn_seconds: Time to act.
        timeout_share: Share of the turns that end in a decision.
        bank_share: Share of the turns in which the player acts in their time bank.
        table_interval: Time between two turns at one table.

    """

    turns: int
    seconds: float
    turn_seconds: float = 15.0
    timeout_share: float = 0.01
    table_interval: float = 12.0
    bank_share: float = 0

    @property
    def duration(self) -> float:
        """Time after which every turn is closed."""
        return self.seconds + self.turn_seconds + GRACE_PERIOD + 2 * ENGINE_DELAY

    def events(self, start: int) -> list[TimedEvent]:
        """Return all events in order of time."""
        rng, event_ids, timeouts = Random(1), count(1), count()
        tables = max(1, round(self.turns / self.seconds * self.table_interval))
        events: list[TimedEvent] = []
        for index in range(self.turns):
            number, table = divmod(index, tables)
            time = start + from_seconds(index * self.seconds / self.turns)
            seat = number % SEATS_PER_TABLE + 1
            turn = Turn(_table_id(table, start), seat, number, time, event_ids)
            outcome = rng.random()
            if outcome < self.timeout_share:
                events += self._timeout(turn, rng, next(timeouts))
            elif outcome >= 1 - self.bank_share:
                events.append(turn.started(self.turn_seconds, WITH_BANK))
                events.append(turn.acted(self.turn_seconds + rng.uniform(0.5, 15), "player"))
            elif outcome < self.timeout_share + RECONNECT_SHARE:
                events += self._reconnect(turn, rng)
            else:
                events.append(turn.started(self.turn_seconds, MONEY_IN_POT))
                events.append(turn.acted(rng.uniform(0.1, 0.6) * self.turn_seconds, "player"))
        return sorted(events)

    def _reconnect(self, turn: Turn, rng: Random) -> Iterable[TimedEvent]:
        disconnect = rng.uniform(0.1, 0.4) * self.turn_seconds
        reconnect = disconnect + rng.uniform(0.1, 0.3) * self.turn_seconds
        yield turn.started(self.turn_seconds, MONEY_IN_POT)
        yield turn.disconnected(disconnect)
        yield turn.reconnected(reconnect)
        yield turn.acted(reconnect + 0.2 * self.turn_seconds, "player")

    def _timeout(self, turn: Turn, rng: Random, index: int) -> Iterable[TimedEvent]:
        cases = [
            (FREE_CHECK, False),
            (NOTHING_IN_POT, True),
            (FREE_CHECK, True),
            (MONEY_IN_POT, True),
        ]
        amounts, disconnects = cases[index % len(cases)]
        offset = rng.uniform(0.1, 0.9) * self.turn_seconds
        yield turn.started(self.turn_seconds, amounts)
        if disconnects:
            yield turn.disconnected(offset)
        extra = GRACE_PERIOD if amounts is MONEY_IN_POT else 0 if disconnects else BUFFER
        yield turn.acted(self.turn_seconds + extra + ENGINE_DELAY, "decision")


@dataclass(frozen=True)
class DisconnectStorm:
    """One turn starts at each table over `seconds`, then all players disconnect within a second."""

    tables: int
    seconds: float = 8.0

    def events(self, start: int) -> list[TimedEvent]:
        """Return all events in order of time."""
        rng, event_ids = Random(1), count(1)
        turn_seconds = self.seconds + 2  # No turn may expire before the last disconnect.
        events: list[TimedEvent] = []
        for table in range(self.tables):
            offset = self.seconds * table / self.tables
            turn = Turn(_table_id(table, start), 1, 0, start + from_seconds(offset), event_ids)
            events += [
                turn.started(turn_seconds, FREE_CHECK if table % 2 else NOTHING_IN_POT),
                turn.disconnected(self.seconds + rng.random() - offset),
                turn.acted(turn_seconds + ENGINE_DELAY, "decision"),
            ]
        return sorted(events)


def _table_id(number: int, start: int) -> str:
    return f"table-{start // SECOND % 100_000}-{number}"
