"""Faults before the first byte of a connection, which need neither a name server nor luck."""

import asyncio
import socket
from typing import Any

import pytest

SILENT_ADDRESS = "192.0.2.1"
"""With `fake_name_server`, an attempt to connect to this address sends nothing and never ends."""


def fake_name_server(
    monkeypatch: pytest.MonkeyPatch, addresses: list[str], seconds: float = 0
) -> list[str]:
    """Give every name these addresses after a delay, and return the list of names answered."""
    loop = asyncio.get_running_loop()
    connect = loop.sock_connect
    answered: list[str] = []

    async def look_up(host: str, port: int | None, **options: Any) -> list[Any]:
        await asyncio.sleep(seconds)
        answered.append(host)
        return [info for each in addresses for info in socket.getaddrinfo(each, port, **options)]

    async def connect_unless_silent(sock: socket.socket, address: Any) -> None:
        if address[0] == SILENT_ADDRESS:
            await asyncio.Event().wait()
        await connect(sock, address)

    monkeypatch.setattr(loop, "getaddrinfo", look_up)
    monkeypatch.setattr(loop, "sock_connect", connect_unless_silent)
    return answered


def wait_for_close(monkeypatch: pytest.MonkeyPatch) -> None:
    """Return a new connection only once its peer has closed it, as uvloop often does."""
    open_connection = asyncio.open_connection

    async def open_closed(*arguments: Any, **options: Any) -> Any:
        reader, writer = await open_connection(*arguments, **options)
        await reader.read()
        return reader, writer

    monkeypatch.setattr(asyncio, "open_connection", open_closed)
