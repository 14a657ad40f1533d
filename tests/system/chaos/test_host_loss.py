"""A host of a deployed three-node cluster goes silent, while the shipped client plays turns."""

import asyncio
import json
import math
import random
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from itertools import cycle, pairwise
from pathlib import Path

import pytest
import sqlalchemy as sa

import seatwarden_client as sw
from actors.archive.chain import decompress
from actors.archive.database import Archive
from actors.archive.schema import Kind, records
from actors.broker.node import Installation
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.topology import Layout
from actors.broker.transport import ConnectError, Connection, Delivery
from statecharts.messages.batches import load_all
from tests.support.archiver import archiver_process
from tests.support.cli import invoke
from tests.support.clients import betting_turn, watch
from tests.support.service import Service
from tests.support.shards import shard_of
from tests.support.stories import load_bodies
from tests.system.chaos.hosts import Network, deploy_cluster, require_namespaces
from tests.system.chaos.plans import POLICY

LAYOUT = Layout(8)
TABLES = [f"table-{number}" for number in range(96)]
TURN_SECONDS, BUFFER_SECONDS, GRACE_SECONDS = 3, 1, 1.5
TOLERANCE_SECONDS = 0.05
HEAL_SECONDS = 30
TIMEOUT_SECONDS = 600
DECISION = "seatwarden.decision.made.v1"


@dataclass
class Turn:
    """A turn as the engine sees it. Times are in seconds since 1970."""

    table: str
    behaviour: str
    started: float = field(default_factory=time.time)
    ended: float = math.inf
    ended_by: str | None = None
    action_confirmed: float = math.inf

    @property
    def due(self) -> float:
        """When the turn is decided if nothing fails."""
        grace = GRACE_SECONDS if self.behaviour == "disconnects" else 0
        return self.started + TURN_SECONDS + BUFFER_SECONDS + grace


class Game:
    """Tables whose players take turns to act in time, to let the time run out and to disconnect."""

    def __init__(self, engine_urls: list[str], gateway_urls: list[str]) -> None:
        self.turns: dict[str, Turn] = {}
        self.decisions: dict[str, sw.Decision] = {}
        """Every decision that the engine has received, by turn."""
        self._outputs: list[tuple[str, float]] = []
        self._engine = sw.Engine(engine_urls, on_event=self._record)
        self._gateway = sw.Gateway(gateway_urls)
        self._is_ending = False

    @asynccontextmanager
    async def playing(self) -> AsyncIterator[None]:
        """Connect the clients and start playing."""
        async with self._engine, self._gateway, asyncio.TaskGroup() as tasks:
            # After a stall, all the players can disconnect together, which would begin a hold.
            watch(self._gateway, "bystander").join("elsewhere", 1)
            self._tables = [tasks.create_task(self._play(table)) for table in TABLES]
            yield

    async def finish(self) -> None:
        """Start no more turns, and wait for the open ones. The clients stay connected."""
        self._is_ending = True
        await asyncio.gather(*self._tables)

    async def wait_for_decisions(self) -> None:
        """Wait until every table has had a decision for a turn that starts from now on."""
        now = time.time()
        await until(lambda: {turn.table for turn in self._decided(now)} == set(TABLES))

    def describe_stalls(self, since: float) -> str:
        """Describe each shard's longest time without any output, and without a decision.

        The latter is normally about 2 s. It includes a whole turn if fallbacks ended all open ones.
        """
        decided = [(turn.table, turn.ended) for turn in self._decided(0)]
        fallbacks = sum(turn.ended_by == "fallback" for turn in self.turns.values())
        return (
            f"stall by shard: {longest_gaps(self._outputs, since)} s;"
            f" between decisions: {longest_gaps(decided, since)} s; {fallbacks} fallbacks"
        )

    def _decided(self, since: float) -> Iterator[Turn]:
        turns = self.turns.values()
        return (turn for turn in turns if turn.ended_by == "decision" and turn.started > since)

    async def _play(self, table: str) -> None:
        behaviours = cycle(random.sample(["acts", "waits", "disconnects"], 3))
        await asyncio.sleep(random.uniform(0, TURN_SECONDS))
        session = None
        while not self._is_ending:
            if session is None:
                session = watch(self._gateway, table)
                session.join(table, 1)
            turn_id = f"turn-{len(self.turns)}"
            turn = self.turns[turn_id] = Turn(table, next(behaviours))
            ids = {"table_id": table, "hand_id": turn_id, "turn_id": turn_id, "player_id": table}
            handle = self._engine.start_turn(betting_turn(**ids, turn_seconds=TURN_SECONDS))
            if turn.behaviour == "acts":
                await asyncio.sleep(1)
                handle.act("call")
                await self._engine.flush()
                turn.action_confirmed = time.time()
            elif turn.behaviour == "disconnects":
                session.close()
                session = None
            turn.ended_by = (await handle).by
            turn.ended = time.time()

    def _record(self, event: sw.OutputEvent) -> None:
        self._outputs.append((event.table_id or "", time.time()))
        if isinstance(event, sw.Decision):
            self.decisions[event.turn_id] = event


