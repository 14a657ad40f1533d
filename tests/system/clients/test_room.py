"""The tutorial's room wrongs no player in a deploy, a crash or a broken link."""

import asyncio
import json
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import suppress
from itertools import batched
from pathlib import Path
from random import Random

import pytest
from websockets.asyncio.client import connect
from websockets.asyncio.server import ServerConnection, broadcast, serve
from websockets.exceptions import ConnectionClosed

from actors.broker.node import wait_until
from seatwarden_client import Engine
from seatwarden_client.testing import Seatwarden
from tests.support.cli import invoke
from tests.support.clients import run, until
from tests.system.clients.drivers import NPM_OPTIONS, copy_package, slow
from tests.system.clients.room import ROOM, Room, open_room

pytestmark = pytest.mark.seatwarden(time_scale=1)
each_gateway = pytest.mark.parametrize("language", ["python", *slow("node")])
each_gateway_in_ci = pytest.mark.parametrize("language", ["python", "node"])


@pytest.fixture(scope="module")
def node_gateway(tmp_path_factory: pytest.TempPathFactory) -> Path:
    package = copy_package(tmp_path_factory.mktemp("node"))
    run("npm", "ci", *NPM_OPTIONS, cwd=package)
    return package / "examples" / "gateway.mjs"


@pytest.fixture
def language() -> str:
    return "python"


@pytest.fixture
def gateway_script(request: pytest.FixtureRequest, language: str) -> Path:
    return request.getfixturevalue("node_gateway") if language == "node" else ROOM / "gateway.py"


@pytest.fixture
async def room(gateway_script: Path, seatwarden: Seatwarden, tmp_path: Path) -> AsyncIterator[Room]:
    async with open_room(seatwarden.amqp_url, tmp_path) as room:
        room.gateway_script = gateway_script
        yield room


async def test_deploy_during_a_slow_save_loses_nothing(room: Room) -> None:
    await room.start()
    ann = await room.open_app("ann")
    bob = await room.open_app("bob")
    first = await ann.read("turn")

    room.database.execute("BEGIN IMMEDIATE")
    await ann.act(first, "call")
    await room.wait_for_failed_write()
    room.engine.terminate()
    await asyncio.sleep(2)
    assert room.engine.returncode is None
    assert [message for message in bob.messages if message["type"] == "action"] == []
    room.database.execute("ROLLBACK")
    assert await asyncio.wait_for(room.engine.wait(), 60) == 0
    assert (await bob.read("action"))["action"] == "call"

    await room.start_engine()
    second = await bob.next_turn(first)
    await bob.act(second, "check")
    await bob.read("action")
    assert room.actions() == [("ann", "call", "player"), ("bob", "check", "player")]
    assert room.count_hands() == 1


async def test_failed_write_is_repeated_and_only_a_legal_action_counts(room: Room) -> None:
    await room.start()
    ann = await room.connect("ann")
    bob = await room.connect("bob")
    turn = await ann.read("turn")
    room.database.execute(
        "CREATE TRIGGER fail BEFORE UPDATE ON hands BEGIN SELECT RAISE(FAIL, 'disk full'); END"
    )
    await bob.act(turn, "fold")
    await ann.act(turn | {"step": "earlier"}, "fold")
    for action in (
        "check",
        "call 300",
        "raise",
        "raise 1e3",
        "raise ²",
        "raise 199",
        "call",
        "fold",
    ):
        await ann.act(turn, action)

    await room.wait_for_failed_write()
    assert room.actions() == []
    room.database.execute("DROP TRIGGER fail")
    await ann.next_turn(turn)
    assert room.actions() == [("ann", "call", "player")]


@pytest.mark.parametrize("number", [*slow(signal.SIGTERM), signal.SIGKILL], ids=["deploy", "crash"])
@each_gateway
async def test_click_that_is_typed_while_the_engine_is_down_counts(room: Room, number: int) -> None:
    await room.start()
    await room.open_app("bob")
    app = await room.run("player.py", room.port, "ann")
    assert app.stdin
    assert app.stdout
    await asyncio.wait_for(app.stdout.readuntil(b"ann may call or raise or fold"), 120)
    room.engine.send_signal(number)
    await room.engine.wait()
    app.stdin.write(b"call\n")
    await asyncio.sleep(4)
    await room.start_engine()
    output = await asyncio.wait_for(app.stdout.readuntil(b"ann: call, by player"), 120)
    assert output.count(b"Connected") == 1
    assert room.actions() == [("ann", "call", "player")]


