"""Each process has a source and a queue of its own."""

import re
from typing import Any
from unittest.mock import patch

import pytest
from aio_pika.abc import AbstractChannel

from actors.broker.topology import EVENT_EXCHANGES
from seatwarden_client import Engine, Gateway


@pytest.mark.parametrize(
    ("name", "host", "expected"),
    [("ring-3", "", "ring-3"), (None, "é" + "x." * 40, "-" + "x." * 31 + "x")],
)
async def test_processes_with_one_name_run_together(
    url: str, channel: AbstractChannel, name: str | None, host: str, expected: str
) -> None:
    for exchange in EVENT_EXCHANGES:
        await (await channel.declare_queue("events", durable=True)).bind(exchange, "#")
    with patch("socket.gethostname", return_value=host):
        clients = [role(url, name=name) for role in (Engine, Engine, Gateway)]
    async with clients[0], clients[1], clients[2]:
        assert clients[0].source != clients[1].source
        for client in clients:
            role = type(client).__name__.lower()
            assert re.fullmatch(rf"/{role}s/{re.escape(expected)}@[0-9a-f]{{12}}", client.source)
            arguments: Any = {"x-queue-type": "quorum", "x-expires": 300_000}
            queue = await channel.declare_queue(
                f"{role}.{client.source}", durable=True, arguments=arguments
            )
            assert queue.declaration_result.consumer_count == 1
