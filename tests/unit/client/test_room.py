"""The tutorial's engine and database in virtual time, as a room's own tests would run them."""

import asyncio
import json
import sqlite3
from contextlib import AsyncExitStack, closing
from functools import partial

import pytest

from seatwarden_client import Engine, Gateway, Outcome, UnsavedActionsError
from tests.support.clients import PYTHON_EXAMPLES, betting_turn, import_example


@pytest.fixture
def example(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(PYTHON_EXAMPLES / "room")
    return import_example("room.engine")


def select(query):
    with closing(sqlite3.connect("room.db")) as database:
        return database.execute(query).fetchall()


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
        return select("SELECT player_id, action, ended_by FROM actions ORDER BY rowid")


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
    for _ in range(2):  # The app repeats it on each new socket.
        site.room.receive("ann", click)
        await asyncio.sleep(1)
    assert site.actions() == [("ann", "call", "player")]


async def test_turn_falls_back_while_the_service_is_down(site):
    await site.service.stop()
    await asyncio.sleep(46.5)
    assert site.actions() == []
    await asyncio.sleep(30)
    assert site.actions() == [("ann", "fold", "fallback")]


def delay_next_save(example, monkeypatch, seconds):
    async def save_slowly(*arguments):
        monkeypatch.setattr(example.database, "save_turn", save_turn)
        await asyncio.sleep(seconds)
        return await save_turn(*arguments)

    save_turn = example.database.save_turn
    monkeypatch.setattr(example.database, "save_turn", save_slowly)


async def test_newer_engine_overrules_the_slow_save_of_a_timeout(site, example, monkeypatch):
    delay_next_save(example, monkeypatch, 10)
    call = site.click("call")
    await asyncio.sleep(35)  # The old engine is saving Ann's timeout.
    await site.start_engine()
    await asyncio.sleep(12)
    site.room.receive("ann", call)
    await asyncio.sleep(1)
    assert site.actions() == [("ann", "call", "player")]
    assert [each["action"] for each in site.messages if each["type"] == "action"] == ["call"]
    assert site.messages[-1]["player_id"] == "bob"


async def test_engine_exits_if_an_older_one_takes_its_row_late(site, example):
    await example.database.take_table("ring", "older")
    click = site.click("call")
    site.room.receive("ann", click)
    await asyncio.sleep(1)
    assert site.room.exiting.is_set()
    assert site.room.lost_table == "ring"
    await site.engine.close()

    await site.start_engine()
    site.room.receive("ann", click)
    await asyncio.sleep(1)
    assert site.actions() == [("ann", "call", "player")]


async def test_older_engine_that_misses_the_takeover_saves_nothing(site, monkeypatch):
    older = site.room
    monkeypatch.setattr(site.engine._tables, "observe_takeover", lambda *_: None)  # noqa: SLF001
    await site.start_engine()
    await asyncio.sleep(1)
    for _ in range(20):
        player_id = site.messages[-1]["player_id"]
        site.room.receive(player_id, site.click("fold"))
        await asyncio.sleep(15)
        site.room.receive("ann", "hello")
    assert [by for _, _, by in site.actions()] == ["player"] * 20
    assert older.exiting.is_set()
    assert not site.room.exiting.is_set()


@pytest.mark.parametrize("seconds", [1, 3, 8], ids=["waiting", "loading", "saving again"])
async def test_stop_after_a_failed_save_reports_the_action(site, example, monkeypatch, seconds):
    async def load_slowly(table_id):
        await asyncio.sleep(5)
        return await load_hand(table_id)

    async def fail_slowly(*_):
        await asyncio.sleep(2 if failures else 0)
        failures.append(OSError("the disk is full"))
        raise failures[-1]

    failures = []
    load_hand = example.database.load_hand
    monkeypatch.setattr(example.database, "load_hand", load_slowly)
    monkeypatch.setattr(example.database, "save_turn", fail_slowly)
    site.room.receive("ann", site.click("call"))
    await asyncio.sleep(seconds)
    with pytest.raises(UnsavedActionsError) as caught:
        await site.engine.close()
    assert {outcome.action for _, outcome in caught.value.outcomes} == {"call"}
    await site.service.crash(site.engine)  # Otherwise the fixture's `close` would raise it again.


async def test_failing_loop_keeps_the_click_of_a_player_who_has_gone(site, example, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(example.Hand, "after", None)
        site.room.receive("ann", site.click("raise 300"))
        site.ann.is_silent = True
        await asyncio.sleep(120)
    assert site.actions() == []
    await asyncio.sleep(3)
    assert site.actions() == [("ann", "raise", "player")]
    assert site.room.hands["ring"].contributions == [300, 100]


async def test_failing_loop_takes_no_table_back(site, monkeypatch):
    old = site.engine
    monkeypatch.setattr(site.room, "play_turn", None)
    site.room.receive("ann", site.click("fold"))
    await asyncio.sleep(5)
    await site.start_engine()
    await asyncio.sleep(10)
    assert old.open_turns("ring") == []
    site.room.receive("bob", site.click("call"))
    await asyncio.sleep(1)
    assert site.actions() == [("ann", "fold", "player"), ("bob", "call", "player")]
    await site.service.crash(old)  # Its `close` would report the failure.


@pytest.mark.parametrize(
    "click",
    [
        "call 300",
        "fold 0",
        "raise",
        "raise 199",
        "raise 1001",
        "raise -300",
        "raise 3e2",
        "raise ²",
    ],
)
async def test_click_with_a_bad_size_does_not_count(site, click):
    site.room.receive("ann", site.click(click))
    site.room.receive("ann", site.click("raise 1000"))
    await asyncio.sleep(1)
    assert site.room.hands["ring"].contributions == [1000, 100]


async def test_tournament_is_paid_once_although_its_players_have_gone(
    example, virtual_seatwarden, monkeypatch
):
    def play_as(player_id, text):
        """Make Carol raise, and Dave fold."""
        turn = json.loads(text)
        if turn["type"] == "turn" and turn["player_id"] == player_id:
            action = "raise 300" if player_id == "carol" else "fold"
            room.receive(player_id, f"click cup {turn['step']} {action}")

    def start_room(engine):
        room = example.Room(engine)
        for player_id in ("carol", "dave"):
            room.links[player_id].add(partial(play_as, player_id))
        engine.run_table("cup", room.play)
        return room

    await example.database.create_schema()
    with monkeypatch.context() as patch:
        patch.setattr(example.database, "pay_prize", None)
        engine = Engine(virtual_seatwarden.amqp_url)
        await engine.start()
        room = start_room(engine)
        await asyncio.sleep(60)
        await virtual_seatwarden.crash(engine)
    assert select("SELECT * FROM prizes") == []

    for _ in range(2):
        async with Engine(virtual_seatwarden.amqp_url) as engine:
            await engine.run_table("cup", example.Room(engine).play).wait()
        assert select("SELECT player_id, amount FROM prizes") == [("carol", 5000)]
    assert (await example.database.load_hand("cup")).lead == 5 * 100 + 5 * 50

    with closing(sqlite3.connect("room.db")) as database, database:
        database.execute("DELETE FROM hands")  # The next tournament uses the same table.
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        room = start_room(engine)
        await asyncio.sleep(60)
    assert select("SELECT player_id, amount FROM prizes") == [("carol", 5000)] * 2


async def test_each_prize_of_a_game_is_paid_once(example):
    await example.database.create_schema()
    prizes = [("ann", "first place"), ("ann", "bounty"), ("bob", "second"), ("eve", "second")]
    for player_id, prize in prizes * 2:
        await example.database.pay_prize("cup", "h11", player_id, prize, 100)
    assert select("SELECT player_id, prize FROM prizes ORDER BY rowid") == prizes


async def test_repeated_save_charges_the_time_bank_once(example):
    database = example.database
    await database.create_schema()
    await database.take_table("t1", "engine")
    hand = await database.load_hand("t1")
    bank_ms = await database.load_bank_ms("p1")
    next_hand = hand.after("call", None)
    for _ in range(2):
        call = Outcome("player", "call")
        assert await database.save_turn("engine", hand.step, betting_turn(), call, 700, next_hand)
    assert await database.load_bank_ms("p1") == bank_ms - 700
    assert await database.load_hand("t1") == next_hand