@each_gateway
async def test_failures_lose_and_double_no_click_of_bots(room: Room) -> None:  # noqa: C901, PLR0915
    async def click_once_at_each_step(player_id: str) -> None:
        player = await room.open_app(player_id)
        while True:
            turn = await player.read("turn")
            if turn["player_id"] == player_id and turn["step"] not in clicks:
                action = random.choice(turn["actions"])
                size = random.randint(200, 1000) if action == "raise" else None
                clicks[turn["step"]] = (action, size)
                await asyncio.sleep(0.05 if turn["table_id"] == "ring" else 1.5)
                await player.act(turn, f"raise {size}" if size else action)

    async def wait_for_both_tables() -> None:
        # A lost click would stop its table for the turn's 600 seconds.
        def count(table_id: str) -> int:
            query = "SELECT count(*) FROM actions WHERE table_id = ?"
            return room.database.execute(query, [table_id]).fetchone()[0]

        ring = count("ring")
        cup = count("cup")
        await until(lambda: count("ring") >= ring + 3)
        await until(lambda: count("cup") > cup or room.prizes())

    async def deploy() -> None:
        room.engine.terminate()
        assert await room.engine.wait() == 0
        await room.start_engine()

    async def kill_with_a_locked_database() -> None:
        room.database.execute("BEGIN IMMEDIATE")
        await asyncio.sleep(0.5)
        room.engine.kill()
        await room.engine.wait()
        room.database.execute("ROLLBACK")
        await room.start_engine()

    async def break_the_links() -> None:
        links.blackhole()
        await links.restore()  # The open links keep hanging, and lose the clicks in them.

    async def overlap() -> None:
        old = room.engine
        await room.start_engine()
        assert await asyncio.wait_for(old.wait(), 60) == 1

    random = Random(1)
    clicks: dict[str, tuple[str, int | None]] = {}
    room.engine_script = Path(__file__).with_name("failing_engine.py")
    links = await room.add_link_proxy()
    await room.start()
    async with asyncio.TaskGroup() as tasks:
        names = ("ann", "bob", "carol", "dave")
        bots = [tasks.create_task(click_once_at_each_step(name)) for name in names]
        await wait_for_both_tables()
        for fail in (
            deploy, kill_with_a_locked_database, break_the_links, room.fail_saves, overlap, overlap
        ):  # fmt: skip
            await fail()
            await wait_for_both_tables()
        while not room.prizes():
            await wait_for_both_tables()
        await deploy()
        await wait_for_both_tables()
        for bot in bots:
            bot.cancel()
    saved = room.database.execute("SELECT step, action, size, ended_by FROM actions").fetchall()
    assert saved == [(step, *clicks[step], "player") for step, *_ in saved]
    assert len(clicks) - len(saved) <= 1  # The last click at the cash table may be on its way.
    assert room.prizes() in ([("carol", 5000)], [("dave", 5000)])


@pytest.mark.parametrize("how", ["hangs", *slow("is refused")])
@each_gateway_in_ci
async def test_turn_waits_while_the_link_is_broken(room: Room, how: str) -> None:
    room.turn_seconds = 6
    reasons = await room.record_reasons("carol")
    links = await room.add_link_proxy()
    await room.start()
    room.set_bank_ms("carol", 1000)
    carol = await room.open_app("carol")
    await room.open_app("dave")
    turn = await carol.read("turn")
    if how == "hangs":
        links.blackhole()
    else:
        await links.refuse()
    await carol.act(turn, "call")
    # The second case outlasts the 15 seconds that the loss of a single session would give.
    await asyncio.sleep(6 + 1 + 3 + (1 if how == "hangs" else 25))
    assert room.actions() == []
    assert reasons == ["server-restart"]

    await links.restore()
    await carol.read("action")
    assert room.actions() == [("carol", "call", "player")]
    assert room.bank_ms("carol") == 1000


