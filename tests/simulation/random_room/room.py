"""The servers, apps and tables of a random room."""

import asyncio
import itertools
import math
from dataclasses import dataclass, field, replace
from random import Random

from actors.broker.topology import AUDIT
from seatwarden_client import BettingTurn, Engine, Gateway, HandEnded, SeatVacated
from tests.simulation.random_room.history import (
    BIG_BLIND,
    POLL_SECONDS,
    REACTION_SECONDS,
    RETURN_SECONDS,
    TURN_SECONDS,
    Absence,
    History,
    Incident,
    Player,
    Status,
    Step,
    Turn,
    track,
)
from tests.support.audit import audit_records

STREETS = ("preflop", "flop", "turn", "river")
STEPS_PER_HAND = 2 * len(STREETS)
SAVE_SECONDS = 0.05
SOCKET_TIMEOUT_SECONDS = 20
"""After how long an app gives up a silent socket."""
LOST_SAVES = (Incident.ENGINE_CRASH, Incident.FAILING_LOOP)
HABITS = {
    Status.SILENT: (400, (2, 4, 8, 15, 30, 60)),
    Status.CLOSED: (900, (10, 30, 90, math.inf)),
    Status.LEFT: (2500, (math.inf,)),
}
"""For each kind of absence, the mean time until the next one, and its usual lengths."""


def draw_absences(rng, haste):
    absences = []
    for status, (interval, lengths) in HABITS.items():
        start = 8 + rng.expovariate(haste / interval)
        while start < 900:
            length = rng.choice(lengths) * rng.uniform(0.7, 1.3)
            absences.append(Absence(start, start + length, status))
            start += rng.expovariate(haste / interval)
    return absences


def draw_players(rng, incident, *, is_large):
    count = 40 if is_large else rng.choice([2, 2, 3, 4, 5, 6])
    seats = 5 if is_large else count
    # A slow link matters only to a player who comes or goes just before a deadline.
    haste = 6 if incident is Incident.SLOW_LINK else 1
    players = [
        Player(f"p{number}", f"t{number // seats}", number % seats, draw_absences(rng, haste))
        for number in range(count)
    ]
    if not is_large and rng.random() < 0.25:  # Two friends share a router.
        drops = [item for item in draw_absences(rng, haste) if item.status is Status.SILENT]
        for friend in players[:2]:
            friend.absences += drops
    if incident is Incident.NIGHT:
        earliest, latest = rng.choice([(20, 150), (60, 70)])
        for player in players:
            status = rng.choice([Status.CLOSED, Status.LEFT])
            player.absences.append(Absence(rng.uniform(earliest, latest), math.inf, status))
    return players


def omit_steps(engine):
    """Keep an engine's steps from the service, as an engine that has its own clicks does."""
    publish = engine._publisher.publish

    def publish_without_step(event, **options):
        if isinstance(event, BettingTurn):
            event = event.validated(step=None)
        return publish(event, **options)

    engine._publisher.publish = publish_without_step


@dataclass
class Table:
    name: str
    hands: int = 0
    order: list[Player] = field(default_factory=list)
    """The players in the hand. The first is to act."""
    steps: int = 0
    step: Step | None = None

    @property
    def hand_id(self):
        return f"{self.name}h{self.hands}"


