"""Diagnostic checks of the broker, topology, workers and recent decisions."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from enum import StrEnum
from typing import NamedTuple
from uuid import uuid4

from actors.admin import owners, topology
from actors.admin.connection import (
    BROKER_ERRORS,
    BrokerBlockedError,
    with_connection,
)
from actors.admin.owners import Ownership, ShardStatus
from actors.audit.stream import AuditScan, Decision, TimeRange, scan_decisions
from actors.broker.clock import Clock
from actors.broker.streams import StreamMissingError
from actors.broker.topology import DEAD_LETTERS, DECISIONS, EVENTS, LAYOUT
from actors.broker.transport import (
    AuthenticationError,
    ConnectError,
    Connection,
    ConnectionLostError,
    Delivery,
    Message,
    Queue,
    Topology,
    Transport,
    TransportError,
    VhostAccessError,
)
from actors.worker import layout
from actors.worker.options import Options
from actors.worker.ticks import MAX_CLOCK_SKEW, PROBE_TYPE
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339, to_rfc3339
from statecharts.policies.policy import Policies

MIN_VERSION = (3, 10)
TIMESTAMP_VERSION = (3, 12)
"""The first RabbitMQ version that can set `timestamp_in_ms`."""
CHECK_TIMEOUT_SECONDS = 10.0
SKEW_WARNING = SECOND // 2
STALLED_SECONDS = 10
"""A shard counts as stalled after this long without a tick."""
LOOKBACK_MINUTES = 10
ENGINE_TIMEOUT = 30 * SECOND
"""How long an engine may take to report that it applied a decision."""
MAX_AUDIT_MESSAGES = 20_000
MIN_DECISIONS = 3
"""With fewer unapplied decisions than this, the finding is only a warning."""
REFUSED = "ACCESS_REFUSED"
_TIMESTAMP_HEADER = "timestamp_in_ms"
_FORGED_TIMESTAMP = 1
INTERCEPTOR = "message_interceptors.incoming.set_header_timestamp.overwrite = true"
_GRANT_PERMISSIONS = (
    "rabbitmqctl set_permissions -p VHOST USER '^(seatwarden\\..*|amq\\.default)$'"
    " '^(seatwarden\\..*|amq\\.default)$' '^(seatwarden\\..*|amq\\.default)$'"
)
_NO_TIMESTAMPS = (
    "whether an action was in time is decided by when a worker receives it, so `the same events"
    " give the same decisions` holds only to within the time for which a worker was slow or away"
)
_ALONE = "if it dies or hangs, nothing is decided until it is started again"
_START_ANOTHER = "start a second one, on another machine"
_NO_QUEUE = (
    f"see that the engines' queue is bound to {DECISIONS} (`decision.made.#`; if none is, the"
    " workers' logs say `decision_unroutable`), that an engine reads it, and that it says"
    " `turn.acted`"
)
_SEE_LOG = "see the broker's log"
_BROKER, _USER, _VHOST = "broker", "credentials", "virtual host"


class Level(StrEnum):
    """The severity of a finding."""

    OK = "ok"
    WARNING = "warning"
    """The service works, but a guarantee is weakened or something needs attention."""
    ERROR = "fault"
    """The service cannot work correctly."""


class Finding(NamedTuple):
    """The result of a check, with a message (`told`) and a remedy (`to_do`)."""

    check: str
    level: Level
    message: str
    remedy: str = ""


class CheckContext(NamedTuple):
    """The worker configuration that the broker is checked against."""

    options: Options
    policies: Policies
    clock: Clock


Check = Callable[[Connection, CheckContext], Awaitable[list[Finding]]]
_CONNECTED = (
    Finding(_BROKER, Level.OK, "answers"),
    Finding(_USER, Level.OK, "accepted"),
    Finding(_VHOST, Level.OK, "open to this user"),
)
_SKEW_UNKNOWN = Finding(
    "clock",
    Level.WARNING,
    "cannot be told: without stamps there is nothing to compare ours with",
    "see that all machines keep their clocks by NTP, as with `timedatectl`",
)
_NOT_APPLIED = Finding(
    "topology",
    Level.WARNING,
    "nothing has been applied to this broker yet",
    "`seatwarden topology apply`, or start a worker",
)


async def run_checks(transport: Transport, context: CheckContext) -> AsyncIterator[Finding]:
    """Run every check, yielding findings in the order in which they should be fixed.

    Each check has its own connection, so one failure does not affect the next. Only an unreachable
    or blocked broker ends the run early.
    """
    try:
        connection = await transport.connect()
    except ConnectError as error:
        for finding in _not_connected(error):
            yield finding
        return
    await connection.close()
    for finding in _CONNECTED:
        yield finding
    try:
        for name, check in CHECKS.items():
            for finding in await _run_check(transport, name, check, context):
                yield finding
    except BrokerBlockedError as error:
        yield Finding("resources", Level.ERROR, str(error), "then examine again: the rest waits")


async def _run_check(
    transport: Transport, name: str, check: Check, context: CheckContext
) -> list[Finding]:
    async def with_timeout(connection: Connection) -> list[Finding]:
        return await asyncio.wait_for(check(connection, context), CHECK_TIMEOUT_SECONDS)

    try:
        return await with_connection(transport, with_timeout)
    except TimeoutError:
        return [Finding(name, Level.ERROR, f"no answer in {CHECK_TIMEOUT_SECONDS:g} s", _SEE_LOG)]
    except BrokerBlockedError:
        raise
    except BROKER_ERRORS as error:
        message = str(error)
        return [
            Finding(
                name, Level.ERROR, message, _GRANT_PERMISSIONS if REFUSED in message else _SEE_LOG
            )
        ]


def _not_connected(error: ConnectError) -> list[Finding]:
    message = str(error)
    if isinstance(error, AuthenticationError):
        to_do = "user and password of SEATWARDEN_AMQP_URL; `rabbitmqctl list_users` has those known"
        return [_CONNECTED[0], Finding(_USER, Level.ERROR, message, to_do)]
    if isinstance(error, VhostAccessError):
        to_do = f"`rabbitmqctl list_vhosts`; `rabbitmqctl add_vhost VHOST`; {_GRANT_PERMISSIONS}"
        return [*_CONNECTED[:2], Finding(_VHOST, Level.ERROR, message, to_do)]
    to_do = "start the broker, or put host, port and TLS of SEATWARDEN_AMQP_URL right"
    return [Finding(_BROKER, Level.ERROR, message, to_do)]


def _parse_version(version: str) -> tuple[int, int] | None:
    """Return the major and minor version, or None if they cannot be parsed."""
    match = re.match(r"(\d{1,9})\.(\d{1,9})", version, re.ASCII)
    return (int(match[1]), int(match[2])) if match else None


async def check_version(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check that the RabbitMQ version is supported."""
    version = connection.broker_version
    found = _parse_version(version)
    if found is None:
        message = f"the broker calls its version {version}, which says nothing"
        return [Finding("version", Level.WARNING, message, "use RabbitMQ 3.10 or later")]
    if found < MIN_VERSION:
        message = f"RabbitMQ {version}: the service needs 3.10 or later"
        return [Finding("version", Level.ERROR, message, "upgrade the broker, to 4.x at best")]
    has = ["quorum queues, streams, single active consumers"]
    if found >= TIMESTAMP_VERSION:
        has.append("stamps, if configured")
    return [Finding("version", Level.OK, f"RabbitMQ {version}: {', '.join(has)}")]


