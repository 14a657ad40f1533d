"""A model of the real world around one turn, with or without one failure on the operator's side.

It starts from when the player's socket is really up and when they act. From that it derives what an
engine and gateways that behave like the bundled clients publish, and when the shard receives it.
Times are in milliseconds after the start of the turn.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any, NamedTuple

from hypothesis import currently_in_test_context, note

from actors.timeline.timeline import Timeline
from statecharts.base.states import Impairment
from statecharts.base.time import MILLISECOND
from statecharts.messages.outputs import DecisionMade, SeatChanged
from statecharts.model.step import Outage
from statecharts.policies.policy import CUT_OFF_STOP, Policies, Policy
from tests.property.harness import POLICIES, START, apply_event
from tests.property.model import ModelEvent
from tests.support.recorded import RecordedShard
from tests.support.stories import read_story

TURN_TIME = 20_000
BEGINNING = -30_000
NEVER = 10**9
INTERVAL = 1000
"""Between pings, heartbeats and ticks."""
TTL = 2500
"""After a last heartbeat or pong, how long it takes to notice that there is no other."""
MAX_GAP = 60_000
TRANSIT = 10
OUTAGE_THRESHOLD = 3000
ENGINE, GATEWAY, OTHER_GATEWAY = "/engine", "/gateways/a", "/gateways/b"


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
    keeps_connection: bool = False
    """Whether a gateway's connection to the broker outlasts a stall or an outage."""

    @property
    def leaves_gap(self) -> bool:
        """Whether a gateway restates its sessions after a stall or an outage (duty 16)."""
        return not self.keeps_connection or self.end - self.start > MAX_GAP

    def delay(self, kinds: tuple[Kind, ...], time: int) -> int:
        """Return when a message sent at this time gets past a failure of one of these kinds."""
        return self.end if self.kind in kinds and self.start <= time < self.end else time


NO_FAILURE = Failure(Kind.ENGINE_STALL, NEVER, NEVER)
SERVICE_FAILURES = (Kind.OUTAGE, Kind.HANDOVER)
GATEWAY_STALLS = (Kind.GATEWAY_STALL, Kind.GATEWAY_FREEZE)
GATEWAY_STOPS = (Kind.GATEWAY_STOP, Kind.GATEWAY_RESTART)
GATEWAY_LOSSES = (Kind.GATEWAY_CRASH, *GATEWAY_STOPS)
CUT_OFFS = (Kind.GATEWAY_FREEZE, *GATEWAY_LOSSES)
"""The failures during which the player cannot see the table or act."""


