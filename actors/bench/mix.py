"""What engines and gateways say in a bench: turns that begin and are acted upon, in their times.

Of the turns a few see a disconnection, and fewer come to a decision, in turn by each of the ways
that there are to one.  The same mix gives the same events.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, count
from random import Random
from typing import Any, NamedTuple

from actors import policy as policies
from actors.broker.slots import SLOTS, slot_of
from actors.policy import simulate
from actors.shard.shard import Shard
from statecharts.base.time import SECOND, from_seconds, to_rfc3339
from statecharts.messages.outputs import DecisionMade

SEATS = 6
TURNS_OF_A_HAND = 12
BIG_BLIND = 100
PLAYED_AFTER = 2.0
"""Seconds from when a decision is due until the engine says that it has played it."""
NO_FREE_CHECK = {"to_call": 100, "contributed": 0}
IN_THE_POT = {"to_call": 100, "contributed": 50}
FREE_CHECK = {"to_call": 0, "contributed": 100}


class Said(NamedTuple):
    """One event, and when it is said, in microseconds since 1970."""

    at: int
    table_id: str
    body: bytes


@dataclass(frozen=True, slots=True)
class Mix:
    """Turns, and how they go; shares are of the turns, durations in seconds."""

    turns: int
    seconds: float
    """Within so many the turns begin, evenly."""
    turn_seconds: float = 15.0
    lost: float = 0.05
    decided: float = 0.01
    with_grace: bool = True
    """Some of those who are lost have money in the pot, and are waited for."""
    table_seconds: float = 12.0
    """A table has a new turn so often, each time in its next seat."""
    slots: int = SLOTS
    """Tables lie in so many slots, evenly: a batch has events of one."""
    seed: int = 1

    @property
    def tables(self) -> int:
        """So many play."""
        return max(1, round(self.turns / self.seconds * self.table_seconds))

    @property
    def events(self) -> float:
        """So many events a turn has, about."""
        return 2 + 2 * self.lost + 0.7 * self.decided

    @property
    def grace(self) -> float:
        """How long who is lost with money in the pot is waited for, after his turn time."""
        policy = policies.bundled().default
        return (policy.buffer + policy.grace_for(450, BIG_BLIND, 0)) / from_seconds(1)

    @property
    def lasts(self) -> float:
        """After so many seconds all is said and no turn is open."""
        return self.seconds + self.turn_seconds + self.grace + 2 * PLAYED_AFTER


def said(mix: Mix, began: int) -> list[Said]:
    """Return all that is said, in order, when the first turn begins at an instant."""
    return sorted(chain.from_iterable(turns(mix, began)))


def turns(mix: Mix, began: int) -> Iterator[list[Said]]:
    """Yield what is said in each turn, in the order in which they begin."""
    chance, ids = Random(mix.seed), count(1)  # noqa: S311 - no secret
    decided = count()
    tables = [_table(number, began, mix.slots) for number in range(mix.tables)]
    for number in range(mix.turns):
        table = tables[number % mix.tables]
        round_ = number // mix.tables
        turn = _Turn(
            table, round_ % SEATS + 1, f"{table}-h{round_ // TURNS_OF_A_HAND}", f"{table}-{round_}",
            f"s{round_ // SEATS}", began + from_seconds(number * mix.seconds / mix.turns),
        )  # fmt: skip
        fate = chance.random()
        if fate < mix.decided:
            words = turn.decided(next(decided), mix, chance)
        elif fate < mix.decided + mix.lost:
            words = turn.lost(mix.turn_seconds, chance)
        else:
            words = turn.plain(mix.turn_seconds, chance)
        yield [turn.said(word, next(ids)) for word in words]


@dataclass(frozen=True, slots=True)
class Storm:
    """So many tables, each with one player on turn, all of whom are lost within a second.

    Their turns begin within `opens` seconds, one after the other; so their times end as they began,
    and each is decided.
    """

    tables: int
    opens: float = 8.0
    turn_seconds: float = 10.0
    """Longer by a second and more, so that all are lost before the first one ends."""


def storm(wanted: Storm, began: int) -> list[Said]:
    """Return all that is said in a storm, in order, when the first turn begins at an instant."""
    chance, ids, told = Random(1), count(1), list[Said]()  # noqa: S311 - no secret
    for number in range(wanted.tables):
        begins = wanted.opens * number / wanted.tables
        table = _table(number, began)
        turn = _Turn(table, 1, "h1", f"{table}-0", "s1", began + from_seconds(begins))
        lost_after = wanted.opens + chance.random() - begins
        words = turn.stormy(wanted.turn_seconds, lost_after, bool(number % 2))
        told.extend(turn.said(word, next(ids)) for word in words)
    return sorted(told)


def decisions(events: Sequence[Said]) -> dict[str, dict[str, Any]]:
    """Return what is to be decided, by turn: the answers of the same machine in virtual time.

    Without `late_ms`, in which alone the service may differ.
    """
    lines = (event.body for event in events)
    outputs = simulate.outputs(lines, Shard(policies.bundled()))
    return dict(answer(one.encoded()) for one in outputs if isinstance(one, DecisionMade))


def answer(body: bytes) -> tuple[str, dict[str, Any]]:
    """Return a published decision's turn, and what it says but for its lateness."""
    event: dict[str, Any] = json.loads(body)
    del event["data"]["late_ms"]
    return event["data"]["turn_id"], event