async def check_permissions(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check the user's configure, write and read permissions."""
    tried = "configure"
    try:
        queue = await _temporary_queue(connection)
        tried = "write to amq.default"
        await connection.publish(Message("", queue, b""))
        tried = "read"
        arrived: asyncio.Queue[Delivery] = asyncio.Queue()
        await connection.consume(queue, arrived.put_nowait, prefetch=1)
        tried = f"write to {EVENTS}"
        await connection.publish(Message(EVENTS, "doctor", b"", kind=PROBE_TYPE, expires=1))
    except TransportError as error:
        if REFUSED in str(error):
            message = f"the user may not {tried}: {error}"
            return [Finding("permissions", Level.ERROR, message, _GRANT_PERMISSIONS)]
        if not (isinstance(error, ConnectionLostError) and "NOT_FOUND" in str(error)):
            raise
        # There is no such exchange yet: the first worker makes it.
    return [Finding("permissions", Level.OK, "the user may configure, write and read")]


async def check_resources(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check for a resource alarm, which blocks a connection only after its first publish."""
    queue = await _temporary_queue(connection)
    for _turn in range(2):
        await connection.publish(Message("", queue, b""))
    return [Finding("resources", Level.OK, "the broker takes messages")]


async def _temporary_queue(connection: Connection) -> str:
    name = f"seatwarden.doctor.{uuid4().hex}"
    await connection.declare(Topology(queues=(Queue(name, "private"),)))
    return name


async def check_timestamps(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that the broker overwrites a forged timestamp, and compare clocks."""
    queue = await _temporary_queue(connection)
    arrived: asyncio.Queue[Delivery] = asyncio.Queue()
    await connection.consume(queue, arrived.put_nowait, prefetch=1)
    before = context.clock.now()
    await connection.publish(
        Message("", queue, b"", headers={_TIMESTAMP_HEADER: _FORGED_TIMESTAMP})
    )
    delivery = await arrived.get()
    after = context.clock.now()
    stamp = delivery.headers.get(_TIMESTAMP_HEADER)
    if not isinstance(stamp, int) or stamp == _FORGED_TIMESTAMP:
        return [_timestamps_missing(connection.broker_version, context), _SKEW_UNKNOWN]
    return [_timestamps_present(context), _clock_skew(stamp, before, after)]


def _timestamps_missing(version: str, context: CheckContext) -> Finding:
    can_stamp = (_parse_version(version) or (0, 0)) >= TIMESTAMP_VERSION
    how = f"rabbitmq.conf: {INTERCEPTOR}; then SEATWARDEN_TRUST_BROKER_TIMESTAMPS=true"
    to_do = how if can_stamp else f"upgrade to RabbitMQ 3.12 or later, {how}"
    if context.options.trust_broker_timestamps:
        message = "SEATWARDEN_TRUST_BROKER_TIMESTAMPS is true, but this broker leaves what a publisher has put"
        to_do = f"SEATWARDEN_TRUST_BROKER_TIMESTAMPS=false, or in rabbitmq.conf {INTERCEPTOR}"
        return Finding(
            "stamps",
            Level.ERROR,
            f"{message} into {_TIMESTAMP_HEADER}: anybody's is believed",
            to_do,
        )
    return Finding("stamps", Level.WARNING, f"the broker stamps nothing: {_NO_TIMESTAMPS}", to_do)


def _timestamps_present(context: CheckContext) -> Finding:
    if context.options.trust_broker_timestamps:
        return Finding("stamps", Level.OK, "the broker stamps each message, and is believed")
    message = f"the broker stamps each message, but we are told not to believe it: {_NO_TIMESTAMPS}"
    return Finding(
        "stamps", Level.WARNING, message, "SEATWARDEN_TRUST_BROKER_TIMESTAMPS=true for every worker"
    )


def _clock_skew(stamp: int, before: int, after: int) -> Finding:
    """Compare a broker timestamp (ms) with the local times (µs) before and after it."""
    first, last = stamp * MILLISECOND, (stamp + 1) * MILLISECOND
    off = before - last if before > last else first - after if first > after else 0
    message = f"our clock is {off / SECOND:.1f} s {'ahead of' if before > last else 'behind'}"
    to_do = "synchronise the clocks of all workers and of the broker (NTP)"
    if off > MAX_CLOCK_SKEW:
        return Finding(
            "clock", Level.ERROR, f"{message} the broker's: stamps are not usable", to_do
        )
    if off > SKEW_WARNING:
        return Finding("clock", Level.WARNING, f"{message} the broker's", to_do)
    return Finding("clock", Level.OK, "ours and the broker's agree")


async def check_topology(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check for missing or misconfigured exchanges, queues and bindings."""
    active = await layout.find(connection)
    if active is None:
        return [await _without_layout(connection)]
    options = context.options
    found = [
        Finding("topology", Level.ERROR, line, _topology_remedy(line))
        for line in await topology.differences(connection, active, options.audit)
    ]
    if active.shards != options.shards:
        message = f"{active.shards} shards, the setting says {options.shards}"
        to_do = f"SEATWARDEN_SHARDS={active.shards}, or `seatwarden reshard {options.shards}`"
        found.append(Finding("topology", Level.WARNING, message, to_do))
    message = f"generation {active.generation}, {active.shards} shards, all as it should be"
    return found or [Finding("topology", Level.OK, message)]


async def _without_layout(connection: Connection) -> Finding:
    """Distinguish a new broker from one whose layout stream was deleted."""
    left = await layout.find_existing_queues(connection)
    if not left or await layout.read_history(connection):
        return _NOT_APPLIED
    message = f"there is a queue {left[-1]}, but no layout in the stream {LAYOUT}: that was deleted"
    to_do = (
        "stop all workers: they go on by what they have read, no other can join them. Then"
        " `seatwarden topology apply --recreate-journals`, which gives up the turns that are open"
    )
    return Finding("topology", Level.ERROR, message, to_do)


async def check_journals(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that every journal can be restored."""
    active = await layout.find(connection)
    if active is None:
        return []
    faults = (await topology.journal_errors(connection, active, context.policies)).values()
    to_do = (
        "its shard is served by nobody; `seatwarden topology apply --recreate-journals` makes it again,"
        " and gives up the turns that were open in it"
    )
    return [Finding("journals", Level.ERROR, fault, to_do) for fault in faults] or [
        Finding("journals", Level.OK, f"all {active.shards} can be read")
    ]


async def check_workers(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that every shard has a working owner."""
    active = await layout.find(connection)
    if active is None:
        return []
    found = await owners.read_ownership(connection, active)
    if not found.workers:
        message = "no worker is there: nothing is decided"
        return [Finding("workers", Level.ERROR, message, "start one: `seatwarden run`")]
    return [_served(found, context.clock.now())]


def _served(found: Ownership, now: int) -> Finding:
    silent = [one for one in found.shards if (one.lag(now) or 0) > STALLED_SECONDS]
    if silent:
        return _stalled_shards(silent, found, now)
    ahead = {one.owner.worker for one in found.shards if one.owner and one.is_ahead(now)}
    if ahead:
        message = f"the clocks of {', '.join(sorted(ahead))} are ahead of this machine's"
        to_do = "put them right (NTP): without stamps of the broker they decide what was in time"
        return Finding("workers", Level.ERROR, message, to_do)
    lost = [f"{one.shard} {one.fault}" for one in found.shards if one.fault]
    if lost:
        message = f"nobody can serve the shards {', '.join(lost)}"
        return Finding("workers", Level.ERROR, message, "see what is said of the journals here")
    names = {one.owner.worker for one in found.shards if one.owner}
    message = f"{found.workers} there, the shards are served by {', '.join(sorted(names))}"
    if found.workers == 1:
        return Finding("workers", Level.WARNING, f"{message}: {_ALONE}", _START_ANOTHER)
    return Finding("workers", Level.OK, message)


def _stalled_shards(silent: list[ShardStatus], found: Ownership, now: int) -> Finding:
    shards = ", ".join(str(one.shard) for one in silent)
    longest = max(one.lag(now) or 0 for one in silent)
    owners_ = sorted({one.owner.worker for one in silent if one.owner})
    last = f"; last were {', '.join(owners_)}" if owners_ else ""
    there = "1 worker is" if found.workers == 1 else f"{found.workers} workers are"
    message = f"nobody serves the shards {shards}, for {longest:g} s{last}; {there} connected"
    to_do = (
        "a worker that is there and does not work hangs: look at its `/live` and its machine, end"
        " it (kill -9 if need be) and start it again, another one takes its shards meanwhile; if"
        " all of them answer, see what is said of the journals here, and the workers' logs; where"
        " neither tells, a program of others takes from the shard's queue (`rabbitmqctl"
        " list_consumers`); and this machine's clock must be right"
    )
    return Finding("workers", Level.ERROR, message, to_do)


async def check_dead_letters(connection: Connection, _: CheckContext) -> list[Finding]:
    """Check that the dead-letter queue is empty."""
    survey = await connection.queue_stats(DEAD_LETTERS)
    if survey is None:
        return []
    if not survey.messages:
        return [Finding("dead letters", Level.OK, "none")]
    message = f"{survey.messages} messages were refused"
    return [Finding("dead letters", Level.WARNING, message, "`seatwarden dead-letters list`")]


def _topology_remedy(line: str) -> str:
    if "missing" in line or line.startswith("no queue takes"):
        return "`seatwarden topology apply` makes what is missing, but for journals"
    return (
        "it cannot be changed while it exists. Of a shard's queue: `seatwarden reshard`; of another"
        " one: see to its messages (`seatwarden dead-letters`), delete it while nobody works, then"
        " `seatwarden topology apply`"
    )


async def check_decisions(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that engines have closed the turns of recent decisions."""
    now = context.clock.now()
    scan = await _scan_audit(connection, now)
    if scan is None:
        return []
    # After a partial scan, the latest turns may have been closed in the unread messages.
    known_until = now if scan.is_complete else min(now, scan.latest)
    due = [
        one
        for one in scan.decisions()
        if from_rfc3339(one.event["time"]) <= known_until - ENGINE_TIMEOUT
    ]
    silent = [one for one in due if not one.is_acknowledged]
    if not due:
        nothing = (
            f"none in the last {LOOKBACK_MINUTES} minutes that is"
            f" older than {ENGINE_TIMEOUT // SECOND} s, so"
            f" whether a queue of yours is bound to {DECISIONS} cannot be seen; if none is, the"
            " workers' logs say `decision_unroutable`"
        )
        return [Finding("decisions", Level.OK, nothing)]
    if not silent:
        played = f"the engines have closed the turns of all {len(due)}"
        return [Finding("decisions", Level.OK, f"{played} of the last {LOOKBACK_MINUTES} minutes")]
    is_all = len(silent) == len(due) >= MIN_DECISIONS
    level = Level.ERROR if is_all else Level.WARNING
    return [Finding("decisions", level, _unplayed(silent, due), _unplayed_remedy(silent))]


async def check_policies(connection: Connection, context: CheckContext) -> list[Finding]:
    """Check that recent turns used the configured policies."""
    scan = await _scan_audit(connection, context.clock.now())
    if scan is None:
        return []
    if not scan.policies:
        nothing = (
            f"no turn has closed in the last {LOOKBACK_MINUTES} minutes, by which to compare them"
        )
        return [Finding("policies", Level.OK, nothing)]
    policies, default = context.policies, context.policies.default
    unknown = sorted(
        f"{name} ({digest})" for name, digest in scan.policies if digest not in policies.by_digest
    )
    to_do = (
        "run doctor with the workers' settings (SEATWARDEN_POLICY, SEATWARDEN_POLICIES); if these"
        " are the right ones, have the workers read them again (SIGHUP) or start them again"
    )
    check = "policies"
    if unknown:
        what = f"the workers play by {', '.join(unknown)}, which these settings do not have"
        return [Finding(check, Level.WARNING, what, to_do)]
    other = sorted(
        f"{name} ({digest})"
        for (name, digest), turns in scan.defaults.items()
        if turns and digest != default.digest
    )
    if other:
        what = (
            f"turns that name no policy were played by {', '.join(other)} in the last"
            f" {LOOKBACK_MINUTES} minutes, where the default here is"
            f" {default.name} ({default.digest}): not all"
            " workers have these settings, or they were changed meanwhile"
        )
        return [Finding(check, Level.WARNING, what, to_do)]
    return [Finding(check, Level.OK, "the workers play by those of these settings")]


async def _scan_audit(connection: Connection, now: int) -> AuditScan | None:
    try:
        return await scan_decisions(
            connection, TimeRange(now - LOOKBACK_MINUTES * 60 * SECOND), MAX_AUDIT_MESSAGES
        )
    except StreamMissingError:
        return None  # reported by check_topology


def _unplayed(silent: list[Decision], due: list[Decision]) -> str:
    first, last = (one.event["data"]["deadline"] for one in (silent[0], silent[-1]))
    return (
        f"no engine has said that it has played {len(silent)} of the {len(due)} decisions of the"
        f" last {LOOKBACK_MINUTES} minutes, from {first} to {last}"
    )


def _unplayed_remedy(silent: list[Decision]) -> str:
    since = from_rfc3339(silent[0].event["data"]["deadline"])
    return (
        f"{_NO_QUEUE}; `seatwarden explain --unapplied --since {to_rfc3339(since)}` lists them, and"
        " with `--json` gives them as they were published, for the engines"
    )


CHECKS: Mapping[str, Check] = {
    "version": check_version,
    "permissions": check_permissions,
    "resources": check_resources,
    "stamps": check_timestamps,
    "topology": check_topology,
    "journals": check_journals,
    "workers": check_workers,
    "dead letters": check_dead_letters,
    "decisions": check_decisions,
    "policies": check_policies,
}
