"""What stands on the broker, and who works there."""

from __future__ import annotations

from actors.admin import owners, topologies
from actors.admin.doctor.finding import Finding, Level, Patient
from actors.admin.owners import Held, Holders
from actors.broker.topology import DEAD_LETTERS, LAYOUT
from actors.broker.transport import Connection
from actors.worker import layout

SILENT_SECONDS = 10
"""A shard through which no time has come for so long is served by nobody."""

_NOT_APPLIED = Finding(
    "topology",
    Level.WARNING,
    "nothing has been applied to this broker yet",
    "`seatwarden topology apply`, or start a worker",
)


async def check_topology(connection: Connection, patient: Patient) -> list[Finding]:
    """Say what is missing or altered."""
    in_force = await layout.find(connection)
    if in_force is None:
        return [await _without_layout(connection)]
    wanted, settings = "topology", patient.settings
    found = [
        Finding(wanted, Level.FAULT, line, _mend(line))
        for line in await topologies.differences(connection, in_force, settings.audit)
    ]
    if in_force.shards != settings.shards:
        told = f"{in_force.shards} shards, the setting says {settings.shards}"
        to_do = f"SEATWARDEN_SHARDS={in_force.shards}, or `seatwarden reshard {settings.shards}`"
        found.append(Finding(wanted, Level.WARNING, told, to_do))
    told = f"generation {in_force.generation}, {in_force.shards} shards, all as it should be"
    return found or [Finding(wanted, Level.OK, told)]


async def _without_layout(connection: Connection) -> Finding:
    """Say whether there has never been one, or it is gone."""
    left = await layout.left_over(connection)
    if not left or await layout.history(connection):
        return _NOT_APPLIED
    told = f"there is a queue {left[-1]}, but no layout in the stream {LAYOUT}: that was deleted"
    to_do = (
        "stop all workers: they go on by what they have read, no other can join them. Then"
        " `seatwarden topology apply --begin-anew`, which gives up the turns that are open"
    )
    return Finding("topology", Level.FAULT, told, to_do)


async def check_journals(connection: Connection, patient: Patient) -> list[Finding]:
    """Say which journals cannot be gone on from."""
    in_force = await layout.find(connection)
    if in_force is None:
        return []
    faults = await topologies.journal_faults(connection, in_force, patient.known)
    to_do = (
        "its shard is served by nobody; `seatwarden topology apply --begin-anew` makes it again,"
        " and gives up the turns that were open in it"
    )
    return [Finding("journals", Level.FAULT, fault, to_do) for fault in faults] or [
        Finding("journals", Level.OK, f"all {in_force.shards} can be read")
    ]


async def check_workers(connection: Connection, patient: Patient) -> list[Finding]:
    """Say whether all shards are served."""
    in_force = await layout.find(connection)
    if in_force is None:
        return []
    found = await owners.holders(connection, in_force)
    if not found.workers:
        told = "no worker is there: nothing is decided"
        return [Finding("workers", Level.FAULT, told, "start one: `seatwarden run`")]
    return [_served(found, patient.clock.now())]


def _served(found: Holders, now: int) -> Finding:
    """Say how the workers that are there serve the shards."""
    silent = [one for one in found.shards if (one.lag(now) or 0) > SILENT_SECONDS]
    if silent:
        return _silent(silent, found, now)
    ahead = {one.owner.worker for one in found.shards if one.owner and one.is_ahead(now)}
    if ahead:
        told = f"the clocks of {', '.join(sorted(ahead))} are ahead of this machine's"
        to_do = "put them right (NTP): without stamps of the broker they decide what was in time"
        return Finding("workers", Level.FAULT, told, to_do)
    lost = [f"{one.shard} {one.fault}" for one in found.shards if one.fault]
    if lost:
        told = f"nobody can serve the shards {', '.join(lost)}"
        return Finding("workers", Level.FAULT, told, "see what is said of the journals here")
    names = {one.owner.worker for one in found.shards if one.owner}
    told = f"{found.workers} there, the shards are served by {', '.join(sorted(names))}"
    if found.workers == 1:
        return Finding("workers", Level.WARNING, f"{told}: {_ALONE}", _START_ANOTHER)
    return Finding("workers", Level.OK, told)


_ALONE = "if it dies or hangs, nothing is decided until it is started again"
_START_ANOTHER = "start a second one, on another machine"


def _silent(silent: list[Held], found: Holders, now: int) -> Finding:
    """Say who should serve the shards through which no time comes, and what may keep him."""
    shards = ", ".join(str(one.shard) for one in silent)
    longest = max(one.lag(now) or 0 for one in silent)
    owners_ = sorted({one.owner.worker for one in silent if one.owner})
    last = f"; last were {', '.join(owners_)}" if owners_ else ""
    there = "1 worker is" if found.workers == 1 else f"{found.workers} workers are"
    told = f"nobody serves the shards {shards}, for {longest:g} s{last}; {there} connected"
    to_do = (
        "a worker that is there and does not work hangs: look at its `/live` and its machine, end"
        " it (kill -9 if need be) and start it again, another one takes its shards meanwhile; if"
        " all of them answer, see what is said of the journals here, and the workers' logs; where"
        " neither tells, a program of others takes from the shard's queue (`rabbitmqctl"
        " list_consumers`); and this machine's clock must be right"
    )
    return Finding("workers", Level.FAULT, told, to_do)


async def check_dead_letters(connection: Connection, _: Patient) -> list[Finding]:
    """Say how many there are."""
    survey = await connection.survey(DEAD_LETTERS)
    if survey is None:
        return []
    if not survey.messages:
        return [Finding("dead letters", Level.OK, "none")]
    told = f"{survey.messages} messages were refused"
    return [Finding("dead letters", Level.WARNING, told, "`seatwarden dead-letters list`")]


def _mend(line: str) -> str:
    if "missing" in line or line.startswith("no queue takes"):
        return "`seatwarden topology apply` makes what is missing, but for journals"
    return (
        "it cannot be changed while it exists. Of a shard's queue: `seatwarden reshard`; of another"
        " one: see to its messages (`seatwarden dead-letters`), delete it while nobody works, then"
        " `seatwarden topology apply`"
    )
