"""Cooperative rebalancing: getting the broker to follow the `assignment`.

A worker cannot choose who gets a shard. The broker activates the consumer that has waited longest,
which would usually be the same worker's for every shard. So the workers keep each shard's consumers
in order: first the *assignee*, which should own the shard, then the *successor*, which should own
it if the assignee leaves, and then the rest. A consumer that is waiting to be activated is a
*standby*.

Each worker publishes a *report* of its shards to the `roster`, and reads the reports of the other
workers, its *peers*. About once a second, it makes a *check*: it computes a *plan* for each shard
from the reports. It acts only on a plan that has stayed the same for several checks.

- A worker cannot see the broker's order of consumers. So unless a standby knows that it is behind
  those that should precede it, it resubscribes, which makes it the last.
- An assignee on standby then requests the shard, and the owner releases only that shard.
- A worker that reconnects gives a head start to the workers that belong ahead of it.
- A worker that is stopping first waits for a rebalance in progress to finish.

Whatever the roster contains, every running worker soon subscribes to every shard again. At worst, a
wrong roster leaves the shards unbalanced, or makes a shard wait for a head start or for the broker
to time out the consumer of a worker that has gone silent.

The assignee decides when to hand a shard over. It requests the shard only if every worker is
reporting, its own output connection is open, and it can subscribe to a stream quickly. The owner
could not judge that. With a backlog, the owner's event loop stalls for seconds, so its peers would
seem gone and the broker slow.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from msgspec import structs

from actors.broker.topology import ROSTER
from actors.broker.transport import Connection
from actors.worker.assignment import Assignment, assign
from actors.worker.publisher import OutputPublisher
from actors.worker.roster import Roster, WorkerReport
from actors.worker.supervisor import ShardSupervisor, create_report

REBALANCE_SECONDS = 1.0
ORDER_CHECKS = 2
"""The checks with the same plan before standbys resubscribe.

A single check may see a handover that is only half done.
"""
REQUEST_CHECKS = ORDER_CHECKS + 2
"""The checks with the same plan before a shard is requested. By then its standbys are in order."""
RETRY_CHECKS = 60
"""Replaces `REQUEST_CHECKS` for a shard that has failed on this worker.

It is much higher, because each attempt to take the shard over interrupts the shard's decisions.
"""
HANDOVER_SECONDS = 2.5
"""A worker requests no shard while subscribing to a stream takes longer than this.

Subscribing can be that slow for as long as a broker node is down.
"""
HEAD_START_SECONDS = 2.5
"""How long to wait for another worker to reconnect.

The wait is limited, because that worker may have died in the same failure.
"""
LEAVE_SECONDS = 12.0
"""The longest that a stopping worker waits for a rebalance.

A rebalance takes 5 or 6 s. If its plan changes, the count of checks restarts, which adds about 4 s
(`REQUEST_CHECKS` checks). This limit allows for one such change.
"""
POLL_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class _Plan:
    """A shard's assignment, with the facts whose change restarts the count of checks."""

    shard: int
    assignment: Assignment
    owner: str
    members: frozenset[str]
    subscription: int | None
    """This worker's subscription, if it is the assignee and is on standby."""


@dataclass(slots=True)
class _HeadStart:
    """The worker that should subscribe to a shard before this one does."""

    worker: str
    seconds_waited: float = 0.0
    """The total over all connections, or the wait would never end if each were lost after 2 s."""


