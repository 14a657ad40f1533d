"""The `seatwarden demo` command."""

from __future__ import annotations

import asyncio
import signal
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
from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.cli.console import (
    DEFAULT_HOST,
    DEFAULT_PORT,
    require_console_packages,
    temporary_archive,
)
from actors.worker.telemetry.logs import create_logger
from statecharts.policies.policy import Policies


def demo(
    *,
    seed: Annotated[
        int, typer.Option(help="Random seed. The same seed gives the same events.")
    ] = 7,
    speed: Annotated[
        float | None,
        typer.Option(
            min=0.1,
            max=10_000,
            help="Multiple of real time. By default the demo takes about 30 seconds.",
        ),
    ] = None,
    tables: Annotated[
        int | None, typer.Option(min=1, max=500, help="Number of simultaneous tables.")
    ] = None,
    amqp: Annotated[
        str | None,
        typer.Option(metavar="URL", help="Play in real time against the workers on this broker."),
    ] = None,
    hands: Annotated[
        list[Path] | None,
        typer.Option(
            metavar="FILE", help="Poker Hand History (PHH) file to play. May be repeated."
        ),
    ] = None,
    every_turn: Annotated[
        bool,
        typer.Option(
            "--every-turn", help="Play every recorded turn in isolation, at its own table."
        ),
    ] = False,
    record: Annotated[
        typer.FileBinaryWrite | None,
        typer.Option(metavar="FILE", lazy=False, help="Save the events for `seatwarden simulate`."),
    ] = None,
    console: Annotated[
        bool,
        typer.Option("--console", help="Play in real time and serve the web console until Ctrl-C."),
    ] = False,
) -> None:
    """Replay real poker hands with simulated disconnects.

    Shows each decision and its rule. No broker is needed unless you pass --amqp. Exits with status
    1 if an event is rejected or a decision differs from that of `seatwarden simulate`.
    """
    if find_spec("pokerkit") is None:
        exit_with_error("the demo needs PokerKit: pip install 'path/to/seatwarden[demo]'")
    if amqp and speed:
        exit_with_error("--speed cannot be used with --amqp, which always runs in real time")
    if every_turn and tables:
        exit_with_error("--tables cannot be used with --every-turn, which uses one table per turn")
    if console and (amqp or speed):
        exit_with_error("--console cannot be used with --amqp or --speed")
    from actors.demo.hand_history import HandHistoryError  # noqa: PLC0415 - needs PokerKit
    from actors.demo.runner import DemoOptions, run  # noqa: PLC0415 - needs PokerKit

    listener = _listen() if console else None
    url = _url(listener) if listener else None
    observer = partial(_web_console, listener) if listener else None
    options = DemoOptions(seed, speed, tables, amqp, hands or (), every_turn, record, url)
    try:
        if not run(options, Console(highlight=False), observer):
            raise typer.Exit(EXIT_FAILURE)
    except HandHistoryError as error:
        exit_with_error(str(error))
    except ConnectionLostError as error:
        exit_with_error(f"lost the connection to the broker: {error}", EXIT_FAILURE)


def _listen() -> socket.socket:
    """Open the console's socket on its usual port, or on any free one if that is taken."""
    require_console_packages()
    try:
        return socket.create_server((DEFAULT_HOST, DEFAULT_PORT))
    except OSError:
        return socket.create_server((DEFAULT_HOST, 0))


def _url(listener: socket.socket) -> str:
    return f"http://{DEFAULT_HOST}:{listener.getsockname()[1]}/"


@asynccontextmanager
async def _web_console(
    listener: socket.socket, transport: Transport, policies: Policies, clock: Clock
) -> AsyncIterator[None]:
    """Serve the console on loopback during the demo, and afterwards until interrupted."""
    from actors.console.access import Access  # noqa: PLC0415 - needs the http extra
    from actors.console.app import serve_console  # noqa: PLC0415 - needs the http extra

    url = _url(listener)
    access, log = Access(DEFAULT_HOST, token=None), create_logger("auto", "error")
    async with (
        temporary_archive(transport, clock, log) as archive,
        serve_console(listener, access, transport, archive, policies, clock, log),
    ):
        typer.echo(f"Web console: {url}")
        yield
        stopping = asyncio.Event()
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, stopping.set)
        typer.echo(f"Demo finished. The console is still running at {url} (Ctrl-C to quit).")
        await stopping.wait()
