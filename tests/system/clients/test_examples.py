"""The Python and Go examples, against the real service."""

import asyncio
import json
import re
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import aio_pika
import pytest

from actors.broker.node import Installation
from actors.broker.topology import GATEWAY_EVENTS
from seatwarden_client.testing import Seatwarden
from statecharts.base.time import SECOND
from statecharts.policies.policy import CUT_OFF_STOP
from tests.support.clients import CLIENTS, EXAMPLE_OUTPUT, run
from tests.support.fastapi_backend import fastapi_backend
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service
from tests.system.clients.drivers import GO_DRIVER, TURN_SECONDS, GoBackend, build_go, go_backend
from tests.system.deployment.broker import DeployedBroker, deploy

# A stall on a busy machine must not count as an outage, which would move deadlines.
SETTINGS = {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60", "SEATWARDEN_SHARDS": "5"}
SHORT_POLICY = "name: short\nbuffer_seconds: 3\ngrace: [{seconds: 2}]\n"
STOP_SECONDS = CUT_OFF_STOP / SECOND

pytestmark = pytest.mark.seatwarden(time_scale=1)


@pytest.fixture
def go_binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    return build_go(CLIENTS / "go" / "main.go", tmp_path, monkeypatch)


@pytest.fixture
def go_driver(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    return build_go(GO_DRIVER, tmp_path, monkeypatch)


@pytest.fixture
def url(seatwarden: Seatwarden) -> str:
    """Provide the URL of a running service, for a user who may create queues."""
    return seatwarden.amqp_url


@pytest.fixture(scope="module")
def deployed_node(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        yield deployed


@pytest.fixture
async def deployed(deployed_node: DeployedBroker) -> AsyncIterator[DeployedBroker]:
    """Provide a broker with the bundled users, and a worker."""
    deployed_node.reset()
    async with Service(deployed_node.url("seatwarden"), SETTINGS) as service:
        await service.wait_for("ready")
        yield deployed_node


@pytest.mark.seatwarden(time_scale=5)
async def test_fastapi_recipe(url: str) -> None:
    async def play(table_id: str, replies: dict[str, str]) -> tuple[str, float]:
        """Return how the first turn ended, and after how many seconds."""
        started, socket = time.monotonic(), await connect(f"/{table_id}/0")
        while not (text := str(await socket.recv())).startswith("end"):
            kind, *words = text.split()
            if kind in replies:
                await socket.send(replies[kind].format(*words))
        await socket.close()
        return text, time.monotonic() - started

    async with fastapi_backend(url) as (_, connect):
        acted, lost = await asyncio.gather(
            play("acted", {"turn": "{} call", "ping": "pong"}), play("lost", {})
        )
    assert (acted[0], lost[0]) == ("end call player", "end fold decision")
    assert lost[1] >= 6 + (3 + 15) / 5  # The turn, and the scaled buffer and grace period.


def test_python_example(url: str) -> None:
    output = run(sys.executable, "example.py", url, cwd=CLIENTS / "python")
    assert output == EXAMPLE_OUTPUT


def test_go_example(go_binary: Path, url: str) -> None:
    run("go", "vet", ".", cwd=CLIENTS / "go")
    run("go", "test", ".", cwd=CLIENTS / "go")
    assert run(go_binary, url, cwd=CLIENTS / "go") == EXAMPLE_OUTPUT


def test_go_example_with_the_bundled_users(go_binary: Path, deployed: DeployedBroker) -> None:
    engine, gateway = deployed.url("engine"), deployed.url("gateway")
    assert run(go_binary, engine, gateway, cwd=CLIENTS) == EXAMPLE_OUTPUT
    for denied in (gateway, deployed.url("engine", "wrong")):
        result = subprocess.run([go_binary, denied], capture_output=True, timeout=60, check=False)
        assert result.returncode == 1
        assert b"(403)" in result.stderr


def test_go_example_cites_every_duty() -> None:
    duties = re.findall(
        r"^#### Duty (\d+)\. ", (CLIENTS.parent / "docs/protocol.md").read_text(), re.MULTILINE
    )
    code = "".join(path.read_text() for path in (CLIENTS / "go").glob("*.go"))
    cited = re.findall(r"[Dd]ut(?:y|ies) (\d+)(?: to (\d+))?", code)
    numbers = {n for first, last in cited for n in range(int(first), int(last or first) + 1)}
    assert sorted(numbers) == sorted(map(int, duties))


# -- The Go example under faults


@pytest.fixture
async def worker(deployed_node: DeployedBroker, tmp_path: Path) -> AsyncIterator[Service]:
    (policy := tmp_path / "short.yaml").write_text(SHORT_POLICY)
    settings = SETTINGS | {"SEATWARDEN_POLICY": str(policy)}
    deployed_node.reset()
    async with Service(deployed_node.url("seatwarden"), settings) as service:
        await service.wait_for("ready")
        yield service


@pytest.mark.usefixtures("worker")
async def test_go_engine_applies_a_decision_that_overrules_its_choice(
    go_driver: Path, deployed_node: DeployedBroker
) -> None:
    urls = [deployed_node.url(user) for user in ("engine", "gateway")]
    async with go_backend(go_driver, urls, "other") as backend:
        await backend.start("gone", ["As", "Kd", "2c"], variant="Crazy Pineapple", connected=False)
        await backend.do("choose", "gone", card="Kd")
        outcome = await backend.outcome("gone")
    assert (outcome["rule"], outcome["card"]) == ("rightmost-card", "2c")


@pytest.mark.usefixtures("worker")
@pytest.mark.parametrize(("max_gap", "restates"), [("default", False), ("2.5s", True)])
async def test_go_gateway_restates_its_sessions_only_after_a_long_silence(
    go_driver: Path,
    deployed_node: DeployedBroker,
    monkeypatch: pytest.MonkeyPatch,
    max_gap: str,
    restates: bool,
) -> None:
    async def count_resets(heartbeats: int) -> int:
        """Read the gateway's events up to this many more heartbeats."""
        types: list[str] = []
        while types.count("seatwarden.gateway.heartbeat.v1") < heartbeats:
            body = (await anext(events)).body
            if body:  # The workers' probes are empty.
                types.append(json.loads(body)["type"])
        return types.count("seatwarden.gateway.reset.v1")

    monkeypatch.setenv("MAX_GAP", max_gap)
    urls = [deployed_node.url(user) for user in ("engine", "gateway")]
    connection = await aio_pika.connect(deployed_node.url("seatwarden"))
    async with connection, go_backend(go_driver, urls, "t1") as backend:
        channel = await connection.channel()
        tap = await channel.declare_queue("seatwarden.tap", exclusive=True)
        await tap.bind(GATEWAY_EVENTS, "*")
        async with tap.iterator(no_ack=True) as events:
            await count_resets(heartbeats=1)
            backend.process.send_signal(signal.SIGSTOP)
            await asyncio.sleep(3)
            backend.process.send_signal(signal.SIGCONT)
            assert bool(await count_resets(heartbeats=3)) == restates


@asynccontextmanager
async def failing(proxy: Proxy, fault: str, seconds: float) -> AsyncIterator[None]:
    if fault == "stall":
        proxy.stall(seconds)
    else:
        await proxy.refuse()
    yield
    await asyncio.sleep(seconds)
    if fault == "cut":
        await proxy.restore()


async def fail_the_engines_link(backend: GoBackend, proxy: Proxy, fault: str) -> None:
    """Extend, pause and choose while the service cannot learn of it and may decide the turns."""
    started = await backend.start("extended")
    await backend.start("paused")
    await backend.start("discard", ["As", "Kd", "2c"], variant="Crazy Pineapple")
    await backend.do("flush")
    async with failing(proxy, fault, 9):
        await backend.do("extend", "extended", seconds=10)
        await backend.do("pause", "paused")
        await backend.do("choose", "discard", card="Kd")
    discard, extended = await backend.outcome("discard"), await backend.outcome("extended")
    assert (discard["by"], discard["card"]) == ("decision", "Kd")
    assert extended["by"] == "decision"
    assert extended["at"] > started + TURN_SECONDS + 10
    resumed = time.time()
    await backend.do("resume", "paused")
    paused = await backend.outcome("paused")
    assert paused["by"] == "decision"
    assert paused["at"] > resumed


async def fail_the_gateways_link(backend: GoBackend, proxy: Proxy, fault: str) -> None:
    """Let one player's network fail too, so that their disconnect is stuck."""
    started = await backend.start("gone")
    await backend.do("flush")
    async with failing(proxy, fault, 9):
        await backend.do("unplug", "gone")
    gone = await backend.outcome("gone")
    assert (gone["by"], gone["rule"]) == ("decision", "grace-expired")
    assert gone["at"] > started + TURN_SECONDS + STOP_SECONDS
    for table in ("gone", "present"):  # Both sessions have been restated.
        await backend.start(table)
    rules = [(await backend.outcome(table))["rule"] for table in ("gone", "present")]
    assert rules == ["grace-expired", "turn-timeout"]


@pytest.mark.slow
@pytest.mark.usefixtures("worker")
@pytest.mark.parametrize("fault", ["cut", "stall"])
async def test_go_example_with_a_failing_link(
    go_driver: Path, deployed_node: DeployedBroker, fault: str
) -> None:
    port, roles = deployed_node.node.port, ("engine", "gateway")

    async def play(role: str, scenario: Callable[..., Awaitable[None]], *tables: str) -> None:
        async with Proxy(port) as proxy:
            ports = (proxy.port if each == role else port for each in roles)
            urls = [
                deployed_node.url(each).replace(f":{port}/", f":{used}/")
                for each, used in zip(roles, ports, strict=True)
            ]
            async with go_backend(go_driver, urls, *tables) as backend:
                await scenario(backend, proxy, fault)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(play("engine", fail_the_engines_link, "extended", "paused", "discard"))
        tasks.create_task(play("gateway", fail_the_gateways_link, "gone", "present"))


@pytest.mark.slow
@pytest.mark.usefixtures("worker")
@pytest.mark.parametrize("fault", ["cut", "silence", "alarm"])
async def test_go_example_accepts_players_during_an_outage(
    go_driver: Path, deployed_node: DeployedBroker, fault: str
) -> None:
    """The second node refuses the password, as one with a full disk does."""
    port = deployed_node.node.port
    async with Proxy(port) as proxy, AsyncExitStack() as outage:
        if fault == "cut":
            await proxy.refuse()
        elif fault == "silence":
            proxy.blackhole()
        else:
            outage.enter_context(deployed_node.node.alarm("disk"))
        outage.push_async_callback(proxy.restore)
        url = deployed_node.url("backend").replace(f":{port}/", f":{proxy.port}/")
        nodes = f"{url},{deployed_node.url('backend', 'wrong')}"
        async with go_backend(go_driver, [nodes, nodes]) as backend:
            await asyncio.wait_for(backend.do("sit", "early"), 60)
            await outage.aclose()
            await backend.do("flush")
            await backend.start("early", connected=False)  # Only a session overrides this.
            assert (await backend.outcome("early"))["rule"] == "turn-timeout"


@pytest.mark.slow
async def test_go_example_with_stopped_workers(
    go_driver: Path, deployed_node: DeployedBroker, worker: Service
) -> None:
    urls = [deployed_node.url("engine"), deployed_node.url("gateway")]
    async with go_backend(go_driver, urls, "bet", "free", "acts") as backend:
        await backend.start("bet")  # By its end, the engine has the policy's allowance.
        assert (await backend.outcome("bet"))["by"] == "decision"
        assert await worker.stop() == 0
        started = await backend.start("bet")
        await backend.start("free", to_call=0)
        await backend.start("acts")
        await asyncio.sleep(TURN_SECONDS + 1)
        await backend.do("act", "acts")
        outcomes = [await backend.outcome(table) for table in ("acts", "free", "bet")]
        endings = [(outcome["by"], outcome["action"]) for outcome in outcomes]
        assert endings == [("player", "call"), ("fallback", "check"), ("fallback", "fold")]
        assert outcomes[-1]["at"] > started + TURN_SECONDS + 3 + 2 + STOP_SECONDS
        logged = len(worker.log_lines())
        worker.start()
        await worker.wait_for("ready", after=logged)
        await backend.start("bet")
        assert (await backend.outcome("bet"))["by"] == "decision"
