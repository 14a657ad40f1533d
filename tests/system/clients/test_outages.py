"""One table of faults, each of which hits every client at once, on the shipped broker."""

import asyncio
import json
import math
import random
import signal
import sys
import time
from asyncio.subprocess import PIPE, Process
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

import aio_pika
import pytest
from aio_pika.abc import AbstractConnection, AbstractQueue

from actors.broker.node import Installation
from actors.broker.topology import ENGINE_EVENTS
from statecharts.messages import batches
from tests.support.cli import invoke
from tests.support.profiles import LONG
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import ROOT, Service
from tests.system.clients.drivers import install_node_driver
from tests.system.deployment.broker import DEFINITIONS, VHOST, DeployedBroker, deploy

TABLES = 3
ALLOWANCE_SECONDS = 2 + (15 if LONG else 1)
"""The policy's buffer and grace period, and the stop for a player who is cut off."""
MARGIN_SECONDS = 15
STALL_SECONDS = 3
FREEZE_SECONDS = 6
TOLERANCE_SECONDS = 0.25
POLICY = """
name: short
grace: [{seconds: 1.5}]
buffer_seconds: 0.5
disconnect_report_seconds: 0.5
"""
HASTY_MAIN = """
from statecharts.policies.policy import SECOND, Policies
Policies.__init__.__defaults__ = (SECOND,)
from actors.__main__ import main; main()
"""
PYTHON = "from tests.system.clients.tables import main, sys; main(*sys.argv[1:])"
PATCH = "from gevent import monkey; monkey.patch_all()"
USER, HOST, ADMIN = '<<"backend">>', f'<<"{VHOST}">>', '<<"tests">>'
USERS = "rabbit_auth_backend_internal"

pytestmark = pytest.mark.slow


Record = dict[str, Any]


class HastyService(Service):
    """Stops a cut-off player's clock for only a second, so that the short run is fast."""

    def start(self, entry_point: Sequence[str] = ("-c", HASTY_MAIN)) -> None:
        super().start(entry_point)


@dataclass
class Site:
    """The broker, the service, and the turns that the clients have ended."""

    broker: DeployedBroker
    service: Service
    proxy: Proxy
    turns: list[Record] = field(default_factory=list)
    tables: set[str] = field(default_factory=set)
    backends: list[Process] = field(default_factory=list)
    freezes: list[float] = field(default_factory=list)
    """When each freeze of the backends began."""

    def command(self, command: bytes) -> None:
        """Send every backend a command. See `tables.py`."""
        for backend in self.backends:
            assert backend.stdin
            backend.stdin.write(command)

    async def eval(self, expression: str) -> None:
        await asyncio.to_thread(self.broker.node.eval, expression)

    async def until_every_table_has(self, **fields: object) -> None:
        since = time.time()
        for _ in range(1200):
            turns = (t for t in self.turns if t["started"] > since and fields.items() <= t.items())
            if not (missing := self.tables - {turn["table_id"] for turn in turns}):
                return
            await asyncio.sleep(0.1)
        pytest.fail(f"no turn with {fields} at {sorted(missing)}")


Fault = Callable[[Site], AbstractAsyncContextManager[None]]


def blocking(begin: Callable[[Site], object], end: Callable[[Site], object]) -> Fault:
    @asynccontextmanager
    async def fault(site: Site) -> AsyncIterator[None]:
        await asyncio.to_thread(begin, site)
        try:
            yield
        finally:
            await asyncio.to_thread(end, site)

    return fault


def refusing(begin: str, end: str = "ok") -> Fault:
    """Return a fault in which the clients reconnect to a broker that Erlang code has changed."""

    @asynccontextmanager
    async def fault(site: Site) -> AsyncIterator[None]:
        await site.eval(begin)
        site.proxy.cut()
        try:
            yield
        finally:
            await site.eval(end)
            assert await asyncio.to_thread(site.broker.import_definitions, DEFINITIONS) == "ok"

    return fault


def limited(kind: str) -> Fault:
    return refusing(
        f'ok = {USERS}:set_user_limits({USER}, #{{<<"{kind}">> => 0}}, {ADMIN})',
        f'ok = {USERS}:clear_user_limits({USER}, <<"{kind}">>, {ADMIN})',
    )


@asynccontextmanager
async def silent_link(site: Site) -> AsyncIterator[None]:
    site.proxy.blackhole()
    yield
    await site.proxy.restore()


