"""A turn that its policy does not cover runs under the policy that `if_uncovered` names."""

from dataclasses import replace
from typing import Any

import pytest

from statecharts.base.time import SECOND
from statecharts.messages.outputs import DecisionMade, EventRefused, SeatAdvice, TurnUncovered
from statecharts.policies.policy import Policies
from tests.support.scripts import Script
from tests.support.stories import explain_outcome
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    POLICIES,
    SESSION,
    START,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)

ASKED = {"if_uncovered": "timer-only"}
TOURNAMENT = {**TURN, "format": "tournament", "turn_seconds": 6, "time_bank_seconds": 4}
DRAW = {"kind": "draw", **ASKED}


def start(data: dict[str, Any], **fields: Any) -> TimedEvent:
    return TimedEvent("turn.started", 0, {**data, **fields})


@pytest.mark.parametrize("policy", [None, "adda52", "ggpoker"])
def test_restart_of_the_gateway_costs_a_tournament_player_nothing(policy: str | None) -> None:
    driver = play(
        TimedEvent("player.connected", -1, SESSION),
        start(TOURNAMENT, policy=policy, **ASKED),
        TimedEvent("player.disconnected", 2, {**SESSION, "reason": "server-restart"}),
    )
    [decision] = [output for output in driver.outputs if isinstance(output, DecisionMade)]
    assert decision.policy.name == "timer-only"
    assert decision.at == START + 28 * SECOND
    assert decision.time_bank_used_ms == 0


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (TOURNAMENT, "format"),
        ({**TURN, "kind": "draw"}, "kind"),
        ({**DISCARD, "variant": "Lazy Pineapple"}, "variant"),
    ],
)
def test_record_says_why_the_policy_ran(data: dict[str, Any], reason: str) -> None:
    driver = ShardDriver().send(start(data, **ASKED)).fail_over()
    driver.send(TimedEvent("turn.acted", 30, DECISION_APPLIED))
    replaced = {"name": "adda52", "digest": POLICIES.default.digest, "reason": reason}
    assert [record["data"]["replaced_policy"] for record in driver.records] == [replaced] * 2
    turn = driver.records[-1]["data"]
    assert turn["policy"]["name"] == "timer-only"
    assert "ran under timer-only, because adda52 does not cover this" in explain_outcome(turn)


@pytest.mark.parametrize(
    ("data", "other"),
    [
        (TURN, "timer-only"),
        ({**TOURNAMENT, "policy": "relax"}, "timer-only"),
        ({**TOURNAMENT, "policy": "timer-only"}, "timer-only"),
        ({**TOURNAMENT, "policy": "misspelt"}, "timer-only"),
        ({**TOURNAMENT, "shadow": True}, "timer-only"),
        ({**DISCARD, "variant": "Irish"}, "timer-only"),
        (TOURNAMENT, "misspelt"),
        (TOURNAMENT, "ggpoker"),
    ],
)
def test_field_changes_nothing_otherwise(data: dict[str, Any], other: str) -> None:
    driver = play(start(data, if_uncovered=other))
    assert driver.outputs == play(start(data)).outputs
    assert not any("replaced_policy" in record["data"] for record in driver.records)


@pytest.mark.parametrize("seconds", [0, 500], ids=["on time", "future-dated"])
@pytest.mark.parametrize("arrives", [1, 30], ids=["open", "decided"])
@pytest.mark.parametrize(("first", "second"), [({}, ASKED), (ASKED, {})])
def test_retry_across_an_upgrade_is_a_duplicate(
    first: dict[str, str], second: dict[str, str], arrives: int, seconds: int
) -> None:
    original = replace(start(TOURNAMENT, **first), seconds=seconds, arrives=0)
    retry = replace(start(TOURNAMENT, **second), seconds=seconds, arrives=arrives)
    driver = play(original, retry)
    assert driver.outputs == play(original).outputs
    assert not any(isinstance(output, EventRefused) for output in driver.outputs)


def house(**keys: Any) -> Script:
    """Return a script whose default policy has these keys, and covers no draws."""
    script = Script.with_policy(**keys)
    script.shard.policies = Policies(POLICIES.by_name | script.shard.policies.by_name, "custom")
    return script


def test_other_policy_neither_spends_nor_refills_the_budget() -> None:
    script = house(budget={"seconds": 100, "per": "table"})
    script.start(0, connected=False)
    script.start(100, turn_id="draw", connected=False, **DRAW)
    assert script.budget_left() == 70
    assert not any(isinstance(output, TurnUncovered) for output in script.outputs)


@pytest.mark.parametrize(("by", "counts"), [("decision", [2]), ("player", [])])
def test_advice_counts_no_timeout_of_the_other_policy_but_an_action_resets_it(
    by: str, counts: list[int]
) -> None:
    script = house(advice=[{"advise": "sit_out", "after_decisions": 2}])
    script.start(0, connected=False)
    script.start(100, turn_id="draw", connected=False, **DRAW)
    script.send(130, "turn.acted", turn_id="draw", by=by)
    script.start(200, turn_id="third", connected=False)
    script.tick(300)
    assert [each.decisions for each in script.outputs if isinstance(each, SeatAdvice)] == counts


@pytest.mark.parametrize(
    ("connected", "by", "grace"),
    [(False, "decision", 5), (True, "decision", 30), (False, "player", 30)],
)
def test_return_under_the_other_policy_ends_a_run_of_absences(
    by: str, grace: int, *, connected: bool
) -> None:
    script = house(consecutive_grace_seconds=[30, 5, 0])
    script.start(0, connected=False)
    script.start(100, turn_id="draw", connected=connected, **DRAW)
    script.send(130, "turn.acted", turn_id="draw", by=by)
    script.start(200, turn_id="third", connected=False)
    assert script.decided_at()[-1] == 220 + grace