class Rebalancer:
    """One worker's part in rebalancing. It outlives the worker's connections."""

    def __init__(self, roster: Roster, outputs: OutputPublisher) -> None:
        self._roster = roster
        self._outputs = outputs
        self._head_starts: dict[int, _HeadStart] = {}
        self._checks = Counter[_Plan]()
        """The number of checks in a row that have resulted in each plan."""
        self._requests: dict[int, str] = {}

    def next_report(self, supervisors: Sequence[ShardSupervisor]) -> WorkerReport:
        """Return the report to publish.

        Each request is published once. It is repeated only if the next check makes it again.
        """
        report = create_report(self._roster.worker, supervisors)
        requests = self._requests
        self._requests = {}
        return structs.replace(report, requests=requests)

    def revoke(self, report: WorkerReport, supervisors: Sequence[ShardSupervisor]) -> None:
        """Release the shards that a peer's new report requests from this worker.

        A shard whose journal this worker is still reading is not released.
        """
        for supervisor in supervisors:
            if supervisor.lease and report.requests.get(supervisor.shard) == self._roster.worker:
                supervisor.release()

    async def give_head_start(self, shard: int, stop: asyncio.Event) -> None:
        """Wait until a new connection should subscribe to a shard, or until `stop` is set.

        Otherwise the first worker to reconnect after an outage would take every shard.
        """
        head_start = self._head_starts.get(shard)
        loop = asyncio.get_running_loop()
        while head_start and not stop.is_set():
            report = self._roster.peers.get(head_start.worker)
            if report and (report.owns(shard) or shard in report.standby):
                return
            # Wait twice as long for a worker that has reconnected but not yet subscribed. It may be
            # a successor that is itself giving a head start to an absent assignee.
            limit = 2 * HEAD_START_SECONDS if report else HEAD_START_SECONDS
            if head_start.seconds_waited >= limit:
                return
            started = loop.time()
            await asyncio.sleep(POLL_SECONDS)
            head_start.seconds_waited += loop.time() - started

    async def prepare_to_leave(self, supervisors: Sequence[ShardSupervisor]) -> None:
        """Wait until no handover is due, and this worker's shards would go to their successors.

        Without this wait, the standbys would never be in order when workers are restarted seconds
        apart. Each worker's shards would then all go to the next worker, until the last had every
        shard.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(LEAVE_SECONDS):
                while not self._can_leave(supervisors):  # noqa: ASYNC110 - peers expire
                    await asyncio.sleep(POLL_SECONDS)

    def _can_leave(self, supervisors: Sequence[ShardSupervisor]) -> bool:
        if len(self._roster.peers) <= 1:
            return True  # There is no choice of successor.
        plans = _make_plans(self._roster, supervisors)
        if plans is None or any(plan.owner != plan.assignment.assignee for plan in plans):
            return False
        own = [plan for plan in plans if plan.owner == self._roster.worker]
        return all(self._checks[plan] > ORDER_CHECKS for plan in own)

    async def run(self, connection: Connection, supervisors: Sequence[ShardSupervisor]) -> None:
        """Keep this worker's standbys in order and request its shards, until cancelled.

        Raises:
            ConnectionLostError: If the connection closes.
        """
        self._checks.clear()
        self._requests = {}
        while True:
            await self._wait_for_reports()
            plans = _make_plans(self._roster, supervisors)
            if plans is None:
                continue
            self._checks = Counter({plan: self._checks[plan] + 1 for plan in plans})

            requests = {}
            for plan, checks in self._checks.items():
                supervisor = supervisors[plan.shard]
                if checks >= ORDER_CHECKS:
                    self._keep_order(supervisor, plan.assignment)
                required = RETRY_CHECKS if supervisor.error else REQUEST_CHECKS
                if plan.subscription and checks >= required:
                    requests[plan.shard] = plan.owner
            if self._outputs.problem:
                continue  # Request no shard, because this worker could not publish decisions.
            if requests and await _can_subscribe_quickly(connection):
                self._requests = requests

    async def _wait_for_reports(self) -> None:
        """Wait for an interval, and until every peer has reported again or has expired.

        A worker that has just stopped reporting, for example because it is frozen, is still on the
        roster. If checks were counted meanwhile, the other standbys would move behind that worker's
        consumers, and the broker would give the revoked shards (see `revoke`) to those consumers.
        """
        since = asyncio.get_running_loop().time()
        while True:
            await asyncio.sleep(REBALANCE_SECONDS)
            if self._roster.have_all_reported(since):
                return

    def _keep_order(self, supervisor: ShardSupervisor, assignment: Assignment) -> None:
        """Take this worker's place among a shard's consumers, now and after a reconnect."""
        ahead = assignment.ahead_of(self._roster.worker)
        if ahead:
            supervisor.stay_behind(ahead)
            self._head_starts[supervisor.shard] = _HeadStart(ahead[-1])
        else:
            self._head_starts.pop(supervisor.shard, None)


def _make_plans(roster: Roster, supervisors: Sequence[ShardSupervisor]) -> list[_Plan] | None:
    """Return a plan for each shard that is working, or None if a worker may be gone."""
    worker = roster.worker
    reports = {**roster.peers, worker: create_report(worker, supervisors)}
    owners = _find_owners(reports, len(supervisors))
    if owners is None:
        return None
    members = frozenset(reports)
    plans = []
    for shard, assignment in sorted(assign(owners, members).items()):
        owner = owners[shard]
        if shard in reports[owner].stalled:
            continue  # No other worker could commit either.
        subscription = reports[worker].standby.get(shard) if assignment.assignee == worker else None
        plans.append(_Plan(shard, assignment, owner, members, subscription))
    return plans


def _find_owners(reports: Mapping[str, WorkerReport], shards: int) -> dict[int, str] | None:
    """Return the owner of each shard that has one, or None if a worker may be gone.

    There are two signs of that. If a shard has two owners, one of their reports is outdated. If
    every member is a standby for a shard, its active consumer belongs to a worker that is not
    reporting, and a released shard could go to that worker too.

    A worker that is failing to run a shard reports itself as neither its owner nor its standby. If
    no other worker owns that shard, neither sign applies. The shard is left out of the result, so
    that the other shards can still be rebalanced.
    """
    owners = {}
    for shard in range(shards):
        claimants = [worker for worker, report in reports.items() if report.owns(shard)]
        if len(claimants) > 1 or all(shard in report.standby for report in reports.values()):
            return None
        if claimants:
            owners[shard] = claimants[0]
    return owners


async def _can_subscribe_quickly(connection: Connection) -> bool:
    """Return whether this worker could start reading a journal within `HANDOVER_SECONDS`."""
    try:
        async with asyncio.timeout(HANDOVER_SECONDS):
            return await connection.has_replica(ROSTER)
    except TimeoutError:
        return False
