"""Checks that relate several messages. There is no I/O here; times are in microseconds."""

from collections import OrderedDict
from copy import deepcopy
from dataclasses import dataclass
from typing import NamedTuple, TypeVar

from msgspec import structs
from pydantic import AwareDatetime, BaseModel, ValidationError

from actors.broker.topology import EVENTS, is_probe
from actors.broker.transport import Delivery
from actors.contract.conformance.disconnects import DEFAULT_WAIT, PlayerPresence
from actors.contract.conformance.inspection import Inspection, Origin, inspect
from actors.contract.conformance.rules import Report, Role, Rule
from statecharts.base.digests import digest64
from statecharts.base.formatting import format_duration
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND, from_seconds
from statecharts.messages.errors import RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import (
    GatewayHeartbeat,
    HandEnded,
    SessionPayload,
    TurnActed,
    TurnPayload,
    TurnStarted,
)

MAX_ENTRIES = 100_000
"""How many events, turns, hands, tables, players and sources are remembered."""
CLOCK_TOLERANCE = 2 * SECOND
MIN_CLOCK_SAMPLES = 3
"""Fewer late events than this are attributed to delays rather than to a slow clock."""
DECISION_TRANSIT = SECOND // 10
"""An action this soon after a decision may have been taken before the engine received it."""
DECISION_TIMEOUT = 30 * SECOND
"""The time an engine has to close a decided turn; long enough for a restart."""
REORDER_TOLERANCE = 2 * SECOND

# Engines may use other names for actions, and those cannot be compared with a decision.
_STANDARD_ACTIONS = ("check", "fold", "discard", "all_in", "call", "raise", "bet")

K = TypeVar("K")
V = TypeVar("V")


class _TurnOutput(BaseModel):
    table_id: str
    seat: int
    turn_id: str
    player_id: str
    connected: bool


class _Change(_TurnOutput):
    to: State
    trigger: str


class _Decision(_TurnOutput):
    action: str
    policy: dict[str, str]
    deadline: AwareDatetime


class _Rejection(BaseModel):
    refused_source: str
    refused_id: str
    code: str
    detail: str


class _Output(BaseModel):
    """The parts of the service's messages that the rules need."""

    time: AwareDatetime
    data: _Decision | _Change | _Rejection


class _Heartbeat(NamedTuple):
    event: Event
    origin: Origin
    expires_at: int | None
    """None once it has expired."""


class _SeenEvent(NamedTuple):
    origin: Origin
    digest: str
    expects_rejection: bool


@dataclass(slots=True)
class _SourceClock:
    """The event that arrived soonest after its timestamp, which best shows the clock's offset."""

    origin: Origin
    lag: int
    samples: int = 0


@dataclass(slots=True)
class _Turn:
    origin: Origin
    seat: int | None
    hand_id: str | None
    closed_at: int | None = None
    decided_action: str | None = None
    decided_at: int = 0
    close_by: int | None = None
    """Set once the turn is known to be over, because of a decision or the seat's next turn."""


