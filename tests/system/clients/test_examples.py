"""The Python and Go examples, against the real service."""

import os
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from actors.broker.node import Installation
from seatwarden_client.testing import Seatwarden
from tests.support.cli import invoke
from tests.support.clients import CLIENTS, EXAMPLE_OUTPUT, run
from tests.support.service import Service
from tests.system.deployment.broker import DeployedBroker, deploy

DEBIAN_GOPATH = Path("/usr/share/gocode")
# A stall on a busy machine must not count as an outage, which would move deadlines.
SETTINGS = {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60", "SEATWARDEN_SHARDS": "5"}

pytestmark = pytest.mark.seatwarden(time_scale=1)


def report_missing(requirement: str) -> None:
    report = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
    report(f"needs {requirement}")


@pytest.fixture
def go_binary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    if not (shutil.which("go") and (DEBIAN_GOPATH / "src/github.com/rabbitmq").is_dir()):
        report_missing("Debian's golang-go and golang-github-rabbitmq-amqp091-go-dev")
    monkeypatch.setenv("GO111MODULE", "off")
    monkeypatch.setenv("GOPATH", str(DEBIAN_GOPATH))
    run("go", "build", "-o", tmp_path / "backend", ".", cwd=CLIENTS / "go")
    return tmp_path / "backend"


@pytest.fixture
def url(seatwarden: Seatwarden) -> str:
    """Provide the URL of a running service, for a user who may create queues."""
    return seatwarden.amqp_url


@pytest.fixture(scope="module")
def deployed_node(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        for command in (("apply",),):
            arguments = ("topology", *command, "--amqp", deployed.url("seatwarden"))
            result = invoke(*arguments, SEATWARDEN_SHARDS=SETTINGS["SEATWARDEN_SHARDS"])
            assert result.exit_code == 0, result.output
        yield deployed


@pytest.fixture
async def deployed(deployed_node: DeployedBroker) -> AsyncIterator[DeployedBroker]:
    """Provide a broker with the bundled users, and a worker."""
    async with Service(deployed_node.url("seatwarden"), SETTINGS) as service:
        await service.wait_for("ready")
        yield deployed_node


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
