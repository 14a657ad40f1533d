"""A simulated poker backend, without clock or I/O.

Each table is a generator (`Table.play`). It yields the events to publish, or a `DecisionWait` when
it needs a decision, which `Engine` then sends into the generator. For each turn, the table picks a
`script.Plan`, whose *steps* are what the player and their connection do.

Times are microseconds since 1970. They are computed only from earlier events and from the
decisions' deadlines, so a seed always produces the same events.
"""

import random
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from heapq import heappop, heappush
from itertools import accumulate, count, pairwise
from typing import Any, NamedTuple

from actors.demo import script
from actors.demo.events import InputEvent, Player, game_fields, seat_players, snapshot_table
from actors.demo.game import BettingTurn, Deal, Deals, DiscardTurn, Game, Turn
from actors.demo.script import MIDDLE, Action, Phase, Plan, Step, Timing, Window
from actors.shard.shard import Shard
from statecharts.base.states import Trigger
from statecharts.base.time import MILLISECOND, SECOND, from_rfc3339, from_seconds
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, to_cloudevent
from statecharts.messages.payloads import full_type
from statecharts.policies.policy import Policy

_ENGINE = "/engines/demo"
_BEFORE_DISCARD = 2 * SECOND
_EVENT_SPACING = 20 * MILLISECOND
_RECONNECT_AFTER_TURN_PROBABILITY = 0.4
_RECONNECT_BEFORE_HAND_PROBABILITY = 0.8


@dataclass(frozen=True, slots=True)
class DecisionWait:
    """A table's wait for a turn's decision.

    The wait times out at `arrival`. That field has the same name as an `InputEvent`'s, so that
    `Engine` can order waits and events together.
    """

    turn_id: str
    arrival: int


Decision = Mapping[str, Any]
"""The data of a `decision.made` event."""
TableRun = Generator[InputEvent | DecisionWait, Decision | None]


@dataclass(slots=True)
class _OpenTurn:
    """An open turn and the player's plan for it."""

    turn: Turn
    turn_id: str
    player: Player
    seconds: float
    bank: float
    phases: Mapping[Phase, tuple[int, int]]
    """When each phase begins and ends."""
    plan: Plan
    is_closed: bool = False


class _ScheduledStep(NamedTuple):
    arrival: int
    turn: _OpenTurn
    step: Step | None
    """The player's step, or None for the start of the turn."""


