"""The demo's backend, with all its plans, is told nothing: hands, discards, tabs, resets."""

from __future__ import annotations

import random

import pytest

from actors import policy as policies
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.roles import Role
from actors.contract.conformance.words import Caught
from actors.demo import game, records, script
from actors.demo.engine import Engine, rehearse
from actors.demo.events import Sent
from actors.demo.runner import LAST_START, START, TABLES
from actors.shard.shard import Shard
from statecharts.base.time import SECOND

KNOWN = policies.bundled()


LOOKS = 40
"""After so many messages it is looked whether anything is told."""


@pytest.mark.parametrize("late", [0, 137, 504], ids=["whole", "begun late", "begun with a return"])
@pytest.mark.parametrize("pace_", [script.ACCELERATED, script.REAL], ids=["slow", "fast"])
@pytest.mark.parametrize("seed", range(2))
def test_the_demo_is_told_nothing_whenever_one_begins_and_ends_to_listen(
    seed: int, pace_: script.Pace, late: int
) -> None:
    engine = Engine(
        game.shuffled(records.bundled(), TABLES, random.Random(seed)),
        run="test",
        seed=seed,
        pace=pace_,
        policy=KNOWN.default,
        start=START,
        last_start=LAST_START,
    )
    checker, now = Checker(Role.BOTH), START
    for number, one in enumerate(rehearse(engine, Shard(KNOWN))):
        now = max(now, one.arrival if isinstance(one, Sent) else one.at)
        if number < late:
            continue
        if isinstance(one, Sent):
            message = one.message
            checker.event(Caught(message.body, message.routing_key, one.arrival, persistent=True))
        else:
            checker.output(one.encoded(), one.at)
        if number % LOOKS == 0:
            assert [finding.as_json() for finding in checker.findings(now)] == []
    assert [finding.as_json() for finding in checker.findings(now + 600 * SECOND)] == []
    assert checker.heard > (200 if late > LOOKS * 10 else 300)
