"""Runs the Python client's FastAPI recipe under Uvicorn."""

import asyncio
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager

from websockets.asyncio import client

from actors.broker.node import free_ports
from tests.support.clients import PYTHON_EXAMPLES

Connect = Callable[[str], Awaitable[client.ClientConnection]]


@asynccontextmanager
async def fastapi_backend(url: str) -> AsyncIterator[tuple[Process, Connect]]:
    """Yield the server's process, and a function that opens a WebSocket to one of its paths."""

    async def connect(path: str) -> client.ClientConnection:
        address = f"ws://127.0.0.1:{port}{path}"
        return await sockets.enter_async_context(client.connect(address, proxy=None))

    (port,) = free_ports(1)
    command = sys.executable, PYTHON_EXAMPLES / "fastapi_backend.py", url, str(port)
    process = await asyncio.create_subprocess_exec(*command, stderr=PIPE)
    assert process.stderr
    try:
        async with asyncio.timeout(180), AsyncExitStack() as sockets:
            while f":{port}".encode() not in await process.stderr.readuntil():
                pass
            yield process, connect
    finally:
        if process.returncode is None:
            process.terminate()
        errors = (await process.communicate())[1].decode()
        sys.stderr.write(errors)
    assert "Traceback" not in errors
