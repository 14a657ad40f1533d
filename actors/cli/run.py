"""The `run` and `config` commands, and the wiring of a worker process."""

import asyncio
import logging
import os
import signal
import socket
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
import uvloop
from structlog.typing import FilteringBoundLogger

from actors import policy as policies
from actors.broker.address import redact_url
from actors.broker.clock import SystemClock
from actors.broker.failover import with_failover
from actors.broker.rabbitmq import node_transports
from actors.cli.common import (
    PolicyOption,
    WorkerPolicyDirectoryOption,
    exit_with_error,
    flag,
    print_line,
    stop_on_signal,
    warn_of_skipped_policies,
)
from actors.cli.connection import AmqpOption, require_policies, warn_skipped
from actors.cli.settings import Settings, describe_unknown_variables, load_settings
from actors.cli.watchdog import watch_event_loop
from actors.policy import PolicyError
from actors.worker.garbage_collector import garbage_collector
from actors.worker.telemetry.endpoint import can_serve_http, listen, parse_address
from actors.worker.telemetry.logs import StructlogHandler, create_logger
from actors.worker.worker import Worker
from statecharts.policies.policy import Policies
lazy from actors.archive.database import Archive
lazy from actors.cli.console import load_console_settings
lazy from actors.worker.health import serve_health  # optional dependency

_POLICIES_KEPT = "the previous policies remain active"


def run(
    amqp_url: AmqpOption = None,
    policy: PolicyOption = None,
    policy_directory: WorkerPolicyDirectoryOption = None,
    all_changes: Annotated[
        bool | None,
        flag(
            "--all-changes",
            help="Also publish seat.changed when an ordinary turn starts or ends, or a decided one"
            " closes.",
        ),
    ] = None,
    log_format: Annotated[
        str | None, typer.Option(metavar="FORMAT", help="auto, console or json.")
    ] = None,
    log_level: Annotated[
        str | None, typer.Option(metavar="LEVEL", help="debug, info, warning or error.")
    ] = None,
) -> None:
    """Run a worker.

    Settings come from SEATWARDEN_* environment variables; flags override them.

    SIGTERM or Ctrl-C stops the worker gracefully. SIGHUP makes it reload its policies. `seatwarden
    reload` sends that signal, and checks that the reload succeeded.
    """
    settings = require_service_settings(
        amqp_url=amqp_url,
        policy=policy,
        policies=policy_directory,
        all_changes=all_changes,
        log_format=log_format,
        log_level=log_level,
    )
    log = create_logger(settings.log_format, settings.log_level)
    active = require_policies(settings)
    garbage_collector.tune()
    uvloop.run(serve(settings, active, log))


def config() -> None:
    """Validate and print the settings, with secrets hidden."""
    settings = require_service_settings()
    load_console_settings()
    if settings.archive_url:
        Archive(settings.archive_url)  # This checks the URL and the driver, but does not connect.
    warn_of_skipped_policies(settings.policies)
    require_policies(settings)
    for name, value in settings.without_secrets().items():
        print_line(f"SEATWARDEN_{name.upper()}={_format_setting(value)}")
    for warning in describe_unknown_variables(os.environ):
        print_line(f"seatwarden: {warning}", err=True)


def _format_setting(value: object) -> str:
    if value is None:
        return ""
    if isinstance(value, bool):
        return str(value).lower()
    return str(value)


def require_service_settings(amqp_url: str | None = None, **flags: object) -> Settings:
    """Return the settings, or exit if they need an optional dependency that is missing."""
    settings = load_settings(amqp_url, **flags)
    if settings.health and not can_serve_http():
        exit_with_error("SEATWARDEN_HEALTH needs an extra: pip install 'path/to/seatwarden[http]'")
    return settings


async def serve(settings: Settings, active: Policies, log: FilteringBoundLogger) -> None:
    """Run a worker until SIGTERM or SIGINT, then shut down gracefully. SIGHUP reloads policies.

    Raises:
        TransportError: If the broker rejects the worker.
        WorkerAbortedError: If the worker stays unready.
        ListenError: If the health endpoint cannot listen.
    """
    stopping = stop_on_signal()
    for library in ("asyncio", "hypercorn"):
        logging.getLogger(library).addHandler(StructlogHandler(log))
    listener = None
    if settings.health is not None:
        host, port = parse_address(settings.health)
        listener = listen(host, port)
    ready = ReadyFile(settings.ready_file, log)
    log.info(
        "starting",
        broker=redact_url(settings.amqp_url),
        policy=active.default.name,
        digest=active.default.digest,
        custom_policies=_policy_changes(policies.load_bundled(), active)["added"],
    )
    for warning in describe_unknown_variables(os.environ):
        log.warning("unknown_environment_variable", detail=warning)
    _warn_overridden(active, log)
    warn_skipped(settings.policies, log)
    name = f"{socket.gethostname()}-{os.getpid()}"
    transport = with_failover(
        node_transports(settings.amqp_url, f"seatwarden {name}", settings.heartbeat_seconds)
    )
    async with AsyncExitStack() as stack:
        stack.enter_context(watch_event_loop(log))
        worker = Worker(transport, active, SystemClock(), settings.options, log, name, ready)
        load = partial(_load_policies, settings, log)
        on_failure = partial(worker.metrics.reload_failed.set, 1)
        reload_task = asyncio.create_task(
            reload_policies(_on_sighup(), active, load, worker.set_policies, log, on_failure)
        )
        stack.callback(reload_task.cancel)
        if listener is not None:
            await stack.enter_async_context(serve_health(listener, worker, log))
        await worker.run(stopping)


