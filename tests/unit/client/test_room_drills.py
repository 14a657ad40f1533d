"""The tutorial's room, with two gateways, is judged by what its players really did."""

import asyncio

import pytest

from seatwarden_client import Session
from tests.unit.client.virtual_room import VirtualRoom

pytestmark = pytest.mark.extended


@pytest.fixture
async def room(virtual_seatwarden, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    room = VirtualRoom(virtual_seatwarden, monkeypatch, seed=0)
    yield room
    await room.close()


async def check_that_every_table_plays(room, seconds):
    before = room.count_actions()
    await asyncio.sleep(seconds)
    after = room.count_actions()
    assert len(after) == len(room.players) / 2
    assert all(count > before.get(table_id, 0) for table_id, count in after.items())


@pytest.mark.parametrize("fault", ["silence", "reset"])
@pytest.mark.variants
async def test_players_move_away_from_a_gateway_that_has_lost_the_engine(room, fault):
    room.thinking_seconds = (1, 12)
    await room.open(table_count=2)
    await asyncio.sleep(10)
    room.gateways[0].fail(fault)
    for player in room.players.values():
        await check_that_every_table_plays(room, 25)
        player.drop_socket()
    room.gateways[0].fault = None
    await check_that_every_table_plays(room, 15)
    assert room.find_timeouts() == []
    assert room.find_charged() == []


@pytest.mark.filterwarnings("ignore:Module globals is missing")  # For tracebacks under `runpy`.
async def test_error_in_a_link_is_logged_and_closes_its_socket(room, monkeypatch, caplog):
    def fail_once(*_):
        monkeypatch.setattr(Session, "join", join)
        raise ValueError("no such seat")

    join = Session.join
    monkeypatch.setattr(Session, "join", fail_once)
    await room.open(table_count=1)
    await check_that_every_table_plays(room, 60)
    assert "no such seat" in caplog.text
    assert room.find_timeouts() == []


@pytest.mark.slow
async def test_large_crowd_does_not_queue_at_a_gateway_that_has_lost_the_engine(room):
    await room.open(table_count=100)
    await asyncio.sleep(5)
    room.gateways[0].fail("silence")
    await asyncio.sleep(15)
    await check_that_every_table_plays(room, 40)
    assert room.find_timeouts() == []
    assert room.find_charged() == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["silence", "reset"])
async def test_turns_wait_while_every_gateway_has_lost_the_engine(room, fault):
    await room.open(table_count=4)
    await asyncio.sleep(10)
    for gateway in room.gateways:
        gateway.fail(fault)
    await asyncio.sleep(100)
    for gateway in room.gateways:
        gateway.fault = None
    await check_that_every_table_plays(room, 25)
    assert room.find_timeouts() == []
    assert room.find_charged() == []


@pytest.mark.slow
@pytest.mark.parametrize(("table_count", "accept_seconds"), [(2, 0), (60, 0.04), (250, 0.01)])
async def test_deploy_loses_no_click(room, table_count, accept_seconds):
    room.accept_seconds = accept_seconds
    await room.open(table_count)
    await asyncio.sleep(5)
    await room.deploy(down_seconds=5)
    await check_that_every_table_plays(room, 25)
    assert room.find_timeouts() == []
    assert room.find_charged() == []


@pytest.mark.parametrize("incident", ["reset", "deploy"])
@pytest.mark.variants
async def test_dead_socket_gets_no_later_contact(room, incident):
    await room.open(table_count=2)
    await asyncio.sleep(3)
    gone = {"a0", "a1"}
    for player_id in gone:
        room.players[player_id].host.fail("silence")
    await asyncio.sleep(5)
    if incident == "deploy":
        await room.deploy(down_seconds=2)
    else:
        for gateway in room.gateways:
            gateway.fail("reset")
            gateway.fault = None
    await asyncio.sleep(100)

    assert set(room.find_timeouts()) == gone
    contacts = room.list_stated_contacts()
    assert contacts
    assert [contact.reply for contact in contacts if not contact.is_true] == []
