"""A wait for a table succeeds only if it is safe to pay the table out."""

import asyncio
from contextlib import suppress
from uuid import uuid4

import pytest

from seatwarden_client import (
    ClientClosedError,
    ClientError,
    Engine,
    TableClosed,
    TableStoppedError,
    UnsavedActionsError,
)
from tests.support.clients import EmptyError, betting_turn

STOPS = {
    "close": lambda engine, _="t1": engine.close(),
    "release": lambda engine, table_id="t1": engine.release_table(table_id),
    "TableClosed": lambda engine, table_id="t1": engine.publish(TableClosed(table_id=table_id)),
}
UNUSUAL_ERRORS = [
    asyncio.CancelledError(),
    EmptyError(),
    ExceptionGroup("one task was stopped", [ClientClosedError("stopped"), OSError()]),
]


@pytest.fixture
def url(virtual_seatwarden):
    return virtual_seatwarden.amqp_url


@pytest.fixture
async def engine(url):
    with suppress(UnsavedActionsError):
        async with Engine(url) as engine:
            yield engine


@pytest.fixture
def _failing_saves(monkeypatch):
    """Keep the fixture from failing a test whose save is meant to fail."""
    monkeypatch.setattr("seatwarden_client._backend.report_failure", lambda _: None)


class Game:
    """A game in which each save takes 5 seconds, with a loop or with `on_outcome`."""

    def __init__(self, engine, style="loop", error=None):
        self.engine = engine
        self.error = error
        self.saved = []
        self.play = self.play_loop if style == "loop" else self.start_with_callback

    def start_turn(self, table_id, **options):
        event = betting_turn(table_id=table_id, turn_id=uuid4().hex, turn_seconds=600)
        return self.engine.start_turn(event, **options)

    async def save(self, outcome):
        await asyncio.sleep(5)
        if self.error is not None:
            raise self.error
        self.saved.append(outcome.action)

    async def play_loop(self, table_id, stopping):
        while not stopping.is_set():
            await self.save(await self.start_turn(table_id))

    def start_with_callback(self, table_id, _=None):
        self.start_turn(table_id, on_outcome=self.apply)

    async def apply(self, turn, outcome):
        await self.save(outcome)
        self.start_with_callback(turn.event.table_id)

    async def run_and_call(self, table_id="t1"):
        run = self.engine.run_table(table_id, self.play)
        await asyncio.sleep(1)
        assert self.engine.open_turns(table_id)[0].act("call")
        return run


each_style = pytest.mark.parametrize("style", ["loop", "on_outcome"])


@each_style
@pytest.mark.parametrize("seconds", [1, 10], ids=["saving", "in a turn"])
@pytest.mark.parametrize("reason", ["close", "release", "takeover"])
async def test_wait_fails_if_the_game_was_stopped(engine, url, style, seconds, reason):
    game = Game(engine, style)
    run = await game.run_and_call()
    waiting = asyncio.create_task(run.wait())
    await asyncio.sleep(seconds)
    if reason == "takeover":
        async with Engine(url) as successor:
            await successor.open_table("t1")
    else:
        await STOPS[reason](engine)
    with pytest.raises(TableStoppedError) as caught:
        await waiting
    assert (caught.value.reason, game.saved) == (reason, ["call"])


async def test_wait_fails_after_a_takeover_between_two_hands(engine, url):
    run = engine.run_table("t1", lambda *_: None)
    await asyncio.sleep(1)
    async with Engine(url) as successor:
        await successor.open_table("t1")
    await asyncio.sleep(2)
    with pytest.raises(TableStoppedError) as caught:
        await run.wait()
    assert caught.value.reason == "takeover"


@each_style
async def test_wait_succeeds_for_a_game_that_had_ended_before_the_close(engine, style):
    game = Game(engine, style)
    closed = await game.run_and_call()
    finished = engine.run_table("t2", lambda *_: None)
    await asyncio.sleep(1)
    STOPS["TableClosed"](engine)
    await engine.close()
    await closed.wait()
    await finished.wait()
    assert game.saved == ["call"]


@each_style
@pytest.mark.usefixtures("_failing_saves")
@pytest.mark.parametrize("seconds", [1, 10], ids=["during", "before"])
@pytest.mark.parametrize("name", STOPS)
async def test_stop_fails_after_a_failed_save(engine, style, seconds, name):
    await Game(engine, style, OSError()).run_and_call()
    await asyncio.sleep(seconds)
    for stop in (STOPS[name], STOPS[name], STOPS["close"]):
        with pytest.raises(UnsavedActionsError, match=r"table t1 \(action call") as caught:
            await stop(engine)
        assert [outcome.action for _, outcome in caught.value.outcomes] == ["call"]


@each_style
@pytest.mark.usefixtures("_failing_saves")
@pytest.mark.parametrize("error", UNUSUAL_ERRORS, ids=repr)
async def test_save_that_fails_in_an_unusual_way_during_a_stop_is_not_paid(engine, style, error):
    run = await Game(engine, style, error).run_and_call()
    with pytest.raises(UnsavedActionsError):
        await STOPS["TableClosed"](engine)
    with pytest.raises((ClientError, EmptyError, ExceptionGroup)):
        await run.wait()


