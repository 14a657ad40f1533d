"""A turn tried out: what comes is what the kernel says, and its text is a scenario that passes."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest
import yaml

import statecharts
from actors.console import trying
from tests.support.workers import House
from tests.unit.cli.test_commands import call
from tests.unit.console.asking import shown

BUNDLED = Path(statecharts.__file__).parent / "policies" / "scenarios"
FORM: dict[str, Any] = {
    "policy": "adda52", "format": "cash", "variant": None, "kind": "betting", "to_call": "100",
    "contributed": "50", "pots": ["450"], "big_blind": "100", "turn_seconds": 20,
    "time_bank_seconds": 0, "connected": None,
    "steps": [{"at": 5, "say": "player.disconnected"}],
}  # fmt: skip


async def tried(body: object, status: int = 200) -> Any:
    async with shown(House()) as page:
        answer = await page.browser.post("/api/try", body)
        assert answer.status == status, answer.body
        return answer.json


async def test_a_form_gives_decision_answer_path_and_record() -> None:
    told = await tried({"form": FORM})
    [run] = told["runs"]
    assert told["faults"] == []
    assert (run["decision"]["action"], run["decision"]["at_seconds"]) == ("fold", 38)
    assert run["answer"].startswith("Folded at 00:00:38.000: the grace was over.")
    assert run["path"][-1] == "grace-over"
    assert run["record"]["turn_id"] == "h1-1"
    assert run["passed"] is None


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"steps": []},
        {"steps": [{"at": 3, "say": "turn.acted"}]},
        {"to_call": 0, "connected": False, "steps": []},
        {"to_call": "0.50", "contributed": 0.25, "pots": [2, "1.5"], "big_blind": 1},
        {"policy": None, "kind": "discard"},
        {"kind": "discard", "steps": [{"at": 2, "say": "card.chosen"}]},
        {"kind": "draw"},
        {"format": "tournament", "policy": "ninestacks-tournament"},
        {"format": "tournament"},
        {"time_bank_seconds": 10.5, "steps": [{"at": -4, "say": "player.disconnected"}]},
        {"steps": [{"at": 1, "say": "table.paused"}]},
        {"steps": [{"at": 1, "say": "turn.extended"}, {"at": 2, "say": "gateway.reset"},
                   {"at": 0, "say": "player.connected", "data": {"sole": True}}]},
    ],
)  # fmt: skip
async def test_the_text_of_a_form_is_a_scenario_that_passes(
    changes: dict[str, Any], tmp_path: Path
) -> None:
    text = (await tried({"form": {**FORM, **changes}}))["scenario"]
    file = tmp_path / "tried.yaml"
    file.write_text(text)
    result = call("policy", "test", str(file))
    assert result.stdout == "1 passed, 0 failed\n", text
    again = await tried({"scenario": text})
    assert [one["passed"] for one in again["runs"]] == [True]
    assert again["scenario"] == text


@pytest.mark.parametrize("file", sorted(BUNDLED.glob("*.yaml")), ids=lambda file: file.stem)
def test_our_own_scenarios_pass_here_too(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trying, "MOST_SCENARIOS", 1_000)
    monkeypatch.setattr(trying, "MOST_EVENTS", 10_000)
    text = file.read_text()
    if len(text) > trying.TEXT_CHARACTERS:
        pytest.skip("it is longer than what is tried here")
    told = asyncio.run(tried({"scenario": text}))
    assert {run["passed"] for run in told["runs"]} == {True}
    assert told["scenario"] == text


async def test_what_came_otherwise_is_told() -> None:
    text = "scenarios: [{name: a, events: [[0, turn.started, {}]], decisions: [[20, fold]]}]"
    [run] = (await tried({"scenario": text}))["runs"]
    assert run["passed"] is False
    [fault] = run["expected_faults"]
    assert fault.startswith("decisions: expected [[20, 'fold']], came [[20.0, 'check', {'rule': ")


async def test_what_expects_nothing_is_given_back_with_what_came(tmp_path: Path) -> None:
    text = "policy: relax\nscenarios: [{name: a, events: [[0, turn.started, {}]]}]"
    told = await tried({"scenario": text})
    assert told["runs"][0]["passed"] is None
    document = yaml.safe_load(told["scenario"])
    assert document["policy"] == "relax"
    assert document["scenarios"][0]["decisions"]
    (tmp_path / "a.yaml").write_text(told["scenario"])
    assert call("policy", "test", str(tmp_path / "a.yaml")).exit_code == 0


async def test_a_policy_may_be_written_out() -> None:
    text = """
policy: {name: mine, grace: [{seconds: 1}], buffer_seconds: 0}
scenarios:
- name: a
  events: [[0, turn.started, {to_call: 5, contributed: 5, pots: [9], connected: false}]]
