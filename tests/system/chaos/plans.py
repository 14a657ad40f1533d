"""Seeded scripts of turns, covering every case that the policy distinguishes."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

POLICY = Path(__file__).with_name("policy.yaml")
BUFFER = 1.0
GRACE = {150: 1.5, 900: 2.5}
"""The grace period in seconds by pot size. The big blind is 100."""
LARGE_POT = 6000
"""A pot that gives a grace period of ten seconds."""


class ScriptedEvent(NamedTuple):
    """An event to publish `at` seconds after the script starts, which is also its event time."""

    at: float
    name: str
    data: Mapping[str, Any]
    if_undecided: bool = False
    """Skip the event if the backend has already received a decision."""


@dataclass(frozen=True)
class Plan:
    """The script of one turn. Each turn has its own table."""

    table: str
    seat: int
    turn: str
    kind: str
    events: tuple[ScriptedEvent, ...]


def mixed_turns(
    turns: int,
    seconds: float,
    seed: int = 1,
    name: str = "t",
    turn_seconds: float | None = None,
) -> list[Plan]:
    """Return turns of every kind, starting at random times within `seconds`."""
    rng = Random(seed)
    kinds = list(_MIXED)
    return [
        single_turn(
            f"{name}{number}",
            kinds[number % len(kinds)],
            rng.uniform(0, seconds),
            rng,
            turn_seconds,
        )
        for number in range(turns)
    ]


def storm_turns(turns: int, ends_at: float) -> list[Plan]:
    """Return disconnected players' turns that all end together. A third get a grace period."""
    rng = Random(1)
    kinds = ("check is free", "nothing in pot", "disconnects at the start")
    plans = []
    for number in range(turns):
        start_time = round(rng.uniform(0, ends_at / 2), 3)
        seconds = round(ends_at - start_time, 3)
        plans.append(single_turn(f"s{number}", kinds[number % 3], start_time, rng, seconds))
    return plans


def grace_period_turns(
    turns: int, reconnect_window: tuple[float, float], seed: int = 1
) -> list[Plan]:
    """Return turns whose players are all in their grace period from 3.8 to 13.5 seconds.

    Half of the players reconnect within `reconnect_window` and act. The rest stay disconnected.
    """
    rng = Random(seed)
    return [
        single_turn(f"g{number}", "stays disconnected", rng.uniform(0, 0.3), rng, 2)
        if number % 2
        else _reconnecting_turn(
            f"g{number}", rng.uniform(0, 0.3), rng.uniform(*reconnect_window), rng
        )
        for number in range(turns)
    ]


def _reconnecting_turn(table: str, start_time: float, reconnect_at: float, rng: Random) -> Plan:
    """Return a turn whose player disconnects, reconnects, and acts unless it is too late."""
    turn = _TurnBuilder(table, start_time + 0.5, rng, 2)
    _stays_disconnected(turn)
    turn.reconnect(reconnect_at)
    turn.act(reconnect_at + 0.2, if_undecided=True)
    return Plan(table, turn.seat, turn.turn, "reconnects", tuple(turn.events))


def single_turn(
    table: str, kind: str, start_time: float, rng: Random, turn_seconds: float | None = None
) -> Plan:
    """Return a turn of one of the `_KINDS`. About a fifth of its events are sent twice."""
    turn = _TurnBuilder(table, start_time + 0.5, rng, turn_seconds)
    _KINDS[kind](turn)
    events = sorted(turn.events, key=lambda scripted: scripted.at)
    with_duplicates = [
        copy for scripted in events for copy in [scripted] * rng.choice([1, 1, 1, 1, 2])
    ]
    return Plan(table, turn.seat, turn.turn, kind, tuple(with_duplicates))


