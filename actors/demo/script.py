"""Behaviour and timing of the simulated players.

Each step is scheduled well inside one span of the turn (turn time, time bank, buffer or grace
period), so that jitter in a live run cannot change the decision.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum, auto

from statecharts.base.time import MILLISECOND


class Action(StrEnum):
    """Something that a player or their connection does."""

    ACT = auto()
    DISCONNECT = auto()
    RECONNECT = auto()
    OPEN_TAB = auto()
    REPLACE = auto()
    """Reconnect with a session that replaces all earlier ones."""
    CLOSE = auto()
    """Close the oldest session."""
    RESET = auto()
    """Restart the player's gateway."""
    CHOOSE = auto()
    WITHDRAW = auto()


class Phase(StrEnum):
    """A part of a turn."""

    BEFORE = "before"
    TURN = "turn"
    BANK = "bank"
    BUFFER = "buffer"
    GRACE = "grace"


Window = tuple[float, float]
EARLY, MIDDLE, LATE = (0.15, 0.3), (0.4, 0.55), (0.65, 0.78)


@dataclass(frozen=True, slots=True)
class Step:
    """An action, at a random time within a window given as fractions of a span."""

    action: Action
    span: Phase = Phase.TURN
    window: Window = EARLY
    reported_in: Phase | None = None
    """The span in which the event reaches the broker, if it is delayed."""


@dataclass(frozen=True, slots=True)
class Plan:
    """What happens at a turn.  A plan without ACT ends with a decision."""

    name: str
    weight: int
    preconditions: frozenset[str]
    """Preconditions: `betting` or `discard`; `connected` or `away` at the start of the turn;
    `grace` (faces a bet with money in the pot); `bank` (has a time bank).
    """
    steps: tuple[Step, ...] = ()


def _betting(name: str, weight: int, needs: str, *steps: Step) -> Plan:
    return Plan(name, weight, frozenset({"betting", *needs.split()}), steps)


def _discard(name: str, weight: int, *steps: Step) -> Plan:
    return Plan(name, weight, frozenset({"discard", "connected"}), steps)


_DISCONNECT = Step(Action.DISCONNECT)
_RECONNECT = Step(Action.RECONNECT, window=MIDDLE)
_ACT = Step(Action.ACT, window=LATE)
_IN_BUFFER = Step(Action.RECONNECT, Phase.BUFFER, MIDDLE)
_IN_GRACE = Step(Action.RECONNECT, Phase.GRACE, EARLY)
_ACT_IN_GRACE = Step(Action.ACT, Phase.GRACE, MIDDLE)
_CHOOSE_BEFORE = Step(Action.CHOOSE, Phase.BEFORE, MIDDLE)

