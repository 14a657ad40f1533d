"""The example backends and the Node.js client, against the real service."""

import asyncio
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from actors.broker.node import Installation
from seatwarden_client.testing import Seatwarden
from tests.support.cli import invoke
from tests.support.clients import CLIENTS, EXAMPLE_OUTPUT, FALLBACK_CASES, run
from tests.support.rabbitmq.certificates import CertificateAuthority
from tests.support.service import Service
from tests.system.deployment.broker import DeployedBroker, deploy

DEBIAN_GOPATH = Path("/usr/share/gocode")
NPM_OPTIONS = ("--ignore-scripts", "--no-audit", "--prefer-offline")
# A stall on a busy machine must not count as an outage, which would move deadlines.
SETTINGS = {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60", "SEATWARDEN_SHARDS": "5"}

pytestmark = pytest.mark.seatwarden(time_scale=1)


def report_missing(requirement: str) -> None:
    report = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
    report(f"needs {requirement}")


@pytest.fixture
def node_package(tmp_path: Path) -> Path:
    """Provide a copy of the Node.js client, as in a fresh checkout."""
    if shutil.which("npm") is None:
        report_missing("Node.js 20.15 or later, with npm")
    ignore = shutil.ignore_patterns("node_modules")
    return shutil.copytree(CLIENTS / "node", tmp_path / "package", ignore=ignore)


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
            arguments = ("topology", *command, "--amqp", deployed.url("operator"))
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


def test_node_quick_start_and_types(node_package: Path, url: str, tmp_path: Path) -> None:
    readme = (node_package / "README.md").read_text()
    (install,) = re.findall(r"\$ (npm install.*) path/", readme)
    (example,) = re.findall(r"```js\n(.*?)```", readme, re.DOTALL)
    project = tmp_path / "project"
    project.mkdir()
    (project / "package.json").write_text("{}")
    (project / "example.mjs").write_text(example)
    run(*install.split(), node_package, *NPM_OPTIONS, cwd=project)
    assert run("node", "example.mjs", url, cwd=project) == EXAMPLE_OUTPUT

    run("npm", "ci", *NPM_OPTIONS, cwd=node_package)
    options = ("--noEmit", "--strict", "--checkJs", "--module", "nodenext", "--lib", "es2022")
    files = ("test/types.mts", project / "example.mjs")
    run("node_modules/.bin/tsc", *options, *files, cwd=node_package)


async def test_node_client(
    node_package: Path, deployed: DeployedBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    for user in ("engine", "gateway", "operator"):
        monkeypatch.setenv(f"{user.upper()}_URL", deployed.url(user))
    monkeypatch.setenv("VECTORS", str(CLIENTS / "slots.json"))
    run("npm", "ci", *NPM_OPTIONS, cwd=node_package)
    run("node", "test/client.test.mjs", cwd=node_package)


async def test_node_client_always_verifies_certificates(
    node_package: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = CertificateAuthority(tmp_path / "ca")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.sign("broker", host="DNS:localhost"))
    run("npm", "ci", *NPM_OPTIONS, cwd=node_package)
    monkeypatch.setenv("NODE_TLS_REJECT_UNAUTHORIZED", "0")
    async with await asyncio.start_server(
        lambda _, writer: writer.close(), "127.0.0.1", ssl=context
    ) as server:
        script = f"""
            import {{ Connection }} from './src/connection.js';
            const url = new URL('amqps://localhost:{server.sockets[0].getsockname()[1]}');
            const socketOptions = {{ rejectUnauthorized: false }};
            const link = new Connection(url, {{ sources: [], timeoutMs: 6e4, socketOptions }});
            await link.open();
            console.log((await link.ended).code);
        """
        command = ("node", "--no-warnings", "--input-type=module", "--eval", script)
        output = await asyncio.to_thread(run, *command, cwd=node_package)
    assert output.strip() == "UNABLE_TO_VERIFY_LEAF_SIGNATURE"


def test_node_timeouts(node_package: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CASES", json.dumps(FALLBACK_CASES))
    run("node", "test/turns.test.mjs", cwd=node_package)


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
