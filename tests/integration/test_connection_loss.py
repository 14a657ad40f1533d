"""A lost connection is an ordinary failure, which is logged without a traceback."""

import asyncio
import gc

import pytest

from seatwarden_client import Engine
from tests.conftest import Broker
from tests.support.clients import until
from tests.support.rabbitmq.proxy import Proxy
from tests.support.service import Service


@pytest.mark.extended
@pytest.mark.parametrize(
    "fault", ["cut", *(pytest.param(name, marks=pytest.mark.slow) for name in ("closed", "silent"))]
)
async def test_no_traceback_is_logged(
    broker: Broker, fault: str, caplog: pytest.LogCaptureFixture
) -> None:
    proxy = Proxy(broker.node.port)
    url = broker.url.replace(f":{broker.node.port}", f":{proxy.port}")
    async with proxy, Service(url, {"SEATWARDEN_HEARTBEAT_SECONDS": "2"}) as worker:
        await worker.wait_for("ready")
        async with Engine(f"{url}?heartbeat=2") as engine:
            await until(lambda: engine.is_answering)
            before = len(worker.log_lines())
            caplog.clear()
            if fault == "cut":
                proxy.cut()
            elif fault == "closed":
                vhost = url.rpartition("/")[2]
                command = ("close_all_connections", "--vhost", vhost, "maintenance")
                await asyncio.to_thread(broker.node.ctl, *command)
            else:
                proxy.blackhole()
                await proxy.restore()
            await worker.wait_for("shard_acquired", after=before)
            await until(lambda: "retrying" in caplog.text and engine.is_answering)
        assert await worker.stop() == 0
        assert not [line for line in worker.log_lines() if {"text", "exception"} & line.keys()]
    gc.collect()  # asyncio logs an unretrieved exception when its future is collected.
    assert not [record for record in caplog.records if record.exc_info]