def longest_gaps(events: list[tuple[str, float]], since: float) -> str:
    """Return each shard's longest gap between events, which are pairs of a table and a time."""
    times = [[since] for _ in range(LAYOUT.shards)]
    for table, at in events:
        times[shard_of(LAYOUT, table)].append(max(since, at))
    return " ".join(f"{max(b - a for a, b in pairwise(sorted(each))):.0f}" for each in times)


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 - there is no event to wait for
        await asyncio.sleep(0.2)


def check_turns(game: Game) -> None:
    """Assert that no turn ended early, and no decision ignored an action that was in time."""
    for turn_id, turn in game.turns.items():
        if turn.behaviour == "acts":
            assert turn.ended_by == "player", (turn_id, turn)
        else:
            assert turn.ended >= turn.due - TOLERANCE_SECONDS, (turn_id, turn)
        if decision := game.decisions.get(turn_id):
            deadline = decision.deadline.timestamp()
            assert turn.due - TOLERANCE_SECONDS <= deadline <= turn.action_confirmed, decision


async def connect_reader(url: str) -> Connection:
    """Connect as a user with a connection limit, who must wait until a lost node has timed out."""
    while True:
        try:
            return await RabbitTransport(url).connect()
        except ConnectError as error:
            if "timed out" not in str(error):
                raise


async def check_copies(game: Game, reader_url: str, archive: Archive) -> None:
    """Assert that the engine got every decision, in identical copies, and the archive has one."""
    copies: dict[str, set[str]] = defaultdict(set)

    def collect(delivery: Delivery) -> None:
        for event in load_all(delivery.body):
            if event["type"] == DECISION:
                copies[event["data"]["turn_id"]].add(json.dumps(event))

    def archived() -> list[dict[str, object]]:
        with archive.read() as db:
            bodies = db.scalars(sa.select(records.c.body).where(records.c.kind == Kind.DECISION))
            return load_bodies(db, [decompress(body) for body in bodies])

    connection = await connect_reader(reader_url)
    try:
        await connection.consume("reader.decisions", collect, prefetch=65_535)
        await until(
            lambda: copies.keys() == game.decisions.keys() and len(archived()) >= len(copies)
        )
    finally:
        await connection.close()
    assert all(len(bodies) == 1 for bodies in copies.values())
    published = [json.loads(body) for (body,) in copies.values()]
    assert sorted(archived(), key=_id) == sorted(published, key=_id)


def _id(event: dict[str, object]) -> str:
    return str(event["id"])


async def diagnose(urls: str, report: Callable[[str], None]) -> str:
    """Run `doctor` and return its errors."""
    started = time.monotonic()
    async with Service(urls, args=["--json"], command="doctor") as doctor:
        await doctor.wait_for_exit()
        [output] = doctor.log_lines()
    report(f"doctor answered in {time.monotonic() - started:.0f} s")
    return " ".join(each["message"] for each in output["findings"] if each["level"] == "error")


@dataclass(frozen=True)
class Case:
    """A failure. Nodes are given by index; the first leads every queue and stream."""

    lost: int
    workers: tuple[int, int] = (0, 1)
    backend: int = 2
    """The node that the engine, the gateway and the archiver start on."""
    heals: bool = False
    is_reachable: bool = False
    """Whether clients can still reach the node."""
    default_timeouts: bool = False
    restarts_engine: bool = False
    tls: bool = False


