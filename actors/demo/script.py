"""Behaviour and timing of the simulated players.

Each step is scheduled well inside one phase of the turn (turn time, time bank, buffer or grace
period), so that jitter in a live run cannot change the decision.
"""

import random
from dataclasses import dataclass
from enum import StrEnum, auto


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
    """The consecutive parts of a turn."""

    BEFORE = "before"
    TURN = "turn"
    BANK = "bank"
    BUFFER = "buffer"
    GRACE = "grace"


Window = tuple[float, float]
EARLY = (0.15, 0.3)
MIDDLE = (0.4, 0.55)
LATE = (0.65, 0.78)


@dataclass(frozen=True, slots=True)
class Step:
    """An action, at a random time within a window given as fractions of a phase."""

    action: Action
    phase: Phase = Phase.TURN
    window: Window = EARLY
    arrives_in: Phase | None = None
    """The phase in which the event reaches the broker, if it is delayed."""


@dataclass(frozen=True, slots=True)
class Plan:
    """A player's behaviour in one turn. A plan without ACT ends with a decision."""

    name: str
    weight: int
    preconditions: frozenset[str]
    """The conditions that must all hold at the start of the turn, for this plan to be chosen.

    The possible conditions are `betting`, `discard`, `connected`, `disconnected`, `grace` (the
    player faces a bet and has money in the pot) and `bank` (the player has a time bank).
    """
    steps: tuple[Step, ...] = ()


def _betting(name: str, weight: int, preconditions: str, *steps: Step) -> Plan:
    return Plan(name, weight, frozenset({"betting", *preconditions.split()}), steps)


def _discard(name: str, weight: int, *steps: Step) -> Plan:
    return Plan(name, weight, frozenset({"discard", "connected"}), steps)


_DISCONNECT = Step(Action.DISCONNECT)
_RECONNECT = Step(Action.RECONNECT, window=MIDDLE)
_ACT = Step(Action.ACT, window=LATE)
_IN_BUFFER = Step(Action.RECONNECT, Phase.BUFFER, MIDDLE)
_IN_GRACE = Step(Action.RECONNECT, Phase.GRACE, EARLY)
_ACT_IN_GRACE = Step(Action.ACT, Phase.GRACE, MIDDLE)
_CHOOSE_BEFORE = Step(Action.CHOOSE, Phase.BEFORE, MIDDLE)

