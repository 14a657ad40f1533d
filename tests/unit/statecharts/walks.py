"""Random walks of one seat that reach every entry of the transition table.

Walks play events, deadlines and outages under varied policies and keep the first step that takes
each entry, which proves it reachable. Each walk aims at a missing entry and resumes from an
earlier position that meets many of its conditions.
"""

from __future__ import annotations

import random
from dataclasses import dataclass
from functools import cache, partial
from itertools import count
from typing import Any, NamedTuple

from msgspec import structs

from actors import policy as policies
from statecharts import machine
from statecharts.base.digests import digest64
from statecharts.base.states import PRESENCE_TRIGGERS, State, Trigger
from statecharts.base.time import SECOND
from statecharts.chart import TABLE
from statecharts.guards import timeouts
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import Event
from statecharts.messages.payloads import EVENT_TYPES, TURN_MODELS, GatewayReset, Payload, Scope
from statecharts.model import accounts
from statecharts.model.context import ANY_GATEWAY, Outage, ShardContext, Storm
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.step import OutageDetected, Step, TimerFired
from statecharts.model.table import Table, apply_table_event
from statecharts.model.transitions import Condition, TableEntry
from statecharts.policies.policy import NO_GRACE_DEFAULTS, Policy

ADDA52 = policies.load_bundled().default
POLICIES = tuple(
    Policy.model_validate({**ADDA52.model_dump(), **keys})
    for keys in (
        {},
        {"disconnected_before_turn": "no_grace", "buffer_for": "disconnected"},
        {"time_bank_while_disconnected": "always", "min_seconds_after_return": 60},
        {
            "grace_eligibility": "voluntary_chip",
            "grace_pot_basis": "main",
            "buffer_seconds": 0,
            "covers_formats": ["cash", "tournament"],
        },
        {
            "grace": [{"pot_at_most_big_blinds": 5, "turn_time_factor": 2}, {"seconds": 25}],
            "grace_eligibility": "nothing",
            "free_check": "after_grace",
            "time_bank_while_disconnected": "with_money_in_pot",
            "on_connected_timeout": "engine",
        },
        {
            "free_check": "never",
            "max_seconds_after_return": 10,
            "time_bank_while_disconnected": "never",
        },
        {
            "grace": [],
            **NO_GRACE_DEFAULTS,
            "time_bank_while_disconnected": "always",
            "covers_discards": [],
            "on_connected_timeout": "engine",
        },
        {
            "grace": [],
            **NO_GRACE_DEFAULTS,
            "free_check": "never",
            "time_bank_while_disconnected": "always",
            "covers_bring_ins": True,
            "covers_draws": True,
        },
        {"covers_bring_ins": True, "covers_draws": True, "on_connected_timeout": "engine"},
        {
            "budget": {"seconds": 30, "per": "table"},
            "grace_starts_at": "disconnect",
            "buffer_seconds": 0,
            "grace_uses_per_turn": 1,
            "free_check": "after_grace",
            "all_in_protection": {"uses": 2, "not_for_reasons": ["kicked"]},
            "away_status": "fold",
            "storm": {"hold_seconds": 60},
        },
        {
            "grace_uses_per_hand": 1,
            "grace_eligibility": "nothing",
            "free_check": "never",
            "all_in_protection": {"uses": 1, "not_for_reasons": ["closed", "kicked"]},
            "away_status": "check_else_fold",
            "covers_bring_ins": True,
            "covers_draws": True,
            "advice": [{"advise": "vacate", "after_decisions": 1}],
        },
        {
            "grace": [],
            **NO_GRACE_DEFAULTS,
            "time_bank_while_disconnected": "always",
            "all_in_protection": {"uses": 2, "not_for_reasons": ["closed", "kicked"]},
            "storm": {"hold_seconds": 5},
        },
        {
            "grace": [{"seconds": 1}],
            "budget": {"seconds": 1, "per": "table"},
            "free_check": "after_grace",
            "all_in_protection": {"uses": 9, "not_for_reasons": ["closed", "kicked"]},
        },
        {
            "grace": [{"seconds": 1}],
            "grace_starts_at": "disconnect",
            "grace_eligibility": "nothing",
            "buffer_seconds": 0,
            "free_check": "never",
        },
    )
)
START = 1_800_000_000 * SECOND
SOURCES = ("/engine", "/gateway")
MAX_WALKS = 100_000
STEPS = 20
RESUMED_STEPS = 6
"""The length of a walk that resumes from a saved position."""
DUPLICATE_PROBABILITY = 0.1
"""How often an earlier event is sent again."""


