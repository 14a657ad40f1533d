"""Runs the tutorial's three programs in virtual time, on an in-memory network.

Two gateways stand behind a load balancer that chooses at random. The players are bots in the real
app, and record what they really did.
"""

import asyncio
import math
import re
import runpy
import sqlite3
import sys
from collections import deque
from contextlib import closing
from contextvars import Context, ContextVar
from datetime import datetime
from importlib import import_module
from random import Random
from types import SimpleNamespace

from actors.broker.topology import AUDIT
from actors.explain.reply import write_reply
from tests.simulation.random_room.verdicts import read_archive
from tests.support.audit import audit_records
from tests.support.clients import PYTHON_EXAMPLES

ROOM = PYTHON_EXAMPLES / "room"
BALANCER_PORT = 443
ENGINE_PORT = 7000
GATEWAY_PORTS = (7001, 7002)
LATENCY_SECONDS = 0.02
current_host = ContextVar("current_host")


class Host:
    """The machine of one program.

    Attributes:
        fault: `reset` or `silence` while its outgoing connections fail in that way.
        routes: Makes the load balancer's choices for this host.
        received_at: When its data has reached a server.
    """

    def __init__(self, seed=None):
        self.routes = Random(seed)
        self.fault = None
        self.ends = []
        self.received_at = []
        self.context = Context()
        self.context.run(current_host.set, self)

    def start(self, coroutine):
        self.task = asyncio.create_task(coroutine, context=self.context)

    def fail(self, fault):
        """Break the open connections for good, and new ones until `fault` is set to None."""
        self.fault = fault
        for end in self.ends:
            if fault == "reset":
                end.abort()
            else:
                end.is_silent = True
                end.peer.is_silent = True


class End(asyncio.Transport):
    """One end of a connection."""

    def __init__(self, host, protocol_factory, received_at):
        super().__init__()
        self.is_silent = False
        self._is_closed = False
        self._incoming = deque()
        self._received_at = received_at
        self._loop = asyncio.get_running_loop()
        self._context = host.context.copy()
        self._protocol = self._context.run(protocol_factory)

    def open(self, peer):
        self.peer = peer
        self._context.run(self._protocol.connection_made, self)

    def get_protocol(self):
        return self._protocol

    def write(self, data):
        """Send data, or None for the end of the stream."""
        if not self._is_closed:
            self.peer.receive_later(data)

    def receive_later(self, data):
        self._incoming.append(data)
        self._loop.call_later(LATENCY_SECONDS, self._deliver, context=self._context)

    def _deliver(self):
        data = self._incoming.popleft()
        if self.is_silent or self._is_closed:
            return
        if data is None:
            self.abort()
        else:
            self._received_at.append(self._loop.time())
            self._protocol.data_received(data)

    def abort(self):
        if not self._is_closed:
            self.write(None)
            self._is_closed = True
            self._loop.call_soon(self._protocol.connection_lost, None, context=self._context)

    close = abort

    def is_closing(self):
        return self._is_closed

    def can_write_eof(self):
        return False

    def set_write_buffer_limits(self, *_, **__):
        """Do nothing, because this network has no flow control."""

    pause_reading = set_write_buffer_limits
    resume_reading = set_write_buffer_limits


class Listener(asyncio.AbstractServer):
    sockets = ()

    def __init__(self, protocol_factory):
        self.protocol_factory = protocol_factory
        self.host = current_host.get()
        self._is_serving = False

    def get_loop(self):
        return asyncio.get_running_loop()

    def is_serving(self):
        return self._is_serving

    async def start_serving(self):
        self._is_serving = True

    def close(self):
        self._is_serving = False

    async def wait_closed(self):
        pass


