"""The node launcher's own guarantees. Every broker test exercises the rest."""

import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from actors.broker import node as launcher
from actors.broker.node import (
    LOCALHOST,
    Installation,
    NodeError,
    find_installation,
    free_ports,
    installations,
    is_open,
    wait_until,
)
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
PORT_VARIABLES = ("ERL_EPMD_PORT", "RABBITMQ_NODE_PORT", "RABBITMQ_DIST_PORT")
"""The variables that hold a node's ports, in the order in which the ports are drawn."""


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


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    """Provide another program's listener, which never answers."""
    (port,) = free_ports(1)
    with socket.create_server((LOCALHOST, port)) as server:
        yield server


def force_clash(monkeypatch: pytest.MonkeyPatch, variable: str, port: int) -> None:
    """Make the next node draw `port` for `variable`, as if that port had still been free."""
    first_ports = free_ports(len(PORT_VARIABLES))
    first_ports[PORT_VARIABLES.index(variable)] = port

    def draw(count: int) -> list[int]:
        return [first_ports.pop(0) if first_ports else free for free in free_ports(count)]

    monkeypatch.setattr(launcher, "free_ports", draw)


@pytest.mark.parametrize("variable", PORT_VARIABLES)
def test_clash_with_another_program(
    variable: str,
    installation: Installation,
    listener: socket.socket,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, taken = listener.getsockname()
    force_clash(monkeypatch, variable, taken)
    with launcher.Node.running(installation) as node:
        assert int(node.environment[variable]) != taken
        assert is_open(node.port)
        node.add_vhost()
    assert not is_open(node.port)
    listener.settimeout(0)
    with pytest.raises(BlockingIOError):  # Nothing has connected to the other program.
        listener.accept()


@pytest.mark.parametrize("variable", PORT_VARIABLES)
def test_clash_with_another_private_broker(
    variable: str, shared_node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    taken = int(shared_node.environment[variable])
    force_clash(monkeypatch, variable, taken)
    with launcher.Node.running(shared_node.installation) as node:
        assert int(node.environment[variable]) != taken
        assert is_open(node.port)
        assert node.eval("os:getpid()") != shared_node.eval("os:getpid()")
    assert shared_node.accepts_connections()


def test_chosen_port_is_kept_after_a_clash(
    installation: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node's own epmd draws the chosen port, which is not the user's mistake."""
    (chosen,) = free_ports(1)
    force_clash(monkeypatch, "ERL_EPMD_PORT", chosen)
    with launcher.Node.running(installation, port=chosen) as node:
        assert node.port == chosen


def test_chosen_port_that_is_taken_during_the_start_is_reported(installation: Installation) -> None:
    (chosen,) = free_ports(1)
    with socket.socket() as rival:

        class OvertakenNode(launcher.Node):
            def launch(self) -> None:
                rival.bind((LOCALHOST, chosen))
                rival.listen()
                super().launch()

        with (
            pytest.raises(NodeError, match=f"^port {chosen} is already in use"),
            OvertakenNode.running(installation, port=chosen),
        ):
            pass


def test_repeated_clashes_end_in_an_error(
    installation: Installation, listener: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, taken = listener.getsockname()
    monkeypatch.setattr(launcher, "free_ports", lambda count: [taken] * count)
    with pytest.raises(NodeError, match=f"port {taken}"), launcher.Node.running(installation):
        pass