"""
    [run] = (await tried({"scenario": text}))["runs"]
    assert run["decision"]["at_seconds"] == 21
    assert run["decision"]["policy"]["name"] == "mine"


HUGE = "scenarios: [" + ", ".join(
    f"{{name: s{n}, events: [[0, turn.started, {{}}]]}}" for n in range(26)
) + "]"  # fmt: skip
LAUGHS = "a: &a [x, x]\nb: &b [*a, *a]\nscenarios: [*b, *b]"


@pytest.mark.parametrize(
    ("body", "told"),
    [
        (b"", "Invalid JSON"),
        (b"[]", "an object"),
        ({}, "give either form or scenario"),
        ({"form": FORM, "scenario": "a"}, "give either form or scenario"),
        ({"form": {**FORM, "turn_seconds": -1}}, "turn_seconds: Input should be greater than 0"),
        ({"form": {**FORM, "turn_seconds": "NaN"}}, "turn_seconds"),
        ({"form": {**FORM, "policy": "/etc/passwd"}}, "there is no policy of this name"),
        ({"form": {**FORM, "steps": [{"at": 1, "say": "boo"}]}}, "steps.0.say"),
        ({"form": {**FORM, "steps": [{"at": 1, "say": "turn.acted"}] * 101}}, "at most 100"),
        ({"form": {**FORM, "big_blind": 0}}, "big_blind must be above 0"),
        ({"form": {**FORM, "contributed": 999}}, "contributed is above the sum of pots"),
        ({"form": {**FORM, "to_call": "a lot"}}, "to_call"),
        ({"form": {**FORM, "pots": []}}, "pots"),
        ({"form": {**FORM, "more": 1}}, "more"),
        ({"scenario": ""}, "file: must be an object"),
        ({"scenario": "scenarios: []"}, "scenarios: must have at least 1, and has 0"),
        ({"scenario": "{"}, "not YAML"),
        ({"scenario": "a: 1\na: 2"}, "stands in line 1 already"),
        ({"scenario": "[" * 5_000}, "nested too deeply"),
        ({"scenario": "- " * 5_000}, "nested too deeply"),
        ({"scenario": LAUGHS}, ":1: cannot be read: anchors and aliases (&a) are not taken here"),
        ({"scenario": HUGE}, "26 scenarios with 26 events; at most 25 with 300"),
        ({"scenario": "x" * 40_000}, "at most 16000 characters"),
        ({"scenario": "policy: ../secret.yaml\nscenarios: [{name: a, events: []}]"}, "at hand"),
        ({"scenario": "policy: {name: x, grace: 3}\nscenarios: [{name: a, events: []}]"}, "grace"),
        ({"scenario": "scenarios: [{name: a, events: [[.inf, turn.started]]}]"}, "events"),
        ({"scenario": "scenarios: [{name: a, events: [[0, t, {x: 2026-01-01}]]}]"}, "quotes"),
        ({"scenario": "scenarios: [{name: a, events: [], decisions: 7}]"}, "decisions"),
        ({"scenario": "x: 2026-02-31"}, "not YAML that can be read"),
    ],
)
async def test_what_cannot_be_tried_is_told_in_plain_words(body: object, told: str) -> None:
    answer = await tried(body, 422)
    assert answer["faults"]
    assert told in " ".join(answer["faults"])
    assert answer["error"]["code"] == "unusable"
    assert answer["runs"] == []


async def test_too_much_is_not_read() -> None:
    answer = await tried(b"x" * 70_000, 413)
    assert answer["error"]["code"] == "too-large"


async def test_an_event_that_would_be_refused_in_a_scenario_is_part_of_it() -> None:
    text = "scenarios: [{name: a, events: [[0, nonsense, {}]], refused: [[0, unknown-type]]}]"
    [run] = (await tried({"scenario": text}))["runs"]
    assert run["passed"] is True
    assert (run["decision"], run["record"], run["answer"], run["path"]) == (None, None, None, [])


async def test_what_was_refused_is_told_with_its_reason() -> None:
    text = """
scenarios:
- name: a
  events: [[0, turn.started, {big_blind: 0}], [1.5, nonsense, {}]]
"""
    [run] = (await tried({"scenario": text}))["runs"]
    assert [(one["at"], one["code"]) for one in run["refused"]] == [
        (0, "invalid"), (1.5, "unknown-type"),
    ]  # fmt: skip
    assert "big_blind must be above 0" in run["refused"][0]["detail"]
    [run] = (await tried({"form": FORM}))["runs"]
    assert run["refused"] == []


async def test_ids_like_markup_stay_text() -> None:
    evil = "<img src=x onerror=alert(1)>"
    text = yaml.safe_dump(
        {"scenarios": [{"name": evil, "events": [[0, "turn.started", {"player_id": evil}]]}]}
    )
    [run] = (await tried({"scenario": text}))["runs"]
    assert (run["name"], run["record"]["player_id"]) == (evil, evil)
