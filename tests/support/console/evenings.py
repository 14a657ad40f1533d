"""Services of which all is well."""

from __future__ import annotations

from collections import Counter

from statecharts.base.states import State
from statecharts.policies.rules import Rule
from tests.support import histories as stories
from tests.support.console.pieces import (
    letters_of,
    seat,
    shards,
)
from tests.support.console.records import record_of
from tests.support.console.world import World


def empty() -> World:
    """Nothing happens: no seat is known yet."""
    return World(shards=shards())


def usual() -> World:
    """A quiet evening: a few are waited for, all is well."""
    states = (State.BUFFER, *[State.DISCONNECTION_GRACE] * 3, State.TIME_BANK, State.RETURNED)
    seats = [seat(n, state, 5 + 4 * n) for n, state in enumerate(states)]
    rules = [Rule.GRACE_EXPIRED, Rule.TURN_TIMEOUT, Rule.CHECK_AVAILABLE, Rule.NOTHING_IN_POT]
    by_minute: list[dict[str, int]] = [
        {rule: (n * (k + 3)) % 5 for k, rule in enumerate(rules)} for n in range(60)
    ]
    by_minute[30] = {**by_minute[30], Rule.STOOD_PAT: 2, Rule.AWAY_STATUS: 1, "a-new-rule": 1}
    return World(
        seats=seats,
        states={State.IDLE: 412, State.ACTING: 61, **Counter(one["state"] for one in seats)},
        by_minute=[{rule: n for rule, n in one.items() if n} for one in by_minute],
        shards=shards(),
        lines={
            "turn-begins": {"taken": 1893, "late": 0},
            "acted:acting": {"taken": 1544, "late": 0},
            "away-money-in-pot:acting": {"taken": 61, "late": 0},
            "grace-begins": {"taken": 40, "late": 0},
            "grace-over": {"taken": 22, "late": 0},
            "silent-money-in-pot:acting": {"taken": 12, "late": 0},
        },
        record=record_of(*stories.FOLDED),
        letters=[
            letters_of(
                "invalid",
                "A field is missing, or is not of its kind.",
                "the detail says which field; the sender must put it right; then drop them",
                12,
                "data.pots: must be given",
            ),
            letters_of(
                "failed",
                "An error of ours kept us from taking it.",
                "a fault of ours: tell us, keep them; redrive after the upgrade that mends it",
                1,
                "KeyError in the shard",
            ),
        ],
    )


def crowded() -> World:
    """Two hundred are waited for at once."""
    world = usual()
    kinds = (State.DISCONNECTION_GRACE, State.BUFFER, State.RETURNED, State.TIME_BANK)
    world.seats = [seat(n, kinds[n % 4], 1 + n * 0.4) for n in range(200)]
    world.states = {State.IDLE: 900, **Counter(one["state"] for one in world.seats)}
    world.left_out = 37
    return world