class ReadyFile(asyncio.Event):
    """A readiness flag that is mirrored by a file, for probes that cannot use HTTP."""

    def __init__(self, file: Path | None, log: FilteringBoundLogger) -> None:
        """Start as not ready, removing any file left by a previous process."""
        super().__init__()
        self._file = file
        self._log = log
        self._last_error = ""
        self.clear()

    def set(self) -> None:
        super().set()
        self._update_file()

    def clear(self) -> None:
        super().clear()
        self._update_file()

    def _update_file(self) -> None:
        """Create or remove the file, to match the flag.

        A failure is logged and not raised. Otherwise a full disk would stop every shard.
        """
        if self._file is None:
            return
        try:
            if self.is_set():
                self._file.touch()
            else:
                self._file.unlink(missing_ok=True)
        except OSError as error:
            if str(error) != self._last_error:
                self._log.warning("ready_file_failed", reason=str(error))
            self._last_error = str(error)
        else:
            self._last_error = ""


def _on_sighup() -> asyncio.Event:
    """Return an event that each SIGHUP sets, including one that was blocked during start-up."""
    received = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, received.set)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGHUP])
    return received


async def reload_policies(
    requested: asyncio.Event,
    active: Policies,
    load: Callable[[], Policies],
    activate: Callable[[Policies], None],
    log: FilteringBoundLogger,
    on_failure: Callable[[], None],
) -> None:
    """Pass the result of `load` to `activate` whenever `requested` is set, until cancelled.

    If any file is invalid, the active policies are kept and `on_failure` is called. A request that
    arrives during a reload causes another reload afterwards.
    """

    def report_failure(**fields: object) -> None:
        on_failure()
        log.error("policy_reload_failed", detail=_POLICIES_KEPT, **fields)

    while True:
        await requested.wait()
        requested.clear()
        try:
            reloaded = await asyncio.to_thread(load)  # file I/O must not delay decisions
        except PolicyError as error:
            for problem in error.problems:
                fields = {key: value for key, value in problem._asdict().items() if value}
                log.error("policy_invalid", **fields)  # noqa: TRY400 - needs no traceback
            report_failure(reason="invalid policy")
        except Exception as error:  # noqa: BLE001 - a reload must not stop the worker
            report_failure(reason="internal error", exc_info=error)
        else:
            changes = _policy_changes(active, reloaded)
            active = reloaded
            activate(active)
            default = active.default
            log.info("policies_reloaded", policy=default.name, digest=default.digest, **changes)
            _warn_overridden(active, log)


def _load_policies(settings: Settings, log: FilteringBoundLogger) -> Policies:
    warn_skipped(settings.policies, log)
    return policies.load_for_service(settings.policy, settings.policies)


def _policy_changes(before: Policies, after: Policies) -> dict[str, dict[str, str]]:
    """Return the names and digests of added, changed and removed policies."""
    old = _digests(before)
    new = _digests(after)
    return {
        "added": {name: new[name] for name in sorted(new.keys() - old.keys())},
        "changed": {
            name: f"{old[name]} -> {new[name]}"
            for name in sorted(new.keys() & old.keys())
            if old[name] != new[name]
        },
        "removed": {name: old[name] for name in sorted(old.keys() - new.keys())},
    }


def _warn_overridden(active: Policies, log: FilteringBoundLogger) -> None:
    """Log a warning for each bundled policy that a file overrides with different rules."""
    bundled = _digests(policies.load_bundled())
    loaded = _digests(active)
    for name in sorted(bundled):
        if loaded[name] != bundled[name]:
            log.warning(
                "bundled_policy_overridden",
                policy=name,
                digest=loaded[name],
                bundled_digest=bundled[name],
            )


def _digests(active: Policies) -> Mapping[str, str]:
    return {name: policy.digest for name, policy in active.by_name.items()}
