"""The `seatwarden conform` command."""

import asyncio
import json
import signal
import sys
from typing import Annotated

import typer

from actors.broker.clock import SystemClock
from actors.broker.transport import (
    AccessRefusedError,
    ConnectionLostError,
    Transport,
    TransportError,
)
from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.cli.connection import AmqpOption, JsonOption, create_transport, require_settings
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.rules import Role
from actors.contract.conformance.watcher import Watcher

_PERMISSIONS = (
    r"The user needs configure and write permission on '^seatwarden\.conform\..*$', and read "
    r"permission on '^(seatwarden\.conform\..*|seatwarden\.(events|decisions))$'"
)


def conform(
    role: Annotated[Role, typer.Argument(help="The part of the backend to check.")],
    amqp_url: AmqpOption = None,
    *,
    seconds: Annotated[
        float | None,
        typer.Option("--for", min=0.1, max=86_400, help="Seconds to run (default: until Ctrl-C)."),
    ] = None,
    source: Annotated[
        str, typer.Option(help="Check only sources with this prefix, such as /engines/ring-3.")
    ] = "",
    as_json: JsonOption = False,
) -> None:
    """Watch a backend's traffic and report contract violations.

    Exit status: 0 no findings, 1 findings, 2 the check could not be completed.
    """
    if sys.stdout is None:
        exit_with_error("standard output is closed")
    settings = require_settings(amqp_url)
    clock = SystemClock()
    checker = Checker(role, source)
    watcher = Watcher(checker, clock, trust_broker_timestamps=settings.trust_broker_timestamps)
    try:
        lost = asyncio.run(_watch(create_transport(settings), watcher, seconds))
    except AccessRefusedError as error:
        exit_with_error(f"{error}. {_PERMISSIONS}")
    except TransportError as error:
        hint = ". Start the service on this broker first" if "NOT_FOUND" in str(error) else ""
        exit_with_error(f"{error}{hint}")

    report = checker.report(clock.now())
    if as_json:
        typer.echo(json.dumps({"role": role, **report.as_json(), "lost": lost}))
    elif report.events:
        typer.echo("\n".join(report.lines()))
    if lost is not None:
        exit_with_error(f"the report is incomplete because the connection was lost: {lost}")
    if not report.events:
        exit_with_error(f"no events to check ({report.others} excluded by role or source)")
    if report.findings:
        raise typer.Exit(EXIT_FAILURE)


async def _watch(transport: Transport, watcher: Watcher, seconds: float | None) -> str | None:
    """Watch until a timeout or signal. If the connection is lost first, return the reason."""
    loop = asyncio.get_running_loop()

    def on_ready() -> None:
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, watcher.stop)
        if seconds is not None:
            loop.call_later(seconds, watcher.stop)
        typer.echo("seatwarden: listening; press Ctrl-C to stop and print the report", err=True)

    connection = await transport.connect()
    try:
        await watcher.run(connection, on_ready)
    except ConnectionLostError as error:
        return str(error)
    finally:
        await connection.close()
    return None