class Table:
    """A table that plays a sequence of hands."""

    def __init__(
        self, table_id: str, timing: Timing, policy: Policy, rng: random.Random, start: int
    ) -> None:
        self.id = table_id
        self._timing = timing
        self._policy = policy
        self._rng = rng
        self._now = start
        self._players = seat_players(table_id, rng)
        self._ids = count(1)
        self._game: Game
        self._deal: Deal
        self._hand_id = ""
        self._turn_count = 0

    def play(self, deals: Sequence[Deal], last_start: int | None) -> TableRun:
        """Play one or more hands, but start none after `last_start`."""
        for number, deal in enumerate(deals, 1):
            if last_start is not None and self._now > last_start:
                break
            self._hand_id = f"{self.id}-{number}"
            self._turn_count = 0
            self._deal = deal
            self._game = deal.start_game()
            yield from self._connect_players(self._participants(), is_first=number == 1)
            while turns := self._game.next_turns():
                yield from self._play_turns(turns)
                if deal.only_turn:
                    break
            self._pause()
            yield self._event(Trigger.HAND_ENDED, {"hand_id": self._hand_id})
        yield self._event(Trigger.TABLE_CLOSED, {})

    def _participants(self) -> list[Player]:
        """Return the players in the hand or, if only one turn is played, those who act in it."""
        seats = self._game.record.seats
        if self._deal.only_turn:
            seats = tuple(seats[turn.player] for turn in self._game.next_turns())
        return [self._players[seat] for seat in seats]

    def _connect_players(
        self, players: Sequence[Player], *, is_first: bool
    ) -> Iterator[InputEvent]:
        """Connect all players for the first hand, and most disconnected ones for later hands."""
        self._pause()
        for player in players:
            if player.sessions:
                continue
            if is_first or self._rng.random() < _RECONNECT_BEFORE_HAND_PROBABILITY:
                self._now += _EVENT_SPACING
                yield self._connect(player)

    # Turns

    def _play_turns(self, turns: Sequence[Turn]) -> TableRun:
        """Play one betting turn, or all players' discard turns at once.

        First perform the players' planned steps. Then wait for the decision of each turn that is
        still open, and apply it.
        """
        self._pause()
        start = self._now
        if isinstance(turns[0], DiscardTurn):
            start += _BEFORE_DISCARD
        open_turns = [self._plan_turn(turn, start) for turn in turns]

        for arrival, current, step in self._schedule(open_turns, start):
            self._now = arrival
            if step is None:
                yield self._start_turn(current)
            else:
                yield from self._perform(step, current)

        for current in open_turns:
            if not current.is_closed:
                decision = yield self._wait_for_decision(current)
                yield self._close(current, decision)

        for current in open_turns:
            is_away = not current.player.sessions
            if is_away and self._rng.random() < _RECONNECT_AFTER_TURN_PROBABILITY:
                self._pause()
                yield self._connect(current.player)

    def _schedule(self, open_turns: Sequence[_OpenTurn], start: int) -> list[_ScheduledStep]:
        """Return the turns' starts and their players' steps, in order of arrival."""
        schedule = [_ScheduledStep(start, current, None) for current in open_turns]
        for current in open_turns:
            for step in current.plan.steps:
                arrival = self._pick_arrival_time(step, current)
                schedule.append(_ScheduledStep(arrival, current, step))
        return sorted(schedule, key=lambda scheduled: scheduled.arrival)

    def _plan_turn(self, turn: Turn, start: int) -> _OpenTurn:
        self._turn_count += 1
        player = self._players[self._game.record.seats[turn.player]]
        conditions = {"connected" if player.sessions else "disconnected"}
        seconds = self._timing.discard
        bank = 0.0
        grace = 0
        if isinstance(turn, BettingTurn):
            seconds = self._rng.choice(self._timing.turn)
            bank = self._rng.choice(self._timing.bank)
            if turn.to_call and turn.contributed:
                conditions.add("grace")
                size = Fraction(turn.pot) / Fraction(turn.big_blind)
                grace = self._policy.grace_period(
                    size.numerator, size.denominator, from_seconds(seconds)
                )
            if bank:
                conditions.add("bank")
            conditions.add("betting")
        else:
            conditions.add("discard")

        lengths = (
            _BEFORE_DISCARD,
            from_seconds(seconds),
            from_seconds(bank),
            self._policy.buffer,
            grace,
        )
        bounds = accumulate(lengths, initial=start - _BEFORE_DISCARD)
        phases = dict(zip(Phase, pairwise(bounds), strict=True))
        plan = script.choose_plan(
            frozenset(conditions), self._rng, exclude_uneventful=self._deal.only_turn is not None
        )
        turn_id = f"{self._hand_id}-{self._turn_count}"
        return _OpenTurn(turn, turn_id, player, seconds, bank, phases, plan)

    def _start_turn(self, current: _OpenTurn) -> InputEvent:
        data = {
            "hand_id": self._hand_id,
            "turn_id": current.turn_id,
            "player_id": current.player.id,
            "format": "cash",
            "variant": self._game.record.variant,
            "policy": self._policy.name,
            "connected": bool(current.player.sessions),
            "turn_seconds": current.seconds,
        }
        if current.bank:
            data["time_bank_seconds"] = current.bank
        data |= game_fields(current.turn)
        return self._event(Trigger.TURN_STARTED, data, current.player.seat)

    def _wait_for_decision(self, current: _OpenTurn) -> DecisionWait:
        _, last = current.phases[Phase.GRACE]
        return DecisionWait(current.turn_id, last + from_seconds(self._timing.decision_timeout))

    def _close(self, current: _OpenTurn, decision: Decision | None) -> InputEvent:
        """Apply the decision, or check or fold if none arrived."""
        if decision is None:
            self._now = max(self._now, self._wait_for_decision(current).arrival)
            action = self._game.apply_decision(current.turn, "check")
            return self._report_action(current, action, "engine")
        due = from_rfc3339(decision["deadline"]) + from_seconds(self._timing.reaction)
        self._now = max(self._now, due)
        action = self._game.apply_decision(current.turn, decision["action"])
        return self._report_action(current, action, "decision")

    def _report_action(self, current: _OpenTurn, action: str, by: str) -> InputEvent:
        current.is_closed = True
        data = {"hand_id": self._hand_id, "turn_id": current.turn_id, "action": action, "by": by}
        return self._event(Trigger.TURN_ACTED, data, current.player.seat)

    # Steps

    def _pick_arrival_time(self, step: Step, current: _OpenTurn) -> int:
        if step.arrives_in:
            return self._pick_time(current, step.arrives_in, MIDDLE)
        return self._pick_time(current, step.phase, step.window)

    def _pick_time(self, current: _OpenTurn, phase: Phase, window: Window) -> int:
        """Pick a random time, rounded to the millisecond."""
        start, end = current.phases[phase]
        time = start + (end - start) * self._rng.uniform(*window)
        return round(time / MILLISECOND) * MILLISECOND

    def _perform(self, step: Step, current: _OpenTurn) -> Iterator[InputEvent]:
        player = current.player
        match step.action:
            case Action.ACT:
                action = self._game.play_recorded_action(current.turn)
                yield self._report_action(current, action, "player")
            case Action.RECONNECT | Action.OPEN_TAB | Action.REPLACE:
                yield self._connect(player, sole=step.action is Action.REPLACE)
            case Action.DISCONNECT:
                timestamp = self._pick_time(current, step.phase, step.window)
                while player.sessions:
                    yield self._disconnect(player, timestamp if step.arrives_in else self._now)
            case Action.CLOSE:
                yield self._disconnect(player, self._now)
            case Action.CHOOSE | Action.WITHDRAW:
                choice = self._choose_card(step, current)
                yield self._event(Trigger.CARD_CHOSEN, choice, player.seat, player.gateway)
            case Action.RESET:
                yield from self._restart_gateway(player)

    def _choose_card(self, step: Step, current: _OpenTurn) -> dict[str, Any]:
        choice = {"hand_id": self._hand_id, "card": None}
        if step.action is Action.CHOOSE and isinstance(current.turn, DiscardTurn):
            choice["card"] = self._rng.choice(current.turn.cards)
        if step.phase is not Phase.BEFORE:
            choice["turn_id"] = current.turn_id
        return choice

    def _restart_gateway(self, player: Player) -> Iterator[InputEvent]:
        """Restart the player's gateway. Its other players reconnect immediately."""
        others = [
            other
            for other in self._players.values()
            if other.gateway == player.gateway and other.sessions and other is not player
        ]
        for affected in (*others, player):
            affected.sessions.clear()
        yield self._event(Trigger.GATEWAY_RESET, {"gateway": player.gateway}, source=player.gateway)
        for other in others:
            self._now += _EVENT_SPACING
            yield self._connect(other)

    def _pause(self) -> None:
        seconds = self._rng.uniform(*self._timing.pause)
        self._now += round(seconds * SECOND / MILLISECOND) * MILLISECOND

    # Events

    def _connect(self, player: Player, *, sole: bool = False) -> InputEvent:
        player.session_count += 1
        player.sessions.append(f"{player.id}-{player.session_count}")
        data: dict[str, Any] = {"player_id": player.id, "session_id": player.sessions[-1]}
        if sole:
            data["sole"] = True
        return self._event(Trigger.PLAYER_CONNECTED, data, player.seat, player.gateway)

    def _disconnect(self, player: Player, last_seen: int) -> InputEvent:
        """Close the player's oldest session."""
        reason = "ping-timeout" if last_seen < self._now else "closed"
        session_id = player.sessions.pop(0)
        data = {"player_id": player.id, "session_id": session_id, "reason": reason}
        trigger = Trigger.PLAYER_DISCONNECTED
        return self._event(trigger, data, player.seat, player.gateway, last_seen)

    def _event(
        self,
        trigger: Trigger,
        data: dict[str, Any],
        seat: int | None = None,
        source: str = _ENGINE,
        timestamp: int | None = None,
    ) -> InputEvent:
        """Return an event that arrives now. By default that is also its `time`."""
        id_ = f"{self.id}-{next(self._ids)}"
        time = timestamp or self._now
        if trigger is Trigger.GATEWAY_RESET:
            subject = None
        elif seat is None:
            subject = self.id
        else:
            subject = f"{self.id}/{seat}"
        event = to_cloudevent(full_type(trigger), id_, time, subject, data)
        event["source"] = source
        table = snapshot_table(self.id, self._game, self._players)
        return InputEvent(trigger, self.id, time, self._now, event, table)