class VirtualRoom:
    """A room with heads-up tables, half of which are tournaments.

    Attributes:
        clicks: What the players chose, by step.
        thinking_seconds: The least and the most time that a player takes.
        accept_seconds: How long the engine takes to accept one link.
    """

    def __init__(self, service, monkeypatch, seed):
        self.service = service
        self.seed = seed
        self.clicks = {}
        self.thinking_seconds = (1, 18)
        self.accept_seconds = 0
        self.players = {}
        self.gateways = []
        self._listeners = {}
        self._busy_until = 0
        self._patch = monkeypatch
        self._loop = asyncio.get_running_loop()
        monkeypatch.syspath_prepend(ROOM)
        monkeypatch.setattr(self._loop, "create_server", self._listen)
        monkeypatch.setattr(self._loop, "create_connection", self._connect)
        monkeypatch.setattr(self._loop, "add_signal_handler", self._handle_signal)

    async def _listen(self, protocol_factory, _address, port, **_):
        self._listeners[port] = Listener(protocol_factory)
        return self._listeners[port]

    async def _connect(self, protocol_factory, port, **_):
        host = current_host.get()
        if port == BALANCER_PORT:
            port = host.routes.choice(GATEWAY_PORTS)
        await asyncio.sleep(2 * LATENCY_SECONDS)
        if port == ENGINE_PORT:  # Even an attempt that is abandoned has used the engine's time.
            self._busy_until = max(self._busy_until, self._loop.time()) + self.accept_seconds
            await asyncio.sleep(self._busy_until - self._loop.time())
        if host.fault == "silence":
            await asyncio.sleep(math.inf)
        listener = self._listeners[port]
        if host.fault == "reset" or not listener.is_serving():
            raise ConnectionRefusedError
        client = End(host, protocol_factory, [])
        server = End(listener.host, listener.protocol_factory, host.received_at)
        client.open(server)
        server.open(client)
        host.ends.append(client)
        return client, client.get_protocol()

    def _handle_signal(self, _number, handler):
        current_host.get().terminate = handler

    async def open(self, table_count):
        game = import_module("game")
        self.start_engine()
        url = self.service.amqp_url
        for port in GATEWAY_PORTS:
            self._patch.setattr(sys, "argv", ["gateway.py", url, str(port), str(ENGINE_PORT)])
            gateway = Host()
            gateway.start(runpy.run_path(str(ROOM / "gateway.py"))["main"](port))
            self.gateways.append(gateway)
        for number in range(table_count):
            kind = "tournament" if number % 2 else "cash"
            table = game.Table(f"t{number}", kind, (f"a{number}", f"b{number}"))
            self._patch.setitem(game.TABLES, table.id, table)
        await asyncio.sleep(1)
        for number in range(table_count):
            for player_id in game.TABLES[f"t{number}"].players:
                self.players[player_id] = Player(self, player_id)

    def start_engine(self):
        self.engine = Host()
        main = runpy.run_path(str(ROOM / "engine.py"))["main"]
        self.engine.start(main(self.service.amqp_url, ENGINE_PORT))

    async def deploy(self, down_seconds):
        self.engine.terminate()
        await self.engine.task
        await asyncio.sleep(down_seconds)
        self.start_engine()

    async def close(self):
        for player in self.players.values():
            await player.quit()
        for server in (self.engine, *self.gateways):
            server.terminate()
            await server.task

    def select(self, query):
        with closing(sqlite3.connect("room.db")) as database:
            return database.execute(query).fetchall()

    def count_actions(self):
        """Return how many actions each table has saved."""
        return dict(self.select("SELECT table_id, count(*) FROM actions GROUP BY table_id"))

    def find_timeouts(self):
        """Return the player of each turn that was not played as they chose."""
        rows = self.select("SELECT player_id, step, action, ended_by FROM actions")
        return [
            player_id
            for player_id, step, action, by in rows
            if (action, by) != (self.clicks.get(step), "player")
        ]

    def find_charged(self):
        """Return the players who have lost some of their time bank."""
        rows = self.select("SELECT player_id FROM banks WHERE bank_ms < 10000")
        return [player_id for (player_id,) in rows]

    def list_stated_contacts(self):
        """Return each contact that a reply states, and whether a server got their data then."""
        service = self.service._service  # noqa: SLF001 - the fixture has no archive
        stream = service.broker.stores[AUDIT].entries.values()
        stories, _ = read_archive(audit_records(entry.message for entry in stream))
        now = service.clock.utc_now()
        contacts = []
        for story in stories.values():
            player = self.players[story.timeline.player_id]
            reply = write_reply(story) or ""
            for text in re.findall(r"(?:contact with you|connection from you)\D*([\d:]{8})", reply):
                stated = datetime.fromisoformat(f"{now.date()}T{text}Z")
                time = self._loop.time() - (now - stated).total_seconds() % 86400
                # A reply drops the fraction of a second, and a pong comes every second.
                is_true = any(-1.1 < received - time < 1.1 for received in player.host.received_at)
                contacts.append(SimpleNamespace(reply=reply, is_true=is_true))
        return contacts


class Player:
    """Thinks from when the app first shows a turn, and then types an action once."""

    def __init__(self, room, player_id):
        self.host = Host(f"{room.seed} {player_id} routes")
        self._rng = Random(f"{room.seed} {player_id}")
        self._room = room
        self._steps = set()
        self._app = import_module("player").App(player_id)
        self._app.show = self._consider
        self.host.start(self._app.stay_connected(f"ws://balancer:{BALANCER_PORT}/{player_id}"))

    def _consider(self, message):
        is_own_turn = message["type"] == "turn" and message["player_id"] == self._app.player_id
        if is_own_turn and message["step"] not in self._steps:
            self._steps.add(message["step"])
            seconds = self._rng.uniform(*self._room.thinking_seconds)
            asyncio.get_running_loop().call_later(seconds, self._type, message)

    def _type(self, turn):
        action = self._rng.choice([each for each in turn["actions"] if each != "raise"])
        self._room.clicks[turn["step"]] = action
        self._app.last_click = f"{turn['table_id']} {turn['step']} {action}"
        self._app.send_last_click()

    def drop_socket(self):
        """Lose the connection, as when the player's phone changes its network."""
        self.host.fail("reset")
        self.host.fault = None

    async def quit(self):
        """Press Ctrl-C."""
        self.host.task.cancel()
        await asyncio.wait([self.host.task])
