"""Turns that have closed: found, and told."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from actors.audit.answer import answer
from actors.broker.streams import StreamMissing
from actors.broker.transport import TransportError
from actors.console.answers import Fault
from actors.console.beside import is_published, sessions, whose
from actors.console.projections.paths import taken
from actors.console.projections.search import (
    Found,
    Kept,
    Place,
    Wanted,
    anything_called,
    search,
    the_turn,
)
from actors.console.projections.view import View
from actors.console.projections.watch import Away, Watch
from statecharts.base.time import to_rfc3339

Told = dict[str, Any]
NOTHING: Told = {
    "record": None, "answer": None, "rule": None, "path": [],
    "whose": None, "is_published": False, "sessions": [],
}  # fmt: skip
"""What is told of a turn without a record."""
UNTELLABLE = "A newer version than this has written this record: it cannot be put in words here."


class Turns:
    """The turns that the audit tells of, and those that are open."""

    def __init__(self, watch: Watch, view: View) -> None:
        """Both are of the same service."""
        self._watch = watch
        self._view = view

    async def find(self, id_: str, limit: int, before: Place | None = None) -> Told:
        """Return the turns that have an id, or whose hand, table or player has it; or several ids.

        Open ones come first, then the latest.  `older` is what to give as `before` to have those
        that follow; None where there are none.
        """
        found = await self._search(anything_called(id_), limit, before)
        rows = [
            one
            for one in ([] if before else await self._view.open_turns(id_))
            if (one["table_id"], one["seat"], one["turn_id"]) not in found.kept
        ][:limit]
        closed = sorted(found.kept.values(), key=lambda one: one.place, reverse=True)
        room = limit - len(rows)
        rows += [_summary(one.record) for one in closed[:room]]
        rows.sort(key=lambda one: (one["open"], str(one["at"])), reverse=True)
        older = _older(found, closed[room:])
        if older == before:  # so much stands there that not even the next stretch was read whole
            older = None
        return {
            "q": id_,
            "turns": rows,
            "left_out": len(closed[room:]),
            "looked_back_to": _written(found.looked_back_to),
            "older": None if older is None else str(older),
        }

    async def one(self, table_id: str, turn_id: str) -> Told:
        """Return a turn's record with its answer, or the seat in which it is open; raises Fault."""
        self._watch.look()
        await self._watch.settle(5.0)
        seat = await self._view.open_turn(table_id, turn_id)
        if seat is not None:
            return {**NOTHING, "open": seat}
        found = await self._search(the_turn(table_id, turn_id), 1)
        for one in found.kept.values():
            return told(one.record["data"])
        back = _written(found.looked_back_to) or "now"
        raise Fault(
            404, "unknown-turn",
            f"no turn of these ids is open, and none has closed since {back}",
            "Look for the ids as the engine sent them; `seatwarden explain` reads further back.",
        )  # fmt: skip

    async def _search(self, wanted: Wanted, enough: int, before: Place | None = None) -> Found:
        watch = self._watch
        try:
            connection = await watch.connection()
            await watch.settle(5.0)
            end = None if watch.audit.offset is None else watch.audit.offset + 1
            now = watch.clock.now()
            return await search(connection, wanted, now, enough, watch.breath, end, before)
        except (Away, StreamMissing, TransportError) as error:
            raise away(error) from error


def _older(found: Found, left_out: Sequence[Kept]) -> Place | None:
    """Return the place before which the first stands that is not told; None if there is none."""
    if left_out:
        offset, nth = left_out[0].place
        return Place(offset, nth + 1)
    if found.is_all or found.read_from is None:
        return None
    return Place(found.read_from, 0)


def told(data: Mapping[str, Any]) -> Told:
    """Return a record's data with what it says in words, and the lines that the turn took."""
    return {
        "record": data,
        "answer": in_words(data),
        "rule": rule_of(data),
        "path": [one.line for one in taken(data)],
        **_beside(data),
    }


def _beside(data: Mapping[str, Any]) -> Told:
    """Return what is said beside the answer; nothing of a record that cannot be put in words."""
    try:
        policy = (data["policy"]["name"], data["policy"]["digest"])
        decision = _decision(data)
        resting = None
        if decision is not None:
            resting = whose(*policy, decision["basis"], decision["point"])
        return {
            "whose": resting,
            "is_published": is_published(*policy),
            "sessions": sessions(data),
        }
    except (LookupError, ValueError, TypeError):
        return {name: NOTHING[name] for name in ("whose", "is_published", "sessions")}


def in_words(data: Mapping[str, Any]) -> str:
    """Return what became of a turn and why, in one paragraph."""
    try:
        return answer(data)
    except (LookupError, ValueError, TypeError):
        return UNTELLABLE


def rule_of(data: Mapping[str, Any]) -> Told | None:
    """Return what was decided, and the rule for that; None if nothing was."""
    decision = _decision(data)
    if decision is None:
        return None
    names = ("action", "card", "rule", "basis", "point", "sentence", "deadline", "late_ms")
    return {name: decision[name] for name in names if name in decision}


def away(error: Exception) -> Fault:
    """Return what is said while the broker cannot be asked."""
    return Fault(
        503, "broker-away", str(error),
        "It is tried again by itself; `seatwarden doctor` tells what is wrong.",
    )  # fmt: skip


def _summary(record: Mapping[str, Any]) -> Told:
    data = record["data"]
    decision = _decision(data) or {}
    return {
        **{name: data[name] for name in ("table_id", "seat", "hand_id", "turn_id", "player_id")},
        "at": record["time"],
        **{name: decision.get(name) for name in ("action", "rule", "late_ms")},
        "open": False,
    }


def _decision(data: Mapping[str, Any]) -> Mapping[str, Any] | None:
    return next((one for one in data["entries"] if one["what"] == "decision"), None)


def _written(instant: int | None) -> str | None:
    return None if instant is None else to_rfc3339(instant)
