"""Long-running commands send keep-alives to systemd, whether or not the broker is reachable."""

import asyncio
import secrets
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.console.client import TOKEN
from tests.support.service import TIMEOUT_SECONDS, Service
from tests.support.tools import require_linux


@pytest.mark.extended
@pytest.mark.parametrize("command", ["run", "archive run", "console"])
async def test_keep_alives_are_repeated(command: str, tmp_path: Path) -> None:
    require_linux("abstract sockets")
    name = secrets.token_hex()
    environment = {
        "NOTIFY_SOCKET": f"@{name}",
        "WATCHDOG_USEC": "300000",
        "SEATWARDEN_CONSOLE": "127.0.0.1:0",
        "SEATWARDEN_CONSOLE_TOKEN": TOKEN,
    }
    if command == "archive run":
        environment["SEATWARDEN_ARCHIVE_URL"] = str(tmp_path / "archive.db")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as manager:
        manager.bind(f"\0{name}")
        async with (
            Service("amqp://127.0.0.1:1/", environment, command=command),
            asyncio.timeout(TIMEOUT_SECONDS),
        ):
            for _ in range(3):
                assert await asyncio.get_running_loop().sock_recv(manager, 100) == b"WATCHDOG=1"


STUCK_PROGRAM = """
import asyncio, re, structlog
from actors.cli import watchdog

watchdog.STUCK_SECONDS = 3
watchdog._POSTPONE_SECONDS = 0.1

async def main():
    with watchdog.watch_event_loop(structlog.get_logger()):
        await asyncio.sleep(4)
        print("a running loop is left alone", flush=True)
        re.match("(a+)+b", "a" * 100)  # This holds the interpreter lock.

asyncio.run(main())
"""


@pytest.mark.extended
def test_stuck_process_ends_itself() -> None:
    argv = [sys.executable, "-c", STUCK_PROGRAM]
    result = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=120)
    assert (result.returncode, result.stdout) == (1, "a running loop is left alone\n")
    assert "in main" in result.stderr
