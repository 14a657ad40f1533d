"""A shard as its journal tells it: the latest row of each seat and table, as it stands there.

Most of it is never shown, so only what is shown is decoded; to be sorted and counted a row is
looked into at its place.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from actors.shard import snapshots as pictures
from actors.shard.snapshots import SeatKey
from actors.worker.journal import records
from actors.worker.journal.records import Owner
from statecharts.base.digests import short
from statecharts.base.states import State
from statecharts.model.context import Interruption
from statecharts.model.presence import Session, Status, is_connected
from statecharts.model.seat import Turn
from statecharts.policies.policy import Policies, Policy

Row = list[Any]
"""What `pictures.dump_seat` or `pictures.dump_table` gave, from JSON."""

_SNAPSHOT = 2
_STATE, _TURN, _SESSIONS = 3, 5, 6
_DEADLINE, _ANSWER, _PAUSED, _TURN_ID, _PLAYER, _TOLD, _STARTED = (
    Turn._fields.index(name)
    for name in (
        "deadline", "answer_at", "paused_at", "turn_id", "player_id", "told_connected", "started",
    )
)  # fmt: skip
_BUFFER_END, _GRACE_END = (Turn._fields.index(name) for name in ("buffer_end", "grace_end"))
_IDS = tuple(Turn._fields.index(name) for name in ("turn_id", "hand_id", "player_id"))
_IN_TIME = (State.ACTING.value, State.DISCARDING.value)
"""Where a player has time left, lost or not."""


class Rows:
    """The seats, tables and facts of one shard."""

    def __init__(self, known: Policies) -> None:
        """Nothing is known yet; `known` are the policies at hand."""
        self.seats: dict[SeatKey, Row] = {}
        self.tables: dict[str, Row] = {}
        self.policies: dict[str, Policy] = dict(known.by_digest)
        """By digest: those at hand, and those that records brought."""
        self.facts: dict[str, Any] = {}
        """The shard's own, as `pictures.load_facts` takes them."""
        self.owner: Owner | None = None
        self.sign_of_life: int | None = None
        self._known = known
        self._lost: dict[SeatKey, None] = {}
        self._decided: dict[SeatKey, int] = {}
        self._by_state: dict[str, dict[SeatKey, None]] = {state.value: {} for state in State}

    def lay(self, plain: Mapping[str, Any]) -> None:
        """Lay the next record over; `plain` is as `records.plain` gives it.

        Raises SnapshotError, LookupError, TypeError and ValueError for what is no record of ours.
        """
        self.sign_of_life = plain["sign_of_life"]
        new = {digest: keys for digest, keys in plain["policies"].items()
               if digest not in self.policies}  # fmt: skip
        if new:
            self.policies.update(records.policies(new, self._known))
        for row in plain["seats"]:
            self._lay_seat(pictures.seat_of(row), row)
        for table_id, number in plain["seats_gone"]:
            self._drop((table_id, number))
        for row in plain["tables"]:
            if self.tables.get(row[0]) != row:
                self.tables[row[0]] = row
        for table_id in plain["tables_gone"]:
            self.tables.pop(table_id, None)
        facts = {name: plain["facts"][name] for name in ("resets", "interruptions", "storms")}
        if any(self.facts.get(name) != value for name, value in facts.items()):
            self.facts = {**plain["facts"], **facts}
        self.owner = Owner(*plain["owner"]) if plain["owner"] else None

    def count(self, state: State) -> int:
        """Return how many seats are in a state."""
        return len(self._by_state[state.value])

    def of_state(self, state: State) -> Iterator[tuple[SeatKey, Row]]:
        """Yield the seats in a state; none may be laid over meanwhile."""
        return ((key, self.seats[key]) for key in self._by_state[state.value])

    def lost_in_time(self) -> Iterator[tuple[SeatKey, Row]]:
        """Yield the seats of players who are away while their turn time runs."""
        return ((key, self.seats[key]) for key in self._lost)

    @property
    def interruptions(self) -> list[Interruption]:
        """The shard's latest interruptions, the earliest first."""
        return [Interruption(*one) for one in self.facts.get("interruptions", ())]

    def unplayed(self, before: int) -> Iterator[tuple[int, Row]]:
        """Yield the seats decided before an instant whose end is not told yet, and since when."""
        return ((at, self.seats[key]) for key, at in self._decided.items() if at < before)

    def of_table(self, table_id: str) -> Iterator[tuple[SeatKey, Row]]:
        """Yield the seats of a table."""
        return ((key, row) for key, row in self.seats.items() if key[0] == table_id)

    def _lay_seat(self, key: SeatKey, row: Row) -> None:
        """A row that says nothing new leaves the old one: what was made of it stays true."""
        before = self.seats.get(key)
        if before is not None and before[_SNAPSHOT] == row[_SNAPSHOT]:
            return
        state = row[_SNAPSHOT][_STATE]
        place = self._by_state[state]  # before anything is changed: the state may be unknown
        if before is not None:
            self._by_state[before[_SNAPSHOT][_STATE]].pop(key, None)
        touched, _, snapshot = row
        self._note(key, before, row)
        place[key] = None
        self.seats[key] = [touched, None, snapshot]  # stories are long, and not shown

    def _note(self, key: SeatKey, before: Row | None, row: Row) -> None:
        """Note who is lost while he has time, and since when a turn is decided."""
        state = row[_SNAPSHOT][_STATE]
        if state in _IN_TIME and _is_lost(row):
            self._lost[key] = None
        else:
            self._lost.pop(key, None)
        if state != State.AUTO_ACTION:
            self._decided.pop(key, None)
        elif key not in self._decided or before is None or turn_id(before) != turn_id(row):
            seen_before = before is not None and turn_id(before) == turn_id(row)
            self._decided[key] = self._since(row, seen_before=seen_before)

    def _since(self, row: Row, *, seen_before: bool) -> int:
        """Return since when a turn is decided: about when that was written.

        Where it was so when it was first seen, then since its last deadline or word.
        """
        touched, _, snapshot = row
        life = touched if self.sign_of_life is None else self.sign_of_life
        if seen_before:
            return int(life)
        ends = (snapshot[_TURN][_BUFFER_END], snapshot[_TURN][_GRACE_END])
        return int(min(life, max([touched, *(end for end in ends if end is not None)])))

    def _drop(self, key: SeatKey) -> None:
        row = self.seats.pop(key, None)
        self._lost.pop(key, None)
        self._decided.pop(key, None)
        if row is not None:
            self._by_state[row[_SNAPSHOT][_STATE]].pop(key, None)


