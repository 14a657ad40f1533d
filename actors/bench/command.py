"""The command `bench`: what this broker and this machine carry.

Exit status: 0 measured, 1 something failed or decided wrongly, 2 unusable settings, or a virtual
host that is in use.
"""

from __future__ import annotations

import json
import os
import platform
from collections.abc import Collection
from pathlib import Path
from statistics import median
from typing import Annotated, Any

import typer

from actors.bench.backlog import NotTaken
from actors.bench.draining import HEARD, WrongAnswers, drain
from actors.bench.lateness import (
    FLOOR,
    LOADS,
    Late,
    at_rate,
    carried,
    lateness,
    percentile,
    round_trips,
)
from actors.bench.mix import Mix
from actors.bench.process import WorkerFailed
from actors.broker.topology import Layout, common
from actors.broker.transport import Connection
from actors.cli.common import stop
from actors.cli.connection import AmqpOption, on_broker, settings_of
from actors.cli.settings import Settings

PARTS = 5
"""Of the draining, for a median with least and most."""


class InUse(Exception):
    """The virtual host is not a new one; the message says what is there, and what to do."""


def bench(
    amqp_url: AmqpOption = None,
    *,
    turns: Annotated[int, typer.Option(min=100, max=1_000_000, help="Turns to be drained.")] = 8000,
    seconds: Annotated[
        float, typer.Option(min=1, max=600, help="Duration under each load, in seconds.")
    ] = 15,
    file: Annotated[Path | None, typer.Option("--json", help="A file to write all to.")] = None,
) -> None:
    """Measure rate and lateness of one worker, in some two minutes.

    It wants a virtual host of its own: make one (`rabbitmqctl add_vhost bench`), and delete it
    afterwards.
    """
    settings = settings_of(amqp_url)
    if file is not None and not os.access(file.parent, os.W_OK):
        stop(f"--json: {file.parent} is no folder that can be written to")
    try:
        found = on_broker(
            settings,
            lambda connection: _measure(connection, settings, turns, seconds),
            also=(WrongAnswers, WorkerFailed, NotTaken),
        )
    except InUse as error:
        stop(str(error))
    if file is not None:
        file.write_text(json.dumps(found, indent=1) + "\n")
    typer.echo("What it has made is left there: delete the virtual host that was made for it.")


async def check_new(connection: Connection) -> None:
    """Raise InUse unless nothing of ours is there; of others' queues AMQP does not tell."""
    queues = (*(queue.name for queue in common().queues), Layout(1, 1).queue(0), HEARD, FLOOR)
    for name in queues:
        if await connection.survey(name) is not None:
            raise InUse(
                f"the virtual host is in use: there is a queue {name}. A bench fills queues and"
                " decides; make a virtual host for it (`rabbitmqctl add_vhost bench`), and name it"
                " at the end of the broker's address, as in amqp://user:password@host:5672/bench"
            )


async def _measure(
    connection: Connection, settings: Settings, turns: int, seconds: float
) -> dict[str, Any]:
    await check_new(connection)
    shards, loop, url = settings.shards, settings.loop, settings.amqp_url
    typer.echo(
        f"{os.cpu_count()} processors here, RabbitMQ {connection.broker_version}, {shards} shards;"
        " worker and feeder are processes of this machine"
    )
    trips = await round_trips(connection)
    typer.echo(f"a confirm, nothing else going on: {_ms(trips)}")
    done = await drain(connection, url, Mix(turns, seconds=60), shards=shards, loop=loop)
    rates = done.rates(PARTS)
    typer.echo(
        f"drained {done.events:,} events at {done.rate:,.0f} a second; in {PARTS} equal parts"
        f" median {median(rates):,.0f}, least {min(rates):,.0f}, most {max(rates):,.0f};"
        f" {done.processor_seconds / done.events * 1e6:,.0f} us of processor time an event;"
        f" {done.decisions} decisions, all as they should be"
    )
    # Of few events, that are drained in one group or two, the parts say nothing.
    drained = min(done.rate, median(rates))
    highest = await carried(connection, url, shards=shards, loop=loop, rate=drained)
    typer.echo(
        f"carried {highest:,.0f} events a second as they were said: plan with that, and not with"
        f" the {drained:,.0f} of a backlog, which is taken in large groups"
    )
    loads = {}
    for load in LOADS:
        rate = load * highest
        late = await lateness(connection, url, shards=shards, loop=loop, mix=at_rate(rate, seconds))
        loads[load] = late
        typer.echo(f"late at {load:.0%}, {rate:,.0f} events/s: {_told(late)}")
    return {
        "processors": os.cpu_count(), "system": platform.platform(),
        "python": platform.python_version(), "rabbitmq": connection.broker_version,
        "shards": shards, "confirm_ms": trips, "events": done.events, "events_per_s": done.rate,
        "parts_per_s": rates, "carried_per_s": highest, "processor_s": done.processor_seconds,
        "late_ms": {load: late.late_ms for load, late in loads.items()},
        "feeder_late_ms": {load: late.fed.late_ms for load, late in loads.items()},
    }  # fmt: skip


def _told(late: Late) -> str:
    # Who is interrupted all the time may have decided nothing.
    of = f"{_ms(late.late_ms)}, of " if late.late_ms else ""
    told = f"{of}{len(late.late_ms):,} decisions"
    if late.interruptions:
        told += (
            f"; overloaded: {late.interruptions} interruptions gave turns more time, and"
            f" {late.undecided} were closed before they were decided"
        )
    return f"{told}; the feeder itself {percentile(late.fed.late_ms, 0.99):.1f} ms (99 %)"


def _ms(known: Collection[float]) -> str:
    return (
        f"median {percentile(known, 0.5):.1f} ms, 99 % {percentile(known, 0.99):.1f},"
        f" 99.9 % {percentile(known, 0.999):.1f}, most {max(known):.1f}"
    )
