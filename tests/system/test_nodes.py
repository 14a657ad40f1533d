"""The node launcher's own guarantees. Every broker test exercises the rest."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from actors.broker.node import Installation, NodeError, find_installation, installations, wait_until
from tests.support.rabbitmq.nodes import BrokerMissingError, Node, find
from tests.support.service import ROOT
from tests.support.tools import is_in_use

DIE_WITH_A_FROZEN_NODE = """
import os, signal
from tests.support.rabbitmq.nodes import Node, find
with Node.running(find()) as node:
    node.freeze()
    print(node.directory.parent, flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_newest_version_is_the_default(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for version in ("9.9", "9.10"):
        plugins = tmp_path / f"rabbitmq-{version}/lib/rabbitmq/plugins"
        (plugins / f"rabbit-{version}.0").mkdir(parents=True)
    monkeypatch.setenv("SEATWARDEN_TEST_CACHE", str(tmp_path))
    monkeypatch.delenv("SEATWARDEN_TEST_RABBITMQ", raising=False)
    assert find().version == (9, 10)
    monkeypatch.setenv("SEATWARDEN_TEST_RABBITMQ", "9.9")
    assert find().version == (9, 9)
    with pytest.raises(BrokerMissingError):
        find("9.1")
    # `seatwarden dev` also finds what `make test` has installed.
    assert {(9, 9), (9, 10)} <= {found.version for found in installations()}


@pytest.mark.parametrize("layout", ["Cellar/rabbitmq/9.1.0", "lib/rabbitmq"], ids=["brew", "conda"])
def test_installation_on_path_is_preferred(
    layout: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root = tmp_path / layout
    for folder in ("plugins/rabbit-9.1.0", "sbin"):
        (root / folder).mkdir(parents=True)
    (root / "sbin/rabbitmq-server").touch(0o700)
    (tmp_path / "rabbitmq-server").symlink_to(root / "sbin/rabbitmq-server")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert find_installation() == Installation((9, 1), root)


def test_node_runs_the_selected_version(shared_node: Node, installation: Installation) -> None:
    assert shared_node.version.startswith(f"{installation}.")


def test_erlang_errors_are_raised(shared_node: Node) -> None:
    with pytest.raises(NodeError, match="badarith"):
        shared_node.eval("1 / 0")


def test_failed_start_reports_the_log(installation: Installation) -> None:
    with (
        pytest.raises(NodeError, match="failed_to_prepare_configuration"),
        Node.running(installation, "no_such_key = 1\n"),
    ):
        pass


@pytest.mark.usefixtures("installation")
def test_killed_parent_leaves_nothing_behind() -> None:
    command = [sys.executable, "-c", DIE_WITH_A_FROZEN_NODE]
    result = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    assert result.returncode == -signal.SIGKILL
    directory = result.stdout.strip()
    wait_until(lambda: not is_in_use(directory) and not Path(directory).exists(), "clean-up")
