"""`seatwarden dev` as a subprocess."""

import asyncio
import json
import signal
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

from actors.archive.database import Archive
from actors.broker.node import Installation, free_ports, wait_until
from tests.conftest import Broker
from tests.support.service import Service
from tests.support.tools import is_in_use

SCALED = ("--time-scale", "20")


def command(*arguments: str, patch: str) -> list[str]:
    """Return a command line that runs the Python statements in `patch` first."""
    code = f"import sys\n{patch}\nfrom actors.__main__ import main; main()"
    return [sys.executable, "-c", code, "dev", "--stdin", *arguments]


def run_dev(*arguments: str, patch: str = "") -> subprocess.CompletedProcess[str]:
    argv = command(*arguments, patch=patch)
    result = subprocess.run(argv, input="", capture_output=True, text=True, check=False, timeout=60)
    assert "Traceback" not in result.stderr
    return result


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "when_ready"),
    [(signal.SIGINT, True), (signal.SIGHUP, True), (signal.SIGTERM, False)],
)
def test_signals_leave_nothing_behind(
    installation: Installation, tmp_path: Path, number: int, when_ready: bool
) -> None:
    [port] = free_ports(1)
    argv = [sys.executable, "-m", "actors", "dev", "--json"]
    if number == signal.SIGINT:
        argv += ["--console-port", str(port)]
    environment = {"TMPDIR": str(tmp_path), "PATH": installation.search_path}
    with subprocess.Popen(argv, env=environment, stdout=subprocess.PIPE) as process:
        try:
            wait_until(lambda: any(tmp_path.glob("*/rabbit/node.log")), "the node to launch")
            if when_ready:
                assert process.stdout
                url = json.loads(process.stdout.readline())["console_url"]
                assert url.endswith(f":{port}") == ("--console-port" in argv)
                with urlopen(url) as page:  # noqa: S310
                    assert page.status == 200
        finally:
            process.send_signal(number)
    assert process.returncode == 0
    wait_until(lambda: not is_in_use(str(tmp_path)), "the processes to exit")
    assert not any(tmp_path.iterdir())


def test_explains_how_to_install_rabbitmq() -> None:
    result = run_dev(patch="from actors.broker import node; node.installations = list")
    assert result.returncode == 1
    assert "brew install rabbitmq" in result.stderr


@pytest.mark.extended
def test_busy_port_is_reported(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", broker.node.installation.search_path)
    result = run_dev("--port", str(broker.node.port))
    assert result.returncode == 1
    assert f"port {broker.node.port}" in result.stderr


@pytest.mark.extended
def test_existing_broker_without_the_http_extra(broker: Broker) -> None:
    argv = command("--amqp", broker.url, "--json", patch="sys.modules['hypercorn'] = None")
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        ready = json.loads(process.stdout.readline())
        with Archive(ready["archive_url"]) as archive:
            archive.check()
    assert not Path(ready["archive_url"].removeprefix("sqlite:///")).parent.exists()
    assert (process.returncode, ready["console_url"]) == (0, None)
    assert ready["amqp_url"] == broker.url.replace(":guest", ":***")


@pytest.mark.extended
@pytest.mark.parametrize("options", [{"policy": "absent"}, {"time_scale": 0}])
def test_invalid_line_lets_the_previous_worker_stop(
    broker: Broker, options: dict[str, object]
) -> None:
    argv = command("--amqp", broker.url, "--json", patch="")
    pipe = subprocess.PIPE
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:
        assert process.stdout
        assert process.stdout.readline()
        line = json.dumps({"amqp_url": broker.url, **options})
        _, stderr = process.communicate(line + "\n", timeout=120)
    *log, error = stderr.splitlines()
    assert process.returncode == 2
    assert error.startswith("seatwarden: "), stderr
    assert "stopped" in [json.loads(entry)["event"] for entry in log]


@pytest.mark.slow
async def test_time_scale_never_shares_a_virtual_host(broker: Broker) -> None:
    async def is_refused() -> bool:
        result = await asyncio.to_thread(run_dev, "--amqp", broker.url, *SCALED)
        assert result.returncode == ("--time-scale" in result.stderr)
        return bool(result.returncode)

    async with Service(broker.url, args=SCALED, command="dev") as dev:
        await dev.wait_for("shard_acquired")
        assert await is_refused()
        assert await dev.stop() == 0
    async with Service(broker.url, args=SCALED, command="dev") as dev:
        await dev.wait_for("shard_acquired")
        async with Service(broker.url) as worker:
            assert await dev.wait_for_exit() == 1
            await worker.wait_for("shard_acquired")
            assert await worker.stop() == 0
    assert await is_refused()
