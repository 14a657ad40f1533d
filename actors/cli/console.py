"""`seatwarden console`: the page for operators, without being a worker."""

from __future__ import annotations

import asyncio
import logging
import signal
from typing import Annotated

import typer

from actors.cli.common import FAILED, stop
from actors.cli.connection import AmqpOption, policies_of, transport_of
from actors.cli.settings import Settings, SettingsError, effective
from actors.console import starting
from actors.worker.telemetry.endpoint import HealthError, is_installed
from actors.worker.telemetry.logs import Foreign, make_log

USUAL = "127.0.0.1:8642"
NEEDS = "the console needs further packages: pip install '.[http]'"


def console(
    listen: Annotated[
        str | None, typer.Option(help=f"host:port; {USUAL} if nothing else is set.")
    ] = None,
    amqp_url: AmqpOption = None,
) -> None:
    """Show the console until SIGTERM: what the whole service does, whoever does it."""
    try:
        settings = effective(amqp_url=amqp_url, console=listen)
        if settings.console is None:
            settings = effective(amqp_url=amqp_url, console=USUAL)
    except SettingsError as error:
        stop(str(error))
    if not is_installed():
        stop(NEEDS)
    try:
        asyncio.run(_show(settings))
    except HealthError as error:
        stop(str(error), FAILED)


async def _show(settings: Settings) -> None:
    log = make_log(settings.log_format, settings.log_level)
    known = policies_of(settings)
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, ended.set)
    for library in ("asyncio", "uvicorn"):
        logging.getLogger(library).addHandler(Foreign(log))
    listener = starting.listen(settings)
    assert listener is not None  # noqa: S101 - the setting is made sure of
    transport = transport_of(settings)
    async with starting.showing(settings, listener, transport, lambda: known, log):
        await ended.wait()
