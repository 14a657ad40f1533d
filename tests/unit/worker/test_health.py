"""The worker's health endpoints."""

import asyncio
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from unittest.mock import AsyncMock

import pytest

from actors.broker.node import LOCALHOST
from actors.broker.transport import ConnectionLostError
from actors.worker import health
from tests.support.clients import until
from tests.support.telemetry import health_server, http_request, samples
from tests.support.workers import JOURNAL, running_worker, settle


async def test_ready_worker() -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        response = await http_request(port, "/ready")
        assert response.status == 200
        assert response.json == {
            "ready": True, "since": "2026-03-01T12:00:00.000000Z", "reason": "", "shards": [],
        }  # fmt: skip
        assert (await http_request(port, "/ready", "HEAD")).status == 200
        assert (await http_request(port, "/live")).status == 200


async def test_disconnected_worker_is_live_but_not_ready() -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        await harness.advance(5)
        harness.broker.stop()
        await settle()
        response = await http_request(port, "/ready")
        assert response.status == 503
        assert response.json["since"] == "2026-03-01T12:00:05.000000Z"
        assert "stopped" in response.json["reason"]
        assert (await http_request(port, "/live")).status == 200
        harness.broker.start()
        await harness.worker.ready.wait()
        assert (await http_request(port, "/ready")).status == 200


async def test_failing_shard_is_reported() -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        await harness.write_as_a_newer_version()
        await until(lambda: "version 99" in harness.worker.readiness.reason)
        response = await http_request(port, "/ready")
        assert response.status == 503
        [shard] = response.json["shards"]
        assert (shard["shard"], shard["state"]) == (0, "failing")
        assert f"the journal {JOURNAL} cannot be read" in shard["error"]
        assert shard["since"] >= response.json["since"]
        assert shard["error"] in response.json["reason"]
        metrics = await http_request(port, "/metrics")
        assert metrics.value("seatwarden_leases_lost_total", reason="journal") == 1
        assert metrics.value("seatwarden_shards", state="failing") == 1


async def test_metrics_use_prometheus_text_format() -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        response = await http_request(port, "/metrics")
        assert "content-type: text/plain; version=0.0.4" in response.headers
        assert response.value("seatwarden_ready") == 1
        assert response.value("seatwarden_shards", state="live") == 1


@pytest.mark.parametrize(("path", "method", "status"), [("/", "GET", 404), ("/ready", "POST", 405)])
async def test_other_requests_are_rejected(path: str, method: str, status: int) -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        assert (await http_request(port, path, method)).status == status


async def test_server_closes_port_and_leaves_signal_handlers() -> None:
    before = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
    async with running_worker() as harness:
        async with health_server(harness.worker) as port:
            during = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
            assert (await http_request(port, "/live")).status == 200
            reader, writer = await asyncio.open_connection(LOCALHOST, port)
        assert await reader.read() == b"", "open connections are closed"
        writer.close()
        with pytest.raises(ConnectionError):
            await http_request(port, "/live")
    assert during == before


async def test_server_survives_handler_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        monkeypatch.setattr("actors.worker.health.generate_latest", None)
        assert (await http_request(port, "/metrics")).status == 500
        monkeypatch.undo()
        assert samples((await http_request(port, "/metrics")).body)


@pytest.mark.parametrize("hangs", [False, True], ids=["disconnected", "unresponsive"])
async def test_backlog_is_omitted_when_unknown(
    hangs: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "BACKLOG_POLL_SECONDS", 0.01)
    async with (
        running_worker() as harness,
        health_server(harness.worker) as port,
        asyncio.timeout(30),
    ):
        assert (await http_request(port, "/metrics")).value(
            "seatwarden_backlog_messages", shard="0"
        ) == 0
        failure = asyncio.Event().wait if hangs else ConnectionLostError("closed")
        monkeypatch.setattr(harness.worker, "backlogs", AsyncMock(side_effect=failure))
        if hangs:
            monkeypatch.setattr(health, "BACKLOG_EXPIRY_SECONDS", 0.02)
        while b"seatwarden_backlog_messages{" in (await http_request(port, "/metrics")).body:
            await settle()


async def test_idle_connections_do_not_fail_the_liveness_probe() -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        with ExitStack() as connections:
            for _ in range(150):
                _, writer = await asyncio.open_connection(LOCALHOST, port)
                connections.enter_context(closing(writer))
            assert (await http_request(port, "/live")).status == 200


async def test_bad_requests_are_rejected_without_logging(caplog: pytest.LogCaptureFixture) -> None:
    async with running_worker() as harness, health_server(harness.worker) as port:
        assert (await http_request(port, "not a path")).status == 400
    assert caplog.records == []


@pytest.mark.parametrize(
    ("start", "drip"),
    [
        pytest.param(b"", b"", id="nothing"),
        pytest.param(b"GET /live HTTP/1.1\r\n", b"", id="headers"),
        pytest.param(b"GET /live HTTP/1.1\r\nx: ", b"x", id="endless-headers"),
        pytest.param(
            b"GET /live HTTP/1.1\r\nhost: a\r\ncontent-length: 9999\r\n\r\n", b"x", id="body"
        ),
        pytest.param(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"", id="http-2"),
    ],
)
async def test_incomplete_request_times_out(
    start: bytes, drip: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "REQUEST_SECONDS", 0.2)
    async with running_worker() as harness, health_server(harness.worker) as port:
        reader, writer = await asyncio.open_connection(LOCALHOST, port)
        with closing(writer), suppress(ConnectionError):
            writer.write(start)
            async with asyncio.timeout(30):
                while not reader.at_eof():
                    writer.write(drip)
                    with suppress(TimeoutError):
                        await asyncio.wait_for(reader.read(), 0.05)


async def test_share_of_stopped_time_is_reported_by_shard() -> None:
    async def read_ratio() -> float | None:
        metrics = await http_request(port, "/metrics")
        return metrics.value("seatwarden_clock_stopped_ratio", shard="0")

    async with running_worker() as harness, health_server(harness.worker) as port:
        await harness.advance(2)
        assert await read_ratio() == 0
        for _ in range(9):
            harness.clock.advance(3_500_000)
            await harness.advance(1.5)
        assert await read_ratio() == pytest.approx(45 / 60, abs=0.05)
        await harness.advance(35)
        assert await read_ratio() == pytest.approx(28 / 60, abs=0.05)


ENDLESS_SERVER = """
import asyncio, structlog, uvloop
from actors.cli.common import stop_on_signal
from actors.worker.health import serve_app
from actors.worker.telemetry.endpoint import listen

async def app(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200})
        while True:
            await send({"type": "http.response.body", "body": bytes(20 << 20), "more_body": True})

async def main():
    stop = stop_on_signal()
    listener = listen("127.0.0.1", 0)
    async with serve_app(listener, app, structlog.get_logger(), "test", response_seconds=600):
        print(listener.getsockname()[1], flush=True)
        await stop.wait()

LOOP.run(main())
"""


@pytest.mark.extended
@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_client_that_has_stopped_reading_does_not_prevent_the_exit(loop: str) -> None:
    argv = sys.executable, "-c", ENDLESS_SERVER.replace("LOOP", loop)
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            port = int(process.stdout.readline())
            with socket.create_connection((LOCALHOST, port)) as client:
                client.sendall(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
                client.recv(1)
                process.terminate()
                assert process.wait(20) == 0
        finally:
            process.kill()
        assert process.stderr.read() == b""