@each_style
@pytest.mark.usefixtures("_failing_saves")
@pytest.mark.parametrize("name", STOPS)
async def test_failure_ends_when_the_table_is_opened_again(engine, style, name):
    run = await Game(engine, style, OSError()).run_and_call()
    with pytest.raises(OSError, match=r"^$"):
        await run.wait()
    await STOPS["TableClosed"](engine, "t2")
    await engine.run_table("t1", lambda *_: None).wait()
    await STOPS[name](engine)
    await engine.close()


@pytest.mark.usefixtures("_failing_saves")
async def test_only_stopped_tables_failures_are_forgotten(engine, monkeypatch):
    monkeypatch.setattr("seatwarden_client._tables.MAX_STOPPED_UNSAVED", 2)
    game = Game(engine, error=OSError())
    for number in range(6):
        await game.run_and_call(f"t{number}")
    await asyncio.sleep(10)
    for number in (3, 2, 1, 0):
        with pytest.raises(UnsavedActionsError):
            await engine.release_table(f"t{number}")
    with pytest.raises(UnsavedActionsError) as caught:
        await engine.close()
    assert {event.table_id for event, _ in caught.value.outcomes} == {"t0", "t1", "t4", "t5"}


@pytest.mark.parametrize("name", ["release", "TableClosed"])
async def test_loops_that_stop_each_other_get_no_false_success(engine, name, caplog):
    async def play(table_id, _):
        await barrier.wait()
        await STOPS[name](engine, "t2" if table_id == "t1" else "t1")
        succeeded.append(table_id)

    barrier = asyncio.Barrier(2)
    succeeded = []
    for table_id in ("t1", "t2"):
        engine.run_table(table_id, play)
    await asyncio.sleep(60)
    assert caplog.text.count("has not stopped after 10 seconds") == 2
    with pytest.raises(UnsavedActionsError):
        await engine.close()
    assert succeeded == []


RETRIED_CALLS = {
    "run_table": lambda engine: engine.run_table("t1", lambda *_: None).wait(),
    "start_turn": lambda engine: engine.start_turn(betting_turn()),
    "open_table": lambda engine: engine.open_table("t1"),
    "refresh_pauses": lambda engine: engine.refresh_pauses(),
    "release_table": lambda engine: engine.release_table("t1"),
    "query": lambda engine: engine.query("t1"),
    "flush": lambda engine: engine.flush(),
}


@pytest.mark.parametrize("name", RETRIED_CALLS)
async def test_program_that_repeats_a_call_after_each_error_lets_the_engine_close(url, name):
    engine = await Engine(url, find_paused=lambda _: []).start()
    game = Game(engine)
    await game.run_and_call("t2")
    closing = asyncio.create_task(engine.close())
    await asyncio.sleep(0)
    loop = asyncio.get_running_loop()
    end = loop.time() + 8
    failures = 0
    while loop.time() < end:
        try:
            await RETRIED_CALLS[name](engine)
        except ClientError:
            failures += 1
            assert failures < 2000
        else:
            await asyncio.sleep(0.1)
    assert failures
    assert closing.done()
    assert game.saved == ["call"]


async def test_program_that_repeats_closing_a_taken_table_lets_other_tables_save(engine, url):
    await engine.open_table("t1")
    game = Game(engine)
    await game.run_and_call("t2")
    async with Engine(url) as successor:
        await successor.open_table("t1")
    with pytest.raises(TableStoppedError):
        await engine.run_until(asyncio.Event().wait())
    failures = 0
    while not game.saved:
        with pytest.raises(TableStoppedError):
            await STOPS["TableClosed"](engine)
        failures += 1
        assert failures < 2000


async def test_run_until_fails_only_for_a_table_that_was_taken(engine, url):
    for table_id in ("t1", "t2"):
        await engine.open_table(table_id)
    await engine.release_table("t1")
    async with Engine(url) as successor:
        await successor.open_table("t1")
        await engine.run_until(asyncio.sleep(10))
        serving = asyncio.create_task(engine.run_until(asyncio.Event().wait()))
        await successor.open_table("t2")
    with pytest.raises(TableStoppedError, match="t2") as caught:
        await serving
    assert caught.value.reason == "takeover"


async def test_run_until_fails_until_every_taken_table_is_opened_again(engine, url):
    async with Engine(url) as successor:
        for table_id in ("t1", "t2"):
            await engine.open_table(table_id)
            await successor.open_table(table_id)
    await engine.open_table("t1")
    with pytest.raises(TableStoppedError, match="t2"):
        await engine.run_until(asyncio.sleep(10))
    engine.run_table("t2", Game(engine).play)
    await engine.run_until(asyncio.sleep(10))


async def test_waiting_run_until_fails_even_if_the_table_is_taken_back_at_once(engine, url):
    async def take_back(_, stopping):
        await stopping.wait()
        engine.run_table("t1", Game(engine).play)

    engine.run_table("t1", take_back)
    serving = asyncio.create_task(engine.run_until(asyncio.sleep(60)))
    async with Engine(url) as successor:
        await successor.open_table("t1")
    with pytest.raises(TableStoppedError):
        await serving


@pytest.mark.usefixtures("_failing_saves")
async def test_repeated_opening_does_not_take_a_table_from_a_later_engine(engine, url):
    def find_paused(_):
        if is_down:
            raise OSError
        return []

    is_down = True
    async with Engine(url, find_paused=find_paused) as old:
        stale = old.run_table("t1", Game(old).play)
        await asyncio.sleep(5)
        await engine.open_table("t1")
        is_down = False
        await engine.run_until(asyncio.sleep(60))
        with pytest.raises(TableStoppedError):
            await stale.wait()
