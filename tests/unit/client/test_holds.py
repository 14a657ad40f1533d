"""Whether a turn waits for players who cannot reach the room, with real clients in virtual time.

The turn is a tournament's, so an absent player is folded after exactly 25 seconds. A cut-off adds
15 seconds. Each failure comes 2 seconds into the turn.
"""

import asyncio
from contextlib import AsyncExitStack

import pytest

from seatwarden_client import Engine, Gateway
from tests.support.clients import betting_turn

TURN = betting_turn(format="tournament", turn_seconds=25, connected=None)


class Room:
    """An engine, and gateways whose first player has the turn."""

    def __init__(self, service, stack):
        self.service = service
        self.players = []
        self._stack = stack

    async def add_gateway(self, players=0):
        gateway = await self._stack.enter_async_context(Gateway(self.service.amqp_url))
        for _ in range(players):
            self.connect(gateway, len(self.players) + 1)
        return gateway

    def connect(self, gateway, number):
        player = self.service.player(gateway, f"p{number}")
        player.session.join(f"t{number}", 1)
        self.players.append(player)
        return player

    async def start_turn(self):
        self.engine = await self._stack.enter_async_context(Engine(self.service.amqp_url))
        await asyncio.sleep(2)
        self._started = asyncio.get_running_loop().time()
        self._turn = self.engine.start_turn(TURN)
        await asyncio.sleep(2)

    def drop_sockets(self, reason=None):
        for player in self.players:
            player.session.close(reason)

    async def ends_at(self):
        outcome = await self._turn
        assert outcome.decision
        return asyncio.get_running_loop().time() - self._started

    async def check_wait(self, until=70):
        """Let a player through at last, and check that the turn has waited for that."""
        await asyncio.sleep(self._started + until - asyncio.get_running_loop().time())
        self.connect(await self.add_gateway(), 99)
        assert until + 15 < await self.ends_at() < until + 15 + 25 + 3.1  # With the buffer.


@pytest.fixture
async def room(virtual_seatwarden):
    async with AsyncExitStack() as stack:
        yield Room(virtual_seatwarden, stack)


@pytest.mark.parametrize("is_silent", [False, True], ids=["closed", "silent"])
@pytest.mark.parametrize("sizes", [(8, 8), (8, 1), (12, 0), (2,)], ids=str)
async def test_proxy_fails(room, sizes, is_silent):
    for size in sizes:
        await room.add_gateway(size)
    await room.start_turn()
    for player in room.players:
        player.is_silent = True
    if not is_silent:
        room.drop_sockets()
    await room.check_wait()


@pytest.mark.parametrize(("reason", "warnings"), [(None, 1), ("server-restart", 0)])
async def test_gateway_suspects_its_proxy_only_if_it_knows_no_cause(room, caplog, reason, warnings):
    await room.add_gateway(12)
    await room.start_turn()
    caplog.clear()
    room.drop_sockets(reason)
    assert sum("proxy" in message for message in caplog.messages) == warnings
    await room.check_wait()


async def test_gateway_is_restarted_behind_the_failed_proxy(room):
    gateway = await room.add_gateway(12)
    await room.start_turn()
    room.drop_sockets()
    await asyncio.sleep(10)
    await gateway.close()
    await room.add_gateway()
    await room.check_wait()


async def test_proxy_fails_twice_within_five_minutes(room):
    gateway = await room.add_gateway(12)
    room.drop_sockets()
    await asyncio.sleep(10)
    for number in range(1, 13):
        room.connect(gateway, number)
    await asyncio.sleep(30)
    await room.start_turn()
    room.drop_sockets()
    await room.check_wait()


async def test_only_gateway_crashes_every_five_seconds(room):
    gateway = await room.add_gateway(3)
    await room.start_turn()
    for _ in range(12):
        await room.service.crash(gateway)
        gateway = await room.add_gateway()
        await asyncio.sleep(5)
    await room.check_wait()


@pytest.mark.parametrize("until", [70, 400], ids=["soon", "after the old one is forgotten"])
async def test_load_balancer_has_not_added_the_new_gateway(room, until):
    old = await room.add_gateway(3)
    spare = await room.add_gateway()
    visitor = room.connect(spare, 50)
    await asyncio.sleep(2)
    visitor.session.close("closed")
    await room.start_turn()
    await old.close()
    await room.check_wait(until)


async def test_click_arrives_after_the_only_gateway_has_crashed(room):
    gateway = await room.add_gateway(2)
    await room.start_turn()
    other = room.engine.start_turn(betting_turn(table_id="t2", player_id="p2"))
    await room.service.crash(gateway)
    await asyncio.sleep(4)
    other.act("call")
    await room.check_wait()


@pytest.mark.parametrize("others", [0, 2])
async def test_gateway_stops_just_before_an_absent_players_time_runs_out(room, others):
    gateway = await room.add_gateway(1 + others)
    await room.start_turn()
    room.players[0].session.close()
    await asyncio.sleep(22.5)
    await gateway.close()
    await room.check_wait()


async def test_gateway_crashes_before_it_has_counted_its_first_player(room):
    gateway = await room.add_gateway()
    await asyncio.sleep(0.2)
    room.connect(gateway, 1)
    await gateway.flush()
    await room.service.crash(gateway)
    await room.start_turn()
    await room.check_wait()


async def test_lone_player_drops(room):
    await room.add_gateway(1)
    await room.start_turn()
    room.drop_sockets()
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_lone_player_drops_just_after_a_deploy(room):
    old = await room.add_gateway(1)
    new = await room.add_gateway()
    await old.close()
    await asyncio.sleep(1)
    room.connect(new, 1)
    await room.start_turn()
    room.drop_sockets()
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_deploy_after_the_room_has_emptied(room):
    old = await room.add_gateway(1)
    await asyncio.sleep(2)
    room.drop_sockets("closed")
    await asyncio.sleep(20)
    await room.add_gateway()
    await old.close()
    await room.start_turn()
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_room_empties_one_by_one(room):
    await room.add_gateway(3)
    await room.start_turn()
    for player in room.players:
        player.session.close()
        await asyncio.sleep(6)
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_players_close_their_apps_together(room):
    await room.add_gateway(12)
    await room.start_turn()
    room.drop_sockets("closed")
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_one_player_cannot_stage_a_failure_with_many_sockets(room):
    gateways = [await room.add_gateway() for _ in range(2)]
    for gateway in gateways * 6:
        room.connect(gateway, 1)
    await room.start_turn()
    room.drop_sockets()
    assert await room.ends_at() == pytest.approx(25, abs=0.1)


async def test_group_drops_while_another_player_gets_through(room):
    await room.add_gateway(8)
    await room.add_gateway(1)
    await room.start_turn()
    room.players.pop()
    room.drop_sockets()
    assert await room.ends_at() == pytest.approx(25, abs=0.1)
