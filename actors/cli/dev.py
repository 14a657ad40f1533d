"""The `dev` command: a broker, a worker, an archive and the console for local development."""

import asyncio
import codecs
import json
import os
import signal
import socket
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Annotated

import typer
from pydantic import BaseModel, Field, ValidationError
from structlog.typing import FilteringBoundLogger

from actors.admin.connection import with_connection
from actors.admin.owners import count_workers, read_ownership
from actors.archive.database import Archive
from actors.broker import tls
from actors.broker.address import redact_url
from actors.broker.clock import SystemClock
from actors.broker.node import LOCALHOST, Node, find_installation
from actors.broker.transport import Connection
from actors.cli.common import (
    EXIT_FAILURE,
    PolicyOption,
    WorkerPolicyDirectoryOption,
    exit_with_error,
    flag,
)
from actors.cli.connection import JsonOption, create_transport, require_policies, warn_skipped
from actors.cli.console import (
    ConsolePortOption,
    listen_locally,
    require_console_packages,
    temporary_console,
)
from actors.cli.errors import FAILURES, INVALID_INPUT
from actors.cli.settings import Settings, SettingsError, load_settings
from actors.files import MAX_LINE_SIZE, describe_limit
from actors.policy import PolicyError, load_for_service
from actors.policy.scaling import scale_policies
from actors.worker import layout
from actors.worker.rebalancer import REBALANCE_SECONDS
from actors.worker.tasks import run_unless_stopped, unwrap_group
from actors.worker.telemetry.endpoint import can_serve_http
from actors.worker.telemetry.logs import create_logger
from actors.worker.worker import Worker
from statecharts.messages.errors import format_errors
from statecharts.policies.policy import Policies

MAX_TIME_SCALE = 1000
SCALED_WORKER = "seatwarden-dev-scaled"
"""The name of a worker that runs with `--time-scale`.

The journals record their owner's name, so `_has_other_workers` can recognize such a worker.
"""
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_SHARED_VHOST = (
    "other workers use this virtual host or have used it, and --time-scale would shorten their"
    " players' grace periods; use an empty virtual host, or omit --amqp"
)


class Request(BaseModel, extra="forbid"):
    """The options that each line of `--stdin` can set."""

    amqp_url: str | None = None
    policy: str | None = None
    time_scale: float = Field(1, ge=1, le=MAX_TIME_SCALE)


def dev(
    *,
    amqp_url: Annotated[
        str | None,
        typer.Option("--amqp", metavar="URL", help="Use this broker instead of a private one."),
    ] = None,
    port: Annotated[
        int | None,
        typer.Option(
            min=1024,
            max=65_535,
            metavar="PORT",
            help="The private broker's port. Default: a free one.",
        ),
    ] = None,
    console_port: ConsolePortOption = None,
    time_scale: Annotated[
        float,
        typer.Option(
            min=1,
            max=MAX_TIME_SCALE,
            metavar="FACTOR",
            help="Divide policy durations by this. Your engine sets turn_seconds and time banks.",
        ),
    ] = 1,
    policy: PolicyOption = None,
    policy_directory: WorkerPolicyDirectoryOption = None,
    as_json: JsonOption = False,
    stdin: Annotated[
        bool,
        flag(
            "--stdin", help="For test runners: restart for each JSON line of input, until it ends."
        ),
    ] = False,
) -> None:
    """Run a private RabbitMQ, a worker, an archive and the console until interrupted.

    A test runner can start this command with --json --stdin, and with pipes. The command prints one
    line when it is ready. Before each test, write a line with a JSON object, which may be empty, or
    may set "policy" and "time_scale". The answer is a line of JSON whose "amqp_url" is a new, empty
    virtual host. With --amqp, create that virtual host yourself, and send its URL as "amqp_url".
    The command exits when its input ends, and with an error if a line is invalid.
    """
    if amqp_url and port:
        exit_with_error("--port is for the private broker; omit it or --amqp")
    if console_port and stdin:
        exit_with_error("--console-port cannot be used with --stdin, which starts several consoles")
    if stdin and (sys.stdin.seekable() or sys.stdin.isatty()):
        exit_with_error("--stdin needs a pipe as standard input")
    # With a private broker, ignore the password file and the TLS files in the environment. They may
    # be meant for a real broker, and would not suit the private one.
    unset = () if amqp_url else ("amqp_password_file", *tls.SETTINGS.values())
    settings = load_settings(
        amqp_url or f"amqp://{LOCALHOST}",
        policy=policy,
        policies=policy_directory,
        archive_url_file="",
        shards=os.environ.get("SEATWARDEN_SHARDS", "1"),
        **dict.fromkeys(unset, ""),
    )
    require_policies(settings)  # before the slow start of the broker
    log = create_logger(settings.log_format, settings.log_level)
    for number in _SIGNALS:
        signal.signal(number, lambda *_: sys.exit())
    log.info("starting", broker=redact_url(amqp_url) if amqp_url else "private")
    warn_skipped(settings.policies, log)
    with ExitStack() as stack:
        console = None
        if console_port:  # A busy port is reported before the slow start of the broker.
            require_console_packages()
            listener, console_url = listen_locally(console_port)
            console = stack.enter_context(listener), console_url
        node = None
        url = settings.amqp_url
        if not amqp_url:
            node = stack.enter_context(Node.running(find_installation(), port=port))
            url = node.url
        request = Request(amqp_url=url, time_scale=time_scale)
        asyncio.run(DevServer(settings, node, log, as_json, console).run(request, stdin=stdin))


