"""Play one turn through a real engine, gateway and worker while they fail.

Times are in seconds from the start of the turn.
"""

import asyncio
import itertools
import logging
import math
import random
from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum, auto
from typing import Any, NamedTuple

import structlog

from actors.embedded import LoopClock
from actors.policy import load_bundled
from actors.worker.options import Options
from actors.worker.worker import Worker
from seatwarden_client import (
    BettingTurn,
    Engine,
    Gateway,
    Outcome,
    TablePaused,
    TableResumed,
    Turn,
)
from statecharts.base.time import SECOND
from tests.simulation.clients import EPOCH, simulated_clients
from tests.simulation.loop import SimLoop, process_context
from tests.simulation.network import SimBroker, SimTransport
from tests.support.clients import watch

POLICIES = load_bundled()
URL = "amqp://127.0.0.1/"  # A client would look a name up on the real network.
TABLE = "t1"
ENGINE = "engine"
LATENCY_SECONDS = 0.002
RAMP_SECONDS = 5
TURN_SECONDS = 20


class Kind(StrEnum):
    """What can happen to a turn."""

    GATEWAY_CRASH = auto()
    GATEWAY_STOP = auto()
    GATEWAY_STALL = auto()
    LINK_STALL = auto()
    ENGINE_STALL = auto()
    SLOW_WORKER = auto()
    WORKER_OUTAGE = auto()
    PAUSE = auto()
    EXTENSION = auto()


class Fault(NamedTuple):
    """A failure, a pause or an extension. A process that ends is replaced after `seconds`."""

    kind: Kind
    start: float
    seconds: float

    @property
    def end(self) -> float:
        return self.start + self.seconds


class Player(NamedTuple):
    """What the player does. By default they stay connected and never act."""

    drops_at: float = math.inf
    """When their network fails."""
    returns_at: float = math.inf
    """When they open a new socket."""
    calls_at: float = math.inf
    bank_seconds: float = 0
    is_closed: bool = False
    """Whether the gateway sees the first socket close, instead of waiting for a pong."""


DROPS = Player(drops_at=5)


class SlowLink(NamedTuple):
    """A lasting delay from the gateway to the broker. The other direction stays fast.

    It builds up over the turn's first `RAMP_SECONDS`. A sudden delay would silence any gateway for
    a moment, and that alone would give the player more time.
    """

    delay: float
    other_events: int = 0
    """How many session events the gateway's other players cause each second."""


@dataclass(frozen=True)
class Played:
    """A turn as its player saw it."""

    outcome: Outcome
    end: float
    shown: list[tuple[float, float | None]]
    """When each countdown appeared, and its deadline."""
    faults: list[Fault]
    """Those that began during the turn, in order. A stalled engine pauses and extends late."""
    bank_used_ms: int


def to_seconds(date: datetime) -> float:
    """Convert a date on the simulation's clock."""
    return (date - EPOCH).total_seconds()


