"""The service: a worker on RabbitMQ, until it is told to stop."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from functools import partial
from pathlib import Path

from structlog.typing import FilteringBoundLogger

from actors import policy as policies
from actors.broker.address import redacted
from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.cli import hangups
from actors.cli.reload import Reloading, changes, tell_replaced
from actors.cli.settings import Settings, unknown
from actors.shard.spans import Exporter
from actors.worker.telemetry.endpoint import endpoint, listen
from actors.worker.telemetry.logs import Foreign
from actors.worker.worker import Worker
from statecharts.policies.policy import Policies


async def serve(settings: Settings, known: Policies, log: FilteringBoundLogger) -> None:
    """Run until SIGTERM or SIGINT: then what was taken is finished, confirmed and acknowledged.

    SIGHUP has the policies read again.  Raises TransportError, GivenUp, HealthError, TracingError.
    """
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    for library in ("asyncio", "uvicorn"):
        logging.getLogger(library).addHandler(Foreign(log))
    listener = None if settings.health is None else listen(*endpoint(settings.health))
    ready = ReadyFile(settings.ready_file)
    log.info(
        "starting",
        broker=redacted(settings.amqp_url),
        policy=known.default.name,
        digest=known.default.digest,
        loop=type(loop).__module__.partition(".")[0],
        own=changes(policies.bundled(), known)["added"],
    )
    for stray in unknown(os.environ):
        log.warning("a stray setting", fault=stray)
    tell_replaced(known, log)
    name = f"{socket.gethostname()}-{os.getpid()}"
    transport = RabbitTransport(settings.amqp_url, name=f"seatwarden {name}")
    async with AsyncExitStack() as around:
        exporter = None
        if settings.traces is not None:
            exporter = await around.enter_async_context(_exporting(name, log))
        clock, options = SystemClock(), settings.options
        worker = Worker(transport, known, clock, options, log, name, ready, exporter)
        read = partial(policies.for_service, settings.policy, settings.policies)
        reloading = Reloading(known, read, worker.use, log)
        hangups.answer(reloading.ask)
        beside = asyncio.create_task(reloading.run())
        around.callback(beside.cancel)
        if listener is not None:
            await around.enter_async_context(_answering(listener, worker, log))
        await worker.run(stop)


def _answering(
    listener: socket.socket, worker: Worker, log: FilteringBoundLogger
) -> AbstractAsyncContextManager[None]:
    from actors.worker.telemetry.server import answering  # noqa: PLC0415 - needs the extra

    return answering(listener, worker, log)


def _exporting(name: str, log: FilteringBoundLogger) -> AbstractAsyncContextManager[Exporter]:
    from actors.worker.telemetry.tracing import exporting  # noqa: PLC0415 - needs the extra

    return exporting(name, log)


class ReadyFile(asyncio.Event):
    """An event with a file that exists while it is set."""

    def __init__(self, file: Path | None) -> None:
        """Remove a file that was left behind."""
        super().__init__()
        self._file = file
        self.clear()

    def set(self) -> None:
        super().set()
        if self._file is not None:
            self._file.touch()

    def clear(self) -> None:
        super().clear()
        if self._file is not None:
            self._file.unlink(missing_ok=True)
