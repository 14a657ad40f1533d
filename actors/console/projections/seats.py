"""A seat as the page is told of it: decoded from its row, with what would be decided next."""

from __future__ import annotations

from decimal import ROUND_HALF_EVEN, Decimal
from typing import Any, NamedTuple

from actors.console.beside import whose
from actors.console.projections.breath import Breath
from actors.console.projections.rows import Row, Rows
from actors.shard import snapshots as pictures
from actors.shard.snapshots import Picture, SeatKey
from statecharts.base.digests import short
from statecharts.base.states import State
from statecharts.base.time import to_rfc3339
from statecharts.machine import outlook
from statecharts.messages.outputs import DecisionMade
from statecharts.model.presence import is_connected
from statecharts.model.seat import Seat
from statecharts.model.table import Table
from statecharts.policies.rules import GROUNDS

Told = dict[str, Any]
MAX_KEPT = 5_000
"""So many seats are kept as they were told last."""


class _Kept(NamedTuple):
    """What was told, and of what: the same rows and facts tell the same."""

    row: Row
    table: Row | None
    facts: dict[str, Any]
    told: Told


class SeatTeller:
    """Tells seats; what has not changed is not decoded again."""

    def __init__(self, breath: Breath) -> None:
        """Nothing has been told yet."""
        self._breath = breath
        self._kept: dict[tuple[int, SeatKey], _Kept] = {}

    async def tell(self, shard: int, rows: Rows, key: SeatKey, row: Row) -> Told:
        """Return a seat of a shard; lets others go on, if it is time for that.

        Raises SnapshotError for a row that this program cannot read.
        """
        with self._breath.working():
            told = self._tell(shard, rows, key, row)
        await self._breath.rest()
        return told

    def _tell(self, shard: int, rows: Rows, key: SeatKey, row: Row) -> Told:
        table, kept = rows.tables.get(key[0]), self._kept.get((shard, key))
        if (
            kept is not None
            and kept.row is row
            and kept.table is table
            and kept.facts is rows.facts
        ):  # fmt: skip
            return kept.told
        seat = pictures.load_seat(row, rows.policies).value
        facts = Table() if table is None else pictures.load_table(table)[1].value
        told = told_seat(shard, seat, pictures.load_facts(rows.facts, {}, {}), facts)
        if len(self._kept) >= MAX_KEPT:
            self._kept.clear()
        self._kept[shard, key] = _Kept(row, table, rows.facts, told)
        return told


def told_seat(shard: int, seat: Seat, facts: Picture, table: Table) -> Told:
    """Return a seat as JSON types, with what would be decided if nobody said a word more."""
    turn = seat.turn
    if turn is None:
        nothing = dict.fromkeys(("player_id", "hand_id", "turn_id", "policy", "since", "until"))
        return {
            "table_id": seat.table_id, "seat": seat.number, **nothing, "state": seat.state.value,
            "connected": None, "paused": False, "pot_big_blinds": None, "to_call": None,
            "shard": shard, "next": None, "held": False,
        }  # fmt: skip
    decision = outlook(seat, pictures.surroundings(facts, table))
    return {
        "table_id": seat.table_id,
        "seat": seat.number,
        "player_id": turn.player_id,
        "hand_id": turn.hand_id,
        "turn_id": turn.turn_id,
        "policy": turn.policy.name,
        "since": to_rfc3339(turn.started),
        "state": seat.state.value,
        "connected": is_connected(seat.sessions, short(turn.player_id), turn.told_connected),
        "until": None if seat.deadline is None else to_rfc3339(seat.deadline),
        "paused": turn.paused_at is not None,
        "pot_big_blinds": _in_big_blinds(turn.pot, turn.big_blind),
        "to_call": None if turn.to_call is None else str(turn.to_call),
        "shard": shard,
        "next": None if decision is None else _next(decision),
        # Who comes back is held no more.
        "held": turn.is_held and seat.state is State.DISCONNECTION_GRACE,
    }


def _next(decision: DecisionMade) -> Told:
    return {
        "at": to_rfc3339(decision.at),
        "action": decision.action.value,
        "rule": decision.rule.value,
        "sentence": GROUNDS[decision.rule].sentence,
        "basis": decision.basis.value,
        "whose": whose(decision.policy.name, decision.policy.digest, decision.basis.value),
    }


def _in_big_blinds(pot: int, big_blind: int) -> str | None:
    """Write a pot in big blinds, to two digits; None where there is none.

    >>> _in_big_blinds(1250, 100), _in_big_blinds(100, 300), _in_big_blinds(0, 0)
    ('12.5', '0.33', None)
    """
    if not big_blind:
        return None
    size = (Decimal(pot) / big_blind).quantize(Decimal("0.01"), ROUND_HALF_EVEN)
    text = f"{size:f}"
    return text.rstrip("0").rstrip(".") if "." in text else text