UNEVENTFUL = _betting("acts", 100, "connected", Step(Action.ACT))
# The weights favour the cases that the published policy covers over those that it leaves open.
PLANS: tuple[Plan, ...] = (
    UNEVENTFUL,
    _betting("disconnects", 44, "connected", _DISCONNECT),
    _betting("disconnects, reconnects in time, acts", 6, "connected",
             _DISCONNECT, _RECONNECT, _ACT),
    _betting("disconnects, reconnects in time, times out", 1, "connected", _DISCONNECT, _RECONNECT),
    _betting("times out", 2, "connected"),
    _betting("disconnects, reconnects in the buffer, acts", 6, "connected grace",
             _DISCONNECT, _IN_BUFFER, _ACT_IN_GRACE),
    _betting("disconnects, reconnects in the grace period, acts", 20, "connected grace",
             _DISCONNECT, _IN_GRACE, _ACT_IN_GRACE),
    _betting("disconnects, reconnects in the grace period, times out", 1, "connected grace",
             _DISCONNECT, _IN_GRACE),
    _betting("disconnects, reconnects in the grace period, disconnects again", 5, "connected grace",
             _DISCONNECT, _IN_GRACE, Step(Action.DISCONNECT, Phase.GRACE, MIDDLE)),
    _betting("disconnects, reported during the buffer", 10, "connected grace",
             Step(Action.DISCONNECT, window=LATE, arrives_in=Phase.BUFFER)),
    _betting("has two tabs, closes one, acts", 4, "connected",
             Step(Action.OPEN_TAB), Step(Action.CLOSE, window=MIDDLE), _ACT),
    _betting("has two tabs, closes one, times out", 1, "connected",
             Step(Action.OPEN_TAB), Step(Action.CLOSE, window=MIDDLE)),
    _betting("replaces the session, acts", 4, "connected",
             Step(Action.REPLACE), Step(Action.CLOSE, window=MIDDLE), _ACT),
    _betting("gateway restarts", 2, "connected", Step(Action.RESET)),
    _betting("gateway restarts, reconnects, acts", 3, "connected",
             Step(Action.RESET), _RECONNECT, _ACT),
    _betting("acts in the time bank", 16, "connected bank", Step(Action.ACT, Phase.BANK, MIDDLE)),
    _betting("disconnects, acts in the time bank", 8, "connected bank",
             _DISCONNECT, _RECONNECT, Step(Action.ACT, Phase.BANK, MIDDLE)),
    _betting("stays disconnected", 10, "disconnected"),
    _betting("reconnects in time, acts", 12, "disconnected", _RECONNECT, _ACT),
    _betting("reconnects in the buffer, acts", 8, "disconnected grace", _IN_BUFFER, _ACT_IN_GRACE),
    _betting("reconnects in the grace period, times out", 1, "disconnected grace", _IN_GRACE),
    _discard("discards", 10, Step(Action.ACT, window=MIDDLE)),
    _discard("preselects a card, then disconnects", 20, _CHOOSE_BEFORE, _DISCONNECT),
    _discard("chooses a card, then disconnects", 1,
             Step(Action.CHOOSE), Step(Action.DISCONNECT, window=MIDDLE)),
    _discard("preselects a card, times out", 1, _CHOOSE_BEFORE),
    _discard("changes the choice, times out", 1, _CHOOSE_BEFORE, Step(Action.CHOOSE, window=LATE)),
    _discard("withdraws the choice, then disconnects", 1,
             _CHOOSE_BEFORE, Step(Action.WITHDRAW), Step(Action.DISCONNECT, window=LATE)),
    _discard("disconnects, no card chosen", 20, _DISCONNECT),
    _discard("times out, no card chosen", 1),
    Plan("stays disconnected, no card chosen", 1, frozenset({"discard", "disconnected"})),
    Plan("reconnects in time, discards", 1, frozenset({"discard", "disconnected"}),
         (_RECONNECT, _ACT)),
)  # fmt: skip


def choose_plan(
    conditions: frozenset[str], rng: random.Random, *, exclude_uneventful: bool
) -> Plan:
    """Pick a random plan whose preconditions are all among `conditions`."""
    plans = [plan for plan in PLANS if not (exclude_uneventful and plan is UNEVENTFUL)]
    candidates = [plan for plan in plans if plan.preconditions <= conditions]
    return rng.choices(candidates, [plan.weight for plan in candidates])[0]


@dataclass(frozen=True, slots=True)
class Timing:
    """Timing of a run, in seconds. Turn and time bank lengths are picked from the tuples."""

    turn: tuple[float, ...]
    discard: float
    bank: tuple[float, ...]
    pause: tuple[float, float]
    """Minimum and maximum pause between turns."""
    reaction: float
    """The delay from a decision's deadline to the engine's `turn.acted`.

    `explain` counts a delay of 1 s or more as late.
    """
    stagger: float
    """Delay between the starts of consecutive tables."""
    decision_timeout: float
    """How long after the last possible deadline the engine stops waiting, and acts by itself."""


ACCELERATED = Timing(
    turn=(10, 12), discard=8, bank=(0, 0, 0, 6), pause=(0.6, 1.8), reaction=0.9,
    stagger=0.5, decision_timeout=60,
)  # fmt: skip
REAL_TIME = Timing(
    turn=(2, 2.5, 3), discard=3, bank=(0, 0, 0, 1.5), pause=(0.2, 0.4), reaction=0.5,
    stagger=0.06, decision_timeout=10,
)  # fmt: skip
