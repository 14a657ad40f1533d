"""The tutorial's engine and database in virtual time, as a room's own tests would run them."""

import asyncio
import json
import sqlite3
from contextlib import AsyncExitStack, closing

import pytest

from seatwarden_client import Engine, Gateway, Outcome
from tests.support.clients import PYTHON_EXAMPLES, betting_turn, import_example


@pytest.fixture
def example(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(PYTHON_EXAMPLES / "room")
    return import_example("room.engine")


class Site:
    """Ann and Bob at the cash table, with a gateway that outlasts each engine."""

    def __init__(self, example, service, gateway, stack):
        self.example = example
        self.service = service
        self.stack = stack
        self.messages = []
        self.ann = service.player(gateway, "ann")
        self.ann.session.join("ring", 0)
        service.player(gateway, "bob").session.join("ring", 1)

    async def start_engine(self):
        self.engine = await self.stack.enter_async_context(Engine(self.service.amqp_url))
        self.room = self.example.Room(self.engine)
        self.room.links["ann"].add(lambda text: self.messages.append(json.loads(text)))
        self.room.links["bob"].add(lambda _: None)
        self.engine.run_table("ring", self.room.play)

    def click(self, action):
        """Return the message by which Ann answers her latest prompt."""
        return f"click ring {self.messages[-1]['step']} {action}"

    def actions(self):
        with closing(sqlite3.connect("room.db")) as database:
            return database.execute("SELECT player_id, action, ended_by FROM actions").fetchall()


@pytest.fixture
async def site(example, virtual_seatwarden):
    await example.database.create_schema()
    async with Gateway(virtual_seatwarden.amqp_url) as gateway, AsyncExitStack() as stack:
        site = Site(example, virtual_seatwarden, gateway, stack)
        await site.start_engine()
        await asyncio.sleep(1)
        yield site


async def test_silent_player_gets_the_time_bank_and_the_grace_period(site):
    site.ann.is_silent = True
    await asyncio.sleep(46.5)
    assert site.actions() == []
    await asyncio.sleep(1)
    assert site.actions() == [("ann", "fold", "decision")]
    assert [round(message["seconds"]) for message in site.messages[:3]] == [20, 10, 18]
    assert await site.example.database.load_bank_ms("ann") == 0


@pytest.mark.parametrize("how", ["deploy", "crash"])
async def test_click_during_a_restart_counts_once(site, how):
    click = site.click("call")
    if how == "deploy":
        await site.engine.close()
        site.room.receive("ann", click)
    else:
        site.room.receive("ann", click)
        await site.service.crash(site.engine)
    assert site.actions() == []

    site.ann.is_silent = True
    await site.start_engine()
    for _ in range(2):  # The gateway repeats it, and so does the app.
        site.room.receive("ann", click)
        await asyncio.sleep(1)
    assert site.actions() == [("ann", "call", "player")]


async def test_turn_falls_back_while_the_service_is_down(site):
    await site.service.stop()
    await asyncio.sleep(46.5)
    assert site.actions() == []
    await asyncio.sleep(30)
    assert site.actions() == [("ann", "fold", "fallback")]


async def test_only_one_of_two_engines_saves_a_step(site, example, monkeypatch):
    async def save_slowly(*arguments):
        monkeypatch.setattr(example.database, "save_turn", save_turn)
        await asyncio.sleep(5)
        return await save_turn(*arguments)

    save_turn = example.database.save_turn
    monkeypatch.setattr(example.database, "save_turn", save_slowly)
    site.room.receive("ann", site.click("call"))
    fold = site.click("fold")
    await asyncio.sleep(1)
    await site.start_engine()  # It loads the hand without the call.
    await asyncio.sleep(10)
    site.room.receive("ann", fold)
    await asyncio.sleep(1)
    assert site.actions() == [("ann", "call", "player")]
    assert [each["action"] for each in site.messages if each["type"] == "action"] == ["call"]
    assert site.messages[-1]["player_id"] == "bob"


async def test_repeated_save_charges_the_time_bank_once(example):
    database = example.database
    await database.create_schema()
    hand = await database.load_hand("t1")
    bank_ms = await database.load_bank_ms("p1")
    next_hand = hand.after("call")
    for _ in range(2):
        call = Outcome("player", "call")
        assert await database.save_turn(hand.step, betting_turn(), call, 700, next_hand)
    assert await database.load_bank_ms("p1") == bank_ms - 700
    assert await database.load_hand("t1") == next_hand
