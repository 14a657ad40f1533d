"""The `virtual_seatwarden` fixture."""

import asyncio
import subprocess
import sys
import time

import pytest

from seatwarden_client import Engine, Gateway
from tests.support.clients import betting_turn, guide_section


def now():
    return asyncio.get_running_loop().time()


async def test_silent_player_is_folded_at_the_published_time(virtual_seatwarden):
    url = virtual_seatwarden.amqp_url
    async with Engine(url) as engine, Gateway(url) as gateway:
        player = virtual_seatwarden.player(gateway, "p1")
        player.session.join("t1", 1)
        turn = engine.start_turn(betting_turn(turn_seconds=30))
        started = now()
        await asyncio.sleep(5)
        assert turn.seconds_left == pytest.approx(25, abs=0.01)
        player.is_silent = True
        await asyncio.sleep(42.9)
        assert turn.seconds_left == pytest.approx(0.1, abs=0.01)
        outcome = await turn
        assert now() - started == pytest.approx(48, abs=0.01)
        assert (outcome.action, outcome.decision.rule) == ("fold", "grace-expired")
        await asyncio.sleep(1)
        assert not turn.seconds_left


async def test_turn_falls_back_while_the_service_is_stopped(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        await virtual_seatwarden.stop()
        assert (await engine.start_turn(betting_turn())).decision is None
        await virtual_seatwarden.start()
        assert (await engine.start_turn(betting_turn(turn_id="u2"))).decision


async def test_crashed_gateway_says_no_goodbye(virtual_seatwarden):
    url = virtual_seatwarden.amqp_url
    async with Engine(url) as engine, Gateway(url) as gateway:
        virtual_seatwarden.player(gateway, "p1").session.join("t1", 1)
        engine.start_turn(betting_turn(connected=None))
        await asyncio.sleep(1)
        await virtual_seatwarden.crash(gateway)
        assert (await engine.query("t1")).seats[0].connected
        await asyncio.sleep(4)
        assert not (await engine.query("t1")).seats[0].connected


async def test_crashed_engine_cancels_no_turn_and_finishes_no_save(virtual_seatwarden):
    saved = []

    async def save(*_):
        await asyncio.sleep(1)
        saved.append(True)

    url = virtual_seatwarden.amqp_url
    async with Engine(url) as engine, Engine(url) as observer:
        engine.start_turn(betting_turn())
        engine.start_turn(betting_turn(table_id="t2"), on_outcome=save).act("call")
        await asyncio.sleep(0.5)
        await virtual_seatwarden.crash(engine)
        await asyncio.sleep(5)
        assert (await observer.query("t1")).seats[0].state == "acting"
    assert not saved


@pytest.mark.seatwarden(policy="timer-only")
async def test_marker_chooses_the_policy(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url) as engine:
        started = now()
        await engine.start_turn(betting_turn(connected=False))
        assert now() - started == pytest.approx(20, abs=0.01)


@pytest.mark.usefixtures("virtual_seatwarden")
async def test_work_in_a_thread_takes_no_time():
    started = now()
    await asyncio.to_thread(time.sleep, 0.3)
    assert now() == pytest.approx(started, abs=0.001)


@pytest.fixture
async def _earlier_fixture():
    """End after `virtual_seatwarden`. If the clock went back, its timers would be late."""
    started = now()
    yield
    assert now() >= started + 60


@pytest.mark.usefixtures("_earlier_fixture", "virtual_seatwarden")
async def test_clock_does_not_go_back_for_a_fixture_that_ends_later():
    await asyncio.sleep(60)


FAILING_TESTS = """
import asyncio, threading, pytest
from seatwarden_client import Engine, _virtual, sync

pytestmark = pytest.mark.asyncio

@pytest.mark.seatwarden(limit_seconds=20)
async def test_endless(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url):
        await asyncio.Event().wait()  # the endless wait

@pytest.fixture
def impatient(monkeypatch):
    monkeypatch.setattr(_virtual, "STUCK_SECONDS", 3)

async def test_thread(impatient, virtual_seatwarden):
    event = threading.Event()
    try:
        await asyncio.to_thread(event.wait)
    finally:
        event.set()

async def test_blocking_client(virtual_seatwarden):
    with sync.Engine(virtual_seatwarden.amqp_url):
        pass

async def test_stop_in_another_loop(virtual_seatwarden):
    await asyncio.to_thread(asyncio.run, virtual_seatwarden.stop())
"""
SHARED_LOOP_TESTS = """
import pytest, pytest_asyncio
from seatwarden_client import Engine

@pytest_asyncio.fixture(loop_scope="function")
async def room(virtual_seatwarden):
    async with Engine(virtual_seatwarden.amqp_url):
        yield

@pytest.mark.asyncio(loop_scope="module")
async def test_shared_by_its_marker(room):
    pass

@pytest.mark.asyncio(scope="module")
async def test_shared_by_an_old_marker(room):
    pass

@pytest.mark.asyncio
async def test_shared_by_the_configuration(room):
    pass

@pytest.mark.asyncio(loop_scope="function")
async def test_own_loop(room):
    pass
"""
OLD_PYTEST_ASYNCIO = """
import pytest_asyncio
fixture = pytest_asyncio.fixture
pytest_asyncio.fixture = lambda function=None, *, scope="function": fixture(function, scope=scope)

import pytest, sys
getini = pytest.Config.getini
def get_old_ini(config, name):
    caller = sys._getframe(1).f_globals["__name__"]
    if name == "asyncio_default_test_loop_scope" and caller.startswith("seatwarden_client"):
        raise ValueError(f"unknown configuration value: {name!r}")
    return getini(config, name)
pytest.Config.getini = get_old_ini
"""
"""Removes an argument and an option that pytest-asyncio 0.23 does not have."""


def run_pytest(folder, setup="", tests=FAILING_TESTS):
    (folder / "test_room.py").write_text(tests)
    script = f"{setup}\nimport pytest\npytest.main(['-p', 'seatwarden_client.testing'])"
    command = [sys.executable, "-c", script]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


@pytest.mark.parametrize(
    "setup", ["", pytest.param(OLD_PYTEST_ASYNCIO, marks=pytest.mark.extended)], ids=["new", "old"]
)
def test_example_of_the_guide(tmp_path, setup):
    _, example = guide_section("docs/testing.md", "Testing in virtual time")
    assert "1 passed" in run_pytest(tmp_path, setup, example)


@pytest.mark.extended
def test_tests_that_cannot_succeed_fail_with_the_reason(tmp_path):
    output = run_pytest(tmp_path)
    assert "4 failed in" in output
    assert "still waiting after 20 seconds of virtual time" in output
    assert "the endless wait" in output
    assert "virtual time stood still" in output
    assert output.count("Failed: a client or the service was used outside") >= 2


@pytest.mark.extended
def test_shared_loop_is_refused_even_if_only_a_fixture_uses_the_clients(tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\nasyncio_default_test_loop_scope = session")
    output = run_pytest(tmp_path, tests=SHARED_LOOP_TESTS)
    assert "1 passed" in output
    assert "3 errors in" in output
    assert "ERROR test_room.py::test_own_loop" not in output
    assert output.count("needs a test with its own event loop") >= 3


@pytest.mark.extended
def test_without_the_service_the_fixture_says_what_to_install(tmp_path):
    output = run_pytest(tmp_path, "import sys; sys.modules.update(actors=None, statecharts=None)")
    assert "4 errors in" in output
    assert "pip install 'path/to/seatwarden[testing]'" in output
