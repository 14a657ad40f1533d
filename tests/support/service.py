"""The `seatwarden` command as a child process that tests can stop, kill and freeze."""

import asyncio
import json
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from actors.broker.node import ProcessGroup

TIMEOUT_SECONDS = 60
ROOT = Path(__file__).parents[2]

_MAIN = ("-c", "from actors.__main__ import main; main()")


class ServiceError(Exception):
    """The service did not do what a test waited for. The message includes its log."""


class Service:
    """An async context manager that starts the command on entry and kills it on exit."""

    def __init__(
        self,
        url: str,
        env: Mapping[str, str] | None = None,
        args: Sequence[str] = (),
        command: str = "run",
    ) -> None:
        """Prepare `seatwarden COMMAND --amqp URL ARGS`. Settings come only from `env`."""
        self._arguments = (*command.split(), *(("--amqp", url) if url else ()), *args)
        self._environment = {
            **{k: v for k, v in os.environ.items() if not k.startswith("SEATWARDEN_")},
            "PYTHONPATH": str(ROOT),
            "SEATWARDEN_LOG_FORMAT": "json",
            "SEATWARDEN_HEARTBEAT_SECONDS": "5",  # a busy test machine can starve a process
            **(env or {}),
        }
        self._process: ProcessGroup | None = None

    async def __aenter__(self) -> Self:
        self._directory = tempfile.TemporaryDirectory(prefix="seatwarden-service-")
        self.log = Path(self._directory.name) / "log"
        self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.kill()
        self._directory.cleanup()

    @property
    def pid(self) -> int:
        """The process id."""
        return self._started.leader.pid

    @property
    def status(self) -> int | None:
        """The exit status, negative for a signal, or None while the process runs."""
        return self._started.leader.poll()

    @property
    def is_running(self) -> bool:
        """Whether the process has neither exited nor been killed."""
        return self._process is not None and self.status is None

    def start(self, entry_point: Sequence[str] = _MAIN) -> None:
        """Start or restart the process. `entry_point` is the arguments for the interpreter."""
        assert self._process is None, "the service is already running"
        argv = (sys.executable, *entry_point, *self._arguments)
        self._process = ProcessGroup(argv, self._environment, self.log)

    async def stop(self) -> int:
        """Send SIGTERM and return the exit status."""
        self._started.leader.terminate()
        return await self.wait_for_exit()

    async def wait_for_exit(self, seconds: float = TIMEOUT_SECONDS) -> int:
        """Wait for the process to exit and return its status."""
        await self._until(lambda: not self.is_running, seconds, "did not exit")
        status = self._started.leader.wait()
        self.kill()
        return status

    def reload(self) -> None:
        """Send SIGHUP, which reloads the policies."""
        self._started.leader.send_signal(signal.SIGHUP)

    def kill(self) -> None:
        """Send SIGKILL, if the process is running."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()

    def freeze(self) -> None:
        """Suspend the process. Its connection stays open."""
        os.killpg(self.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume after `freeze`."""
        os.killpg(self.pid, signal.SIGCONT)

    def log_lines(self) -> list[dict[str, Any]]:
        """Return the log, across restarts. A line that is not JSON becomes `{"text": line}`."""
        complete, _, _ = self.log.read_text().rpartition("\n")
        return [_parse(line) for line in complete.splitlines()]

    def logged(self, event: str, *, after: int = 0) -> list[dict[str, Any]]:
        """Return the log lines for `event`, ignoring the first `after` lines of the log."""
        return [line for line in self.log_lines()[after:] if line.get("event") == event]

    async def wait_for(
        self, event: str, seconds: float = TIMEOUT_SECONDS, *, after: int = 0
    ) -> dict[str, Any]:
        """Wait for the first log line for `event`, ignoring the first `after` lines of the log.

        Raises:
            ServiceError: If the process exits or the time runs out first.
        """
        await self._until(
            lambda: not self.is_running or bool(self.logged(event, after=after)),
            seconds,
            f"did not log {event!r}",
        )
        if lines := self.logged(event, after=after):
            return lines[0]
        raise self._error(f"exited without logging {event!r}")

    @property
    def _started(self) -> ProcessGroup:
        assert self._process is not None, "the service was killed or never started"
        return self._process

    async def _until(self, condition: Callable[[], bool], seconds: float, failure: str) -> None:
        deadline = time.monotonic() + seconds
        while not condition():
            if time.monotonic() > deadline:
                raise self._error(f"{failure} within {seconds} s")
            await asyncio.sleep(0.02)

    def _error(self, failure: str) -> ServiceError:
        log = self.log.read_text(errors="replace")[-5000:]
        return ServiceError(f"the service {failure}; its log:\n{log}")


def _parse(line: str) -> dict[str, Any]:
    try:
        parsed = json.loads(line)
    except ValueError:
        return {"text": line}
    return parsed if isinstance(parsed, dict) else {"text": line}
