"""Whether a worker is ready, and when one that is not ready should exit."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from structlog.typing import FilteringBoundLogger

from actors.broker.clock import Clock
from actors.broker.transport import (
    ConnectError,
    Connection,
    LoginError,
    TransportError,
    UnavailableError,
    is_cut_off,
)
from actors.worker.publisher import OutputPublisher
from actors.worker.roster import Roster
from actors.worker.supervisor import ShardSupervisor, UnreadyShard, live_shards


class WorkerAbortedError(Exception):
    """The worker was not ready for too long, or could not shut down gracefully."""


@dataclass(frozen=True, slots=True)
class Readiness:
    """A worker's readiness. `reason` is empty if it is ready."""

    since: int
    """When readiness last changed, in microseconds since the epoch."""
    reason: str
    unready_shards: tuple[UnreadyShard, ...] = ()

    @property
    def is_ready(self) -> bool:
        """Whether the worker is ready."""
        return not self.reason


class ReadinessMonitor:
    """Works out whether a worker is ready.

    Args:
        ready: The event to keep set while the worker is ready.
        get_supervisors: Returns the supervisors of the current connection.
        outputs: Publishes the worker's outputs.
        roster: Has the other workers' reports.
        clock: The worker's clock.
        log: The logger.
    """

    def __init__(
        self,
        ready: asyncio.Event,
        get_supervisors: Callable[[], list[ShardSupervisor]],
        outputs: OutputPublisher,
        roster: Roster,
        clock: Clock,
        log: FilteringBoundLogger,
    ) -> None:
        self.connection: Connection | None = None
        """The worker's main connection, while it has one."""
        self.is_blocked = False
        """Whether the broker has blocked the connection. Updated once a second."""
        self.failures = 0
        """The connections, and attempts to connect, that have failed since the worker was ready."""
        self._ready = ready
        self._get_supervisors = get_supervisors
        self._outputs = outputs
        self._roster = roster
        self._clock = clock
        self._log = log
        self._since = clock.now()
        """When readiness last changed."""
        self._unready_seconds = 0
        """How long the worker has been unready, except while `_should_wait` returned True."""
        self._has_worked = False
        self._was_broker_away = False
        """Whether the last connection, or attempt to connect, ended in an outage of the broker."""
        self._unready_reason = "the broker has not answered yet"
        """The last known reason for not being ready."""
        self._is_topology_intact = True

    @property
    def readiness(self) -> Readiness:
        """Whether the worker is ready, and why not."""
        if self._ready.is_set():
            return Readiness(self._since, "")
        problems = (supervisor.problem for supervisor in self._get_supervisors())
        unready = tuple(problem for problem in problems if problem is not None)
        if unready and not self.is_blocked:
            return Readiness(self._since, _describe(unready), unready)
        return Readiness(self._since, self._unready_reason, unready)

    def record_connection_failure(self, error: Exception) -> None:
        """Record why the connection, or an attempt to connect, has failed."""
        # The error itself must not be kept: its traceback and context hold every lease.
        self._unready_reason = str(error)
        self._was_broker_away = _is_outage(error)
        self.failures += 1
        # A worker that has been ready before must not exit during a broker outage. If its
        # connections keep being dropped, it is connected but unready for a moment each time.
        # Restart the count, so that those moments do not add up to the timeout.
        if self._has_worked and is_cut_off(error):
            self._unready_seconds = 0

    def record_topology_check(self, error: TransportError | None) -> None:
        """Record why the topology cannot be restored, or None if it is intact."""
        if error is not None:
            if self._is_topology_intact:
                self._log.error("topology_restore_failed", reason=str(error))
            self._unready_reason = f"cannot restore the topology: {error}"
        self._is_topology_intact = error is None

    def update(self) -> None:
        """Work out the readiness again, after something that it depends on has changed."""
        supervisors = self._get_supervisors()
        is_settled = bool(supervisors) and not any(each.problem for each in supervisors)
        is_healthy = is_settled and not self.is_blocked and self._is_topology_intact
        if is_healthy and self._outputs.problem:
            is_healthy = False
            self._unready_reason = self._outputs.problem
        has_live_peer = any(report.live for report in self._roster.peers.values())
        if is_healthy and not (live_shards(supervisors) or has_live_peer):
            is_healthy = False
            self._unready_reason = "no worker has a live shard"
        if is_healthy:
            was_ready = self._ready.is_set()
            # Set the event before logging. A program that reads the log line may look for the ready
            # file at once.
            self._ready.set()
            if not was_ready:
                self._log.info("ready")
                self._since = self._clock.now()
            self._has_worked = True
            self._unready_seconds = 0
            self.failures = 0
        elif self._ready.is_set():
            self._ready.clear()
            self._log.info("not_ready")
            self._since = self._clock.now()

    async def run(self, timeout_seconds: float) -> None:
        """Check the readiness every second, until cancelled.

        Raises:
            WorkerAbortedError: If the worker stays unready, unless it is better to wait.
        """
        while True:
            await asyncio.sleep(1)
            self._update_blocked()
            self.update()  # A peer's report may have expired, which no callback signals.
            if self._ready.is_set() or self._should_wait():
                continue
            self._unready_seconds += 1
            if self._unready_seconds > timeout_seconds:
                errors = [each.error for each in self._get_supervisors() if each.error]
                raise WorkerAbortedError("; ".join(errors) or self.readiness.reason)

    def _should_wait(self) -> bool:
        """Return whether an unready worker would do more harm by exiting than by waiting."""
        supervisors = self._get_supervisors()
        if live_shards(supervisors):
            # Exiting would interrupt the live shards, perhaps only because one other shard's
            # journal has lost its majority of replicas.
            return True
        if any(each.lease and each.lease.is_progressing for each in supervisors):
            return True  # The next owner would restore the shard, and face a longer backlog.
        # Wait for the end of a broker outage. Otherwise every worker would exit at once, and none
        # could start again if a policy file had become invalid meanwhile. But a worker that has
        # never been ready does exit, because it may have the wrong address.
        return self._has_worked and self._is_broker_unavailable()

    def _is_broker_unavailable(self) -> bool:
        """Return whether the broker is unreachable or blocks publishers."""
        if self.connection is not None:
            return self.is_blocked
        return self._was_broker_away

    def _update_blocked(self) -> None:
        is_blocked = self.connection is not None and self.connection.is_blocked
        if is_blocked == self.is_blocked:
            return
        self.is_blocked = is_blocked
        if is_blocked:
            self._unready_reason = "the broker is blocking publishers: memory or disk alarm"
            self._log.warning("connection_blocked", reason=self._unready_reason)
        else:
            self._log.info("connection_unblocked")


def _is_outage(error: Exception) -> bool:
    """Return whether the broker was unreachable, as opposed to refusing the worker."""
    if is_cut_off(error):
        return True
    return isinstance(error, ConnectError | UnavailableError) and not isinstance(error, LoginError)


def _describe(problems: tuple[UnreadyShard, ...]) -> str:
    """Summarize the shards that are not ready.

    >>> from actors.worker.supervisor import OwnershipState
    >>> inactive = UnreadyShard(3, OwnershipState.INACTIVE, 0, "")
    >>> _describe((inactive, UnreadyShard(5, OwnershipState.FAILING, 0, "timeout")))
    'shards not ready: 3 (inactive), 5 (failing: timeout)'
    """
    shards = []
    for problem in problems:
        if problem.error:
            shards.append(f"{problem.shard} ({problem.state}: {problem.error})")
        else:
            shards.append(f"{problem.shard} ({problem.state})")
    return f"shards not ready: {', '.join(shards)}"