class App:
    """A player's app, which follows their plan as far as the operator lets it."""

    def __init__(self, room, player):
        self.room = room
        self.player = player
        self.socket = None
        self.gateway = None
        self.retry_at = 0
        self.is_sitting_out = False
        self._seen_at = {}
        """When the app first showed each step."""
        self._last_click = None

    @property
    def is_online(self):
        return self.socket is not None and not self.socket.is_silent

    def hang_up(self, reason=None):
        self.socket.session.close(reason)
        self.lose_socket()

    def lose_socket(self):
        self.socket = None
        self.retry_at = self.room.now + self.room.rng.uniform(0.3, RETURN_SECONDS - POLL_SECONDS)
        self.record_state()

    def record_state(self):
        room = self.room
        track(self.player.online, room.now, self.is_online)
        is_linked = self.gateway not in room.unlinked
        track(self.player.in_contact, room.now, self.is_online and is_linked)

    def poll(self):
        status = self.player.planned_status(self.room.now)
        table = self.room.tables[self.player.table]
        if status is Status.LEFT and self.player not in table.order:
            self._leave()
            return
        if status is Status.LEFT:  # The player waits for the end of their hand.
            status = Status.UP if self.socket else Status.CLOSED

        if self.socket:
            self._check_socket(status)
        elif status is Status.UP and self.room.now >= self.retry_at:
            self._connect()
        self.record_state()
        if self.is_online:
            self.is_sitting_out = False
            if table.step and table.step.player is self.player:
                self._consider(table.step)

    def _leave(self):
        player = self.player
        player.left_at = self.room.now
        if self.socket:
            self.socket.session.leave(player.table)
            self.hang_up(self.room.closing_reason)
        if engine := self.room.engine:
            engine.publish(
                SeatVacated(table_id=player.table, seat=player.seat, player_id=player.name)
            )

    def _check_socket(self, status):
        room = self.room
        is_blocked = room.is_blocked(self, self.gateway)
        if status is Status.CLOSED:
            self.hang_up(room.closing_reason)
        elif is_blocked and room.proxy_resets:
            self.hang_up()
        else:
            self.socket.is_silent = is_blocked or status is Status.SILENT
            if room.now > self.player.online[-1].end + SOCKET_TIMEOUT_SECONDS:
                self.hang_up()

    def _connect(self):
        room = self.room
        usable = [gateway for gateway in room.gateways if not room.is_blocked(self, gateway)]
        if not usable:
            self.lose_socket()
            return
        self.gateway = room.rng.choice(usable)
        self.socket = room.service.player(self.gateway, self.player.name)
        self.socket.session.join(self.player.table, self.player.seat)

    def _consider(self, step):
        room = self.room
        if room.engine and room.engine.open_turns(self.player.table):
            self._seen_at.setdefault(step, room.now)
        decided_at = self._seen_at.get(step, math.inf) + step.thinking_seconds
        ready_at = self.player.online[-1].start + REACTION_SECONDS
        if room.now >= max(decided_at, ready_at) and self._last_click != (step, self.socket):
            self._last_click = step, self.socket
            room.click(self.gateway, step)


