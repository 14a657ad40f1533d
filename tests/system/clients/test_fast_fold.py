"""Through each client, joins and leaves race with turns. Only a gain from leaving is archived."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from seatwarden_client import Engine, Gateway
from seatwarden_client.outputs import SeatState
from tests.support.cli import invoke
from tests.support.clients import betting_turn, run, watch
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.proxy import Proxy
from tests.system.clients.disputes import Json, Site, open_site
from tests.system.clients.drivers import install_node_driver

HANDS = 5
POLICY = "{name: long, buffer_seconds: 0.5, grace: [{seconds: 300}]}"

pytestmark = pytest.mark.slow


async def play_in_python(engine_url: str, gateway_url: str) -> None:
    async def wait_for_seat(table_id: str, is_ready: Callable[[SeatState], bool]) -> None:
        while True:
            state = await engine.query(table_id, timeout_seconds=60)
            if any(is_ready(seat) for seat in state.seats):
                return

    async with Engine(engine_url) as engine, Gateway(gateway_url) as gateway:
        session = watch(gateway, "p1")
        for number in range(HANDS):
            table_id = f"race-{number}"
            session.join(table_id, 1)
            event = betting_turn(table_id=table_id, turn_seconds=600, connected=None)
            turn = engine.start_turn(event)
            session.leave(table_id)
            await gateway.query(table_id, timeout_seconds=60)  # It follows the leave.
            turn.act("fold")

        session.join("gain", 1)
        session.leave("gain")
        turn = engine.start_turn(betting_turn(table_id="gain", turn_seconds=3))
        await wait_for_seat("gain", lambda seat: seat.state == "disconnection_grace")
        await asyncio.sleep(0.5)
        turn.act("fold")


async def read_turns(site: Site) -> dict[str, Json]:
    """Return the facts of the archived turns by table, once the last one is among them."""
    while True:
        found = await site.get("/api/turns", q="p1")
        rows = {row["table_id"]: row for row in found["turns"]}
        if "gain" in rows:
            break
        await asyncio.sleep(0.2)

    facts = {}
    for table_id, row in rows.items():
        page = await site.get("/api/turn", table=table_id, hand="h1", turn="u1", at=row["at"])
        facts[table_id] = page["record"]["facts"]
    return facts


@pytest.mark.parametrize("client", ["python", "node"])
async def test_only_a_leave_that_earns_time_is_recorded_and_counted(
    shared_node: Node, tmp_path: Path, client: str
) -> None:
    policy = tmp_path / "long.yaml"
    policy.write_text(POLICY)
    if client == "node":
        install_node_driver(tmp_path)

    with shared_node.vhost() as url:
        port = urlsplit(url).port or 0
        async with (
            asyncio.timeout(300),
            open_site(url, tmp_path, SEATWARDEN_POLICY=str(policy)) as site,
            Proxy(port) as proxy,
        ):
            proxy.delay(0.1)  # Each start overtakes its join.
            gateway_url = url.replace(f":{port}/", f":{proxy.port}/")
            if client == "python":
                await play_in_python(url, gateway_url)
            else:
                command = "node", "test/fast-fold.mjs", url, gateway_url, str(HANDS)
                await asyncio.to_thread(run, *command, cwd=tmp_path / "node")
            turns = await read_turns(site)
            report = json.loads(
                invoke("archive", "report", "--json", "--archive", site.archive).stdout
            )

    gain = turns.pop("gain")
    assert gain["extra_time_ms"] + gain["free_time_ms"] > 0
    # A stall of this machine can impair a turn, which is then recorded for that reason.
    assert [table_id for table_id, facts in turns.items() if not facts["impairment"]] == []
    assert len(turns) < HANDS
    assert 1 <= report["disconnects"] <= 1 + len(turns)
