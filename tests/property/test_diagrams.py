"""Every transition taken under a policy is in that policy's diagram, with a true label.

A storm is many players disconnecting at once.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from statecharts.diagrams.analysis import reachable_entries
from statecharts.model.transitions import TableEntry, Transition

from actors.policy import scenarios
from actors.shard.shard import Shard
from statecharts import machine
from statecharts.base.states import Trigger
from statecharts.diagrams.graph import Edge, build_graph
from statecharts.model.context import Outage
from statecharts.model.seat import Seat, Turn
from statecharts.policies.policy import Policies, Policy
from tests.property.fuzz.corpus import SCENARIOS
from tests.property.harness import END_OF_TIME, POLICIES, START, apply_event, build_policies
from tests.property.model import ModelEvent, seconds
from tests.property.strategies import KEY_VALUES, policy_configs
from tests.support.profiles import LONG

SCENARIO_FILES = sorted(
    [*SCENARIOS.glob("*.yaml"), *Path(__file__).parent.glob("regressions/*.yaml")]
)
TURNS = 40 if LONG else 10
OPENINGS = (
    ("turn.started",),
    ("table.resumed", "turn.started", "player.disconnected"),
    ("player.back", "turn.started", "player.disconnected", "player.connected"),
)
ACTIONS = (
    *["player.disconnected", "player.connected"] * 8,
    *["outage", "turn.acted", "player.back", "table.resumed"] * 2,
    *["player.away", "card.chosen", "turn.extended", "turn.cancelled", "table.paused"],
    *["hand.ended", "seat.vacated", "table.closed", "gateway.reset"],
)
Taken = list[tuple[TableEntry, Turn | None]]


@contextmanager
def record_entries() -> Iterator[Taken]:
    """Record each table entry that matches, with the seat's turn before the step."""
    taken: Taken = []
    step = machine.step

    def recording_step(seat: Seat, *arguments: Any, **keywords: Any) -> machine.Outcome:
        outcome = step(seat, *arguments, **keywords)
        taken.extend((entry, seat.turn) for entry in outcome.entries)
        return outcome

    with patch.object(machine, "step", recording_step):
        yield taken


def make_payload(policy: Policy, turn: int, rng: Random) -> dict[str, Any]:
    """Return a payload that is valid for every event type, since unknown fields are ignored."""
    return {
        "hand_id": f"h{turn // 3}", "turn_id": f"u{turn}", "player_id": "p", "session_id": "s",
        "format": policy.covers_formats[0], "turn_seconds": 4, "pots": [450], "big_blind": 100,
        "cards": ["As", "Kd", "7c"], "card": "As", "seconds": 2, "gateway": "/engine",
        "kind": rng.choice(["betting"] * 9 + ["discard", "bring_in", "draw"]),
        "chosen": rng.choice([None, "Kd"]),
        "to_call": rng.choice([0, 100, 100]),
        "contributed": rng.choice([0, 50, 50]),
        "time_bank_seconds": rng.choice([0, 0, 2]),
    }  # fmt: skip


def run_random_turns(policy: Policy, turns: int, rng: Random) -> Taken:
    """Run turns with delayed events and outages. Each event goes to two tables, to cause storms."""
    shard, now = Shard(Policies({policy.name: policy}, policy.name)), START
    with record_entries() as taken:
        for turn in range(turns):
            payload = make_payload(policy, turn, rng)
            for action in (*rng.choice(OPENINGS), *rng.choices(ACTIONS, k=rng.randrange(5))):
                shard.fire(now)
                timestamp = now - seconds(rng.choice([0, 0, 0, 2, 5]))
                if action == "outage":
                    shard.apply_outage(Outage(now, now + seconds(6)), now)
                else:
                    for table in ("t1", "t2"):
                        event = ModelEvent(action, timestamp, payload, table, seat=1, id="e")
                        apply_event(shard, event, now)
                now += seconds(rng.choice([0, 1, 2, 3, 5]))
            now += seconds(rng.choice([5, 200, 200]))
        shard.fire(END_OF_TIME)
    assert not shard.internal_errors
    return taken


def evaluate_guard(edge: Edge, turn: Turn) -> bool | None:
    """Evaluate the text of a guard. Return None if it depends on more than the turn's amounts."""
    has_money = turn.contributed > 0
    facts: Mapping[str, bool] = {
        "": True,
        "facing a bet": turn.bet > 0,
        **dict.fromkeys(("can check", "nothing to call"), turn.bet == 0),
        **dict.fromkeys(("money in the pot", "voluntary bet in the pot"), has_money),
        **dict.fromkeys(("nothing in the pot", "no voluntary bet in the pot"), not has_money),
    }
    if "(" in edge.guard:
        return None
    terms = [{facts.get(text) for text in term.split(" or ")} for term in edge.guard.split(", ")]
    if {False} in terms:
        return False
    return all(True in term for term in terms) or None


def check_diagram(policy: Policy, taken: Taken) -> None:
    reachable = {entry.id for entry in reachable_entries(policy)}
    edges = build_graph(policy).edges
    for entry, turn in taken:
        assert entry.id in reachable
        if not isinstance(entry, Transition) or entry.target is None:
            continue
        (edge,) = (
            edge
            for edge in edges
            if entry.id in edge.transition_ids and edge.target == entry.target
        )
        if entry.trigger is not Trigger.DEADLINE or turn is None or edge.is_exceptional:
            continue
        assert evaluate_guard(edge, turn) is not False, edge
        for other in edges:
            is_alternative = (other.source, other.event) == (edge.source, edge.event)
            if is_alternative and evaluate_guard(other, turn):
                assert (other.target, other.action) == (edge.target, edge.action)


@pytest.mark.parametrize("name", POLICIES.by_name)
def test_bundled_policy(name: str) -> None:
    policy = POLICIES.by_name[name]
    check_diagram(policy, run_random_turns(policy, 5 * TURNS, Random(name)))


@example(config={"grace_eligibility": "nothing"}, seed=0)
@given(config=policy_configs(list(KEY_VALUES)), seed=st.integers())
def test_generated_policy(config: dict[str, Any], seed: int) -> None:
    policy = build_policies(config).default
    check_diagram(policy, run_random_turns(policy, TURNS, Random(seed)))


@pytest.mark.slow
@pytest.mark.parametrize("file", SCENARIO_FILES, ids=lambda file: f"{file.parent.name}/{file.stem}")
def test_scenario_file(file: Path) -> None:
    """Scenarios reach transitions that random turns rarely do."""
    policies, cases = scenarios.load(file)
    with record_entries() as taken:
        for case in cases:
            scenarios.run_scenario(case, policies)
    for policy in {turn.policy for _, turn in taken if turn}:
        check_diagram(
            policy, [(entry, turn) for entry, turn in taken if turn and turn.policy == policy]
        )


@pytest.mark.slow
def test_every_ordinary_edge_of_the_default_diagram_can_be_taken() -> None:
    taken = {entry.id for entry, _ in run_random_turns(POLICIES.default, 600, Random(0))}
    edges = [edge for edge in build_graph(POLICIES.default).edges if not edge.is_exceptional]
    assert [edge for edge in edges if taken.isdisjoint(edge.transition_ids)] == []