async def test_records_show_the_turn_that_a_failing_loop_repeats(
    room: Room, seatwarden: Seatwarden
) -> None:
    def is_recorded() -> bool:
        result = invoke("explain", "--archive", seatwarden.archive_url, "--player", "ann")
        return "played again" in result.stdout.lower()

    room.engine_script = Path(__file__).with_name("failing_engine.py")
    await room.start()
    ann = await room.connect("ann")
    await room.connect("bob")
    turn = await ann.read("turn")
    await asyncio.gather(room.fail_saves(), ann.act(turn, "raise 300"))
    await ann.read("action")
    assert room.actions() == [("ann", "raise", "player")]
    await asyncio.to_thread(wait_until, is_recorded, "the archive to show the repeated turn")


@each_gateway_in_ci
async def test_only_the_apps_message_gives_the_reason_closed(room: Room) -> None:
    reasons = await room.record_reasons("ann")
    await room.start()

    for count, code in enumerate((1000, 1001, 1012), start=1):
        ann = await room.connect("ann")
        await ann.read("arrival")
        await ann.socket.close(code, "server-restart")
        await until(lambda count=count: len(reasons) == count)
    assert reasons == [None] * 3

    app = await room.run("player.py", room.port, "ann")
    app.send_signal(signal.SIGINT)
    assert await app.wait() == 0
    await until(lambda: len(reasons) == 4)
    assert reasons[-1] == "closed"


@each_gateway
async def test_player_who_has_quit_can_neither_watch_nor_act(room: Room) -> None:
    """They would get the time of a disconnected player."""
    await room.start()
    ann = await room.connect("ann")
    bob = await room.connect("bob")
    turn = await ann.read("turn")
    broadcast([ann.socket], "quit")
    broadcast([ann.socket], f"ring {turn['step']} fold")
    await asyncio.wait_for(ann.reading, 60)

    ann = await room.connect("ann")
    await ann.act(turn, "call")
    assert (await bob.read("action"))["action"] == "call"


