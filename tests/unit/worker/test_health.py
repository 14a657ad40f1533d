"""The pages over HTTP, of a worker on the embedded broker."""

from __future__ import annotations

import asyncio
import signal
from contextlib import ExitStack, closing
from unittest.mock import AsyncMock

import pytest
import structlog
from starlette.responses import Response

from actors.broker.transport import ConnectionLostError
from actors.worker import health
from actors.worker.telemetry.endpoint import listen
from tests.support.rabbitmq.ports import LOCALHOST
from tests.support.telemetry import health_server, http_request, samples
from tests.support.workers import JOURNAL, running_worker, settle


async def test_who_is_ready_says_so() -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        answer = await http_request(port, "/ready")
        assert answer.status == 200
        assert answer.json == {
            "ready": True, "since": "2026-03-01T12:00:00.000000Z", "reason": "", "shards": [],
        }  # fmt: skip
        assert (await http_request(port, "/ready", "HEAD")).status == 200
        assert (await http_request(port, "/live")).status == 200


async def test_who_is_not_ready_says_why_and_since_when_and_lives() -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        await house.advance(5)
        house.broker.stop()
        await settle()
        answer = await http_request(port, "/ready")
        assert answer.status == 503
        assert answer.json["since"] == "2026-03-01T12:00:05.000000Z"
        assert "stopped" in answer.json["reason"]
        assert (await http_request(port, "/live")).status == 200
        house.broker.start()
        await house.worker.ready.wait()
        assert (await http_request(port, "/ready")).status == 200


async def test_a_shard_that_cannot_be_served_is_named() -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        house.broker.delete(JOURNAL)
        house.drop_worker_connection("gone")
        await house.advance(1)
        answer = await http_request(port, "/ready")
        assert answer.status == 503
        [trouble] = answer.json["shards"]
        assert (trouble["shard"], trouble["state"]) == (0, "failing")
        assert f"the journal {JOURNAL} is missing" in trouble["error"]
        assert trouble["since"] >= answer.json["since"]
        assert trouble["error"] in answer.json["reason"]
        metrics = await http_request(port, "/metrics")
        assert metrics.value("seatwarden_leases_lost_total", reason="journal") == 1
        assert metrics.value("seatwarden_shards", state="failing") == 1


async def test_metrics_are_text_for_prometheus() -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        answer = await http_request(port, "/metrics")
        assert "content-type: text/plain; version=0.0.4" in answer.headers
        assert answer.value("seatwarden_ready") == 1
        assert answer.value("seatwarden_shards", state="live") == 1


@pytest.mark.parametrize(("path", "method", "status"), [("/", "GET", 404), ("/ready", "POST", 405)])
async def test_nothing_else_is_there(path: str, method: str, status: int) -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        assert (await http_request(port, path, method)).status == status


async def test_the_port_is_free_when_the_worker_has_ended_and_signals_stay_as_they_were() -> None:
    before = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
    async with running_worker() as house:
        async with health_server(house.worker) as port:
            during = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
            assert (await http_request(port, "/live")).status == 200
            reader, writer = await asyncio.open_connection(LOCALHOST, port)
        assert await reader.read() == b"", "who is still connected does not keep it"
        writer.close()
        with pytest.raises(ConnectionError):
            await http_request(port, "/live")
    assert during == before


async def test_what_the_server_stumbles_over_does_not_end_the_worker(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        monkeypatch.setattr("actors.worker.health.generate_latest", None)
        assert (await http_request(port, "/metrics")).status == 500
        monkeypatch.undo()
        assert samples((await http_request(port, "/metrics")).body)


@pytest.mark.parametrize("hangs", [False, True], ids=["disconnected", "unresponsive"])
async def test_backlog_is_omitted_when_unknown(
    hangs: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(health, "BACKLOG_POLL_SECONDS", 0.01)
    async with running_worker() as house, health_server(house.worker) as port, asyncio.timeout(30):
        assert (await http_request(port, "/metrics")).value(
            "seatwarden_backlog_messages", shard="0"
        ) == 0
        failure = asyncio.Event().wait if hangs else ConnectionLostError("closed")
        monkeypatch.setattr(house.worker, "backlogs", AsyncMock(side_effect=failure))
        if hangs:
            monkeypatch.setattr(health, "BACKLOG_EXPIRY_SECONDS", 0.02)
        while b"seatwarden_backlog_messages{" in (await http_request(port, "/metrics")).body:
            await settle()


async def test_idle_connections_do_not_fail_the_liveness_probe() -> None:
    async with running_worker() as house, health_server(house.worker) as port:
        with ExitStack() as connections:
            for _ in range(150):
                _, writer = await asyncio.open_connection(LOCALHOST, port)
                connections.enter_context(closing(writer))
            assert (await http_request(port, "/live")).status == 200


async def test_bad_and_excess_requests_are_rejected_without_logging(
    caplog: pytest.LogCaptureFixture,
) -> None:
    listener = listen(LOCALHOST, 0)
    port = listener.getsockname()[1]
    async with health.serve_app(
        listener, Response(), structlog.get_logger(), "test", max_connections=2
    ):
        assert (await http_request(port, "/")).status == 200
        assert (await http_request(port, "not a path")).status == 400
        _, writer = await asyncio.open_connection(LOCALHOST, port)
        with closing(writer):
            assert (await http_request(port, "/")).status == 503
    assert caplog.records == []
