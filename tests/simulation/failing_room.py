"""One turn in a real room, with or without one failure on the operator's side.

A `World` says when the player's sockets are really up and when they act. Times are in milliseconds
after the start of the turn.
"""

import asyncio
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import NamedTuple

from hypothesis import currently_in_test_context, note

from actors.broker.topology import AUDIT
from actors.worker.options import Options
from seatwarden_client import BettingTurn, DiscardTurn, Gateway
from statecharts.base.time import MILLISECOND
from statecharts.policies.policy import CUT_OFF_STOP, Policies, Policy
from tests.simulation import turn as site
from tests.simulation.loop import process_context
from tests.support.audit import audit_records
from tests.support.clients import watch
from tests.support.stories import read_story

TURN_TIME = 20_000
BEGINNING = -30_000
NEVER = 10**9
INTERVAL = 1000
"""Between pings, heartbeats and ticks."""
TTL = 2500
"""After a last heartbeat or pong, how long it takes to notice that there is no other."""
TRANSIT = 10
"""The longest that a message takes."""
OUTAGE_THRESHOLD = 3000


class Socket(NamedTuple):
    """A period in which the player is connected."""

    opened: int
    died: int
    is_closed: bool = False
    """Whether the gateway sees it close, instead of waiting for a pong."""


class Turn(NamedTuple):
    to_call: int
    contributed: int
    bank: int
    is_discard: bool = False


class Period(NamedTuple):
    start: int
    length: int

    def covers(self, time: int) -> bool:
        return self.start <= time < self.start + self.length


NO_PERIOD = Period(NEVER, 0)


class Kind(Enum):
    ENGINE_STALL = auto()
    """Of its link to the broker."""
    GATEWAY_STALL = auto()
    """Of its link to the broker. Players can still act."""
    GATEWAY_FREEZE = auto()
    GATEWAY_CRASH = auto()
    GATEWAY_STOP = auto()
    GATEWAY_RESTART = auto()
    """A stop in which the sockets are closed first, with `server-restart`."""
    OUTAGE = auto()
    HANDOVER = auto()


class Failure(NamedTuple):
    """A failure. A gateway that crashes or stops is replaced by another at `end`."""

    kind: Kind
    start: int
    end: int

    def delay(self, kinds: tuple[Kind, ...], time: int) -> int:
        """Return when a message sent at this time gets past a failure of one of these kinds."""
        return self.end if self.kind in kinds and self.start <= time < self.end else time


NO_FAILURE = Failure(Kind.ENGINE_STALL, NEVER, NEVER)
GATEWAY_STALLS = (Kind.GATEWAY_STALL, Kind.GATEWAY_FREEZE)
GATEWAY_STOPS = (Kind.GATEWAY_STOP, Kind.GATEWAY_RESTART)
GATEWAY_LOSSES = (Kind.GATEWAY_CRASH, *GATEWAY_STOPS)
CUT_OFFS = (Kind.GATEWAY_FREEZE, *GATEWAY_LOSSES)
"""The failures during which the player cannot see the table or act."""


class Charges(NamedTuple):
    """What a turn cost the player."""

    time_bank: int
    budget: int
    protection: int
    advice_count: int
    reported_extra_time: int


class Ending(NamedTuple):
    decided: int
    """When the engine applied a decision, or `NEVER`."""
    action: str | None
    charges: Charges
    impairment: str | None
    is_early: bool
    """Whether the decision missed a pause or an extension, so that the client kept it back."""


@dataclass(frozen=True)
class World:
    policy: Policy
    turn: Turn
    sockets: list[Socket]
    action: int
    """When the player acts, on a socket that is up then."""
    tick_delay: int = 0
    """How long after a deadline an event can still be ahead of its tick."""
    pause: Period = NO_PERIOD
    extension: Period = NO_PERIOD
    cut_off_stop: int = CUT_OFF_STOP

    def with_action(self, action: int) -> World | None:
        """Return the world with an earlier action, or None if the player cannot act then."""
        sockets = [socket for socket in self.sockets if socket.opened < action]
        if sockets[-1].died <= action:
            return None
        return replace(
            self, sockets=[*sockets[:-1], sockets[-1]._replace(died=NEVER)], action=action
        )

    def is_cut_off(self, failure: Failure) -> bool:
        """Return whether a failure takes away a socket of the player's."""
        is_up = any(socket.opened < failure.start < socket.died for socket in self.sockets)
        return is_up and failure.kind in CUT_OFFS

    def could_act(self, failure: Failure) -> int:
        """Return when the player acts. They need a gateway, and the time that it took from them."""
        action, start = self.action, max(0, failure.start)
        if self.is_cut_off(failure) and start <= min(action, failure.end):
            paused = min(failure.end, sum(self.pause)) - max(start, self.pause.start)
            action += failure.end - start - max(0, paused)
        return failure.delay(CUT_OFFS, action)

    def play(self, failure: Failure = NO_FAILURE) -> Ending:
        """Run the turn. The engine takes the player's action, unless it has a decision by then."""
        ending = site.simulate(lambda loop: _Room(loop, self, failure), _Room.run)
        if currently_in_test_context():
            note(f"{failure}: {ending}")
        return ending