@dataclass(frozen=True)
class Example:
    """The arguments and result of a step that matched a table entry."""

    seat: Seat
    event: Event | TimerFired | OutageDetected
    at: int
    effective_time: int
    policy: Policy
    context: ShardContext
    result: Outcome | EventRejectedError

    def replay(self) -> Outcome:
        """Run the same step again."""
        return machine.step(
            self.seat, self.event, self.at, self.effective_time, self.policy, self.context
        )


class Position(NamedTuple):
    """A saved point in a walk, from which another walk can resume."""

    seat: Seat
    context: ShardContext
    now: int
    policy: Policy
    recent_events: tuple[Event, ...] = ()
    """Events that may be resent as duplicates."""


Positions = dict[State, dict[tuple[object, ...], list[Position]]]
"""Positions by state and signature, so that rare ones are resumed as often as common ones."""

TIMEOUT_CONDITIONS: tuple[type[Condition], ...] = (
    timeouts.StormHold,
    timeouts.Player,
    timeouts.OutageGrace,
    timeouts.AtTurnEnd,
    timeouts.ExtraTime,
    timeouts.TimeBank,
    timeouts.Grace,
    timeouts.FreeCheck,
    timeouts.Protection,
    timeouts.GraceUses,
    timeouts.Decider,
    timeouts.ConnectedTimeout,
    timeouts.Kind,
    timeouts.Bet,
    timeouts.AwayAction,
)
INPUT_TYPES = {**EVENT_TYPES, Trigger.GATEWAY_EXPIRED: EVENT_TYPES[Trigger.GATEWAY_HEARTBEAT]}
PRECURSORS = {
    Trigger.TURN_STARTED: (Trigger.SEAT_VACATED, Trigger.HAND_ENDED),
    Trigger.AWAY_TIMER: (Trigger.PLAYER_AWAY,),
    Trigger.PLAYER_BACK: (Trigger.PLAYER_AWAY,),
    Trigger.TURN_ACTED: (Trigger.PLAYER_AWAY,),
    Trigger.TABLE_CLOSED: (Trigger.TABLE_PAUSED,),
    Trigger.CARD_CHOSEN: (Trigger.HAND_ENDED,),
    **dict.fromkeys(
        (Trigger.DEADLINE, *PRESENCE_TRIGGERS), (*PRESENCE_TRIGGERS, Trigger.SEAT_VACATED)
    ),
}
"""Events that set up the rarer table entries of a trigger."""


def case(entry: TableEntry) -> tuple[str, State, Trigger | None]:
    """Return a key that is shared by entries which differ only in their presence trigger.

    The table treats these triggers alike, although not all can cause every change: a gateway reset
    does not reconnect a player.
    """
    return entry.name, entry.source, None if entry.trigger in PRESENCE_TRIGGERS else entry.trigger


@cache
def find_examples() -> dict[str, Example]:
    """Return an example step for each entry id. Entries that no walk reached are omitted."""
    examples: dict[str, Example] = {}
    positions: Positions = {}
    missing = list(TABLE)
    for seed in range(MAX_WALKS):
        reached = {case(entry) for entry in missing if entry.id in examples}
        missing = [entry for entry in missing if case(entry) not in reached]
        if not missing:
            break
        rng = random.Random(seed)
        target = rng.choice(missing)
        policy = rng.choice([policy for policy in POLICIES if target.is_enabled(policy)])
        position = Position(Seat("t1", 1), _initial_context(policy, rng), START, policy)
        state = target.source if seed % 3 else rng.choice([State.IDLE, State.ACTING])
        if seed % 8 and state in positions:  # usually resume an earlier walk
            candidates = rng.choices([*positions[state]], k=rng.choice([1, 30]))
            nearest = min(candidates, key=partial(_distance, target, state))
            saved = rng.choice(positions[state][nearest])
            position = saved if target.is_enabled(saved.policy) else position
        _Walk(rng, examples, positions, position, target).run()
    return examples


def _initial_context(policy: Policy, rng: random.Random) -> ShardContext:
    """Often start with the budget spent, which would otherwise take a walk several turns."""
    if policy.budget is None or rng.choice([True, False]):
        return ShardContext()
    empty = Table().accounts
    spent = accounts.find(empty, digest64("p1")).charge(policy.budget, 0, 0, 0, START)
    return ShardContext(Table(accounts=accounts.store(empty, spent)))


def _distance(entry: TableEntry, state: State, signature: tuple[object, ...]) -> int:
    """Count the entry's conditions that a position with this signature does not meet."""
    results = dict(zip(TIMEOUT_CONDITIONS, signature, strict=False))
    guard = dict(entry.guard)
    if (state, entry.source) == (State.ACTING, State.TIME_BANK):
        guard[timeouts.TimeBank] = (timeouts.TimeBank.AVAILABLE,)
    if state is State.ACTING and {timeouts.ExtraTime, timeouts.Protection} <= set(guard):
        # Aim for the wait for a disconnect report, which comes first.
        guard = {
            timeouts.Player: (timeouts.Player.CONNECTED,),
            timeouts.Protection: (timeouts.Protection.AVAILABLE,),
            timeouts.Grace: tuple(
                timeouts.Grace[value.name] for value in guard[timeouts.ExtraTime]
            ),
        }
    return sum(
        results[condition] not in accepted
        for condition, accepted in guard.items()
        if condition in results
    )


