"""What is given up when a journal is begun anew: told before it is done, as far as it can be read.

The journal itself tells nothing, which is why it is begun anew.  The audit has the changes of state
that were published: all but those between `idle` and the first time of a turn, unless
`SEATWARDEN_ALL_CHANGES` asks for them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from actors.admin import topologies
from actors.audit.outputs import Event, outputs
from actors.broker.streams import StreamMissing, end_of, messages
from actors.broker.topology import AUDIT, Layout
from actors.broker.transport import Connection
from actors.worker import layout
from statecharts.base.formatting import clock, shown
from statecharts.base.states import State
from statecharts.base.time import SECOND, to_datetime
from statecharts.messages.outputs import SeatChanged
from statecharts.policies.policy import Policies

BACK = 3600 * SECOND
"""From so long ago the audit is read: an engine has closed older turns by its own bound."""
LINES = 20
"""So many turns are named, of many."""

FIELDS = {"table_id", "seat", "hand_id", "turn_id", "player_id", "to", "until"}
_OVER = {State.IDLE, State.AUTO_ACTION}
"""Nothing is open any more, or it has been decided."""


class Loss(NamedTuple):
    """What would be begun anew."""

    faults: list[str]
    """Why: a line for each journal, or for the layout."""
    slots: list[str]
    """Whose turns are given up: `0-31`."""
    turns: list[Event]
    """The last changes of open turns, as they were published; those that the audit has."""
    problem: str | None = None
    """Why no turn can be told; None if the audit could be read."""


async def foreseen(connection: Connection, known: Policies, now: int) -> Loss | None:
    """Say what beginning anew would give up; None if nothing has to be begun anew.

    Makes nothing.  Raises ConnectionLost.
    """
    in_force = await layout.find(connection)
    if in_force is None:
        first = Layout(1, 1).queue(0)
        if await layout.history(connection) or await connection.survey(first) is None:
            return None
        faults = {0: layout.WITHOUT_LAYOUT.format(queue=first)}
        in_force = Layout(1, 1)  # whatever there was: all slots
    else:
        faults = await topologies.faults_by_shard(connection, in_force, known)
    if not faults:
        return None
    slots = [in_force.slots(shard) for shard in faults]
    named = [f"{one.start}-{one.stop - 1}" for one in slots]
    try:
        open_ = await _open_turns(connection, now)
    except StreamMissing as error:
        return Loss([*faults.values()], named, [], str(error))
    turns = [one for one in open_ if in_force.shard_of(one["data"]["table_id"]) in faults]
    return Loss([*faults.values()], named, turns)


def told(loss: Loss) -> Iterator[str]:
    """Yield what is said of it, one line each."""
    yield from (f"to be begun anew: {shown(fault)}" for fault in loss.faults)
    yield f"given up is every turn that is open at the tables of slots {', '.join(loss.slots)}"
    if loss.problem is not None:
        yield f"  which ones cannot be told: {shown(loss.problem)}"
        return
    for change in loss.turns[:LINES]:
        data = change["data"]
        until = f" until {clock(data['until'])}" if data["until"] else ""
        yield shown(
            f"  {data['table_id']}/{data['seat']}  turn {data['turn_id']} of hand"
            f" {data['hand_id']}, player {data['player_id']}: {data['to'].replace('_', ' ')}{until}"
        )
    if len(loss.turns) > LINES:
        yield f"  and {len(loss.turns) - LINES} more"
    seen = "those above" if loss.turns else "none"
    yield (
        f"  of the last hour the audit shows {seen}; it does not show turns that have never"
        " left `acting` or `discarding`, which the engines know"
    )


async def _open_turns(connection: Connection, now: int) -> list[Event]:
    """Return the last changes of the seats whose turns are open, by table and seat."""
    seats: dict[tuple[str, int], Event] = {}
    end = await end_of(connection, AUDIT)
    async with messages(connection, AUDIT, to_datetime(now - BACK), end) as read:
        async for delivery in read:
            seats |= {_seat(one): one for one in outputs(delivery, SeatChanged, FIELDS)}
    return [seats[seat] for seat in sorted(seats) if seats[seat]["data"]["to"] not in _OVER]


def _seat(change: Event) -> tuple[str, int]:
    return change["data"]["table_id"], change["data"]["seat"]