@asynccontextmanager
async def expired_queues(site: Site) -> AsyncIterator[None]:
    await site.proxy.refuse()
    await site.eval(
        f"[_ | _] = [{{ok, _}} = rabbit_amqqueue:delete(Q, false, false, {ADMIN})"
        f" || Q <- rabbit_amqqueue:list({HOST}),"
        ' re:run(element(4, amqqueue:get_name(Q)), "^(engine|gateway)") =/= nomatch]'
    )
    yield
    await site.proxy.restore()


@asynccontextmanager
async def resource_alarm(site: Site) -> AsyncIterator[None]:
    with site.broker.node.alarm("disk"):
        yield


# A node whose disk has filled up refuses correct passwords.
refused_password = refusing(f'ok = {USERS}:change_password({USER}, <<"other">>, {ADMIN})')
FAULTS: dict[str, Fault] = {
    "refused password": refused_password,
    "stopped virtual host": refusing(
        "catch rabbit_vhosts:disable_reconciliation(),"  # RabbitMQ 4 would start it again.
        f" {{ok, Pid}} = rabbit_vhost_sup_sup:get_vhost_sup({HOST}),"
        " {dictionary, Values} = process_info(Pid, dictionary),"
        " [Parent | _] = proplists:get_value('$ancestors', Values),"
        " ok = supervisor:terminate_child(rabbit_vhost_sup_sup, Parent)",
        f"{{ok, _}} = rabbit_vhost_sup_sup:start_vhost({HOST})",
    ),
    "connection limit": limited("max-connections"),
    "channel limit": limited("max-channels"),
    "refused publish": refusing(
        f'ok = {USERS}:set_permissions({USER}, {HOST}, <<".*">>, <<"^(engine|gateway)[.]">>,'
        f' <<".*">>, {ADMIN})'
    ),
    "closed port and expired queues": expired_queues,
    "silent link": silent_link,
    "resource alarm": resource_alarm,
    "frozen broker": blocking(lambda s: s.broker.node.freeze(), lambda s: s.broker.node.thaw()),
    "stopped broker": blocking(lambda s: s.broker.node.stop(), lambda s: s.broker.node.start()),
    "frozen service": blocking(lambda s: s.service.freeze(), lambda s: s.service.thaw()),
}


async def slow_worker(site: Site) -> None:
    """Delay decisions by less than the service's threshold for an outage."""
    site.service.freeze()
    await asyncio.sleep(2.7)
    site.service.thaw()


async def frozen_backend(site: Site) -> None:
    for backend in site.backends:
        backend.send_signal(signal.SIGSTOP)
    site.freezes.append(time.time())
    await asyncio.sleep(FREEZE_SECONDS)
    for backend in site.backends:
        backend.send_signal(signal.SIGCONT)


def stalled_link(first: bytes, last: bytes = b"") -> Callable[[Site], Awaitable[None]]:
    """Return a fault in which the backends get one command during a stall, and another after it."""

    async def fault(site: Site) -> None:
        site.proxy.stall(STALL_SECONDS)
        site.command(first)
        await asyncio.sleep(STALL_SECONDS + 1)
        site.command(last)

    return fault


def was_held(turn: Record) -> bool:
    return bool(turn["deadline"] and turn["deadline"] > turn["decided"] + STALL_SECONDS)


BRIEF_FAULTS: dict[str, tuple[Callable[[Site], Awaitable[None]], Callable[[Record], bool]]] = {
    "slow worker": (slow_worker, lambda turn: turn["ended"] > turn["decided"] + 1.5),
    "frozen backend": (
        frozen_backend,
        lambda turn: turn["ended"] > turn["started"] + FREEZE_SECONDS,
    ),
    "pause during a stalled link": (stalled_link(b"p", b"r"), was_held),
    "extension during a stalled link": (stalled_link(b"e"), was_held),
    "card choice during a stalled link": (
        stalled_link(b"c"),
        lambda turn: (turn["decided_card"], turn["card"]) == ("2c", "Kd"),
    ),
}
"""The faults that end before a fallback, each with the test of whether it has hit a decision."""


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        yield deployed


@pytest.fixture(scope="module")
def drivers(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str | Path]]:
    """Provide the command that plays tables with each client. See `tables.py`."""
    return {
        "asyncio": [sys.executable, "-c", PYTHON],
        "threads": [sys.executable, "-c", PYTHON],
        "gevent": [sys.executable, "-c", f"{PATCH}; {PYTHON}"],
        "node": install_node_driver(tmp_path_factory.mktemp("clients")),
    }


