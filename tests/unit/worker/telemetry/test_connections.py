"""Connections that ask nothing keep nobody out: over real sockets."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing

import pytest
import structlog
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from actors.console.answers import Fault, body_of
from actors.worker.telemetry import connections
from actors.worker.telemetry.server import AT_ONCE, served

SECONDS = 30.0
PART = b"GET /live HTTP/1.1\r\nHost: a\r\nX-Slow: "
BODY = b"POST /body HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nx"
HUGE = b"x" * 8_000_000
WHOLE = b"GET %s HTTP/1.1\r\nHost: a\r\n\r\n"
Sockets = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def _live(_: Request) -> Response:
    return PlainTextResponse("live\n")


async def _body(request: Request) -> Response:
    try:
        return PlainTextResponse(str(len(await body_of(request, 1_000))))
    except Fault as fault:
        return fault.answer()


async def _huge(_: Request) -> Response:
    return Response(HUGE)


async def _never(_: Request) -> Response:
    await asyncio.Event().wait()
    raise AssertionError


APP = Starlette(
    routes=[
        Route("/live", _live),
        Route("/body", _body, methods=["POST"]),
        Route("/huge", _huge),
        Route("/never", _never),
    ]
)


@asynccontextmanager
async def serving() -> AsyncIterator[int]:
    listener = socket.create_server(("127.0.0.1", 0))
    port: int = listener.getsockname()[1]
    with structlog.testing.capture_logs() as logs:
        async with served(listener, APP, structlog.get_logger(), "tests"):
            yield port
    assert logs == []


async def opened(port: int, sent: bytes, stack: AsyncExitStack) -> Sockets:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    stack.enter_context(closing(writer))
    writer.write(sent)
    return reader, writer


async def status(port: int, path: bytes = b"/live") -> int:
    async with AsyncExitStack() as stack, asyncio.timeout(SECONDS):
        reader, _ = await opened(port, WHOLE % path, stack)
        return int((await reader.readline()).split()[1])


async def is_closed(reader: asyncio.StreamReader) -> bool:
    async with asyncio.timeout(SECONDS):
        try:
            while await reader.read(1 << 20):
                pass
        except ConnectionResetError:
            pass
        return True


@pytest.mark.parametrize(
    ("sent", "count"),
    [(b"", 300), (PART, 300), (BODY, 300), (WHOLE % b"/huge", AT_ONCE + 10)],
    ids=range(4),
)
async def test_so_many_that_do_not_ask_or_read_keep_nobody_out(
    sent: bytes, count: int, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving() as port, AsyncExitStack() as stack:
        for number in range(count):
            await opened(port, sent, stack)
            if number % 20 == 0:
                assert await status(port) == 200
        for _ in range(10):
            assert await status(port) == 200
    assert caplog.records == []


@pytest.mark.parametrize("sent", [b"", PART, BODY, WHOLE % b"/live"], ids=range(4))
async def test_who_does_not_ask_to_the_end_is_closed(
    sent: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connections, "HEADER_SECONDS", 0.1)
    monkeypatch.setattr(connections, "BODY_SECONDS", 0.1)
    async with serving() as port, AsyncExitStack() as stack:
        reader, _ = await opened(port, sent, stack)
        assert await is_closed(reader)


async def test_a_byte_now_and_then_gains_no_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "HEADER_SECONDS", 0.3)
    async with serving() as port, AsyncExitStack() as stack:
        reader, writer = await opened(port, PART, stack)
        closed = asyncio.create_task(is_closed(reader))
        async with asyncio.timeout(SECONDS):
            while not closed.done():
                writer.write(b"x")
                await asyncio.sleep(0.02)


async def test_who_waits_for_his_answer_is_not_closed_and_who_comes_then_is_told_503(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(connections, "HEADER_SECONDS", 1.0)  # less is too short on a busy machine
    async with serving() as port, AsyncExitStack() as stack:
        waiting = [await opened(port, WHOLE % b"/never", stack) for _ in range(AT_ONCE - 1)]
        async with asyncio.timeout(SECONDS):
            while await status(port) != 503:  # noqa: ASYNC110 - of the server's
                await asyncio.sleep(0.01)
        await asyncio.sleep(1.1)
        assert not any(reader.at_eof() for reader, _ in waiting)
    assert [one for one in caplog.records if "limit" in one.getMessage()] == []


async def test_several_requests_on_one_connection_are_answered() -> None:
    async with serving() as port, AsyncExitStack() as stack, asyncio.timeout(SECONDS):
        reader, writer = await opened(port, 2 * (WHOLE % b"/live"), stack)
        for number in range(3):
            assert b"200" in await reader.readline()
            await reader.readuntil(b"live\n")
            if number == 1:
                writer.write(WHOLE % b"/live")
        head = b"POST /body HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 4\r\n\r\n"
        writer.write(head + b"ab")
        await asyncio.sleep(0)
        writer.write(b"cd")
        assert (await reader.read()).endswith(b"\r\n\r\n4")
