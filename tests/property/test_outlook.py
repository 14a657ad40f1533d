"""What is foretold for a seat is what its shard then decides, if nobody says a word more."""

from __future__ import annotations

import json
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import invariant

from actors.shard.shard import Shard
from actors.shard.snapshots import dump, load, surroundings
from statecharts.base.states import State
from statecharts.machine import outlook
from statecharts.messages.outputs import DecisionMade
from statecharts.model.context import Interruption
from statecharts.policies.policy import Policies
from tests.property.test_seat import SeatMachine
from tests.property.test_storms import EVENTS, KEYS, Event, _known, _told
from tests.property.world import FOR_EVER, tell


def without_lateness(decision: DecisionMade) -> DecisionMade:
    return decision.model_copy(update={"late_ms": 0})


def check(shard: Shard, known: Policies) -> int:
    """Compare what is foretold for each seat with what a successor decides; returns how many."""
    picture = shard.picture()
    foretold = {}
    for key, seat in picture.seats.items():
        table = picture.tables[key[0]]
        assert seat is not None
        assert table is not None
        before = seat.value.copy()
        decision = outlook(seat.value, surroundings(picture, table.value))
        assert seat.value == before, "the seat itself is left as it is"
        if decision is not None:
            foretold[key] = without_lateness(decision)
    successor = Shard(known)
    successor.restore(load(json.loads(json.dumps(dump(picture))), known.by_digest))
    made = {
        (one.table_id, one.seat): without_lateness(one)
        for one in successor.fire(FOR_EVER)
        if isinstance(one, DecisionMade)
    }
    assert foretold == made
    return len(made)


class OutlookMachine(SeatMachine):
    """All that gateways and engines can say, and after each word the same question."""

    @invariant()
    def the_model_agrees(self) -> None:
        """The model is asked elsewhere; here it is the outlook."""
        if self.world is not None:
            check(self.world.shard, self.world.policies)

    def teardown(self) -> None:
        pass


OutlookMachine.TestCase.settings = settings(max_examples=60)
test_what_is_foretold_is_decided = OutlookMachine.TestCase


@settings(max_examples=60)
@given(events=EVENTS, keys=KEYS, hold=st.sampled_from([0, 20]), cut=st.booleans())
def test_storms_and_interruptions_are_foretold_too(
    events: list[Event], keys: dict[str, Any], hold: float, cut: bool
) -> None:
    known = _known(keys, hold)
    shard = Shard(known)
    for number, (one, at) in enumerate(_told(events)):
        shard.fire(at)
        tell(shard, one, at)
        if cut and number == len(events) // 2:
            shard.interrupt(Interruption(at, at + 6_000_000), at)
        check(shard, known)


def test_nothing_is_foretold_where_nothing_will_be_decided() -> None:
    known = _known({"grace": [{"seconds": 5}]}, 0)
    shard = Shard(known)
    lost: list[Event] = [("turn", 1, 0, "/a", {"to_call": 1, "contributed": 1, "pots": [9]})]
    (one, at), *_ = _told([(*lost[0][:4], {**lost[0][4], "big_blind": 1})])
    tell(shard, one, at)
    assert check(shard, known) == 1
    shard.fire(FOR_EVER)
    assert shard.states[State.AUTO_ACTION] == 1
    assert check(shard, known) == 0