@pytest.fixture
async def site(deployed: DeployedBroker, tmp_path: Path) -> AsyncIterator[Site]:
    (tmp_path / "short.yaml").write_text(POLICY)
    settings = {"SEATWARDEN_POLICY": str(tmp_path / "short.yaml"), "SEATWARDEN_SHARDS": "2"}
    url = deployed.url("seatwarden")
    service = (Service if LONG else HastyService)(url, settings)
    async with service, Proxy(deployed.node.port) as proxy:
        await service.wait_for("ready")
        async with await aio_pika.connect(url) as connection:
            await (await declare_tap(connection)).purge()
        yield Site(deployed, service, proxy)
        assert service.logged("event_refused") == []


@asynccontextmanager
async def playing(
    site: Site, drivers: dict[str, list[str | Path]], *other_urls: str
) -> AsyncIterator[None]:
    """Run every client. They reach the broker through the proxy, by a host name."""

    async def read(output: asyncio.StreamReader) -> None:
        async for line in output:
            site.turns.append(json.loads(line))

    address = f"127.0.0.1:{site.broker.node.port}"
    url = site.broker.url("backend").replace(address, f"localhost:{site.proxy.port}")
    async with AsyncExitStack() as stack:
        for client, command in drivers.items():
            name = f"{client}-{uuid4().hex[:6]}"
            site.tables |= {f"{name}-{number}" for number in range(TABLES)}
            arguments = *command, ",".join([url, *other_urls]), name, str(TABLES)
            process = await asyncio.create_subprocess_exec(
                *arguments, cwd=ROOT, stdin=PIPE, stdout=PIPE
            )
            site.backends.append(process)
            assert process.stdout
            stack.push_async_callback(asyncio.wait, [asyncio.create_task(read(process.stdout))])
            stack.push_async_callback(process.wait)
            stack.callback(process.kill)
        await site.until_every_table_has(by="decision", connected=True)
        yield


async def declare_tap(connection: AbstractConnection) -> AbstractQueue:
    queue = await (await connection.channel()).declare_queue(
        "seatwarden.tap", durable=True, arguments={"x-queue-type": "quorum"}
    )
    await queue.bind(ENGINE_EVENTS, "*")
    return queue


async def published_events(url: str) -> dict[str, list[Record]]:
    """Return each table's distinct events in order, as their data with a name and a Unix time."""
    bodies: set[bytes] = set()
    async with await aio_pika.connect(url) as connection:
        queue = await declare_tap(connection)
        # The clients are still playing, and on a slow machine would fill it as fast as it is read.
        await queue.unbind(ENGINE_EVENTS, "*")
        while message := await queue.get(no_ack=True, fail=False):
            body = message.body
            bodies.update(batches.split(body) if batches.is_batch(body) else [body])
    tables = defaultdict(list)
    for event in map(json.loads, bodies - {b""}):  # The workers' probes are empty.
        name = event["type"].removeprefix("seatwarden.").removesuffix(".v1")
        at = datetime.fromisoformat(event["time"]).timestamp()
        table_id = event["subject"].split("/")[0]
        tables[table_id].append(event["data"] | {"name": name, "time": at})
    return {key: sorted(events, key=lambda event: event["time"]) for key, events in tables.items()}


def added_seconds(turn: Record, events: list[Record]) -> float:
    """Return the time that pauses and extensions have added to a turn, or inf during a pause."""
    added, paused_at, started = 0.0, math.inf, math.inf
    for event in events:
        if event["name"] == "table.paused":
            paused_at = min(paused_at, event["time"])
        elif event["name"] == "table.resumed":
            added += max(0, event["time"] - max(paused_at, started))
            paused_at = math.inf
        elif event.get("turn_id") == turn["turn_id"]:
            added += event.get("seconds", 0)
            started = min(started, event["time"])
    return added if paused_at == math.inf else math.inf


def check_turn(turn: Record, events: list[Record], freezes: list[float]) -> None:
    """Check that a turn ended once, as reported, and not before the player's time."""
    own = [event for event in events if event.get("turn_id") == turn["turn_id"]]
    (acted,) = (event for event in own if event["name"] == "turn.acted")
    assert (acted["by"], acted.get("card")) == (turn["by"], turn["card"]), turn
    if turn["by"] == "player":
        return
    owed = turn["turn_seconds"] + added_seconds(turn, events[: events.index(acted)])
    if turn["by"] == "fallback":
        owed += ALLOWANCE_SECONDS
        for at in freezes:
            if turn["started"] < at < acted["time"]:  # The turn stays open as long again.
                owed = max(owed, at + 2 * FREEZE_SECONDS - turn["started"])
        due = max(turn["started"] + owed, turn["act_by"] + MARGIN_SECONDS)
        assert acted["time"] <= due + 3 or not LONG, turn
    assert acted["time"] >= turn["started"] + owed - TOLERANCE_SECONDS, turn
    assert acted["time"] >= (turn["deadline"] or 0) - 0.01, turn
    was_chosen = any(event["name"] == "card.chosen" for event in own[: own.index(acted)])
    assert turn["card"] == "Kd" or not was_chosen, turn