@each_gateway
async def test_player_cannot_break_their_own_link(room: Room) -> None:
    """A link that breaks gives its player free time."""

    async def flood(message: str | bytes) -> None:
        cheat = await room.connect("ann")
        await cheat.read("arrival")
        with suppress(ConnectionClosed):
            for _ in range(120_000 // (len(message) + 60)):  # Within the flood limit.
                await cheat.socket.send(message)
        await cheat.socket.close()

    reasons = await room.record_reasons("ann")
    await room.start()
    ann = await room.connect("ann")
    await room.connect("bob")
    turn = await ann.read("turn")

    step = f"ring {turn['step']}"
    garbage = [
        "", "ring 1 a", "hello", f"{step} raise {'9' * 4000}", f"{step} call \0", f"{step} \0",
        f"{step} raise 300 300", f"ring {'x' * 4000} call", b"\xff" * 4096, "x" * 5000,
    ]  # fmt: skip
    await ann.socket.close()
    for messages in batched(garbage, 4, strict=False):  # A fifth socket would cut a flood short.
        await asyncio.gather(*map(flood, messages))
    await asyncio.sleep(3)  # A link's ping would have timed out by now.
    ann = await room.connect("ann")
    await ann.act(turn, "raise 300")
    assert (await ann.read("action"))["size"] == 300
    assert reasons
    assert "server-restart" not in reasons


@pytest.mark.slow
@each_gateway
async def test_player_cannot_break_their_link_with_many_sockets(room: Room) -> None:
    reasons = await room.record_reasons("ann")
    await room.start()
    bob = await room.connect("bob")
    await room.connect("ann")
    turn = await bob.read("turn")

    # Each new link makes the engine send messages to every link of the table.
    await asyncio.gather(*(room.connect("ann") for _ in range(300)))
    await asyncio.sleep(3)  # A link's ping would have timed out by now.
    ann = await room.connect("ann")
    await ann.act(turn, "call")
    await bob.read("action")
    assert "kicked" in reasons
    assert "server-restart" not in reasons


@each_gateway
async def test_flood_drops_only_its_socket(room: Room) -> None:
    reasons = await room.record_reasons("ann")
    await room.start()
    ann = await room.connect("ann")
    await room.connect("bob")
    turn = await ann.read("turn")

    for count, kind in enumerate(("send", "ping", "pong"), start=1):
        cheat = await room.connect("ann")
        await cheat.read("turn")
        with pytest.raises(ConnectionClosed):  # noqa: PT012 - any call may be the last
            for number in range(100_000):
                await getattr(cheat.socket, kind)(f"{number:100}")
                await asyncio.sleep(0)
        await until(lambda count=count: len(reasons) >= count)

    await ann.act(turn, "call")
    await ann.read("action")
    assert "server-restart" not in reasons


@each_gateway
async def test_fifth_tab_closes_one_other_for_good(room: Room) -> None:
    await room.start()
    await room.connect("bob")
    tabs = [await room.connect("ann") for _ in range(5)]
    turn = await tabs[-1].read("turn")
    await until(lambda: any(tab.reading.done() for tab in tabs))
    await tabs[-1].act(turn, "call")
    await tabs[-1].read("action")
    assert [tab.socket.close_code for tab in tabs if tab.reading.done()] == [4000]
    assert room.actions() == [("ann", "call", "player")]


@pytest.mark.slow
@each_gateway
async def test_dead_sockets_are_replaced_before_an_older_live_one(room: Room) -> None:
    await room.start()
    await room.connect("bob")
    desktop = await room.connect("ann")
    turn = await desktop.read("turn")
    for _ in range(4):
        phone = await room.connect("ann")
        await phone.read("arrival")
        phone.socket.transport.pause_reading()
        await desktop.wait_for_pings(2)

    phone = await room.connect("ann")
    await phone.act(turn, "call")
    await phone.read("action")
    await desktop.read("action")
    assert room.actions() == [("ann", "call", "player")]


@pytest.mark.slow
async def test_engine_whose_table_is_taken_exits_despite_a_stalled_request(room: Room) -> None:
    await room.start_engine()
    _, writer = await asyncio.open_connection("127.0.0.1", room.engine_port)
    writer.write(b"GET /ann HTTP/1.1\r\n")
    async with asyncio.timeout(60), Engine(room.url) as engine:
        while room.engine.returncode is None:  # The room's engine may still be opening the table.
            await engine.open_table("ring")
            await asyncio.sleep(1)
    writer.close()
    assert room.engine.returncode == 1


async def test_hand_continues_when_the_players_return_after_a_crash(room: Room) -> None:
    await room.start()
    carol = await room.connect("carol")
    await room.connect("dave")
    first = await carol.read("turn")
    await carol.act(first, "call")
    interrupted = await carol.next_turn(first)
    for process in (room.engine, room.gateway):
        process.kill()
        await process.wait()

    await room.start()
    carol = await room.connect("carol")
    await carol.read("arrival")
    await asyncio.sleep(2)
    assert carol.messages == [], "the table must wait for Dave"
    dave = await room.connect("dave")
    repeated = await dave.read("turn")
    assert repeated["player_id"] == "dave"

    assert repeated["step"] == interrupted["step"]
    await dave.act(first, "fold")
    await dave.act(repeated, "check")
    await dave.read("action")
    assert room.actions() == [("carol", "call", "player"), ("dave", "check", "player")]
    assert room.count_hands() == 1


@pytest.mark.slow
@each_gateway
async def test_player_with_a_dead_socket_returns_in_the_grace_period(room: Room) -> None:
    room.turn_seconds = 6
    await room.start()
    room.set_bank_ms("ann", 1000)
    ann = await room.connect("ann")
    bob = await room.connect("bob")
    turn = await bob.read("turn")
    ann.socket.transport.pause_reading()
    await asyncio.sleep(6 + 1 + 3 + 1)  # A connected player would have been folded by now.

    ann = await room.connect("ann")
    assert (await ann.read("turn"))["step"] == turn["step"]
    await ann.act(turn, "call")
    await bob.read("action")
    assert room.actions() == [("ann", "call", "player")]


@pytest.mark.parametrize("number", [*slow(signal.SIGTERM), signal.SIGKILL], ids=["deploy", "crash"])
@each_gateway
async def test_tournament_turn_outlasts_a_gateways_restart(room: Room, number: int) -> None:
    room.turn_seconds = 6
    await room.start()
    room.set_bank_ms("carol", 1000)
    carol = await room.connect("carol")
    dave = await room.connect("dave")
    turn = await carol.read("turn")
    normal_time = asyncio.create_task(asyncio.sleep(6 + 1 + 3 + 1))
    await room.wait_for_session("cup")
    dave.socket.transport.pause_reading()  # A dead socket must not hold up the restart.
    room.gateway.send_signal(number)
    await room.gateway.wait()
    await room.start_gateway()
    await normal_time

    carol = await room.connect("carol")
    assert (await carol.read("turn"))["step"] == turn["step"]
    await carol.act(turn, "call")
    await carol.read("action")
    assert room.actions() == [("carol", "call", "player")]
    assert room.bank_ms("carol") == 1000


async def test_time_bank_is_charged(room: Room) -> None:
    room.turn_seconds = 1
    await room.start()
    players = {}
    for player_id in ("ann", "bob"):
        room.set_bank_ms(player_id, 600_000)
    for player_id in ("ann", "bob"):
        players[player_id] = await room.connect(player_id)
    # A busy machine can make a turn free, so play until one has been charged.
    while room.bank_ms("ann") == room.bank_ms("bob") == 600_000:
        assert len(room.actions()) < 10
        turn = await players["ann"].read("turn")
        await asyncio.sleep(3)
        await players[turn["player_id"]].act(turn, "fold")
        await players["ann"].read("action")


@each_gateway_in_ci
async def test_last_click_before_a_quit_reaches_a_busy_engine(room: Room) -> None:
    links = asyncio.Queue[ServerConnection]()

    async def accept(link: ServerConnection) -> None:
        links.put_nowait(link)
        broadcast([link], json.dumps({"type": "arrival"}))
        await link.wait_closed()

    await room.start_gateway()
    async with asyncio.timeout(120), serve(accept, "127.0.0.1", room.engine_port):
        ann = await room.connect("ann")
        await ann.read("arrival")
        link = await links.get()
        link.transport.pause_reading()
        await ann.socket.send("ring h1.0 call")
        await ann.socket.send("quit")
        for _ in range(3):  # If the link has been dropped, a write fails and discards the click.
            await asyncio.sleep(0.1)
            broadcast([link], json.dumps({"type": "turn"}))
        link.transport.resume_reading()
        assert await link.recv() == "click ring h1.0 call"
        await link.wait_closed()


@each_gateway
async def test_gateway_drops_only_the_player_who_stops_reading(room: Room) -> None:
    links = asyncio.Queue[ServerConnection]()

    async def accept(link: ServerConnection) -> None:
        links.put_nowait(link)
        await link.wait_closed()

    await room.start_gateway()
    async with asyncio.timeout(120), serve(accept, "127.0.0.1", room.engine_port):
        ann = await room.connect("ann")
        anns_link = await links.get()
        bob = await room.connect("bob")
        bobs_link = await links.get()
        bob.socket.transport.pause_reading()
        with pytest.raises(ConnectionClosed):  # noqa: PT012 - any call may be the last
            for _ in range(3000):
                await bobs_link.send(json.dumps({"padding": "x" * 100_000}))
                await asyncio.sleep(0.01)
        bob.socket.transport.resume_reading()
        await bob.reading
        await ann.socket.send("ring h1.0 call")
        while await anns_link.recv() != "click ring h1.0 call":
            pass
        async with connect(f"ws://127.0.0.1:{room.port}/ann", proxy=None) as compressing:
            assert compressing.protocol.extensions == []

        room.gateway.send_signal(signal.SIGINT)
        assert await room.gateway.wait() == 0


async def test_app_reconnects_and_sends_what_was_typed_meanwhile(room: Room) -> None:
    await room.start()
    await room.connect("bob")
    app = await room.run("player.py", room.port, "ann")
    assert app.stdin
    assert app.stdout
    await asyncio.wait_for(app.stdout.readuntil(b"ann may call or raise or fold"), 120)
    room.gateway.kill()
    await room.gateway.wait()
    app.stdin.write(b"call\n")
    await room.start_gateway()
    await asyncio.wait_for(app.stdout.readuntil(b"ann: call, by player"), 120)

    stranger = await room.spawn(sys.executable, ROOM / "player.py", room.port, "nobody")
    assert await asyncio.wait_for(stranger.wait(), 60) == 1