def _table(number: int, began: int, slots: int = SLOTS) -> str:
    """Return a table's id, in which those of two benches on one broker differ."""
    ids = (f"table-{began // SECOND % 100_000}-{number}{end}" for end in _ENDS)
    return next(one for one in ids if slot_of(one) % (SLOTS // slots) == 0)


_ENDS = ("", *(f"-{number}" for number in range(100 * SLOTS)))
"""One of so many puts a table into any slot."""


class _Word(NamedTuple):
    after: float
    """Seconds after the turn's beginning."""
    name: str
    data: dict[str, Any]


class _Turn(NamedTuple):
    table: str
    seat: int
    hand: str
    id: str
    session: str
    began: int

    def plain(self, seconds: float, chance: Random) -> Iterator[_Word]:
        yield self._start(seconds, IN_THE_POT)
        yield self._acted(chance.uniform(0.1, 0.6) * seconds, "player")

    def lost(self, seconds: float, chance: Random) -> Iterator[_Word]:
        at = chance.uniform(0.1, 0.4) * seconds
        back = at + chance.uniform(0.1, 0.3) * seconds
        yield self._start(seconds, IN_THE_POT)
        yield self._presence(at, "disconnected", self.session)
        yield self._presence(back, "connected", f"{self.session}-again")
        yield self._acted(back + 0.2 * seconds, "player")

    def decided(self, number: int, mix: Mix, chance: Random) -> Iterator[_Word]:
        seconds = due = mix.turn_seconds
        at = chance.uniform(0.1, 0.9) * seconds
        way = number % (4 if mix.with_grace else 3)
        yield self._start(seconds, (FREE_CHECK, NO_FREE_CHECK, FREE_CHECK, IN_THE_POT)[way])
        if way:  # else he is there, and silent
            yield self._presence(at, "disconnected", self.session)
        if way == 3:  # noqa: PLR2004 - the last one
            due += mix.grace
        yield self._acted(due + PLAYED_AFTER, "decision")

    def stormy(self, seconds: float, lost_after: float, is_free: bool) -> Iterator[_Word]:
        yield self._start(seconds, FREE_CHECK if is_free else NO_FREE_CHECK)
        yield self._presence(lost_after, "disconnected", self.session)
        yield self._acted(seconds + PLAYED_AFTER, "decision")

    def _start(self, seconds: float, money: dict[str, int]) -> _Word:
        return _Word(0, "turn.started", {
            "hand_id": self.hand, "turn_id": self.id, "player_id": self._player,
            "turn_seconds": seconds, "format": "cash", "street": "flop", "pots": [450],
            "big_blind": BIG_BLIND, "stack": 10_000, **money,
        })  # fmt: skip

    def _acted(self, after: float, by: str) -> _Word:
        return _Word(after, "turn.acted", {"hand_id": self.hand, "turn_id": self.id, "by": by})

    def _presence(self, after: float, word: str, session: str) -> _Word:
        data = {"player_id": self._player, "session_id": f"{self._player}-{session}"}
        return _Word(after, f"player.{word}", data)

    @property
    def _player(self) -> str:
        return f"player-{self.table}-{self.seat}"

    def said(self, word: _Word, number: int) -> Said:
        at = self.began + from_seconds(word.after)
        body = json.dumps({
            "specversion": "1.0", "id": f"bench-{number}",
            "source": "/gateways/eu-1" if word.name.startswith("player.") else "/engines/ring-3",
            "type": f"seatwarden.{word.name}.v1", "time": to_rfc3339(at),
            "subject": f"{self.table}/{self.seat}", "data": word.data,
        }, separators=(",", ":"))  # fmt: skip
        return Said(at, self.table, body.encode())
