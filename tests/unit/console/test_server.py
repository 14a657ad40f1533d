"""The console on a real socket."""

import asyncio
from contextlib import closing

import pytest
import structlog

from actors import policy as policies
from actors.broker.clock import SystemClock
from actors.broker.node import LOCALHOST
from actors.console.access import Access
from actors.console.app import serve_console
from actors.worker.telemetry.endpoint import listen
from tests.support.console.client import TOKEN

SIGN_IN = "POST /sign-in HTTP/1.1\r\nhost: {host}\r\norigin: http://{host}\r\n"


@pytest.mark.parametrize(
    ("request_start", "expected"),
    [
        pytest.param(SIGN_IN, b"", id="headers"),
        pytest.param(
            f"{SIGN_IN}content-length: 99\r\n\r\ntoken=", b"incomplete-request", id="body"
        ),
    ],
)
async def test_incomplete_request_times_out(
    request_start: str, expected: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.worker.health.REQUEST_SECONDS", 2)
    monkeypatch.setattr("actors.console.errors.BODY_SECONDS", 0.2)
    listener, log = listen(LOCALHOST, 0), structlog.wrap_logger(structlog.ReturnLogger())
    port, access = listener.getsockname()[1], Access(LOCALHOST, TOKEN)
    loaded = policies.load_bundled()
    async with serve_console(listener, access, None, None, loaded, SystemClock(), log):
        reader, writer = await asyncio.open_connection(LOCALHOST, port)
        with closing(writer):
            writer.write(request_start.format(host=f"{LOCALHOST}:{port}").encode())
            assert expected in await asyncio.wait_for(reader.read(), 30)