class Engine:
    """Merges the events of all tables in arrival order, and routes decisions to them."""

    def __init__(
        self,
        deals: Deals,
        *,
        run: str,
        seed: int,
        timing: Timing,
        policy: Policy,
        start: int,
        last_start: int | None = None,
    ) -> None:
        """Create the tables.

        Args:
            deals: The hands of each table.
            run: Included in every id. It must differ between runs against the same service.
            seed: Seeds the players' behaviour.
            timing: The timing of turns.
            policy: The policy that every turn requests.
            start: When the first table starts.
            last_start: No hand starts after this time. By default all hands are played.
        """
        self.table_ids: set[str] = set()
        self._tables: list[TableRun] = []
        self._pending: dict[int, InputEvent | DecisionWait] = {}
        """What each unfinished table does next, by the table's index."""
        self._schedule: list[tuple[int, int]] = []
        """A heap of times and table indexes. A wait that a decision has ended stays in it."""
        self._waiting: dict[str, int] = {}
        """The index of the table that waits for a turn's decision, by turn id."""
        self._decisions: dict[str, Decision] = {}
        for number, hands in enumerate(deals, 1):
            table_id = f"demo-{run}-{number}"
            rng = random.Random(f"{seed}/{number}")  # noqa: S311 - not used for security
            at = start + (number - 1) * from_seconds(timing.stagger)
            self.table_ids.add(table_id)
            # Give the table a placeholder wait, which names no turn and times out at `at`. The
            # table's generator first runs then, which keeps start-up fast with hundreds of tables.
            table = Table(table_id, timing, policy, rng, at)
            self._tables.append(table.play(hands, last_start))
            self._set_pending(number - 1, DecisionWait("", at))

    def next_time(self) -> int | None:
        """Return the time of the next event, table start or timeout; None when finished."""
        while self._schedule:
            at, index = self._schedule[0]
            pending = self._pending.get(index)
            if pending and pending.arrival == at:
                return at
            heappop(self._schedule)
        return None

    def advance(self) -> InputEvent | None:
        """Advance to `next_time` and return the event that is due then, if there is one."""
        self.next_time()  # This drops the ended waits from the top of the heap.
        _, index = heappop(self._schedule)
        pending = self._pending[index]
        self._resume(index, None)
        return pending if isinstance(pending, InputEvent) else None

    def receive_decision(self, decision: Decision) -> None:
        """Accept the data of a `decision.made` event. Duplicates are ignored."""
        self._decisions.setdefault(decision["turn_id"], decision)
        index = self._waiting.get(decision["turn_id"])
        if index is not None:
            self._resume(index, decision)

    def _resume(self, index: int, decision: Decision | None) -> None:
        """Run a table until its next event, or until it waits for a decision."""
        table = self._tables[index]
        previous = self._pending.pop(index)
        if isinstance(previous, DecisionWait):
            self._waiting.pop(previous.turn_id, None)
        with suppress(StopIteration):  # The table has closed.
            pending = table.send(decision)
            while isinstance(pending, DecisionWait) and pending.turn_id in self._decisions:
                pending = table.send(self._decisions[pending.turn_id])
            self._set_pending(index, pending)

    def _set_pending(self, index: int, pending: InputEvent | DecisionWait) -> None:
        self._pending[index] = pending
        heappush(self._schedule, (pending.arrival, index))
        if isinstance(pending, DecisionWait):
            self._waiting[pending.turn_id] = index


def run_in_virtual_time(engine: Engine, shard: Shard) -> Iterator[InputEvent | Output]:
    """Run the engine against a shard in virtual time, yielding inputs and outputs in order."""
    while True:
        due = shard.deadlines.next()
        at = engine.next_time()
        if due is not None and (at is None or due[0] < at):
            outputs = shard.fire(due[0] + 1).outputs
        elif at is not None:
            event = engine.advance()
            if event is None:
                continue
            yield event
            outputs = shard.apply(decode(event.message.body), at).outputs
        else:
            return
        for output in outputs:
            if isinstance(output, DecisionMade):
                engine.receive_decision(output.data())
        yield from outputs