class _TurnBuilder:
    def __init__(
        self, table: str, start_time: float, rng: Random, turn_seconds: float | None
    ) -> None:
        self.seat = rng.randint(1, 10)
        self.turn = f"{table}-1"
        self.start_time = start_time
        self.seconds = turn_seconds or rng.choice([1.5, 2, 2.5])
        self.end_time = start_time + self.seconds
        self.pot = rng.choice(list(GRACE))
        self.grace_end = self.end_time + BUFFER + GRACE[self.pot]
        self.events: list[ScriptedEvent] = []

    def start(self, *, to_call: int = 100, contributed: int = 50) -> None:
        data = {
            "hand_id": "h1",
            "turn_id": self.turn,
            "player_id": "p1",
            "turn_seconds": self.seconds,
            "format": "cash",
            "to_call": to_call,
            "contributed": contributed,
            "pots": [self.pot],
            "big_blind": 100,
        }
        self.events.append(ScriptedEvent(self.start_time, "turn.started", data))

    def disconnect(self, at: float, session: str = "s1") -> None:
        data = {"player_id": "p1", "session_id": session}
        self.events.append(ScriptedEvent(at, "player.disconnected", data))

    def reconnect(self, at: float, session: str = "s2") -> None:
        data = {"player_id": "p1", "session_id": session}
        self.events.append(ScriptedEvent(at, "player.connected", data))

    def act(self, at: float, *, if_undecided: bool = False) -> None:
        data = {"hand_id": "h1", "turn_id": self.turn, "action": "call", "by": "player"}
        self.events.append(ScriptedEvent(at, "turn.acted", data, if_undecided))


def _acts_in_time(turn: _TurnBuilder) -> None:
    turn.start()
    turn.act(turn.start_time + turn.seconds / 2)


def _times_out(turn: _TurnBuilder) -> None:
    turn.start()


def _disconnects_before_turn(turn: _TurnBuilder) -> None:
    turn.disconnect(turn.start_time - 0.4)
    turn.start()


def _disconnects_at_start(turn: _TurnBuilder) -> None:
    turn.start()
    turn.disconnect(turn.start_time)


def _disconnects_during_turn(turn: _TurnBuilder) -> None:
    turn.start()
    turn.disconnect(turn.start_time + turn.seconds / 2)


def _stays_disconnected(turn: _TurnBuilder) -> None:
    turn.pot = LARGE_POT
    _disconnects_during_turn(turn)


def _reconnects_in_grace_period(turn: _TurnBuilder) -> None:
    _disconnects_during_turn(turn)
    turn.reconnect(turn.end_time + 1.4)
    turn.act(turn.end_time + 1.9)


def _reconnects_too_late(turn: _TurnBuilder) -> None:
    _disconnects_during_turn(turn)
    turn.reconnect(turn.grace_end + 0.7)
    turn.act(turn.grace_end + 1.0, if_undecided=True)


def _reconnects_during_turn(turn: _TurnBuilder) -> None:
    turn.start()
    turn.disconnect(turn.start_time + 0.3)
    turn.reconnect(turn.start_time + 0.7)


def _disconnects_again(turn: _TurnBuilder) -> None:
    _disconnects_during_turn(turn)
    turn.reconnect(turn.end_time + 0.6)
    turn.disconnect(turn.end_time + 1.0, "s2")


def _check_is_free(turn: _TurnBuilder) -> None:
    turn.start(to_call=0)
    turn.disconnect(turn.start_time + turn.seconds / 2)


def _nothing_in_pot(turn: _TurnBuilder) -> None:
    turn.start(contributed=0)
    turn.disconnect(turn.start_time + turn.seconds / 2)


_MIXED: Mapping[str, Callable[[_TurnBuilder], None]] = {
    "acts in time": _acts_in_time,
    "times out while connected": _times_out,
    "disconnects before the turn": _disconnects_before_turn,
    "disconnects at the start": _disconnects_at_start,
    "disconnects during the turn": _disconnects_during_turn,
    "reconnects in the grace period": _reconnects_in_grace_period,
    "reconnects too late": _reconnects_too_late,
    "reconnects during the turn": _reconnects_during_turn,
    "disconnects again": _disconnects_again,
    "check is free": _check_is_free,
    "nothing in pot": _nothing_in_pot,
}
_KINDS = {**_MIXED, "stays disconnected": _stays_disconnected}