UNEVENTFUL = _betting("acts", 50, "connected", Step(Action.ACT))
PLANS: tuple[Plan, ...] = (
    UNEVENTFUL,
    _betting("leaves and stays away", 12, "connected", _DISCONNECT),
    _betting("leaves, is back in time, acts", 3, "connected",
             _DISCONNECT, _RECONNECT, _ACT),
    _betting("leaves, is back in time, is silent", 2, "connected", _DISCONNECT, _RECONNECT),
    _betting("is silent", 4, "connected"),
    _betting("leaves, is back in the buffer, acts", 3, "connected grace",
             _DISCONNECT, _IN_BUFFER, _ACT_IN_GRACE),
    _betting("leaves, is back in the grace, acts", 5, "connected grace",
             _DISCONNECT, _IN_GRACE, _ACT_IN_GRACE),
    _betting("leaves, is back in the grace, is silent", 2, "connected grace",
             _DISCONNECT, _IN_GRACE),
    _betting("leaves, is back in the grace, leaves again", 3, "connected grace",
             _DISCONNECT, _IN_GRACE, Step(Action.DISCONNECT, Phase.GRACE, MIDDLE)),
    _betting("leaves; the word of it comes in the buffer", 5, "connected grace",
             Step(Action.DISCONNECT, window=LATE, reported_in=Phase.BUFFER)),
    _betting("has two tabs, closes one, acts", 2, "connected",
             Step(Action.OPEN_TAB), Step(Action.CLOSE, window=MIDDLE), _ACT),
    _betting("has two tabs, closes one, is silent", 1, "connected",
             Step(Action.OPEN_TAB), Step(Action.CLOSE, window=MIDDLE)),
    _betting("is back on a new connection before the old one is lost", 2, "connected",
             Step(Action.REPLACE), Step(Action.CLOSE, window=MIDDLE), _ACT),
    _betting("is cut off by a restart of his gateway", 3, "connected", Step(Action.RESET)),
    _betting("is cut off by a restart of his gateway, is back, acts", 2, "connected",
             Step(Action.RESET), _RECONNECT, _ACT),
    _betting("acts in his time bank", 8, "connected bank", Step(Action.ACT, Phase.BANK, MIDDLE)),
    _betting("leaves, acts in his time bank", 4, "connected bank",
             _DISCONNECT, _RECONNECT, Step(Action.ACT, Phase.BANK, MIDDLE)),
    _betting("is still away", 4, "away"),
    _betting("is back in time, acts", 5, "away", _RECONNECT, _ACT),
    _betting("is back in the buffer, acts", 3, "away grace", _IN_BUFFER, _ACT_IN_GRACE),
    _betting("is back in the grace, is silent", 2, "away grace", _IN_GRACE),
    _discard("lets a card go", 4, Step(Action.ACT, window=MIDDLE)),
    _discard("has chosen a card, then leaves", 4, _CHOOSE_BEFORE, _DISCONNECT),
    _discard("chooses a card, then leaves", 3,
             Step(Action.CHOOSE), Step(Action.DISCONNECT, window=MIDDLE)),
    _discard("has chosen a card, is silent", 2, _CHOOSE_BEFORE),
    _discard("changes his mind, is silent", 1, _CHOOSE_BEFORE, Step(Action.CHOOSE, window=LATE)),
    _discard("withdraws his choice, then leaves", 2,
             _CHOOSE_BEFORE, Step(Action.WITHDRAW), Step(Action.DISCONNECT, window=LATE)),
    _discard("leaves, no card chosen", 5, _DISCONNECT),
    _discard("is silent, no card chosen", 2),
    Plan("is still away, no card chosen", 1, frozenset({"discard", "away"})),
    Plan("is back in time, lets a card go", 1, frozenset({"discard", "away"}), (_RECONNECT, _ACT)),
)  # fmt: skip


def choose_plan(facts: frozenset[str], rng: random.Random, *, is_eventful: bool) -> Plan:
    """Pick a random plan whose preconditions hold; `is_eventful` excludes the ordinary turn."""
    plans = [plan for plan in PLANS if not (is_eventful and plan is UNEVENTFUL)]
    fitting = [plan for plan in plans if plan.preconditions <= facts]
    return rng.choices(fitting, [plan.weight for plan in fitting])[0]


@dataclass(frozen=True, slots=True)
class Timeline:
    """When each span of a turn begins and ends, in microseconds since 1970."""

    spans: Mapping[Phase, tuple[int, int]]

    def pick_time(self, span: Phase, window: Window, rng: random.Random) -> int:
        """Pick a random time, rounded to the millisecond resolution of broker timestamps."""
        start, end = self.spans[span]
        instant = start + (end - start) * rng.uniform(*window)
        return round(instant / MILLISECOND) * MILLISECOND


def build_timeline(
    start: int, *, before: int, turn: int, bank: int, buffer: int, grace: int
) -> Timeline:
    """Lay the spans of a turn end to end; all durations in microseconds."""
    turn_end = start + turn
    end = turn_end + bank
    return Timeline(
        {
            Phase.BEFORE: (start - before, start),
            Phase.TURN: (start, turn_end),
            Phase.BANK: (turn_end, end),
            Phase.BUFFER: (end, end + buffer),
            Phase.GRACE: (end + buffer, end + buffer + grace),
        }
    )


@dataclass(frozen=True, slots=True)
class Timing:
    """Timing of a run, in seconds. Turn and time bank lengths are picked from the tuples."""

    turn: tuple[float, ...]
    discard: float
    bank: tuple[float, ...]
    pause: tuple[float, float]
    """Minimum and maximum pause between turns."""
    reaction: float
    """Delay from a deadline to the engine's `turn.acted`."""
    stagger: float
    """Delay between the starts of consecutive tables."""
    decision_timeout: float
    """How long after the last possible deadline the engine acts itself."""


ACCELERATED = Timing(
    turn=(10, 12), discard=8, bank=(0, 0, 0, 6), pause=(0.6, 1.8), reaction=1,
    stagger=0.5, decision_timeout=60,
)  # fmt: skip
REAL_TIME = Timing(
    turn=(2, 2.5, 3), discard=3, bank=(0, 0, 0, 1.5), pause=(0.2, 0.4), reaction=0.5,
    stagger=0.06, decision_timeout=10,
)  # fmt: skip