CASES = {
    **{f"node-{lost + 1}-for-good": Case(lost) for lost in range(3)},
    # The first node returns with old leaders and a worker's consumers, the last with the backend's.
    **{f"node-{lost + 1}-for-30-s": Case(lost, heals=True) for lost in (0, 2)},
    "everyone-on-lost-node": Case(0, workers=(0, 0), backend=0, restarts_engine=True),
    "tls-everyone-on-lost-node": Case(0, workers=(0, 0), backend=0, tls=True),
    "everyone-on-isolated-node": Case(0, workers=(0, 0), backend=0, is_reachable=True),
    "only-leaders-on-lost-node": Case(0, workers=(1, 2)),
    "default-timeouts": Case(0, workers=(1, 2), default_timeouts=True),
    "default-timeouts-everyone-on-lost-node": Case(0, (0, 0), 0, default_timeouts=True),
    "default-timeouts-backend-on-isolated-node": Case(2, is_reachable=True, default_timeouts=True),
}
SMOKE = "everyone-on-isolated-node"


@pytest.fixture
def network(installation: Installation, case: Case, tmp_path: Path) -> Iterator[Network]:
    require_namespaces()
    with deploy_cluster(
        installation, default_timeouts=case.default_timeouts, tls=case.tls
    ) as network:
        yield network
        for host in network.hosts:
            (tmp_path / f"{host.name}.log").write_text(host.log)


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(case, id=name, marks=[pytest.mark.smoke] if name == SMOKE else [])
        for name, case in CASES.items()
    ],
)
async def test_decisions_resume(
    case: Case, network: Network, tmp_path: Path, report: Callable[[str], None]
) -> None:
    def urls(user: str, first: int) -> str:
        return ",".join(network.urls(user, first))

    async def command(*arguments: str) -> None:
        result = await asyncio.to_thread(
            invoke, *arguments, "--amqp", network.urls("seatwarden")[0]
        )
        assert result.exit_code == 0, result.output

    async def start(name: str, service: Service) -> Service:
        await stack.enter_async_context(service)
        stack.callback(lambda: (tmp_path / f"{name}.log").write_text(service.log.read_text()))
        return service

    archive_url = f"sqlite:///{tmp_path / 'archive.db'}"
    settings = {"SEATWARDEN_POLICY": str(POLICY), "SEATWARDEN_HEARTBEAT_SECONDS": "2"}
    game = Game(network.urls("engine", case.backend), network.urls("gateway", case.backend))
    async with asyncio.timeout(TIMEOUT_SECONDS), AsyncExitStack() as stack:
        await command("topology", "apply")
        workers = [
            await start(f"worker-{number}", Service(urls("seatwarden", node), settings))
            for number, node in enumerate(case.workers)
        ]
        await start("archiver", archiver_process(urls("archiver", case.backend), archive_url))
        for worker in workers:
            await worker.wait_for("shard_acquired")
        clients = await stack.enter_async_context(AsyncExitStack())
        await clients.enter_async_context(game.playing())
        await game.wait_for_decisions()

        lost_at = time.time()
        (network.isolate if case.is_reachable else network.silence)(network.hosts[case.lost])
        assert network.hosts[case.lost].address in await diagnose(urls("seatwarden", 0), report)
        if case.heals:
            await asyncio.sleep(lost_at + HEAL_SECONDS - time.time())
            network.heal()
            await asyncio.sleep(HEAL_SECONDS / 2)  # The node's return must do no harm either.
        await game.wait_for_decisions()
        await game.finish()

        report(game.describe_stalls(lost_at))
        check_turns(game)
        archive = stack.enter_context(Archive(archive_url))
        await check_copies(game, network.urls("reader", case.lost)[1], archive)
        assert all(worker.is_running for worker in workers)
        if case.restarts_engine:  # A new process must declare its queue without the lost node.
            await clients.aclose()
            async with sw.Engine(network.urls("engine", 1)) as new:
                await until(lambda: new.is_answering)
                await new.open_table(TABLES[0])
                event = betting_turn(table_id=TABLES[0], turn_seconds=TURN_SECONDS)
                assert (await new.start_turn(event)).by == "decision"