def _signature(position: Position) -> tuple[object, ...]:
    """Summarize a position by the results that conditions would have at its next deadline."""
    seat, context = position.seat, position.context
    if seat.turn is None:
        return ("account",) if context.table.accounts else ()
    due = seat.turn.deadline or position.now
    draft = Step(seat, TimerFired(due, due), due, due, position.policy, context, context.table)
    return (
        *(condition.evaluate(draft) for condition in TIMEOUT_CONDITIONS),
        bool(seat.turn.end_snapshots),
        position.policy.away_status,
    )


class _Walk:
    def __init__(
        self,
        rng: random.Random,
        examples: dict[str, Example],
        positions: Positions,
        position: Position,
        target: TableEntry,
    ) -> None:
        self.rng = rng
        self.target = target
        self.examples = examples
        self.positions = positions
        self.seat, self.context, self.now, self.policy, self.recent_events = position
        self.ids = count(rng.randrange(1000))
        # Each walk gets its own event weights and speed, which makes rare sequences more likely.
        self.time_scale = rng.choice([0.1, 0.5, 2])
        self.weights = {Trigger(name): 4 ** rng.randint(0, 3) for name in INPUT_TYPES}
        self.timer_probability = rng.choice(
            [0.2, 0.6] if target.trigger is Trigger.DEADLINE else [0.02, 0.2]
        )
        weight = rng.choice([64, 2048])
        for trigger in (
            target.trigger,
            rng.choice(PRECURSORS.get(target.trigger, (target.trigger,))),
        ):
            if trigger in self.weights:
                self.weights[trigger] = weight
        self.sources = SOURCES[: rng.choice([1, 1, 2])]
        self.boundary_probability = rng.choice([0, 0, 0.6])
        self.lags = rng.sample([0, 0, 0, 0.2, 1, 5, 5, 25, 60, 700], 3)

    def run(self) -> None:
        for _ in range(RESUMED_STEPS if self.recent_events else STEPS):
            deadline = self.seat.deadline
            roll = self.rng.random()
            if roll < self.timer_probability and deadline is not None:
                self.now = max(self.now, deadline)
                self.step(TimerFired(deadline, self.now, self.seat.timer_trigger), deadline)
            elif roll < self.timer_probability + 0.03:
                stale_trigger = self.rng.choice([Trigger.DEADLINE, Trigger.AWAY_TIMER])
                self.step(TimerFired(self.now - 1, self.now, stale_trigger), self.now)
            elif roll < self.timer_probability + 0.05:
                storm = Storm.begin(self.policy, ANY_GATEWAY, self.now)
                self.context = structs.replace(
                    self.context, storms=(*self.context.storms, storm)[-4:]
                )
            elif roll < self.timer_probability + 0.1:
                start = self.now - self.rng.choice([1, 30]) * SECOND
                outage = Outage(start, self.now + self.rng.choice([0, 30]) * SECOND)
                self.step(OutageDetected(outage), self.now)
            else:
                self.now += int(self.rng.choice([0, 0.2, 1, 4]) * self.time_scale * SECOND)
                while self.seat.deadline is not None and self.seat.deadline < self.now:
                    due = self.seat.deadline
                    self.step(TimerFired(due, self.now, self.seat.timer_trigger), due)
                seat, context = self.seat, self.context
                self.step(self.next_event(), self.now)
                if seat.state is self.target.source and self.seat.state is not seat.state:
                    self.seat, self.context = seat, context  # backtrack to try another event

    def step(self, event: Event | TimerFired | OutageDetected, at: int) -> None:
        effective_time = min(at, event.timestamp) if isinstance(event, Event) else at
        if isinstance(event, Event):
            self.update_context(event, effective_time)
        before, context, result = self.seat, self.context, None
        try:
            result = machine.step(before, event, at, effective_time, self.policy, self.context)
        except EventRejectedError as error:
            entries: tuple[TableEntry, ...] = tuple(
                entry
                for entry in TABLE
                if (entry.source, entry.trigger, entry.description)
                == (before.state, event.name, error.detail)
            )
            result_or_error: Outcome | EventRejectedError = error
        else:
            entries, result_or_error = result.entries, result
            if result.table is not None:
                self.context = structs.replace(self.context, table=result.table)
            changed = result.seat.state is not before.state
            if changed or result.outputs or result.seat.sessions != before.sessions:
                position = Position(
                    result.seat, self.context, self.now, self.policy, self.recent_events
                )
                by_signature = self.positions.setdefault(result.seat.state, {})
                similar = by_signature.setdefault(_signature(position), [])
                if changed or not similar:
                    similar.append(position)
            self.seat = result.seat
        assert all(entry.is_enabled(self.policy) for entry in entries), entries
        example = Example(before, event, at, effective_time, self.policy, context, result_or_error)
        self.examples.setdefault(entries[0].id, example)

    def update_context(self, event: Event, effective_time: int) -> None:
        """Update the table state and gateway resets, as a shard would."""
        if event.seat is None:
            table = apply_table_event(self.context.table, event, effective_time, self.now)
            self.context = structs.replace(self.context, table=table)
        if event.name is Trigger.GATEWAY_RESET:
            reset = SessionReset(
                digest64(event.payload(GatewayReset).gateway), event.timestamp, effective_time
            )
            self.context = structs.replace(self.context, resets={reset.source: (reset,)})

    def next_event(self) -> Event:
        trigger = self.rng.choices(list(self.weights), weights=list(self.weights.values()))[0]
        earlier = [event for event in self.recent_events if event.name is trigger]
        if earlier and self.rng.random() < DUPLICATE_PROBABILITY:
            return self.rng.choice(earlier)
        event = self.new_event(trigger)
        self.recent_events = (*self.recent_events, event)[-STEPS:]
        return event

    def new_event(self, trigger: Trigger) -> Event:
        is_table_event = INPUT_TYPES[trigger].scope is Scope.TABLE
        source = self.rng.choice(self.sources)
        timestamp = self.now - int(self.rng.choice(self.lags) * SECOND)
        if (turn := self.seat.turn) and self.rng.random() < self.boundary_probability:
            # Many guards compare an event with the start of the turn, so aim close to it.
            source = next(name for name in SOURCES if digest64(name) == turn.source)
            timestamp = turn.timestamp + self.rng.choice([-2, -1, 0])
        return Event(
            id="e",
            source=source,
            name=trigger,
            timestamp=timestamp,
            table_id="t1",
            seat=None if is_table_event else 1,
            data=self.new_payload(trigger),
        )

    def new_payload(self, trigger: Trigger) -> Payload:
        choose = self.rng.choice
        hand_id, player_id = (
            choose(["h1", "h2", f"h{next(self.ids)}"]),
            choose(["p1", "p1", "p1", "p2"]),
        )
        turn_id = choose([f"{next(self.ids)}", f"{choose(range(8))}"])
        turn = self.seat.turn
        if turn and choose([True, False]):
            hand_id, turn_id = turn.hand_id, turn.turn_id
        ids = {"hand_id": hand_id, "turn_id": turn_id, "player_id": player_id}
        if trigger is Trigger.TURN_STARTED:
            contributed = choose([0, 50])
            betting: dict[str, Any] = {
                "kind": "betting",
                "to_call": choose([0, 100, 100]),
                "contributed": contributed,
                "contributed_voluntarily": choose([None, 0, contributed]),
                "pots": [contributed + choose([0, 500]), choose([0, 500])],
                "big_blind": 100,
                "time_bank_seconds": 10
                if self.target.source is State.TIME_BANK
                else choose([0, 0, 10]),
                "stack": choose([None, None, None, 0]),
            }
            discard: dict[str, Any] = {
                "kind": "discard",
                "cards": ["As", "Kd", "7c"],
                "chosen": choose([None, None, "As", "2h"]),
            }
            bring_in_or_draw = {
                "kind": choose(["bring_in", "draw"]),
                "time_bank_seconds": choose([0, 10]),
            }
            data: dict[str, Any] = {
                **ids,
                **choose([betting, betting, discard, bring_in_or_draw]),
                "turn_seconds": choose([3, 20]),
                "format": choose(["cash", "cash", "cash", "tournament"]),
                "connected": choose([None, True, False]),
            }
            return TURN_MODELS[data["kind"]].model_validate(data)
        data = {
            **INPUT_TYPES[trigger].example,
            **ids,
            "seconds": choose([1, 30]),
            "reason": choose([None, "closed", "kicked"]),
            "session_id": choose(["s1", "s2", "s3"]),
            "by": choose(["player", "player", "decision"]),
            "players": None,
            "sole": choose([False, False, True]),
            "card": choose(["As", "Kd", "2h", None]),
            "gateway": choose(self.sources),
        }
        if trigger is Trigger.CARD_CHOSEN and choose([True, True, False]):
            data["turn_id"] = None
        return INPUT_TYPES[trigger].model.model_validate(data)
