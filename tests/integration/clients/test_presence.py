"""The client's presence defaults against a running service."""

import asyncio
import time
from datetime import datetime, timedelta
from urllib.parse import urlsplit

import pytest

from seatwarden_client import Engine, Gateway, SeatVacated
from seatwarden_client.outputs import SeatState
from seatwarden_client.testing import Seatwarden
from tests.support.clients import betting_turn, until, watch
from tests.support.rabbitmq.proxy import Proxy


async def play_three_turns(url):
    """Return after how many seconds a connected, an absent and a leaving player time out."""

    async def play(table_id):
        started = loop.time()
        await engine.start_turn(betting_turn(table_id=table_id, turn_seconds=2, connected=None))
        return loop.time() - started

    loop = asyncio.get_running_loop()
    async with Engine(url) as engine, Gateway(url) as gateway:
        watch(gateway, "p1").join("connected", 1)
        leaving = watch(gateway, "p1")
        leaving.join("leaving", 1)
        await gateway.query("leaving", timeout_seconds=60)
        loop.call_later(1, leaving.close)
        return await asyncio.gather(*map(play, ("connected", "absent", "leaving")))


async def test_turns_end_at_the_published_times_in_virtual_time(virtual_seatwarden):
    assert await play_three_turns(virtual_seatwarden.amqp_url) == pytest.approx(
        [5, 20, 20], abs=0.01
    )


@pytest.mark.slow
@pytest.mark.seatwarden(time_scale=1)
async def test_turns_end_at_the_same_times_on_a_broker(seatwarden):
    assert await play_three_turns(seatwarden.amqp_url) == pytest.approx([5, 20, 20], abs=1)


@pytest.mark.slow
@pytest.mark.seatwarden(time_scale=1)
async def test_only_the_player_of_a_dead_gateway_gets_grace(seatwarden: Seatwarden) -> None:
    url = seatwarden.amqp_url
    port = urlsplit(url).port or 0
    async with (
        Proxy(port) as proxy,
        Engine(url) as engine,
        Gateway(url) as live,
        Gateway(url.replace(f":{port}", f":{proxy.port}"), drain_seconds=0) as dead,
    ):
        for table_id, gateway in (("live", live), ("dead", dead)):
            watch(gateway, "p1").join(table_id, 1)
            await gateway.flush()
        await proxy.refuse()
        _, turn = (
            engine.start_turn(betting_turn(table_id=table_id, turn_seconds=4, pots=[10_000]))
            for table_id in ("dead", "live")
        )
        decision = (await turn).decision
        assert decision is not None
        assert decision.connected
        (seat,) = (await live.query("dead")).seats
        assert seat.act_by is not None
        assert (seat.act_by - decision.deadline).total_seconds() > 25  # The grace period.


@pytest.mark.parametrize("waits_for_pong", [False, True])
async def test_missed_pong_loses_the_session_until_the_next_one(
    virtual_seatwarden, waits_for_pong: bool
) -> None:
    is_reachable = asyncio.Event()

    def send() -> None:
        if is_reachable.is_set():
            session.pong()

    async def send_and_wait() -> None:
        await is_reachable.wait()
        session.pong()

    async def wait_for_presence(*, connected: bool) -> None:
        async with asyncio.timeout(30):
            for table_id in ("t1", "t2"):
                while (await gateway.query(table_id)).seats[0].connected != connected:  # noqa: ASYNC110
                    await asyncio.sleep(0.05)

    url = virtual_seatwarden.amqp_url
    async with Engine(url) as engine, Gateway(url) as gateway:
        session = gateway.watch("p1", send_and_wait if waits_for_pong else send)
        for table_id in ("t1", "t2"):
            session.join(table_id, 1)
            engine.start_turn(betting_turn(table_id=table_id, turn_seconds=600))
        await engine.flush()
        await until(lambda: not session.is_alive)
        await wait_for_presence(connected=False)
        is_reachable.set()
        await wait_for_presence(connected=True)
        session.close()
        session.pong()
        await wait_for_presence(connected=False)


async def test_server_restart_gives_time_to_return(virtual_seatwarden) -> None:
    async def read_deadline() -> datetime:
        await gateway.flush()
        (seat,) = (await engine.query("t1")).seats
        assert seat.until
        return seat.until

    async with (
        Engine(virtual_seatwarden.amqp_url) as engine,
        Gateway(virtual_seatwarden.amqp_url) as gateway,
    ):
        session = watch(gateway, "p1")
        session.join("t1", 1)
        await gateway.flush()
        engine.start_turn(betting_turn(turn_seconds=600))
        before = await read_deadline()
        session.close("server-restart")
        assert await read_deadline() - before >= timedelta(seconds=15)


@pytest.mark.seatwarden(time_scale=1)
async def test_stall_stops_the_clock_and_hides_no_dead_socket(seatwarden: Seatwarden) -> None:
    async def read_seat() -> SeatState:
        (seat,) = (await engine.query("t1")).seats
        return seat

    def answer() -> None:
        if is_reachable:
            session.pong()

    is_reachable = True
    async with Engine(seatwarden.amqp_url) as engine, Gateway(seatwarden.amqp_url) as gateway:
        session = gateway.watch("p1", answer)
        session.join("t1", 1)
        await gateway.flush()
        engine.start_turn(betting_turn(turn_seconds=600))
        before = await read_seat()

        is_reachable = False
        time.sleep(3)  # noqa: ASYNC251 - blocking is the fault
        await until(lambda: not session.is_alive)
        await gateway.flush()
        after = await read_seat()
    assert not after.connected
    assert before.until
    assert after.until
    assert after.until - before.until >= timedelta(seconds=15)


async def test_repeated_join_returns_to_a_vacated_seat(virtual_seatwarden) -> None:
    async with (
        Engine(virtual_seatwarden.amqp_url) as engine,
        Gateway(virtual_seatwarden.amqp_url) as gateway,
    ):
        session = watch(gateway, "p1")
        session.join("t1", 1)
        await gateway.flush()
        await engine.publish(SeatVacated(table_id="t1", seat=1, player_id="p1"))
        session.join("t1", 1)
        await gateway.flush()
        engine.start_turn(betting_turn(turn_seconds=600, connected=False))
        assert (await engine.query("t1")).seats[0].connected
        session.close()
        assert not (await gateway.query("t1")).seats[0].connected