class Room:
    def __init__(self, service, seed, incident, *, is_large):
        self.service = service
        self.rng = rng = Random(seed)
        self._loop = asyncio.get_running_loop()
        self._opened_at = self._loop.time()
        players = draw_players(rng, incident, is_large=is_large)
        opened_at = service._service.clock.utc_now().timestamp()
        self.history = History(seed, incident, opened_at, rng.random() < 0.6, players)

        self._gateway_count = 3 if is_large else 1
        self._is_cash = incident is Incident.NIGHT or rng.random() < 0.7
        self._repeats_clicks = incident not in LOST_SAVES or rng.random() < 0.5
        self.closing_reason = rng.choice(["closed", None, None])
        """What the gateways report when a player closes the app."""
        self.proxy_resets = rng.random() < 0.5
        """Whether a failed proxy closes its sockets, or drops their packets."""

        self.tables = {player.table: Table(player.table) for player in players}
        self.apps = {player: App(self, player) for player in players}
        self.engine = None
        self.gateways = []
        self.blocked = set()
        """The gateways whose proxy has failed."""
        self.visitor = None
        """The app that gets through a failed proxy."""
        self.unlinked = set()
        """The gateways that have lost the broker."""
        self.acted = asyncio.Event()
        """Set when an engine has taken a player's action, and has yet to save it."""
        self.fails_saves = False
        self.has_undos = False
        self._clients = []
        self._clicks = []
        self._is_dealing = True

    @property
    def now(self):
        return self._loop.time() - self._opened_at

    async def run(self, operate):
        for _ in range(self._gateway_count):
            await self.start_gateway()
        polling = asyncio.create_task(self._poll_apps())
        await self.start_engine()
        await operate(self)
        await self._finish_turns()
        polling.cancel()

        stream = self.service._service.broker.stores[AUDIT].entries.values()
        self.history.records = audit_records(entry.message for entry in stream)
        for client in self._clients:
            await self.service.crash(client)
        return self.history

    async def _poll_apps(self):
        while True:
            for app in self.apps.values():
                if app.player.left_at is None:
                    app.poll()
            await asyncio.sleep(POLL_SECONDS)

    async def _finish_turns(self):
        self._is_dealing = False
        for second in itertools.count():
            if self.engine is None or not any(table.step for table in self.tables.values()):
                break
            if second == 100:  # A newcomer ends any hold, which saves minutes of waiting.
                newcomer = Player("newcomer", "lobby", 1, [])
                track(newcomer.in_contact, self.now, is_on=True)
                self.history.players.append(newcomer)
                self.service.player(self.gateways[0], "newcomer").session.join("lobby", 1)
            await asyncio.sleep(1)
        await asyncio.sleep(9)  # For the late reports.

    # -- The servers

    async def start_gateway(self):
        gateway = Gateway(self.service.amqp_url)
        self._clients.append(gateway)
        await gateway.start()
        self.gateways.append(gateway)

    async def start_engine(self):
        engine = Engine(self.service.amqp_url)
        self._clients.append(engine)
        await engine.start()
        if not self.history.sends_steps:
            omit_steps(engine)
        self.engine = engine
        track(self.history.restarts, self.now, is_on=False)
        for name in self.tables:
            engine.run_table(name, lambda name, stop: self._play(engine, self.tables[name], stop))
        self._repeat_clicks()

    def _repeat_clicks(self):
        for gateway, step in self._clicks:
            if self._repeats_clicks and gateway in self.gateways:
                self._deliver(step)

    def take_engine(self):
        """Return the engine, which gets no more clicks."""
        engine = self.engine
        self.engine = None
        track(self.history.restarts, self.now, is_on=True)
        return engine

    def find_apps(self, gateway):
        return [app for app in self.apps.values() if app.socket and app.gateway is gateway]

    def is_blocked(self, app, gateway):
        return gateway in self.blocked and app is not self.visitor

    def click(self, gateway, step):
        step.clicked_at = step.clicked_at or self.now
        self._clicks.append((gateway, step))
        if self.engine:
            self._deliver(step)

    def _deliver(self, step):
        self.engine.click(step.player.table, step.player.name, step.name, step.choice)

    # -- The game

    async def _play(self, engine, table, stop):
        while not stop.is_set():
            if table.step:
                await self._play_step(engine, table, table.step)
            elif self._is_dealing and len(table.order) > 1 and table.steps < STEPS_PER_HAND:
                table.step = self._draw_step(table)
                self.history.steps.append(table.step)
                await self._play_step(engine, table, table.step)
            else:
                await self._deal(engine, table)

    async def _deal(self, engine, table):
        if table.order:
            engine.publish(HandEnded(table_id=table.name, hand_id=table.hand_id))
        table.order = []
        await asyncio.sleep(2)
        ready = [
            player
            for player, app in self.apps.items()
            if player.table == table.name
            and not app.is_sitting_out
            and player.planned_status(self.now) is not Status.LEFT
        ]
        if self._is_dealing and len(ready) > 1:
            table.hands += 1
            button = table.hands % len(ready)
            table.order = ready[button:] + ready[:button]
            table.steps = 0

    def _draw_step(self, table):
        name = f"{table.hand_id}s{table.steps}"
        rng = Random(f"{self.history.seed}{name}")  # So that no incident changes it.
        thinking = [rng.uniform(1, 7), rng.uniform(10, 19), math.inf]
        walks_away = 40 if self.history.incident is Incident.SLOW_LINK else 6
        [thinking_seconds] = rng.choices(thinking, [78, 16, walks_away])
        to_call = rng.choice([0, 10, 10])
        is_first_bet = table.steps == 0 and rng.random() < 0.5
        return Step(
            name=name,
            player=table.order[0],
            thinking_seconds=thinking_seconds,
            choice=rng.choice(["call", "call", "fold"]) if to_call else "check",
            to_call=to_call,
            contributed=0 if is_first_bet else BIG_BLIND + table.steps,
            pot=rng.choice([30, 90]) + table.steps,
            street=STREETS[table.steps // 2],
            is_cash=self._is_cash,
        )

    async def _play_step(self, engine, table, step):
        player = step.player
        turn = Turn(f"{step.name}u{len(step.turns)}", self.now)
        step.turns.append(turn)
        start = BettingTurn(
            table_id=table.name,
            seat=player.seat,
            player_id=player.name,
            hand_id=table.hand_id,
            turn_id=turn.id,
            format="cash" if step.is_cash else "tournament",
            street=step.street,
            turn_seconds=TURN_SECONDS,
            big_blind=BIG_BLIND,
            to_call=step.to_call,
            contributed=step.contributed,
            pots=[step.pot],
        )
        outcome = await engine.start_turn(start, step=step.name, is_legal=lambda *_: True)
        turn.end = self.now
        turn.by = outcome.by
        turn.action = outcome.action
        if outcome.by == "player":
            self.acted.set()
        await asyncio.sleep(SAVE_SECONDS)

        self.acted.clear()
        if self.fails_saves:  # The loop continues from the saved game, without opening the table.
            await asyncio.sleep(self.rng.uniform(1, 5))
            self._repeat_clicks()
            return
        step.saved = turn
        if self.has_undos and self.rng.random() < 0.3:
            self._undo(table, step)
            return
        table.step = None
        table.steps += 1
        table.order.pop(0)
        if outcome.action != "fold":
            table.order.append(player)
        app = self.apps[player]
        app.is_sitting_out = step.is_cash and outcome.by != "player" and not app.is_online
        await asyncio.sleep(0.5)

    def _undo(self, table, step):
        thinking_seconds = self.rng.choice([2, math.inf])
        again = replace(step, name=f"{step.name}r", thinking_seconds=thinking_seconds, undoes=step)
        table.step = replace(again, turns=[], clicked_at=None, saved=None)
        step.redone_in = table.step
        self.history.steps.append(table.step)