class Checker:
    """Apply the conformance rules to the messages on the events and decisions exchanges.

    Observation may start at any time: no rule depends on having seen earlier traffic.
    """

    def __init__(self, role: Role, source_prefix: str = "", max_entries: int = MAX_ENTRIES) -> None:
        """Create a checker.

        Args:
            role: Report only on events that this role publishes.
            source_prefix: Report only on sources that start with this.
            max_entries: The size of each cache; the oldest entries are evicted first.

        """
        self._role = role
        self._source_prefix = source_prefix
        self._max_entries = max_entries
        self._report = Report()
        self._events: OrderedDict[tuple[str, str], _SeenEvent] = OrderedDict()
        self._clocks: OrderedDict[str, _SourceClock] = OrderedDict()
        self._turns: OrderedDict[tuple[str, str], _Turn] = OrderedDict()
        self._latest_turns: OrderedDict[str, dict[int | None, _Turn]] = OrderedDict()
        self._ended_hands: OrderedDict[tuple[str, str], int] = OrderedDict()
        self._players: OrderedDict[tuple[str, int | None, str], PlayerPresence] = OrderedDict()
        self._heartbeats: OrderedDict[str, _Heartbeat] = OrderedDict()
        self._waits: OrderedDict[str, int] = OrderedDict()
        """How long the service last waited for a disconnect report, by policy."""

    def observe(self, delivery: Delivery, arrival: int) -> None:
        """Check a message from either exchange, given the time at which it arrived."""
        if is_probe(delivery):
            return  # Sent by a worker or an operator's command, not by the backend.
        self._expire_heartbeats(arrival)
        if delivery.exchange == EVENTS:
            for inspection in inspect(delivery):
                self._observe_event(inspection, arrival)
            return
        try:
            message = _Output.model_validate_json(delivery.body)
        except ValidationError:
            return  # No rule needs this message.
        output = message.data
        if isinstance(output, _Decision):
            self._observe_decision(output, arrival)
        elif isinstance(output, _Change):
            self._observe_change(output, from_seconds(message.time.timestamp()))
        else:
            self._observe_rejection(output)

    def report(self, now: int) -> Report:
        """Return the findings as of `now`. Observation can continue afterwards."""
        report = deepcopy(self._report)
        for turn in self._turns.values():
            self._check_closed(turn, now, report)
        for clock in self._clocks.values():
            if clock.lag < -CLOCK_TOLERANCE:
                detail = f"dated {format_duration(-clock.lag)} after its arrival"
                self._flag(Rule.SKEWED_CLOCK, clock.origin, detail, report)
            elif clock.lag > CLOCK_TOLERANCE and clock.samples >= MIN_CLOCK_SAMPLES:
                detail = (
                    f"arrived {format_duration(clock.lag)} late, and no other event was quicker"
                )
                self._flag(Rule.SKEWED_CLOCK, clock.origin, detail, report)
        return report

    def _observe_event(self, inspection: Inspection, arrival: int) -> None:
        origin, event = inspection.origin, inspection.event
        if origin.source and origin.id:
            key = (origin.source, origin.id)
            if seen := self._events.get(key):
                if seen.digest == inspection.digest:
                    return  # A retry, or a misrouted event that the service has forwarded.
                self._flag(Rule.ID_REUSED, origin, "an earlier event had the same id")
            rules = {rule for rule, _ in inspection.violations}
            expects_rejection = event is None or Rule.NO_DECISION_TO_MAKE in rules
            self._store(self._events, key, _SeenEvent(origin, inspection.digest, expects_rejection))
        if self._is_selected(origin):
            self._report.events += 1
        else:
            self._report.others += 1
        for rule, detail in inspection.violations:
            self._flag(rule, origin, detail)
        if event is not None:
            self._sample_clock(event, origin, arrival)
            self._track(event, origin, arrival)

    def _sample_clock(self, event: Event, origin: Origin, arrival: int) -> None:
        lag = arrival - event.timestamp
        if event.name in (Trigger.PLAYER_DISCONNECTED, Trigger.TABLE_PAUSED) and lag > 0:
            return  # These may be backdated to the last activity of a socket or an engine.
        clock = self._clocks.get(origin.source) or _SourceClock(origin, lag)
        clock.samples += 1
        if lag < clock.lag:
            clock.origin, clock.lag = origin, lag
        if self._is_selected(origin):
            self._store(self._clocks, origin.source, clock)

    def _track(self, event: Event, origin: Origin, arrival: int) -> None:
        match event.name:
            case Trigger.TURN_STARTED:
                self._start_turn(event, origin, arrival)
            case Trigger.TURN_ACTED | Trigger.TURN_CANCELLED:
                self._close_turn(event, origin, arrival)
            case Trigger.HAND_ENDED | Trigger.TABLE_CLOSED | Trigger.SEAT_VACATED:
                self._close_implicitly(event)
            case Trigger.PLAYER_CONNECTED | Trigger.PLAYER_DISCONNECTED | Trigger.GATEWAY_RESET:
                self._check_presence(event, origin, arrival)
            case Trigger.GATEWAY_HEARTBEAT:
                self._renew_heartbeat(event, origin, arrival)
            case _:
                pass

    def _start_turn(self, event: Event, origin: Origin, arrival: int) -> None:
        start = event.payload(TurnStarted)
        hand_id, turn_id = start.hand_id, start.turn_id
        if known := self._turns.get((event.table_id, turn_id)):
            is_elsewhere = known.seat != event.seat or known.hand_id not in (None, hand_id)
            if is_elsewhere or (known.closed_at is not None and event.timestamp > known.closed_at):
                self._flag_reuse(
                    Rule.TURN_ID_REUSED, origin, f"an earlier turn had the id {turn_id}"
                )
            return
        if (ended_at := self._ended_hands.get((event.table_id, hand_id))) is not None:
            if event.timestamp > ended_at:
                self._flag_reuse(Rule.HAND_ID_REUSED, origin, f"hand {hand_id} has already ended")
            return
        seats = self._latest_turns.get(event.table_id, {})
        if previous := seats.get(event.seat):
            previous.close_by = arrival + REORDER_TOLERANCE
        seats[event.seat] = self._add_turn(event, origin, arrival)
        self._store(self._latest_turns, event.table_id, seats)

    def _flag_reuse(self, rule: Rule, origin: Origin, detail: str) -> None:
        """Report a reused id, but not the rejection that follows."""
        key = (origin.source, origin.id)
        self._events[key] = self._events[key]._replace(expects_rejection=True)
        self._flag(rule, origin, detail)

    def _add_turn(self, event: Event, origin: Origin, arrival: int) -> _Turn:
        turn = _Turn(origin, event.seat, event.identity.hand_id)
        key = (event.table_id, event.payload(TurnPayload).turn_id)
        if evicted := self._store(self._turns, key, turn):
            self._check_closed(evicted, arrival, self._report)
        return turn

    def _close_turn(self, event: Event, origin: Origin, arrival: int) -> None:
        turn = self._turns.get((event.table_id, event.payload(TurnPayload).turn_id))
        if turn is None:  # Its start may still arrive, and must not reopen it.
            turn = self._add_turn(event, origin, arrival)
        if turn.closed_at is not None:
            return
        turn.closed_at = event.timestamp
        if not isinstance(event.data, TurnActed) or turn.decided_action is None:
            return
        action = (event.data.action or "an unnamed action").lower()
        if turn.decided_action in action:  # Also matches names such as "auto-fold".
            return
        detail = f"the decision was {turn.decided_action}, but the engine reported {action}"
        if event.data.by == "decision":
            if action in _STANDARD_ACTIONS:
                self._flag(Rule.DECISION_CHANGED, origin, detail)
        elif (delay := min(event.timestamp, arrival) - turn.decided_at) > DECISION_TRANSIT:
            self._flag(Rule.DECISION_IGNORED, origin, f"{detail} {format_duration(delay)} later")

    def _close_implicitly(self, event: Event) -> None:
        """Close the current turns of a finished hand, a closed table or a vacated seat."""
        hand_id = event.data.hand_id if isinstance(event.data, HandEnded) else None
        if hand_id is not None:
            self._store(self._ended_hands, (event.table_id, hand_id), event.timestamp)
        for turn in self._latest_turns.get(event.table_id, {}).values():
            is_affected = event.seat in (None, turn.seat) and hand_id in (None, turn.hand_id)
            if is_affected and turn.closed_at is None:
                turn.closed_at = event.timestamp

    def _check_closed(self, turn: _Turn, now: int, report: Report) -> None:
        if turn.closed_at is None and turn.close_by is not None and now > turn.close_by:
            cause = "the decision" if turn.decided_action else "the seat's next turn started"
            self._flag(Rule.TURN_NEVER_CLOSED, turn.origin, f"still open after {cause}", report)

    def _player(self, table_id: str, seat: int | None, player_id: str) -> PlayerPresence:
        key = (table_id, seat, player_id)
        player = self._players.get(key) or PlayerPresence(digest64(player_id))
        self._store(self._players, key, player)
        return player

    def _check_presence(self, event: Event, origin: Origin, arrival: int) -> None:
        if isinstance(event.data, SessionPayload):
            players = [self._player(event.table_id, event.seat, event.data.player_id)]
        else:
            players = [*self._players.values()]
        for player in players:
            if turn_id := player.apply(event, arrival):
                verb = "expired" if event.name is Trigger.GATEWAY_EXPIRED else "reported"
                detail = (
                    f"{verb} after {format_duration(arrival - event.timestamp)}, when turn "
                    f"{turn_id} had already been decided as if the player were connected"
                )
                self._flag(Rule.DISCONNECT_REPORTED_LATE, origin, detail)

    def _renew_heartbeat(self, event: Event, origin: Origin, arrival: int) -> None:
        if (last := self._heartbeats.get(event.source)) and last.expires_at is None:
            self._check_presence(event, origin, arrival)
        expires_at = arrival + from_seconds(event.payload(GatewayHeartbeat).ttl_seconds)
        self._store(self._heartbeats, event.source, _Heartbeat(event, origin, expires_at))

    def _expire_heartbeats(self, now: int) -> None:
        for event, origin, due in self._heartbeats.values():
            if due is not None and due < now:
                self._heartbeats[event.source] = _Heartbeat(event, origin, None)
                self._check_presence(
                    structs.replace(event, name=Trigger.GATEWAY_EXPIRED), origin, due
                )

    def _observe_change(self, change: _Change, at: int) -> None:
        player = self._player(change.table_id, change.seat, change.player_id)
        if change.to is State.BUFFER and change.trigger == Trigger.DEADLINE:
            player.end_turn(change.turn_id, at)
        elif change.to not in (State.BUFFER, State.AUTO_ACTION) and player.allowed_delay is None:
            player.end = None  # The player acted, or got more time.

    def _observe_decision(self, decision: _Decision, arrival: int) -> None:
        if decision.connected:
            player = self._player(decision.table_id, decision.seat, decision.player_id)
            at, policy = (
                from_seconds(decision.deadline.timestamp()),
                decision.policy.get("digest", ""),
            )
            if player.end and player.end.turn_id == decision.turn_id and at > player.end.at:
                self._store(self._waits, policy, at - player.end.at)
            player.decide(decision.turn_id, at, self._waits.get(policy, DEFAULT_WAIT))
        turn = self._turns.get((decision.table_id, decision.turn_id))
        if turn is not None and turn.decided_action is None:
            turn.decided_action, turn.decided_at = decision.action, arrival
            turn.close_by = arrival + DECISION_TIMEOUT

    def _observe_rejection(self, rejection: _Rejection) -> None:
        """Report a rejection, unless another rule covers it or the service itself has failed."""
        seen = self._events.get((rejection.refused_source, rejection.refused_id))
        if (
            seen is not None
            and not seen.expects_rejection
            and rejection.code != RejectionCode.FAILED
        ):
            self._flag(Rule.REFUSED, seen.origin, f"{rejection.code}: {rejection.detail}")

    def _is_selected(self, origin: Origin) -> bool:
        has_role = self._role is origin.role or Role.BOTH in (self._role, origin.role)
        return has_role and origin.source.startswith(self._source_prefix)

    def _flag(self, rule: Rule, origin: Origin, detail: str, report: Report | None = None) -> None:
        if self._is_selected(origin):
            source = origin.source or "(no source)"
            (report or self._report).add(rule, source, f"{origin.label}: {detail}")

    def _store(self, cache: OrderedDict[K, V], key: K, value: V) -> V | None:
        """Store an entry as the newest, and return the value that this evicts, if any."""
        cache[key] = value
        cache.move_to_end(key)
        return cache.popitem(last=False)[1] if len(cache) > self._max_entries else None
