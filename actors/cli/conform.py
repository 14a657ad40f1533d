"""The command `conform`.

Exit status: 0 nothing breaks the contract, 1 something does, 2 it could not be judged.
"""

from __future__ import annotations

import asyncio
import json
import signal
import sys
from dataclasses import dataclass
from functools import partial
from typing import Annotated

import typer

from actors.broker.clock import Clock, SystemClock
from actors.broker.transport import ConnectionLost, NotPermitted, Transport, TransportError
from actors.cli.common import FAILED, UNUSABLE, stop
from actors.cli.connection import AmqpOption, JsonOption, policies_of, settings_of
from actors.cli.settings import Settings
from actors.contract.conformance import report
from actors.contract.conformance.checker import Checker, Found
from actors.contract.conformance.listening import CannotJudge
from actors.contract.conformance.playing import Play
from actors.contract.conformance.roles import Role
from actors.contract.conformance.watching import watch
from actors.shard.shard import Shard
from statecharts.base.time import from_seconds
from statecharts.policies.policy import Policies

_DENIED = "ACCESS_REFUSED"
SignsOfEnd = (signal.SIGINT, signal.SIGTERM)


@dataclass(frozen=True, slots=True)
class Wanted:
    """What is judged, and for how long."""

    role: Role
    source: str
    plays: bool
    seconds: float | None


def conform(
    role: Annotated[Role, typer.Argument(help="Whose messages are judged.")],
    amqp_url: AmqpOption = None,
    *,
    play: Annotated[
        bool,
        typer.Option("--play", help="Play the service's part, on a broker where it does not run."),
    ] = False,
    seconds: Annotated[
        float | None,
        typer.Option("--for", min=0.1, max=86_400, help="Seconds; left out, until Ctrl-C."),
    ] = None,
    source: Annotated[
        str, typer.Option(help="Judge those sources alone that begin so, like /engines/ring-3.")
    ] = "",
    as_json: JsonOption = False,
) -> None:
    """Watch what a backend publishes, and tell what of it breaks the contract.

    Exit status: 0 nothing, 1 something, 2 it could not be judged.
    """
    if sys.stdout is None:
        stop("standard output is closed")
    settings = settings_of(amqp_url)
    known = policies_of(settings)
    wanted = Wanted(role, source, play, seconds)
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - AMQP is needed by few commands

    # Not the short way: that leaves out how a message was published.
    transport = RabbitTransport(settings.amqp_url, name="seatwarden conform", shortcut=False)
    try:
        checker, fault, now = asyncio.run(judge(transport, SystemClock(), settings, known, wanted))
    except NotPermitted as error:
        stop(f"{error}. {_permissions(plays=play)}")
    except (CannotJudge, TransportError) as error:
        stop(str(error))
    found = checker.found(now)
    if fault is not None:
        advice = f". {_permissions(plays=play)}" if _DENIED in str(fault) else ""
        told = f"the connection was lost before the end: {fault}{advice}"
        typer.echo(f"seatwarden: {told}", err=True)  # first: what follows is not all
    _tell(found, role, lost=None if fault is None else str(fault), as_json=as_json)
    if fault is not None:
        raise typer.Exit(UNUSABLE)
    if not found.heard:
        stop(nothing_heard(source, found.others))
    if found.findings:
        raise typer.Exit(FAILED)


async def judge(
    transport: Transport, clock: Clock, settings: Settings, known: Policies, wanted: Wanted
) -> tuple[Checker, ConnectionLost | None, int]:
    """Listen, until the time is over or a signal says so; returns what has been learnt, and when.

    Raises CannotJudge, TransportError.
    """
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    checker, stamps = Checker(wanted.role, wanted.source), settings.broker_stamps
    connection = await transport.connect()
    for sign in SignsOfEnd:  # until now there was nothing to tell: a signal just ended it
        loop.add_signal_handler(sign, ended.set)
    begun = partial(_say_begun, wanted)
    until = None if wanted.seconds is None else clock.now() + from_seconds(wanted.seconds)
    fault = None
    try:
        if wanted.plays:
            shard = Shard(known, max_clock_lag=from_seconds(settings.max_clock_lag))
            play = Play(connection, checker, shard, clock, stamps=stamps, begun=begun)
            await play.run(until, ended)
        else:
            await watch(connection, checker, clock, until, ended, stamps=stamps, begun=begun)
    except ConnectionLost as error:
        fault = error
    finally:
        for sign in SignsOfEnd:
            loop.remove_signal_handler(sign)
        await connection.close()
    return checker, fault, clock.now()


def _tell(found: Found, role: Role, *, lost: str | None, as_json: bool) -> None:
    if as_json:
        typer.echo(json.dumps(report.as_json(found, role, lost=lost)))
        return
    if not found.heard and not found.findings:
        return  # which is told as that
    for line in report.lines(found, role, is_whole=lost is None):
        typer.echo(line)


def nothing_heard(source: str, others: int) -> str:
    """Say that nothing was heard of whom we were to judge."""
    whom = f" of {source!r}" if source else ""
    beside = f" ({report.many(others, 'event')} of other sources or of none)" if others else ""
    return f"nothing{whom} was heard{beside}, so nothing is proved"


def _permissions(*, plays: bool) -> str:
    """Say which permissions the broker's user needs on the virtual host."""
    queue, exchanges = r"seatwarden\.conform\..*", r"seatwarden\.(events|decisions)"
    if plays:
        return (
            f"With --play the user needs configure on '^({queue}|{exchanges})$', write on"
            rf" '^({queue}|seatwarden\.decisions)$', and read on '^({queue}|{exchanges})$'"
        )
    return (
        f"To watch, the user needs configure and write on '^{queue}$', and read on"
        f" '^({queue}|{exchanges})$'"
    )


def _say_begun(wanted: Wanted) -> None:
    what = "listening, and playing the service's part" if wanted.plays else "listening"
    until = "Ctrl-C ends it and tells"
    if wanted.seconds is not None:
        until = f"for {wanted.seconds:g} s, or until Ctrl-C"
    typer.echo(f"seatwarden: {what}; {until}", err=True)