class Site:
    """A broker, a worker, an engine and a gateway with one player."""

    setup_seconds = 6
    """How long before the turn the processes start."""
    policies = POLICIES
    options = Options(shards=1)

    def __init__(self, loop: SimLoop, player: Player) -> None:
        self.transports: dict[str, SimTransport] = {}
        self._loop = loop
        self._player = player
        self._clock = LoopClock(loop, (int(EPOCH.timestamp()) - self.setup_seconds) * SECOND)
        self._broker = SimBroker(self._clock, lag=None)
        self._engine = Engine(URL)
        self._worker = ""
        self._gateway: tuple[str, Gateway]
        self._turn: Turn
        self._active = Counter[str]()
        self._faults: list[Fault] = []

    async def play(
        self, event: BettingTurn, faults: Sequence[Fault], link: SlowLink | None
    ) -> Played:
        """Start the processes, and then the turn."""
        await self._start_processes()
        await asyncio.sleep(-self._now())
        async with asyncio.timeout(600), asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._schedule(fault)) for fault in faults]
            tasks.append(group.create_task(self._return()))
            tasks.append(group.create_task(self._call()))
            if link:
                tasks.append(group.create_task(self._slow_down(link)))
            played = await self._run(ENGINE, self._play_turn(event))
            for task in tasks:
                task.cancel()
        return played

    async def _play_turn(self, event: BettingTurn) -> Played:
        shown: list[tuple[float, float | None]] = []

        def show(deadline: datetime | None) -> None:
            shown.append((self._now(), to_seconds(deadline) if deadline else None))

        self._turn = self._engine.start_turn(event, on_deadline=show)
        outcome = await self._turn
        end = self._now()
        faults = list(self._faults)
        return Played(outcome, end, list(shown), faults, await self._turn.time_bank_used_ms())

    # -- The player

    async def _return(self) -> None:
        await asyncio.sleep(self._player.returns_at - self._now())
        process, gateway = self._gateway
        self._loop.call_soon(self._watch, gateway, math.inf, context=process_context(process))

    async def _call(self) -> None:
        await asyncio.sleep(self._player.calls_at - self._now())
        self._loop.call_soon(self._turn.act, "call", context=process_context(ENGINE))

    # -- Faults

    async def _schedule(self, fault: Fault) -> None:
        await asyncio.sleep(fault.start - self._now())
        process = ENGINE if fault.kind in (Kind.PAUSE, Kind.EXTENSION) else ""
        await self._run(process, self._inject(fault.kind, fault.seconds))

    async def _inject(self, kind: Kind, seconds: float) -> None:
        self._faults.append(Fault(kind, self._now(), seconds))
        gateway_process, gateway = self._gateway
        match kind:
            case Kind.GATEWAY_CRASH:
                self._kill(gateway_process)
                await self._repair("gateway", seconds, self._start_gateway)
            case Kind.GATEWAY_STOP:
                self._run(gateway_process, gateway.close())
                await self._repair("gateway", seconds, self._start_gateway)
            case Kind.GATEWAY_STALL:
                await self._stall(gateway_process, seconds)
            case Kind.LINK_STALL:
                await self._stall_link(ENGINE, seconds)
            case Kind.ENGINE_STALL:
                await self._stall(ENGINE, seconds)
            case Kind.SLOW_WORKER:
                await self._stall(self._worker, seconds)
            case Kind.WORKER_OUTAGE:
                self._kill(self._worker)
                await self._repair("worker", seconds, self._start_worker)
            case Kind.PAUSE:
                self._engine.publish(TablePaused(table_id=TABLE))
                resume = TableResumed(table_id=TABLE)
                await self._repair("table", seconds, lambda: self._engine.publish(resume))
            case Kind.EXTENSION:
                self._turn.extend(seconds)

    async def _slow_down(self, link: SlowLink) -> None:
        def latency() -> float:
            return link.delay * min(1, self._now() / RAMP_SECONDS)

        process, gateway = self._gateway
        for connection in self.transports[process].connections:
            connection.sent.latency = latency
        if link.other_events:
            await self._run(process, self._seat_others(gateway, link.other_events))

    async def _seat_others(self, gateway: Gateway, per_second: int) -> None:
        session = watch(gateway, "p2")
        for number in itertools.count():
            session.join(f"other-{number}", 1)
            await asyncio.sleep(1 / per_second)

    async def _repair(self, target: str, seconds: float, repair: Callable[[], object]) -> None:
        """Call `repair` after a while, unless another fault of the same target still lasts."""
        self._active[target] += 1
        await asyncio.sleep(seconds)
        self._active[target] -= 1
        if not self._active[target]:
            repair()

    async def _stall(self, process: str, seconds: float) -> None:
        self._loop.freeze(process)
        await self._repair(process, seconds, lambda: self._loop.thaw(process))

    def _kill(self, process: str) -> None:
        self._loop.freeze(process)
        self._active[process] += 1  # The end of a stall must not revive it.
        for connection in self.transports[process].connections:
            connection.sever(deliver_sent=True)
            self._broker.cut(connection, "killed")

    async def _stall_link(self, process: str, seconds: float) -> None:
        def set_link(*, is_stalled: bool) -> None:
            self.transports[process].is_partitioned = is_stalled
            for connection in self.transports[process].connections:
                (connection.stall if is_stalled else connection.resume)()

        set_link(is_stalled=True)
        await self._repair(f"{process} link", seconds, lambda: set_link(is_stalled=False))

    # -- Processes

    async def _start_processes(self) -> None:
        self._start_worker()
        await asyncio.sleep(1.5)
        await self._run(self._add_process(ENGINE), self._engine.start())
        self._start_gateway()

    def _start_worker(self) -> None:
        name = self._worker = self._add_process(f"worker-{len(self.transports)}")
        quiet = structlog.make_filtering_bound_logger(logging.CRITICAL)
        log = structlog.wrap_logger(None, wrapper_class=quiet)
        transport = self.transports[name]
        self._service = Worker(transport, self.policies, self._clock, self.options, log, name)
        self._run(name, self._service.run(asyncio.Event()))

    def _start_gateway(self) -> None:
        name = self._add_process(f"gateway-{len(self.transports)}")
        self._gateway = name, Gateway(URL, name=name)
        self._run(name, self._serve(self._gateway[1]))

    async def _serve(self, gateway: Gateway) -> None:
        await gateway.start()
        watch(gateway, "bystander").join("elsewhere", 1)  # Without a player, a hold would last.
        if self._now() < self._player.drops_at:
            self._watch(gateway, self._player.drops_at)
        elif self._now() >= self._player.returns_at:
            self._watch(gateway, math.inf)

    def _watch(self, gateway: Gateway, dies_at: float) -> None:
        def ping() -> None:
            if self._now() < dies_at:
                self._loop.call_later(0.02, session.pong)

        session = gateway.watch("p1", ping)
        session.join(TABLE, 1)
        if self._player.is_closed and dies_at < math.inf:
            self._loop.call_later(dies_at - self._now(), session.close)

    def _add_process(self, name: str) -> str:
        self.transports[name] = SimTransport(self._broker, lambda: LATENCY_SECONDS, name)
        return name

    def _run[T](self, process: str, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        return self._loop.create_task(coroutine, context=process_context(process))

    def _now(self) -> float:
        return self._loop.time() - self.setup_seconds


def play(
    policy: str,
    faults: Sequence[Fault],
    player: Player,
    link: SlowLink | None = None,
    **fields: Any,
) -> Played:
    """Play a turn that faces a bet. `fields` replace those of its event."""
    event = BettingTurn(
        table_id=TABLE, seat=1, hand_id="h1", turn_id="u1", player_id="p1", policy=policy,
        format=min(POLICIES.by_name[policy].covers_formats), turn_seconds=TURN_SECONDS,
        to_call=100, contributed=50, pots=[450], big_blind=100,
        time_bank_seconds=player.bank_seconds, connected=True,
    ).model_copy(update=fields)  # fmt: skip
    return simulate(lambda loop: Site(loop, player), lambda site: site.play(event, faults, link))


def simulate(create_site, run):
    """Run a coroutine with a new site in a new loop, and return its result."""
    with closing(SimLoop(random.Random(0), fifo=True, max_steps=600_000)) as loop:
        site = create_site(loop)
        with simulated_clients(site.transports, site._clock):
            try:
                result = loop.run_until_complete(run(site))
                assert loop.problems == []
            finally:
                loop.cancel_all()
    return result