class Message(NamedTuple):
    sent: int
    source: str
    type: str
    data: dict[str, Any]
    dated: int | None = None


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
    is_held: bool
    """Whether the decision missed a pause or an extension."""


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
        run, action = _Run(self, failure), self.could_act(failure)
        for arrival, message in self._arrivals(run, failure, action):
            run.deliver(arrival, message)
        run.advance(run.arrival(ENGINE, action))
        by = "decision" if run.decided < action else "player"
        acted = {"hand_id": "h", "turn_id": "u", "by": by}
        run.deliver(*run.route(Message(action, ENGINE, "turn.acted", acted)))
        return run.ending()

    def decide(self, failure: Failure = NO_FAILURE) -> tuple[int, str | None]:
        """Return `decided` and `action` of `play`, without running on after the decision."""
        run = _Run(self, failure)
        action = self.could_act(failure)
        for arrival, message in self._arrivals(run, failure, action):
            run.deliver(arrival, message)
            if run.decision:
                break
        run.advance(run.arrival(ENGINE, action))
        return run.decided, run.decision.action if run.decision else None

    def _arrivals(self, run: _Run, failure: Failure, action: int) -> list[tuple[int, Message]]:
        """Return the messages that reach the shard before the player's action, in order."""
        messages = [self._start(), *self._moves(action), *self._reports(failure, action)]
        routed = sorted(map(run.route, messages), key=lambda item: item[0])
        until = run.arrival(ENGINE, action)
        return [(arrival, message) for arrival, message in routed if arrival <= until]

    def _start(self) -> Message:
        data = {
            "hand_id": "h", "turn_id": "u", "player_id": "p", "policy": self.policy.name,
            "format": min(self.policy.covers_formats), "turn_seconds": TURN_TIME / 1000,
        }  # fmt: skip
        betting = {
            "time_bank_seconds": self.turn.bank / 1000, "to_call": self.turn.to_call,
            "contributed": self.turn.contributed, "pots": [450], "big_blind": 100,
        }  # fmt: skip
        discard = {"kind": "discard", "cards": ["As", "Kd", "7d"]}
        return Message(
            0, ENGINE, "turn.started", data | (discard if self.turn.is_discard else betting)
        )

    def _moves(self, action: int) -> Iterator[Message]:
        """Yield the pause and the extension that the engine publishes before the action."""
        extension = {"turn_id": "u", "seconds": self.extension.length / 1000}
        moves = (
            Message(self.pause.start, ENGINE, "table.paused", {}),
            Message(sum(self.pause), ENGINE, "table.resumed", {}),
            Message(self.extension.start, ENGINE, "turn.extended", extension),
        )
        return (move for move in moves if move.sent < action)

    def _reports(self, failure: Failure, action: int) -> Iterator[Message]:
        """Yield what the gateways publish, each in order."""
        until = max(action, failure.end if failure is not NO_FAILURE else 0) + INTERVAL
        if failure.kind in GATEWAY_LOSSES:
            yield from _gateway(GATEWAY, self.sockets, BEGINNING, failure.start)
            if failure.kind is Kind.GATEWAY_RESTART:
                yield from _close_for_restart(self.sockets, failure.start)
            if failure.kind in GATEWAY_STOPS:
                yield Message(failure.start, GATEWAY, "gateway.reset", {"gateway": GATEWAY})
            yield from _gateway(OTHER_GATEWAY, self.sockets, failure.end, until)
        elif failure.kind in (*GATEWAY_STALLS, Kind.OUTAGE) and not failure.leaves_gap:
            yield from _resuming_gateway(self.sockets, failure, until)
        elif failure.kind in (*GATEWAY_STALLS, Kind.OUTAGE):
            # Events wait in the client, but heartbeats do not. It then restates its sessions.
            for message in _gateway(GATEWAY, self.sockets, BEGINNING, failure.end):
                if message.type != "gateway.heartbeat" or message.sent < failure.start:
                    yield message
            yield Message(failure.end, GATEWAY, "gateway.reset", {"gateway": GATEWAY})
            yield from _gateway(GATEWAY, self.sockets, failure.end, until)
        else:
            yield from _gateway(GATEWAY, self.sockets, BEGINNING, until)


def _close_for_restart(sockets: list[Socket], at: int) -> Iterator[Message]:
    for socket in sockets:
        if socket.opened < at < socket.died:
            data = {"player_id": "p", "session_id": f"s{socket.opened}", "reason": "server-restart"}
            yield Message(at, GATEWAY, "player.disconnected", data)


def _resuming_gateway(sockets: list[Socket], failure: Failure, end: int) -> list[Message]:
    """Return the messages of a gateway whose heartbeats resume after a failure, without a reset."""
    is_frozen = failure.kind is Kind.GATEWAY_FREEZE
    messages = []
    for message in _gateway(GATEWAY, sockets, BEGINNING, end):
        is_affected = message.sent >= failure.start
        if message.type == "gateway.heartbeat" and is_affected:
            continue
        if is_frozen and is_affected and message.dated is not None and message.dated < failure.end:
            # It sent no pings, so it notices a dead socket only when a later one is unanswered.
            is_closed = message.sent - message.dated < INTERVAL
            noticed = failure.end if is_closed else failure.end + TTL - INTERVAL
            messages.append(message._replace(sent=max(message.sent, noticed)))
        else:
            messages.append(message)
    later = _gateway(GATEWAY, [], failure.end, end)
    return sorted([*messages, *later], key=lambda item: item.sent)


def _gateway(source: str, sockets: list[Socket], start: int, end: int) -> list[Message]:
    """Return a gateway's messages in a period. It first reports the sockets that are up."""
    heartbeat = {"ttl_seconds": TTL / 1000}
    messages = []
    for socket in sockets:
        if socket.died > start:
            opened = max(socket.opened, start)
            session = {"player_id": "p", "session_id": f"s{opened}"}
            last_pong = max(opened, socket.died - socket.died % INTERVAL)
            noticed = socket.died if socket.is_closed else last_pong + TTL
            messages += [
                Message(opened, source, "player.connected", session),
                Message(noticed, source, "player.disconnected", session, last_pong),
            ]
    messages += (
        Message(at, source, "gateway.heartbeat", heartbeat) for at in range(start, end, INTERVAL)
    )
    return sorted((item for item in messages if item.sent < end), key=lambda item: item.sent)


