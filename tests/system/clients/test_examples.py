"""The example backends play against the real service and pass `seatwarden conform`."""

import asyncio
import json
import os
import shutil
import sys
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from tests.conftest import Broker
from tests.support.clients import CLIENTS, EXAMPLE_OUTPUT, run
from tests.support.service import Service

DEBIAN_GOPATH = Path("/usr/share/gocode")


@pytest.fixture(scope="module")
def node_project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Provide a copy of the Node.js examples with their dependencies installed."""
    if shutil.which("npm") is None:
        report = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
        report("needs Node.js 18 or later, with npm")
    root = tmp_path_factory.mktemp("clients")
    shutil.copytree(CLIENTS, root, dirs_exist_ok=True)
    run("npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline", cwd=root / "node")
    return root / "node"


@pytest.fixture
def go_binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    if not (shutil.which("go") and (DEBIAN_GOPATH / "src/github.com/rabbitmq").is_dir()):
        pytest.skip("needs Debian's golang-go and golang-github-rabbitmq-amqp091-go-dev")
    monkeypatch.setenv("GO111MODULE", "off")
    monkeypatch.setenv("GOPATH", str(DEBIAN_GOPATH))
    run("go", "build", "-o", tmp_path / "backend", ".", cwd=CLIENTS / "go")
    return tmp_path / "backend"


@pytest.fixture
async def url(broker: Broker) -> AsyncIterator[str]:
    """Provide the URL of a running service, then check that the example's queue is temporary."""
    # A stall on a busy machine must not count as an outage, which would move deadlines.
    async with Service(broker.url, {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60"}) as service:
        await service.wait_for("ready")
        yield broker.url
    vhost = urlsplit(broker.url).path.removeprefix("/")
    listing = broker.node.ctl("list_queues", "--silent", "-p", vhost, "name", "arguments")
    for queue in listing.splitlines():
        if not queue.startswith("seatwarden."):
            assert queue.startswith("example.")
            assert "x-expires" in queue


async def run_with_conform(url: str, *command: str | Path, cwd: Path) -> str:
    """Run a backend, check that `conform` reports nothing, and return the backend's output."""
    arguments = ("-m", "actors", "conform", "both", "--amqp", url, "--json")
    conform = await asyncio.create_subprocess_exec(
        sys.executable, *arguments, stdout=PIPE, stderr=PIPE
    )
    try:
        assert conform.stderr is not None
        assert b"listening" in (await conform.stderr.readline()).lower()
        output = run(*command, cwd=cwd)
    finally:
        conform.terminate()
        report, _ = await conform.communicate()
    assert json.loads(report)["findings"] == []
    assert conform.returncode == 0
    return output


def decisions(json_lines: str) -> list[dict[str, Any]]:
    """Return the decisions among some outputs, without their measured latency."""
    events = [json.loads(line) for line in json_lines.splitlines()]
    return [
        {**event, "data": {**event["data"], "late_ms": 0}}
        for event in sorted(events, key=lambda event: event["id"])
        if event["type"] == "seatwarden.decision.made.v1"
    ]


async def test_python_example(url: str) -> None:
    output = await run_with_conform(url, sys.executable, "example.py", url, cwd=CLIENTS / "python")
    assert output == EXAMPLE_OUTPUT


async def test_node_example(node_project: Path, url: str) -> None:
    run("node", "--test", cwd=node_project)
    output = await run_with_conform(url, "node", "backend.mjs", url, cwd=node_project)
    assert output == EXAMPLE_OUTPUT


async def test_node_hand_gets_the_simulated_decisions(node_project: Path, url: str) -> None:
    received = await run_with_conform(url, "node", "hand.mjs", url, "sent.jsonl", cwd=node_project)
    simulated = run(sys.executable, "-m", "actors", "simulate", "sent.jsonl", cwd=node_project)
    assert decisions(received) == decisions(simulated) != []


async def test_go_example(go_binary: Path, url: str) -> None:
    run("go", "vet", ".", cwd=CLIENTS / "go")
    run("go", "test", ".", cwd=CLIENTS / "go")
    assert await run_with_conform(url, go_binary, url, cwd=CLIENTS / "go") == EXAMPLE_OUTPUT
