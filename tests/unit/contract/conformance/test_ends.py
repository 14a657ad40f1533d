"""How the command ends where the broker does not answer, or goes away."""

from __future__ import annotations

import asyncio
import json
import signal
import socket
import sys
from asyncio.subprocess import PIPE

import pytest
from typer.testing import CliRunner

from actors.broker.transport import ConnectionLost
from actors.cli import conform as command
from actors.contract.conformance.checker import Checker
from statecharts.base.time import SECOND
from tests.integration.clients.examples import environment
from tests.support.cli import app
from tests.unit.contract.conformance.backend import START, Backend, right

SOON = 60
"""Seconds, of which a busy machine may need some; a connection is waited for twice as long."""
Ran = tuple[Checker, ConnectionLost | None, int]


def lost(monkeypatch: pytest.MonkeyPatch, one: Backend) -> None:
    """Have all be heard of a backend, and then the connection lost."""

    async def judged(*_: object) -> Ran:
        return one.checker, ConnectionLost("the broker was stopped"), START + 400 * SECOND

    monkeypatch.setattr(command, "judge", judged)


def test_a_lost_connection_is_said_first_and_not_that_nothing_was_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    one = Backend()
    right(one)
    lost(monkeypatch, one)
    result = CliRunner().invoke(app, ["conform", "both"])
    told = result.output.splitlines()
    assert result.exit_code == 2
    first = "seatwarden: the connection was lost before the end: the broker was stopped"
    assert told[0] == first
    assert "11 events of engines and gateways heard" in told[1]
    assert "nothing against the contract" not in result.output
    assert told[-1] == "not judged to the end, so nothing is proved"


def test_what_was_found_before_it_is_told_as_that(monkeypatch: pytest.MonkeyPatch) -> None:
    one = Backend()
    one.start(0, to_call=1.5)
    lost(monkeypatch, one)
    result = CliRunner().invoke(app, ["conform", "engine"])
    told = result.output.splitlines()
    assert (result.exit_code, told[-1]) == (2, "1 thing against the contract until then")
    assert "lost before the end" in told[0]


@pytest.mark.parametrize("said", [True, False])
def test_a_program_reads_whether_it_was_lost(monkeypatch: pytest.MonkeyPatch, said: bool) -> None:
    one = Backend()
    if said:
        right(one)
    lost(monkeypatch, one)
    result = CliRunner().invoke(app, ["conform", "both", "--json"])
    assert json.loads(result.stdout)["lost"] == "the broker was stopped"
    assert result.exit_code == 2
    assert "lost before the end" in result.stderr
    assert "nothing against" not in result.output


async def test_ctrl_c_ends_it_while_a_host_does_not_answer() -> None:
    with socket.create_server(("127.0.0.1", 0)) as mute:
        mute.settimeout(0)
        url = f"amqp://127.0.0.1:{mute.getsockname()[1]}/"
        # A shell has what it starts in the background ignore Ctrl-C, these tests and so on.
        heeding = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
        run = f"{heeding}; from actors.__main__ import main; main()"
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-c", run, "conform", "engine", "--amqp", url,
            stdout=PIPE, stderr=PIPE, env=environment(),
        )  # fmt: skip
        connected, _ = await asyncio.get_running_loop().sock_accept(mute)
        with connected:
            process.send_signal(signal.SIGINT)
            async with asyncio.timeout(SOON):
                out, err = await process.communicate()
    assert (process.returncode, out, err) == (130, b"", b"")