class _Room(site.Site):
    """The real clients and worker, with the sockets, the action and the failure of a world."""

    setup_seconds = 3 - BEGINNING // 1000
    options = Options(shards=1, audit_all_turns=True)

    def __init__(self, loop, world: World, failure: Failure) -> None:
        super().__init__(loop, site.Player())
        self.policies = Policies(site.POLICIES.by_name, "adda52", world.cut_off_stop)
        self._world = world
        self._failure = failure
        self._sessions = []

    async def run(self) -> Ending:
        await self._start_processes()
        failing = self._run("", self._fail())
        await self._until(0)
        ended, outcome, bank = await self._run(site.ENGINE, self._play_own_turn())
        if ended + TTL >= self._failure.start:
            await failing
        await self._run(site.ENGINE, self._engine.flush())
        await self._run(site.ENGINE, self._engine.query(site.TABLE, timeout_seconds=60))
        await asyncio.sleep(0.5)

        [lease] = self._service.leases
        accounts = lease._processor.shard.snapshot().tables[site.TABLE].value.accounts
        audit = audit_records(self._broker.messages(AUDIT))
        [*_, timeline] = (record["data"] for record in audit if "entries" in record["data"])
        charges = Charges(
            await bank,
            sum(account.spent + account.hand_spent for account in accounts) // MILLISECOND,
            sum(len(account.protection_uses) for account in accounts),
            sum(account.decisions for account in accounts),
            read_story(timeline).extra_ms,
        )
        impairment = timeline["facts"]["impairment"]
        if outcome.by == "player":
            return Ending(NEVER, None, charges, impairment, is_early=False)
        decision = outcome.decision
        is_early = bool(decision) and site.to_seconds(decision.deadline) * 1000 < ended - INTERVAL
        return Ending(ended, outcome.action, charges, impairment, is_early)

    async def _until(self, time: int) -> None:
        await asyncio.sleep(time / 1000 - self._now())

    # -- The engine

    async def _play_own_turn(self):
        world = self._world
        fields = {
            "table_id": site.TABLE, "seat": 1, "hand_id": "h", "turn_id": "u", "player_id": "p1",
            "policy": world.policy.name, "format": min(world.policy.covers_formats),
            "turn_seconds": TURN_TIME / 1000, "connected": True,
        }  # fmt: skip
        if world.turn.is_discard:
            event = DiscardTurn(**fields, cards=["As", "Kd", "7d"])
        else:
            amounts = {"to_call": world.turn.to_call, "contributed": world.turn.contributed}
            bank = world.turn.bank / 1000
            event = BettingTurn(
                **fields, **amounts, pots=[450], big_blind=100, time_bank_seconds=bank
            )
        turn = self._turn = self._engine.start_turn(event)
        moves = [
            self._run(site.ENGINE, self._move(site.Kind.PAUSE, world.pause)),
            self._run(site.ENGINE, self._move(site.Kind.EXTENSION, world.extension)),
            self._run(site.ENGINE, self._act()),
        ]
        outcome = await turn
        for move in moves[1:]:
            move.cancel()
        return round(self._now() * 1000), outcome, self._run(site.ENGINE, turn.time_bank_used_ms())

    async def _move(self, kind: site.Kind, period: Period) -> None:
        await self._until(period.start)
        await self._inject(kind, period.length / 1000)

    async def _act(self) -> None:
        await self._until(self._world.could_act(self._failure))
        self._turn.act("discard" if self._world.turn.is_discard else "call")

    # -- The gateway

    async def _serve(self, gateway: Gateway) -> None:
        await gateway.start()
        watch(gateway, "bystander").join("elsewhere", 1)
        self._sessions = []
        for socket in self._world.sockets:
            if socket.died > self._now() * 1000:
                self._loop.create_task(self._connect(gateway, socket))

    async def _connect(self, gateway: Gateway, socket: Socket) -> None:
        def ping() -> None:
            if self._now() * 1000 < socket.died:
                session.pong()

        await self._until(socket.opened)
        if gateway._closing:
            return
        session = gateway.watch("p1", ping)
        session.join(site.TABLE, 1)
        self._sessions.append(session)
        if socket.is_closed:
            await self._until(socket.died)
            session.close()

    # -- The failure

    def _start_worker(self) -> None:
        super()._start_worker()
        delay = site.LATENCY_SECONDS + self._world.tick_delay / 1000 / 2
        self.transports[self._worker]._latency = lambda: delay

    async def _fail(self) -> None:
        kind, start, end = self._failure
        await self._until(start)
        seconds = (end - start) / 1000
        process, _ = self._gateway
        if kind is Kind.GATEWAY_RESTART:
            for session in self._sessions:
                process_context(process).run(session.close, "server-restart")
        if kind is Kind.GATEWAY_STALL:
            await self._stall_link(process, seconds)
        elif kind is Kind.OUTAGE:
            await asyncio.gather(*(self._stall_link(name, seconds) for name in self.transports))
        else:
            await self._inject(_FAULTS[kind], seconds)


_FAULTS = {
    Kind.ENGINE_STALL: site.Kind.LINK_STALL,
    Kind.GATEWAY_FREEZE: site.Kind.GATEWAY_STALL,
    Kind.GATEWAY_CRASH: site.Kind.GATEWAY_CRASH,
    Kind.GATEWAY_STOP: site.Kind.GATEWAY_STOP,
    Kind.GATEWAY_RESTART: site.Kind.GATEWAY_STOP,
    Kind.HANDOVER: site.Kind.WORKER_OUTAGE,
}