def until(row: Row) -> int | None:
    """Return when a seat changes by itself, as `Turn.runs_until` does; None if it does not."""
    turn = row[_SNAPSHOT][_TURN]
    if turn is None or turn[_PAUSED] is not None:
        return None
    at: int | None = turn[_DEADLINE] if turn[_ANSWER] is None else turn[_ANSWER]
    return at


def turn_id(row: Row) -> str | None:
    """Return the id of a seat's turn; None if it has none."""
    turn = row[_SNAPSHOT][_TURN]
    found: str | None = None if turn is None else turn[_TURN_ID]
    return found


def started(row: Row) -> int:
    """Return when a seat's open turn began."""
    at: int = row[_SNAPSHOT][_TURN][_STARTED]
    return at


def is_paused(row: Row) -> bool:
    """Say whether a seat has a turn whose clock stands still."""
    turn = row[_SNAPSHOT][_TURN]
    return turn is not None and turn[_PAUSED] is not None


def ids(row: Row) -> tuple[str, ...]:
    """Return the ids under which a seat's turn is looked for; none if it has none."""
    turn = row[_SNAPSHOT][_TURN]
    return () if turn is None else (row[_SNAPSHOT][1], *(turn[at] for at in _IDS))


def _is_lost(row: Row) -> bool:
    turn = row[_SNAPSHOT][_TURN]
    if turn is None:
        return False
    plain = [Session(*one) for one in row[_SNAPSHOT][_SESSIONS]]
    sessions = [one._replace(status=Status(one.status)) for one in plain]
    return not is_connected(sessions, short(turn[_PLAYER]), turn[_TOLD])