async def check_recovery(site: Site) -> None:
    """Wait for the clients to work again, and check every turn that they have ended."""
    # The player counts as connected only if the gateway has reported them again.
    await site.until_every_table_has(by="decision", connected=True)
    finished = list(site.turns)
    await site.until_every_table_has(by="decision")  # So the earlier endings were published.
    events = await published_events(site.broker.url("seatwarden"))
    for turn in finished:
        check_turn(turn, events[turn["table_id"]], site.freezes)


@pytest.mark.parametrize("fault", FAULTS)
async def test_every_turn_ends_once_and_the_clients_recover(
    site: Site, drivers: dict[str, list[str | Path]], fault: str
) -> None:
    """With `SEATWARDEN_TEST_LONG`, the fault lasts two minutes and lateness is asserted too."""
    async with playing(site, drivers):
        async with FAULTS[fault](site):
            await asyncio.sleep(120 if LONG else 0)
            await site.until_every_table_has(by="fallback")
        await check_recovery(site)


async def test_fallbacks_are_visible_after_only_the_clients_link_was_cut(
    site: Site, drivers: dict[str, list[str | Path]], monkeypatch: pytest.MonkeyPatch
) -> None:
    # The other tests' engines have fallen back on the same broker.
    monkeypatch.setattr("actors.admin.integration.MAX_FINDINGS", 1000)
    async with playing(site, drivers):
        await site.proxy.refuse()
        await site.until_every_table_has(by="fallback")
        await site.proxy.restore()
        await site.until_every_table_has(by="decision")
    fallbacks = [(t["table_id"], t["turn_id"]) for t in site.turns if t["by"] == "fallback"]
    logged = [(line["table"], line["turn"]) for line in site.service.logged("turn_fell_back")]
    assert sorted(turn for turn in logged if turn[0] in site.tables) == sorted(fallbacks)

    arguments = "doctor", "--json", "--timeout=120", "--amqp", site.broker.url("seatwarden")
    result = await asyncio.to_thread(invoke, *arguments)
    findings = json.loads(result.stdout)["findings"]
    warnings = [each["message"] for each in findings if each["check"] == "fallbacks"]
    engines = Counter(table_id.rpartition("-")[0] for table_id, _ in fallbacks)
    for engine, count in engines.items():
        assert any(engine in warning and f" {count} turns" in warning for warning in warnings)


@pytest.mark.parametrize("fault", BRIEF_FAULTS)
async def test_no_decision_ends_a_turn_early(
    site: Site, drivers: dict[str, list[str | Path]], fault: str
) -> None:
    """The fault is repeated until it has hit a decision for every client."""
    inject, was_hit = BRIEF_FAULTS[fault]
    async with playing(site, drivers):
        for _ in range(20):
            await inject(site)
            await site.until_every_table_has(by="decision")
            hit = (turn for turn in site.turns if turn["by"] == "decision" and was_hit(turn))
            if not (missed := drivers.keys() - {turn["table_id"].split("-")[0] for turn in hit}):
                break
            await asyncio.sleep(random.random())
        await check_recovery(site)
    assert not missed


async def test_clients_whose_queues_are_refused_still_get_decisions(
    site: Site, drivers: dict[str, list[str | Path]]
) -> None:
    refused_queue = refusing(
        f'ok = {USERS}:set_permissions({USER}, {HOST}, <<"^$">>, <<".*">>, <<"^$">>, {ADMIN})'
    )
    async with playing(site, drivers), refused_queue(site):
        await check_recovery(site)


async def test_clients_move_on_from_a_node_that_refuses_them(
    site: Site, drivers: dict[str, list[str | Path]]
) -> None:
    """The second URL stands for a healthy node, because its user's password still works."""
    await site.eval(
        f'ok = {USERS}:add_user(<<"spare">>, <<"secret">>, {ADMIN}), All = <<".*">>,'
        f' ok = {USERS}:set_permissions(<<"spare">>, {HOST}, All, All, All, {ADMIN})'
    )
    async with playing(site, drivers, site.broker.url("spare", "secret")), refused_password(site):
        await site.until_every_table_has(by="decision", connected=True)
