"""What is said in an overload: a flood of events that come to nothing, and turns that are watched.

The flood is so many events a second as are asked for, of few tables: each of its seats is soon
known, so that what a worker then grows by is no seat.  The watched turns are those of a mix in
which each comes to a decision; they alone are checked one by one.  Their engine says that it has
played a decision when it has that, however late.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from heapq import heappop, heappush, merge
from itertools import count
from operator import itemgetter
from typing import Literal, NamedTuple

from actors.bench.mix import SEATS, TURNS_OF_A_HAND, Mix, Said, turns
from statecharts.base.time import SECOND, from_seconds, to_rfc3339

Kind = Literal["turns", "presence"]

SEAT_SECONDS = 2.0
"""A seat of the flood has something said of it so often, under the heaviest load."""
LOST_EVERY = 20
"""Of so many turns one sees a disconnection."""
TURN_SECONDS = 60
"""Longer than a publisher may be late: else a turn of the flood would be decided."""
ACTED_AFTER = 0.2, 0.9
"""Seconds from a turn's beginning until it is acted upon, at least and at most."""
BACK_AFTER = 0.5
"""Seconds from the word that a player is there until he is lost, or the other way round."""
ACTED = b'"seatwarden.turn.acted.v1"'
LAG = SECOND // 2
"""Who is later than this leaves out what he has missed: a flood has a rate, not a number."""


class Phase(NamedTuple):
    """Of the flood."""

    seconds: float
    rate: float
    """Events per second."""


@dataclass(frozen=True, slots=True)
class Order:
    """What is to be said."""

    url: str
    began: int
    """When, in microseconds since 1970."""
    kind: Kind
    phases: tuple[Phase, ...]
    """The last one lasts until it is told to end."""
    watched: Mix

    @property
    def seats(self) -> int:
        """So many has the flood."""
        heaviest = max(phase.rate for phase in self.phases) / EVENTS[self.kind]
        return max(SEATS, round(heaviest * SEAT_SECONDS))


class Word(NamedTuple):
    """One event, but for its `time`: that is when it is said."""

    due: int
    number: int
    """Of two that are due together the lower is first."""
    table_id: str
    before: bytes
    after: bytes
    """What stands before and after its time."""
    is_watched: bool = False


def words(order: Order, now: Callable[[], int], is_over: Callable[[], bool]) -> Iterator[Word]:
    """Yield all that is said, in order, until it is over and what has begun then is done.

    `now` is read to keep the rate of a flood: what it should have said meanwhile it leaves out.
    """
    numbers = count()
    flood = _UNITS[order.kind]
    units: Iterable[tuple[int, int | list[Said]]] = merge(
        ((at, unit) for unit, at in enumerate(_begins(order, now))),
        ((turn[0].at, turn) for turn in turns(order.watched, order.began)),
        key=itemgetter(0),
    )
    waiting: list[Word] = []
    for at, unit in units:
        while waiting and waiting[0].due <= at:
            yield heappop(waiting)
        if is_over():
            break
        if isinstance(unit, list):
            # The engine's answer to the decision is said when there is one: see `measuring`.
            begun: Iterable[Word] = map(_watched, (one for one in unit if ACTED not in one.body))
        else:
            begun = flood(order.seats, unit, at)
        for word in begun:
            heappush(waiting, word._replace(number=next(numbers)))
    while waiting:
        yield heappop(waiting)


def played(decision: bytes, at: int) -> Said:
    """Return what an engine says when it has played a decision."""
    made = json.loads(decision)["data"]
    body = {
        "specversion": "1.0", "id": f"played-{made['turn_id']}", "source": "/engines/ring-3",
        "type": "seatwarden.turn.acted.v1", "time": to_rfc3339(at),
        "subject": f"{made['table_id']}/{made['seat']}",
        "data": {"hand_id": made["hand_id"], "turn_id": made["turn_id"], "by": "decision"},
    }  # fmt: skip
    return Said(at, made["table_id"], json.dumps(body).encode())


def _begins(order: Order, now: Callable[[], int]) -> Iterator[int]:
    """Yield when something new of the flood begins."""
    at = float(order.began)
    end = order.began
    for place, phase in enumerate(order.phases):
        end += from_seconds(phase.seconds)
        is_last = place == len(order.phases) - 1
        each = SECOND * EVENTS[order.kind] / phase.rate
        while is_last or at < end:
            yield round(at)
            at = max(at + each, now() - LAG)


def _watched(said: Said) -> Word:
    before, after = said.body.split(to_rfc3339(said.at).encode(), 1)
    return Word(said.at, 0, said.table_id, before, after, is_watched=True)


def _turn(seats: int, number: int, at: int) -> Iterator[Word]:
    """Yield the words of a turn of the flood: it is acted upon in time."""
    table, seat, round_ = _place(seats, number)
    player = f"{table}-p{seat}"
    turn = f'"hand_id":"{table}-h{round_ // TURNS_OF_A_HAND}","turn_id":"{table}-{number}"'
    yield _word(
        at, table, seat, "engines/ring-3", "turn.started", f"{number}-a",
        f'{turn},"player_id":"{player}","turn_seconds":{TURN_SECONDS},"format":"cash",'
        '"street":"flop","pots":[450],"big_blind":100,"stack":10000,"to_call":100,'
        '"contributed":50',
    )  # fmt: skip
    least, most = ACTED_AFTER
    after = least + (most - least) * (number % 97) / 97
    if number % LOST_EVERY == 0:
        for share, name, session in ((0.3, "dis", round_), (0.6, "", f"{round_}-again")):
            yield _word(
                at + from_seconds(share * after), table, seat, "gateways/eu-1",
                f"player.{name}connected", f"{number}-{name}c",
                f'"player_id":"{player}","session_id":"{player}-{session}"',
            )  # fmt: skip
    yield _word(
        at + from_seconds(after), table, seat, "engines/ring-3", "turn.acted", f"{number}-z",
        f'{turn},"by":"player"',
    )  # fmt: skip


def _presence(seats: int, number: int, at: int) -> Iterator[Word]:
    """Yield that a player is there with a new session, and has lost it."""
    table, seat, round_ = _place(seats, number)
    player = f"{table}-p{seat}"
    for after, name in ((0.0, ""), (BACK_AFTER, "dis")):
        yield _word(
            at + from_seconds(after), table, seat, "gateways/eu-1", f"player.{name}connected",
            f"{number}-{name}c", f'"player_id":"{player}","session_id":"{player}-{round_}"',
        )  # fmt: skip


def _place(seats: int, number: int) -> tuple[str, int, int]:
    """Return table, seat, and how often that seat was there before."""
    round_, place = divmod(number, seats)
    seat, table = divmod(place, -(-seats // SEATS))
    return f"flood-{table}", seat + 1, round_


def _word(at: int, table: str, seat: int, source: str, name: str, id_: str, data: str) -> Word:
    before = f'{{"specversion":"1.0","id":"flood-{id_}","source":"/{source}","time":"'
    after = f'","type":"seatwarden.{name}.v1","subject":"{table}/{seat}","data":{{{data}}}}}'
    return Word(at, 0, table, before.encode(), after.encode())


_UNITS: dict[Kind, Callable[[int, int, int], Iterator[Word]]] = {
    "turns": _turn, "presence": _presence,
}  # fmt: skip
EVENTS: dict[Kind, float] = {"turns": 2 + 2 / LOST_EVERY, "presence": 2}
"""What each of these is, on average."""
