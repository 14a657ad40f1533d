"""The command `seatwarden demo`."""

from __future__ import annotations

import asyncio
import signal
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from actors.broker.clock import Clock
from actors.broker.transport import ConnectionLost, Transport, TransportError
from actors.cli.common import FAILED, stop
from actors.cli.console import DEFAULT_HOST, DEFAULT_PORT, require_console_packages
from actors.worker.telemetry.logs import make_log
from statecharts.policies.policy import Policies


def demo(
    *,
    seed: Annotated[int, typer.Option(help="The same seed gives the same events.")] = 7,
    speed: Annotated[
        float | None,
        typer.Option(
            min=0.1, max=10_000, help="Times as fast as life; left out, it takes half a minute."
        ),
    ] = None,
    tables: Annotated[int | None, typer.Option(min=1, max=500, help="Tables at once.")] = None,
    amqp: Annotated[
        str | None,
        typer.Option(help="Play on this broker, where `seatwarden run` runs, in real time."),
    ] = None,
    hands: Annotated[
        list[Path] | None, typer.Option(help="Play the hands of this PHH file; may be repeated.")
    ] = None,
    every_turn: Annotated[
        bool,
        typer.Option(
            "--every-turn", help="Play each turn of each hand by itself, as the record has it."
        ),
    ] = False,
    record: Annotated[
        typer.FileBinaryWrite | None,
        typer.Option(lazy=False, help="Write the events here, for `seatwarden simulate`."),
    ] = None,
    console: Annotated[
        bool,
        typer.Option("--console", help="Play in real time and serve the web console until Ctrl-C."),
    ] = False,
) -> None:
    """Play real hands with made-up disconnections, and show what is decided by which rule.

    Without --amqp nothing else is needed.  Exit status 1: something was decided otherwise than
    `seatwarden simulate` decides it.
    """
    if find_spec("pokerkit") is None:
        stop("the demo needs PokerKit: pip install '.[demo]'")
    if amqp and speed:
        stop("--speed is not for --amqp: a broker's time is real")
    if every_turn and tables:
        stop("--tables is not for --every-turn: each turn has a table of its own")
    if console:
        if amqp:
            stop("--console uses the in-memory broker; with --amqp, run `seatwarden console`")
        if speed:
            stop("--speed cannot be combined with --console: its countdowns run in real time")
        require_console_packages()
    from actors.demo.records import RecordError  # noqa: PLC0415 - needs PokerKit
    from actors.demo.runner import DemoOptions, run  # noqa: PLC0415 - needs PokerKit

    options = DemoOptions(seed, speed, tables, amqp, hands or (), every_turn, record)
    try:
        if not run(options, Console(highlight=False), _web_console if console else None):
            raise typer.Exit(FAILED)
    except RecordError as error:
        stop(str(error))
    except ConnectionLost as error:
        stop(f"the broker is gone, and with it the queue of decisions: {error}", FAILED)
    except TransportError as error:
        stop(str(error), FAILED)


@asynccontextmanager
async def _web_console(
    transport: Transport, policies: Policies, clock: Clock
) -> AsyncIterator[None]:
    """Serve the console on loopback during the demo, and afterwards until interrupted."""
    from actors.console.access import Access  # noqa: PLC0415 - needs the http extra
    from actors.console.app import serve_console  # noqa: PLC0415 - needs the http extra

    try:
        listener = socket.create_server((DEFAULT_HOST, DEFAULT_PORT))
    except OSError:  # The usual port is taken, so use any free one.
        listener = socket.create_server((DEFAULT_HOST, 0))
    url = f"http://{DEFAULT_HOST}:{listener.getsockname()[1]}/"
    access, log = Access(DEFAULT_HOST, token=None), make_log("auto", "error")
    async with serve_console(listener, access, transport, policies, clock, log):
        typer.echo(f"Web console: {url}")
        yield
        stopping = asyncio.Event()
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, stopping.set)
        typer.echo(f"The hands are over. The console is still at {url} (Ctrl-C to quit).")
        await stopping.wait()
