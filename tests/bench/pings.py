"""What a gateway's pings cost in each client.

Each gateway is a process with a WebSocket server. It prints its number of live sessions for each
line of input. The players' sockets are in this process, and only answer the pings.
"""

import asyncio
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

from websockets.asyncio.client import connect

from actors.broker.node import free_ports
from tests.bench.harness import Service, cpu_seconds, install_node_program
from tests.bench.report import BenchmarkError, Result, show_progress

GATEWAYS = Path(__file__).with_name("gateways")
WARM_UP_SECONDS = 2


async def measure(service: Service, sockets: int, seconds: float) -> list[Result]:
    """Return the CPU and memory of each client's gateway, scaled to 1,000 sockets."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))

    results = []
    with tempfile.TemporaryDirectory() as directory:
        commands = {"Python": [sys.executable, str(GATEWAYS / "gateway.py")]}
        if shutil.which("npm"):
            program = install_node_program(GATEWAYS / "gateway.mjs", Path(directory))
            commands["Node.js"] = ["node", str(program)]
        else:
            show_progress("  skipping Node.js, which is not installed; run `tests/setup.sh node`")
        for client, command in commands.items():
            cores, memory = await _measure_gateway([*command, service.url], sockets, seconds)
            name = f"{client}, per 1,000 sockets"
            results.append(Result(f"{name}: CPU", 100 * cores * 1000 / sockets, "% of a core"))
            results.append(Result(f"{name}: memory", memory * 1000 / sockets / (1 << 20), "MiB"))
    return results


async def _measure_gateway(command: list[str], sockets: int, seconds: float) -> tuple[float, int]:
    """Return the cores that a gateway uses, and the bytes that its sockets have added."""
    [port] = free_ports(1)
    async with AsyncExitStack() as cleanup:
        gateway = await asyncio.create_subprocess_exec(
            *command, str(port), stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        cleanup.push_async_callback(_kill, gateway)
        await _count_sessions(gateway)  # It answers once it is listening.
        empty = _resident_bytes(gateway.pid)
        for _ in range(sockets):
            socket = connect(f"ws://127.0.0.1:{port}", ping_interval=None, proxy=None)
            await cleanup.enter_async_context(socket)
        await asyncio.sleep(WARM_UP_SECONDS)

        started = time.monotonic()
        used_before = cpu_seconds(gateway.pid)
        await asyncio.sleep(seconds)
        cores = (cpu_seconds(gateway.pid) - used_before) / (time.monotonic() - started)
        alive = await _count_sessions(gateway)
        if alive != sockets:
            raise BenchmarkError(f"only {alive} of {sockets} sockets answered their pings in time")
        return cores, _resident_bytes(gateway.pid) - empty


async def _count_sessions(gateway: asyncio.subprocess.Process) -> int:
    assert gateway.stdin is not None
    assert gateway.stdout is not None
    gateway.stdin.write(b"\n")
    line = await gateway.stdout.readline()
    if not line:
        raise BenchmarkError("the gateway has exited")
    return int(line)


async def _kill(gateway: asyncio.subprocess.Process) -> None:
    if gateway.returncode is None:
        gateway.kill()
    await gateway.wait()


def _resident_bytes(pid: int) -> int:
    pages = Path(f"/proc/{pid}/statm").read_text().split()[1]
    return int(pages) * resource.getpagesize()
