"""What the pages are told of the service as it is now."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from heapq import nsmallest

from actors.console.projections import interruptions
from actors.console.projections.journals import ShardFollower
from actors.console.projections.problems import SOME, Kind, Told, problem, some
from actors.console.projections.rows import Row, ids, is_paused, started, turn_id, until
from actors.console.projections.search import is_called
from actors.console.projections.seats import SeatTeller
from actors.console.projections.watch import Watch
from actors.console.projections.wrongs import problems
from actors.shard.snapshots import SeatKey
from statecharts.base.states import State
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.chart import OPEN
from statecharts.model.seat import SnapshotError

URGENT = (State.TIME_BANK, State.BUFFER, State.DISCONNECTION_GRACE, State.RETURNED)
"""Where a player is lost, or late."""
MOST_SEATS = 200
UNPLAYED = 10 * SECOND
"""So long after a decision its engine should have said that it was played."""
OVERDUE = 2 * SECOND
"""So long after a deadline its decision is missed: the news of one is underway for some time."""
MUCH_BEHIND = 5.0
"""Seconds; from what is seen so late nothing follows."""
KEPT = 0.9
"""Seconds: so long all who look are told the same, which is made once."""
_NEVER = 1 << 62

Place = tuple[int, SeatKey, ShardFollower, Row]
"""When it changes by itself, and what it is."""


class View:
    """Tells what a watch knows."""

    def __init__(self, watch: Watch, kept: float = KEPT) -> None:
        """`kept` (seconds): how long what was told counts as now."""
        self._watch = watch
        self._kept_for = kept
        self._teller = SeatTeller(watch.breath)
        self._now: tuple[float, Told] | None = None
        self._making = asyncio.Lock()

    async def now(self) -> Told:
        """Return the page `now`."""
        async with self._making:
            at = asyncio.get_running_loop().time()
            if self._now is None or at - self._now[0] >= self._kept_for:
                self._now = at, await self._make()
            return self._now[1]

    async def seats(self, state: State, limit: int) -> Told:
        """Return the seats in a state, soonest first."""
        found = list(self._of_states([state]))
        told, faults = await self._told(nsmallest(limit, found, key=_order))
        return {
            "state": state.value,
            "total": len(found),
            "seats": told,
            **({"problems": [one["text"] for one in faults]} if faults else {}),
        }

    async def open_turn(self, table_id: str, turn: str) -> Told | None:
        """Return the seat in which a turn is open; None if it is in none."""
        states = {state.value for state in OPEN}
        places = [
            (0, key, shard, row)
            for shard in self._watch.shards
            if shard.rows is not None
            for key, row in shard.rows.of_table(table_id)
            if turn_id(row) == turn
        ]
        told, _ = await self._told(places)
        return next((one for one in told if one["state"] in states), None)

    async def open_turns(self, typed: str) -> list[Told]:
        """Return the open turns that have the ids which somebody has typed; see `is_called`."""
        found = []
        for shard in self._watch.shards:
            if shard.rows is None:
                continue
            with self._watch.breath.working():
                found += [
                    _open(key, row)
                    for state in OPEN
                    for key, row in shard.rows.of_state(state)
                    if is_called(typed, ids(row))
                ]
            await self._watch.breath.rest()
        return found

    def chart(self) -> Told:
        """Return what the page with the chart is told."""
        watch = self._watch
        now, hour = self._watch.clock.now(), self._watch.audit.hour
        return {
            "at": to_rfc3339(now),
            "since": hour.since_told(now),
            "states": self._states(),
            "lines": hour.lines(now),
            "problems": [*problems(watch), *self._of_seats(now)],
            "reading": watch.reading,
            "cut_off": watch.is_cut_off,
            "behind": watch.behind,
        }

    # --

    async def _make(self) -> Told:
        watch, now = self._watch, self._watch.clock.now()
        found = [*((0, one) for one in self._of_states(URGENT)),
                 *((1, one) for one in self._lost_in_time())]  # fmt: skip
        soonest = nsmallest(MOST_SEATS, found, key=_urgency)
        seats, faults = await self._told(place for _, place in soonest)
        hour = watch.audit.hour
        return {
            "at": to_rfc3339(now),
            "workers": watch.workers,
            "problems": [*problems(watch), *faults, *self._of_seats(now)],
            "reading": watch.reading,
            "cut_off": watch.is_cut_off,
            "behind": watch.behind,
            "letters": watch.letters,
            "seats": seats,
            "seats_left_out": len(found) - len(seats),
            "states": self._states(),
            "unplayed": self._unplayed(now),
            "decisions": hour.decisions(now),
            "recent": hour.recent(now),
            "shards": [_shard(one, now) for one in watch.shards],
            "interruptions": interruptions.told(
                {one.shard: one.rows.interruptions for one in watch.shards if one.rows is not None},
                hour.moved, now,
            ),
            "storms": [
                {**one, "shard": self._shard_of(one["one_of_them"])} for one in hour.storms(now)
            ],
        }  # fmt: skip

    def _shard_of(self, seat: str) -> int | None:
        """Return the shard of a seat that is given as `<table>/<seat>`; None without a layout."""
        if not self._watch.shards:
            return None
        return self._watch.shards[0].layout.shard_of(seat.rpartition("/")[0])

    def _of_seats(self, now: int) -> list[Told]:
        """Say what is wrong by what the seats and the last minutes show; nothing if that is old."""
        watch = self._watch
        if watch.is_cut_off or (watch.behind or 0.0) > MUCH_BEHIND:
            return []
        found = [self._overdue(now), self._not_played(now), self._late(now)]
        return [one for one in found if one is not None]

    def _overdue(self, now: int) -> Told | None:
        places = [*self._of_states(URGENT), *self._lost_in_time()]
        late = [(at, ids(row)[0]) for at, _, _, row in places if at < now - OVERDUE]
        if not late:
            return None
        oldest = (now - min(at for at, _ in late)) // SECOND
        many = len(late) != 1
        text = (
            f"{len(late)} deadline{'s' if many else ''} passed without a decision, the oldest"
            f" {oldest} s ago. {_at_tables(table for _, table in late)}"
        )
        return problem(Kind.OVERDUE, text)

    def _not_played(self, now: int) -> Told | None:
        found = self._decided(now)
        if not found:
            return None
        many, since = len(found) != 1, to_rfc3339(found[0][0])[11:19]
        text = (
            f"{len(found)} decision{'s have' if many else ' has'} not been played by the engine,"
            f" {'the oldest ' if many else ''}since {since}."
            f" {_at_tables(ids(row)[0] for _, row in found)}"
        )
        turns = [
            dict(zip(("table_id", "turn_id", "hand_id", "player_id"), ids(row), strict=True))
            for _, row in found[:SOME]
        ]
        return problem(Kind.UNPLAYED, text, turns=turns)

    def _late(self, now: int) -> Told | None:
        recent = self._watch.audit.hour.recent(now)
        if not recent["late"]:
            return None
        text = (
            f"{recent['late']} of {recent['decisions']} decisions of the last"
            f" {recent['minutes']} minutes came more than 1 s after the deadline."
        )
        return problem(Kind.LATE, text)

    def _states(self) -> dict[str, int]:
        rows = [one.rows for one in self._watch.shards if one.rows is not None]
        return {state.value: sum(one.count(state) for one in rows) for state in State}

    def _of_states(self, states: Iterable[State]) -> Iterable[Place]:
        for state in states:
            for shard in self._watch.shards:
                if shard.rows is not None:
                    for key, row in shard.rows.of_state(state):
                        at = until(row)
                        yield _NEVER if at is None else at, key, shard, row

    def _lost_in_time(self) -> Iterator[Place]:
        for shard in self._watch.shards:
            if shard.rows is not None:
                for key, row in shard.rows.lost_in_time():
                    at = until(row)
                    yield _NEVER if at is None else at, key, shard, row

    def _decided(self, now: int) -> list[tuple[int, Row]]:
        """Return the seats whose decision nobody has said to have played, the oldest first."""
        found = [
            one
            for shard in self._watch.shards
            if shard.rows is not None
            for one in shard.rows.unplayed(now - UNPLAYED)
        ]
        return sorted(found, key=lambda one: one[0])

    def _unplayed(self, now: int) -> Told:
        """Return how many decisions nobody has said to have played, and since when."""
        found = self._decided(now)
        return {"count": len(found), "oldest": to_rfc3339(found[0][0]) if found else None}

    async def _told(self, places: Iterable[Place]) -> tuple[list[Told], list[Told]]:
        """Return seats, and what is wrong with those that cannot be read."""
        told, faults = [], dict[str, int]()
        for _, key, shard, row in places:
            if shard.rows is None:
                continue  # its journal has become unreadable meanwhile
            try:
                told.append(await self._teller.tell(shard.shard, shard.rows, key, row))
            except SnapshotError as error:
                text = f"Shard {shard.shard} has seats that this version cannot read: {error}."
                faults[text] = shard.shard
        return told, [problem(Kind.SEATS, text, shard) for text, shard in faults.items()]


def _at_tables(tables: Iterable[str]) -> str:
    named = sorted(set(tables))
    return f"Table{'' if len(named) == 1 else 's'} {some(named)}."


def _order(place: Place) -> tuple[int, SeatKey]:
    return place[0], place[1]


def _urgency(found: tuple[int, Place]) -> tuple[bool, int, int, SeatKey]:
    """Order those who are lost or late before those who have time; what stands still is last."""
    group, (at, key, _, row) = found
    return is_paused(row), group, at, key


def _shard(one: ShardFollower, now: int) -> Told:
    owner = one.rows.owner if one.rows else None
    lag = one.lag(now)
    slots = one.layout.slots(one.shard)
    return {
        "shard": one.shard,
        "slots": f"{slots.start}-{slots.stop - 1}",
        "owner": owner.worker if owner else None,
        "since": to_rfc3339(owner.since) if owner else None,
        "backlog": one.backlog,
        "lag_seconds": None if lag is None else round(lag, 1),
        "problem": one.problem,
    }


def _open(key: SeatKey, row: Row) -> Told:
    """Return an open turn as the search lists it."""
    table_id, turn, hand_id, player_id = ids(row)
    return {
        "table_id": table_id, "seat": key[1], "hand_id": hand_id, "turn_id": turn,
        "player_id": player_id, "at": to_rfc3339(started(row)), "action": None, "rule": None,
        "late_ms": None, "open": True,
    }  # fmt: skip