class _Run:
    """The broker and the shard's owner."""

    def __init__(self, world: World, failure: Failure) -> None:
        self._world, self._failure = world, failure
        self._shard = RecordedShard(
            Policies(POLICIES.by_name, POLICIES.default.name, world.cut_off_stop)
        )
        self._outputs: list[object] = []
        self._has_recovered = False
        self._count = 0

    @property
    def decision(self) -> DecisionMade | None:
        return next((item for item in self._outputs if isinstance(item, DecisionMade)), None)

    @property
    def decided(self) -> int:
        """When the engine applies the decision: it holds one that has missed its own events."""
        if self.decision is None:
            return NEVER
        made = held = (self.decision.at - START) // MILLISECOND
        for move in sorted((self._world.pause, self._world.extension)):
            if move.start < held and self.arrival(ENGINE, move.start) > made:
                held += move.length
        return held

    def arrival(self, source: str, sent: int) -> int:
        stalls = (Kind.ENGINE_STALL,) if source == ENGINE else GATEWAY_STALLS
        return self._failure.delay((*stalls, *SERVICE_FAILURES), sent + TRANSIT)

    def route(self, message: Message) -> tuple[int, Message]:
        return self.arrival(message.source, message.sent), message

    def advance(self, now: int) -> None:
        """Fire the deadlines before a time, none of which fires while the service is down."""
        kind, start, end, _ = self._failure
        if kind in SERVICE_FAILURES and now >= end and not self._has_recovered:
            self._has_recovered = True
            self._outputs += self._shard.fire(_instant(start)).outputs
            if kind is Kind.HANDOVER:
                self._shard.fail_over()
            recovery = OUTAGE_THRESHOLD if end - start > OUTAGE_THRESHOLD else 0
            cause = Impairment.HANDOVER if kind is Kind.HANDOVER else Impairment.OUTAGE
            outage = Outage(_instant(start), _instant(end + recovery), cause)
            self._outputs += self._shard.apply_outage(outage, _instant(end)).outputs
        if not (self._has_recovered and now == end):  # The backlog is ahead of the first tick.
            self._outputs += self._shard.fire(_instant(now - self._world.tick_delay)).outputs

    def deliver(self, arrival: int, message: Message) -> None:
        self.advance(arrival)
        self._count += 1
        dated = message.sent if message.dated is None else message.dated
        if message.type != "gateway.heartbeat" and currently_in_test_context():
            note(f"{arrival}: {message.source} {message.type} dated {dated} {message.data}")
        # Like the clients, give the events of one instant increasing timestamps.
        timestamp = _instant(dated) + self._count
        event = ModelEvent(message.type, timestamp, message.data, "t1", 1, message.source)
        result = apply_event(self._shard, event, _instant(arrival) + self._count)
        assert result.refusal is None
        self._outputs += result.outputs

    def ending(self) -> Ending:
        changes = (item for item in self._outputs if isinstance(item, SeatChanged))
        *_, bank = (
            item.time_bank_used_ms for item in changes if item.time_bank_used_ms is not None
        )
        [table] = (entry.value for entry in self._shard.snapshot().tables.values() if entry)
        *_, data = (
            item.as_json()["data"] for item in self._shard.records if isinstance(item, Timeline)
        )
        charges = Charges(
            bank,
            sum(account.spent + account.hand_spent for account in table.accounts) // MILLISECOND,
            sum(len(account.protection_uses) for account in table.accounts),
            sum(account.decisions for account in table.accounts),
            read_story(data).extra_ms,
        )
        action = self.decision.action if self.decision else None
        is_held = self.decision is not None and self.decision.at < _instant(self.decided - 1)
        ending = Ending(self.decided, action, charges, data["facts"]["impairment"], is_held)
        if currently_in_test_context():
            note(str(ending))
        return ending


def _instant(time: int) -> int:
    return START + time * MILLISECOND
