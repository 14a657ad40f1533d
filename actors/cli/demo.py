"""The `seatwarden demo` command."""

import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from actors.broker.clock import Clock
from actors.broker.transport import ConnectionLostError, Transport
from actors.cli.common import EXIT_FAILURE, exit_with_error, flag, stop_on_signal
from actors.cli.console import (
    ConsolePortOption,
    listen_locally,
    require_console_packages,
    temporary_console,
)
from actors.worker.telemetry.logs import create_logger
from statecharts.policies.policy import Policies
lazy from actors.demo.hand_history import HandHistoryError  # needs PokerKit
lazy from actors.demo.runner import DemoOptions, run  # needs PokerKit


def demo(
    *,
    seed: Annotated[
        int, typer.Option(metavar="N", help="Random seed. The same seed gives the same events.")
    ] = 7,
    speed: Annotated[
        float | None,
        typer.Option(
            min=0.1,
            max=10_000,
            metavar="FACTOR",
            help="Multiple of real time. By default the demo takes about 30 seconds.",
        ),
    ] = None,
    tables: Annotated[
        int | None, typer.Option(min=1, max=500, metavar="N", help="Number of simultaneous tables.")
    ] = None,
    amqp: Annotated[
        str | None,
        typer.Option(metavar="URL", help="Play in real time against the workers on this broker."),
    ] = None,
    hands: Annotated[
        list[Path] | None,
        typer.Option(
            metavar="FILE",
            help="Poker Hand History (PHH) file to play, of up to 2 MiB. May be repeated.",
        ),
    ] = None,
    every_turn: Annotated[
        bool,
        flag("--every-turn", help="Play every recorded turn in isolation, at its own table."),
    ] = False,
    record: Annotated[
        typer.FileBinaryWrite | None,
        typer.Option(metavar="FILE", lazy=False, help="Save the events for `seatwarden simulate`."),
    ] = None,
    console: Annotated[
        bool,
        flag("--console", help="Play in real time and serve the web console until Ctrl-C."),
    ] = False,
    console_port: ConsolePortOption = None,
) -> None:
    """Replay real poker hands with simulated disconnects.

    Shows each decision and its rule. No broker is needed unless you pass --amqp. Exits with status
    1 if an event is refused or a decision differs from that of `seatwarden simulate`.
    """
    if find_spec("pokerkit") is None:
        exit_with_error("the demo needs PokerKit: pip install 'path/to/seatwarden[demo]'")
    if amqp and speed:
        exit_with_error("--speed cannot be used with --amqp, which always runs in real time")
    if every_turn and tables:
        exit_with_error("--tables cannot be used with --every-turn, which uses one table per turn")
    if console_port and not console:
        exit_with_error("--console-port needs --console")
    if console and (amqp or speed):
        exit_with_error("--console cannot be used with --amqp or --speed")
    url = None
    observer = None
    if console:
        require_console_packages()
        listener, url = listen_locally(console_port)
        observer = partial(_web_console, listener, url)
    options = DemoOptions(seed, speed, tables, amqp, hands or (), every_turn, record, url)
    try:
        succeeded = run(options, Console(highlight=False), observer)
        if not succeeded:
            raise typer.Exit(EXIT_FAILURE)
    except HandHistoryError as error:
        exit_with_error(str(error))
    except ConnectionLostError as error:
        exit_with_error(f"lost the connection to the broker: {error}", EXIT_FAILURE)


@asynccontextmanager
async def _web_console(
    listener: socket.socket, url: str, transport: Transport, policies: Policies, clock: Clock
) -> AsyncIterator[None]:
    """Serve the console on loopback during the demo, and afterwards until interrupted."""
    async with temporary_console(
        listener, transport, policies, clock, create_logger("auto", "error")
    ):
        typer.echo(f"Web console: {url}")
        yield
        stopping = stop_on_signal()
        typer.echo(f"Demo finished. The console is still running at {url} (Ctrl-C to quit).")
        await stopping.wait()