@dataclass
class DevServer:
    """Runs a worker, an archiver and a console, and replaces them on request."""

    settings: Settings
    node: Node | None
    log: FilteringBoundLogger
    as_json: bool
    console: tuple[socket.socket, str] | None = None
    """The socket and URL for `--console-port`."""

    async def run(self, first: Request, *, stdin: bool) -> None:
        """Serve until a signal arrives or, with `stdin`, the input ends."""
        loop = asyncio.get_running_loop()
        lines = asyncio.StreamReader(MAX_LINE_SIZE)
        for number in _SIGNALS:
            loop.add_signal_handler(number, lines.feed_eof)
        if stdin:
            await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
        request = first
        policies = self._load_policies(request)
        invalid: Exception | None = None
        try:
            async with asyncio.TaskGroup() as tasks:
                while True:
                    stop = asyncio.Event()
                    tasks.create_task(self._serve_vhost(request, policies, stop))
                    line = await _read_request(lines)
                    # Stop this worker. The next one starts without waiting for its clean-up.
                    stop.set()
                    if not line:
                        break
                    try:
                        request = _parse_request(line, first)
                        policies = self._load_policies(request)
                    except (PolicyError, SettingsError) as error:
                        # Raise the error only after the task group has ended. Raising it here would
                        # cancel the last worker's clean-up, which then prints tracebacks.
                        invalid = error
                        break
        except ExceptionGroup as errors:
            raise unwrap_group(errors, (*FAILURES, *INVALID_INPUT, typer.Exit)) from None
        if invalid:
            raise invalid

    def _load_policies(self, request: Request) -> Policies:
        policies = load_for_service(request.policy or self.settings.policy, self.settings.policies)
        return scale_policies(policies, request.time_scale)

    async def _serve_vhost(self, request: Request, policies: Policies, stop: asyncio.Event) -> None:
        if request.amqp_url:
            await self._serve(request.amqp_url, request, policies, stop)
        elif self.node:
            name = await asyncio.to_thread(self.node.add_vhost)
            await self._serve(self.node.url + name, request, policies, stop)
            await asyncio.to_thread(self.node.delete_vhost, name)
        else:
            exit_with_error("--stdin: with --amqp, each line needs an amqp_url")

    async def _serve(
        self, url: str, request: Request, policies: Policies, stop: asyncio.Event
    ) -> None:
        settings = self.settings.model_copy(update={"amqp_url": url})
        transport = create_transport(settings, "dev")
        is_scaled = request.time_scale != 1
        name = SCALED_WORKER if is_scaled else f"dev-{os.getpid()}"
        worker = Worker(transport, policies, SystemClock(), settings.options, self.log, name)

        async def announce_and_monitor(connection: Connection) -> None:
            await worker.ready.wait()  # The worker declares the audit stream.
            # Put the archive in the private broker's directory, because that directory is removed
            # even if this process is killed.
            parent = self.node.directory if self.node else None
            listener = None
            console = None
            if can_serve_http():
                listener, console = self.console or listen_locally()
            async with temporary_console(
                listener, transport, policies, SystemClock(), self.log, parent
            ) as archive:
                self._announce(url, console, archive, policies.default.name, request.time_scale)
                while True:
                    await asyncio.sleep(REBALANCE_SECONDS)
                    if self.node:
                        self.node.check_running()
                    if is_scaled and await count_workers(connection) > 1:
                        exit_with_error(_SHARED_VHOST, EXIT_FAILURE)

        async def serve(connection: Connection) -> None:
            if is_scaled and await _has_other_workers(connection):
                exit_with_error(_SHARED_VHOST, EXIT_FAILURE)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(worker.run(stop))
                await run_unless_stopped(announce_and_monitor(connection), stop)

        await with_connection(transport, serve)

    def _announce(
        self, url: str, console_url: str | None, archive: Archive, policy: str, time_scale: float
    ) -> None:
        if self.node is None:  # Only a private broker's password may be shown.
            url = redact_url(url)
        archive_url = f"sqlite:///{archive.path}"
        if self.as_json:
            urls = {"amqp_url": url, "console_url": console_url, "archive_url": archive_url}
            typer.echo(json.dumps({**urls, "policy": policy, "time_scale": time_scale}))
            return
        console = console_url or "needs the http extra: pip install 'path/to/seatwarden[http]'"
        if time_scale != 1:
            policy += f", {time_scale:g} times faster (turn_seconds still comes from your engine)"
        typer.echo(f"Broker   {url}\nConsole  {console}\nArchive  {archive_url}")
        typer.echo(f"Policy   {policy}\nPress Ctrl-C to stop.")


async def _read_request(lines: asyncio.StreamReader) -> bytes:
    try:
        line = await lines.readline()
    except ValueError:
        raise SettingsError(f"--stdin: a line {describe_limit(MAX_LINE_SIZE)}") from None
    return line.removeprefix(codecs.BOM_UTF8)


def _parse_request(line: bytes, first: Request) -> Request:
    try:
        options = Request.model_validate_json(line).model_dump(exclude_unset=True)
    except ValidationError as error:
        raise SettingsError("; ".join(format_errors(error, "--stdin"))) from None
    return first.model_copy(update={"amqp_url": None, **options})


async def _has_other_workers(connection: Connection) -> bool:
    """Return whether a worker is running, or a shard's last owner ran without `--time-scale`."""
    active = await layout.find(connection)
    if active is None:
        return False
    workers, shards = await read_ownership(connection, active)
    last_owners = [shard.owner.worker for shard in shards if shard.owner]
    return workers > 0 or any(owner != SCALED_WORKER for owner in last_owners)
