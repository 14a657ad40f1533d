"""What a gateway reports about real sockets, and about a backend that cannot ping them."""

import asyncio
import json
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing, suppress
from datetime import datetime
from itertools import pairwise
from typing import Any

import pytest
from aio_pika.abc import AbstractChannel, AbstractIncomingMessage
from websockets.asyncio import client, server
from websockets.exceptions import ConnectionClosed
from websockets.sync import server as sync_server

from actors.broker.topology import GATEWAY_EVENTS
from seatwarden_client import Gateway, Session, sync
from tests.support.clients import answer, until

Event = dict[str, Any]
STALLED_BACKEND = """
from gevent import monkey; monkey.patch_all()
import gevent, socket, sys, time
from seatwarden_client import sync

def play(seat, stalls):
    connection = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
    def ping():
        connection.sendall(b".")
        if stalls:  # Seat 1's pong cannot be read, and seat 2's next ping cannot be sent.
            monkey.get_original("time", "sleep")(stalls.pop())
    session = gateway.watch(f"p{seat}", ping)
    session.join("t1", seat)
    while connection.recv(1):
        session.pong()

with sync.Gateway(sys.argv[1]) as gateway:
    gevent.spawn(play, 1, [4.8, 0])
    gevent.spawn_later(0.5, play, 2, [])
    time.sleep(10)
"""


@pytest.fixture
async def events(channel: AbstractChannel) -> list[Event]:
    """Provide a list that collects the published events."""
    received: list[Event] = []

    async def collect(message: AbstractIncomingMessage) -> None:
        body = json.loads(message.body)
        received.extend(body if isinstance(body, list) else [body])

    queue = await channel.declare_queue(exclusive=True)
    await queue.bind(GATEWAY_EVENTS, "#")
    await queue.consume(collect, no_ack=True)
    return received


def named(events: list[Event], name: str) -> list[Event]:
    return [event for event in events if event["type"] == f"seatwarden.{name}.v1"]


@asynccontextmanager
async def serving(kind: str, url: str, sessions: list[Any]) -> AsyncIterator[int]:
    """Run a `websockets` server that closes before its gateway, and yield its port."""

    async def handle(socket: server.ServerConnection) -> None:
        with gateway.watch("p1", socket.ping if kind == "method" else socket) as session:
            session.join("t1", 1)
            sessions.append(session)
            await socket.wait_closed()

    def handle_in_thread(socket: sync_server.ServerConnection) -> None:
        with blocking.watch("p1", socket) as session, suppress(ConnectionClosed):
            session.join("t1", 1)
            sessions.append(session)
            socket.recv()

    if kind != "threads":
        async with Gateway(url) as gateway, server.serve(handle, "127.0.0.1", 0) as running:
            yield next(iter(running.sockets)).getsockname()[1]
        return
    blocking = await asyncio.to_thread(sync.Gateway(url).start)
    threaded = sync_server.serve(handle_in_thread, "127.0.0.1", 0)
    threading.Thread(target=threaded.serve_forever).start()
    try:
        yield threaded.socket.getsockname()[1]
    finally:
        await asyncio.to_thread(threaded.shutdown)
        await asyncio.to_thread(blocking.close)


@pytest.mark.parametrize("kind", ["asyncio", "method", "threads"])
async def test_websocket_is_lost_comes_back_and_closes(
    url: str, events: list[Event], kind: str
) -> None:
    sessions: list[Session] = []
    async with serving(kind, url, sessions) as port:
        socket = await client.connect(f"ws://127.0.0.1:{port}", proxy=None)
        socket.transport.pause_reading()
        await until(lambda: named(events, "player.disconnected"))
        assert named(events, "player.disconnected")[0]["data"]["reason"] == "ping-timeout"
        socket.transport.resume_reading()
        await until(lambda: sessions[0].is_alive)
        await socket.close(1001)  # As a browser does when its tab is closed.
        await until(lambda: "reason" not in named(events, "player.disconnected")[-1]["data"])
        assert not sessions[0].is_alive


@pytest.mark.parametrize("kind", ["asyncio", "threads"])
async def test_server_shutdown_is_not_a_disconnect(
    url: str, events: list[Event], kind: str
) -> None:
    sessions: list[Session] = []
    async with serving(kind, url, sessions) as port:
        socket = await client.connect(f"ws://127.0.0.1:{port}", proxy=None)
        await until(lambda: sessions)
    await socket.wait_closed()
    await until(lambda: len(named(events, "gateway.reset")) >= 2)
    assert named(events, "player.connected")
    assert not named(events, "player.disconnected")


async def test_blocked_write_loses_only_its_own_session(url: str, events: list[Event]) -> None:
    unblock = threading.Event()
    gateway = await asyncio.to_thread(sync.Gateway(url).start)

    def pong_and_block() -> None:
        ponged.pong()
        unblock.wait()

    try:
        blocked, ponged = gateway.watch("p1", unblock.wait), gateway.watch("p2", pong_and_block)
        healthy = gateway.watch("p3", answer)
        await until(lambda: not blocked.is_alive and not ponged.is_alive)
        events.clear()
        await until(lambda: len(named(events, "gateway.heartbeat")) >= 2)
        assert healthy.is_alive
    finally:
        unblock.set()
        await asyncio.to_thread(gateway.close)


@pytest.mark.slow
async def test_stalled_gevent_backend_withholds_heartbeats_and_blames_no_player(
    url: str, events: list[Event]
) -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(ConnectionError):
            while data := await reader.read(1):
                writer.write(data)

    async with await asyncio.start_server(echo, "127.0.0.1", 0) as players:
        arguments = url.replace("127.0.0.1", "localhost"), str(players.sockets[0].getsockname()[1])
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-c", STALLED_BACKEND, *arguments
        )
        assert await process.wait() == 0
    assert not named(events, "player.disconnected")
    heartbeats = named(events, "gateway.heartbeat")
    times = [datetime.fromisoformat(event["time"]) for event in heartbeats]
    assert max(later - earlier for earlier, later in pairwise(times)).total_seconds() > 4.5
    # Starting has resolved the host name and connected, before the backend did anything else.
    assert events.index(heartbeats[0]) < events.index(named(events, "player.connected")[0])


@pytest.mark.usefixtures("events")
@pytest.mark.parametrize(("other", "warnings"), [(lambda: None, 1), (answer, 0)])
async def test_gateway_without_any_pong_logs_the_cause_once(
    url: str, caplog: pytest.LogCaptureFixture, other: Callable[[], object], warnings: int
) -> None:
    async with Gateway(url, heartbeat_seconds=0.2) as gateway:
        gateway.watch("p1", other)
        silent = gateway.watch("p2", lambda: None)
        await until(lambda: not silent.is_alive)
    assert caplog.text.count("Session.pong") == warnings
