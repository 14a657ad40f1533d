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

from actors import policy as policies
from statecharts import machine
from statecharts.base.digests import digest64
from statecharts.base.states import State, Trigger
from statecharts.base.time import SECOND
from statecharts.chart import TABLE
from statecharts.guards import QUESTIONS
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.events import Event
from statecharts.messages.payloads import EVENT_TYPES, TURN_MODELS, GatewayReset, Payload, Scope
from statecharts.model.context import ANY_GATEWAY, Outage, ShardContext, Storm
from statecharts.model.presence import SessionReset
from statecharts.model.seat import Seat
from statecharts.model.step import OutageDetected, Step, TimerFired
from statecharts.model.table import apply_table_event
from statecharts.model.transitions import TableEntry
from statecharts.policies.policy import NO_GRACE_DEFAULTS, Policy

ADDA52 = policies.load_bundled().default
POLICIES = tuple(
    Policy.model_validate({**ADDA52.model_dump(), **keys})
    for keys in (
        {},
        {"disconnected_before_turn": "no_grace", "buffer_for": "disconnected"},
        {"time_bank_while_disconnected": "always", "min_seconds_after_return": 10},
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
            "all_in_protection": {"uses": 1},
            "away_status": "check_else_fold",
            "covers_bring_ins": True,
            "covers_draws": True,
            "advice": [{"advise": "vacate", "after_decisions": 1}],
        },
        {
            "grace": [],
            **NO_GRACE_DEFAULTS,
            "time_bank_while_disconnected": "always",
            "all_in_protection": {"uses": 2},
            "storm": {"hold_seconds": 5},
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
MAX_WALKS = 100_000
STEPS = 20
FURTHER = 6
"""So many steps more where it goes on from where another has been."""
REPEATED = 0.1
"""How often an event is one that has come before."""


@dataclass(frozen=True)
class Met:
    """The arguments of a step in which a line applied, and what it gave."""

    seat: Seat
    event: Event | TimerFired | OutageDetected
    at: int
    reference: int
    policy: Policy
    around: ShardContext
    result: Outcome | EventRejectedError

    def again(self) -> Outcome:
        """Take the same step once more."""
        return machine.step(
            self.seat, self.event, self.at, self.reference, self.policy, self.around
        )


class Place(NamedTuple):
    """Where a walk has been, and another can go on."""

    seat: Seat
    around: ShardContext
    now: int
    policy: Policy
    heard: tuple[Event, ...] = ()
    """The latest events, any of which may come once more."""


Places = dict[State, dict[tuple[str, ...], list[Place]]]
"""By state, and by what would be answered at its deadline: a walk goes on from the rare as often as
from the usual."""

ASKED = (
    "storm",
    "player",
    "own_end",
    "bank",
    "grace",
    "check",
    "protection",
    "uses",
    "silence",
    "kind",
    "price",
    "away_answer",
)
PRECURSORS = {
    Trigger.TURN_STARTED: (Trigger.SEAT_VACATED, Trigger.HAND_ENDED),
    Trigger.AWAY_TIMER: (Trigger.PLAYER_AWAY,),
    Trigger.PLAYER_BACK: (Trigger.PLAYER_AWAY,),
    Trigger.DEADLINE: (Trigger.PLAYER_CONNECTED, Trigger.PLAYER_DISCONNECTED),
}
"""Events that set up the rarer table entries of a trigger."""


@cache
def met() -> dict[str, Met]:
    """Return for each line's id a step in which it applied; lines never met are missing."""
    found: dict[str, Met] = {}
    places: Places = {}
    missing = list(TABLE)
    for number in range(MAX_WALKS):
        missing = [line for line in missing if line.id not in found]
        if not missing:
            break
        chance = random.Random(number)
        aim = chance.choice(missing)
        place = Place(Seat("t1", 1), ShardContext(), START, chance.choice(POLICIES))
        state = aim.source if number % 3 else chance.choice([State.IDLE, State.ACTING])
        if number % 8 and state in places:  # go on from where another walk has been
            candidates = chance.choices([*places[state]], k=chance.choice([1, 30]))
            nearest = min(candidates, key=partial(_distance, aim))
            place = chance.choice(places[state][nearest])
        _Walk(chance, found, places, place, aim.trigger).go()
    return found


def _distance(line: TableEntry, answers: tuple[str, ...]) -> int:
    """Count the conditions of a line that a place does not meet."""
    known = dict(zip(ASKED, answers, strict=False))
    return sum(
        known[name] not in ((wanted,) if isinstance(wanted, str) else wanted)
        for name, wanted in line.when.items()
        if name in known
    )


def _answers(place: Place) -> tuple[str, ...]:
    seat, around = place.seat, place.around
    if seat.turn is None:
        return ("account",) if around.table.accounts else ()
    due = seat.turn.deadline or place.now
    draft = Step(seat, TimerFired(due, due), due, due, place.policy, around, around.table)
    still_arrive = bool(seat.turn.end_snapshots) and place.now < (seat.turn.buffer_end or due)
    return (
        *(QUESTIONS[asked].ask(draft) for asked in ASKED),
        str(still_arrive),
        place.policy.away_status,
    )


class _Walk:
    def __init__(
        self,
        chance: random.Random,
        found: dict[str, Met],
        places: Places,
        place: Place,
        favourite: Trigger,
    ) -> None:
        self.chance = chance
        self.found = found
        self.places = places
        self.seat, self.around, self.now, self.policy, self.heard = place
        self.turns = count(chance.randrange(1000))
        # Each walk has a taste for some events and for a pace, so that rare courses come soon.
        self.pace = chance.choice([0.1, 0.5, 2])
        self.taste = {
            trigger: 4 ** chance.randint(0, 3)
            for trigger in map(Trigger, EVENT_TYPES)
            if trigger is not Trigger.TURN_STARTED
        }
        self.taste[Trigger.TURN_STARTED] = 4 ** chance.randint(0, 2)
        self.wakes = chance.choice([0.2, 0.6] if favourite is Trigger.DEADLINE else [0.02, 0.2])
        weight = chance.choice([64, 2048])
        for trigger in (favourite, chance.choice(PRECURSORS.get(favourite, (favourite,)))):
            if trigger in self.taste:
                self.taste[trigger] = weight
        self.lags = chance.sample([0, 0, 0, 0.2, 1, 5, 5, 25, 700], 3)

    def go(self) -> None:
        for _ in range(FURTHER if self.heard else STEPS):
            deadline = self.seat.deadline
            kind = self.chance.random()
            if kind < self.wakes and deadline is not None:
                self.now = max(self.now, deadline)
                self.step(TimerFired(deadline, self.now, self.seat.timer_trigger), deadline)
            elif kind < self.wakes + 0.03:
                wrong = self.chance.choice([Trigger.DEADLINE, Trigger.AWAY_TIMER])
                self.step(TimerFired(self.now - 1, self.now, wrong), self.now)
            elif kind < self.wakes + 0.05:
                storm = Storm.begin(self.policy, ANY_GATEWAY, self.now)
                self.around = self.around._replace(storms=(*self.around.storms, storm)[-4:])
            elif kind < self.wakes + 0.1:
                start = self.now - self.chance.choice([1, 30]) * SECOND
                interruption = Outage(start, self.now + self.chance.choice([0, 30]) * SECOND)
                self.step(OutageDetected(interruption), self.now)
            else:
                self.now += int(self.chance.choice([0, 0.2, 1, 4]) * self.pace * SECOND)
                while self.seat.deadline is not None and self.seat.deadline < self.now:
                    due = self.seat.deadline
                    self.step(TimerFired(due, self.now, self.seat.timer_trigger), due)
                self.step(self.event(), self.now)

    def step(self, event: Event | TimerFired | OutageDetected, at: int) -> None:
        reference = min(at, event.timestamp) if isinstance(event, Event) else at
        if isinstance(event, Event):
            self.learn(event, reference)
        before, around, result = self.seat, self.around, None
        try:
            result = machine.step(before, event, at, reference, self.policy, self.around)
        except EventRejectedError as refusal:
            lines: tuple[TableEntry, ...] = tuple(
                one
                for one in TABLE
                if (one.source, one.trigger, one.description)
                == (before.state, event.name, refusal.detail)
            )
            result_or_refusal: Outcome | EventRejectedError = refusal
        else:
            lines, result_or_refusal = result.entries, result
            if result.table is not None:
                self.around = self.around._replace(table=result.table)
            changed = result.seat.state is not before.state
            if changed or (
                result.seat.turn and result.seat.turn.end_snapshots
            ):  # a moved end is rare
                place = Place(result.seat, self.around, self.now, self.policy, self.heard)
                of_its_state = self.places.setdefault(result.seat.state, {})
                known = of_its_state.setdefault(_answers(place), [])
                if changed or not known:
                    known.append(place)
            self.seat = result.seat
        met_here = Met(before, event, at, reference, self.policy, around, result_or_refusal)
        self.found.setdefault(lines[0].id, met_here)

    def learn(self, event: Event, reference: int) -> None:
        """Note what the shard would note around the seat."""
        if event.seat is None:
            table = apply_table_event(self.around.table, event, reference, self.now)
            self.around = self.around._replace(table=table)
        if event.name is Trigger.GATEWAY_RESET:
            reset = SessionReset(
                digest64(event.payload(GatewayReset).gateway), event.timestamp, reference
            )
            self.around = self.around._replace(resets={reset.source: (reset,)})

    def event(self) -> Event:
        trigger = self.chance.choices(list(self.taste), weights=list(self.taste.values()))[0]
        told = [event for event in self.heard if event.name is trigger]
        if told and self.chance.random() < REPEATED:
            return self.chance.choice(told)
        event = self.new(trigger)
        self.heard = (*self.heard, event)[-STEPS:]
        return event

    def new(self, trigger: Trigger) -> Event:
        of_table = EVENT_TYPES[trigger].scope is Scope.TABLE
        return Event(
            id="e",
            source=self.chance.choice(["/engine", "/gateway"]),
            name=trigger,
            timestamp=self.now - int(self.chance.choice(self.lags) * SECOND),
            table_id="t1",
            seat=None if of_table else 1,
            data=self.data(trigger),
        )

    def data(self, trigger: Trigger) -> Payload:
        one_of = self.chance.choice
        hand_id, player_id = (
            one_of(["h1", "h2", f"h{next(self.turns)}"]),
            one_of(["p1", "p1", "p1", "p2"]),
        )
        turn_id = one_of([f"{next(self.turns)}", f"{one_of(range(8))}"])
        here = self.seat.turn
        if here and one_of([True, False]):
            hand_id, turn_id = here.hand_id, here.turn_id
        ids = {"hand_id": hand_id, "turn_id": turn_id, "player_id": player_id}
        if trigger is Trigger.TURN_STARTED:
            contributed = one_of([0, 50])
            betting: dict[str, Any] = {
                "kind": "betting",
                "to_call": one_of([0, 100, 100]),
                "contributed": contributed,
                "contributed_voluntarily": one_of([None, 0, contributed]),
                "pots": [contributed + one_of([0, 500]), one_of([0, 500])],
                "big_blind": 100,
                "time_bank_seconds": one_of([0, 0, 10]),
                "stack": one_of([None, None, None, 0]),
            }
            discard: dict[str, Any] = {
                "kind": "discard",
                "cards": ["As", "Kd", "7c"],
                "chosen": one_of([None, None, "As", "2h"]),
            }
            plain = {"kind": one_of(["bring_in", "draw"]), "time_bank_seconds": one_of([0, 10])}
            data: dict[str, Any] = {
                **ids,
                **one_of([betting, betting, discard, plain]),
                "turn_seconds": one_of([3, 20]),
                "format": one_of(["cash", "cash", "cash", "tournament"]),
                "connected": one_of([None, True, False]),
            }
            return TURN_MODELS[data["kind"]].model_validate(data)
        data = {
            **ids,
            "seconds": one_of([1, 30]),
            "reason": one_of([None, "closed", "kicked"]),
            "session_id": one_of(["s1", "s2", "s3"]),
            "sole": one_of([False, False, True]),
            "card": one_of(["As", "Kd", "2h", None]),
            "gateway": one_of(["/engine", "/gateway"]),
        }
        if trigger is Trigger.CARD_CHOSEN and one_of([True, True, False]):
            data["turn_id"] = None
        return EVENT_TYPES[trigger].model.model_validate(data)
