"""Running forms and scenario files from the Simulator page.

A `sole` session replaces the player's other sessions.
"""

from pathlib import Path
from typing import Any

import pytest
import yaml

from statecharts import policies
from tests.support.cli import invoke
from tests.support.console.client import running_console
from tests.support.timelines import entries_of
from tests.support.workers import WorkerHarness

FORM: dict[str, Any] = {
    "policy": "adda52", "format": "cash", "variant": None, "kind": "betting", "to_call": "100",
    "contributed": "50", "pots": ["450"], "big_blind": "100", "turn_seconds": 20,
    "time_bank_seconds": 0, "connected": None,
    "steps": [{"at": 5, "type": "player.disconnected"}],
}  # fmt: skip
TOO_MANY_SCENARIOS = "scenarios: [" + ", ".join(
    f"{{name: s{n}, events: [[0, turn.started, {{}}]]}}" for n in range(101)
) + "]"  # fmt: skip
YAML_BOMB = f"x-a: &a [{'x, ' * 200}]\nscenarios: [{'*a, ' * 400}]"


async def run_request(body: object, status: int = 200) -> Any:
    async with running_console(WorkerHarness()) as console:
        response = await console.post("/api/simulate", body)
        assert response.status == status, response.body
        return response.json


async def test_form_returns_the_decision_and_its_timeline() -> None:
    data = await run_request({"form": FORM})
    [run] = data["runs"]
    assert data["errors"] == []
    assert (run["decision"]["action"], run["decision"]["at_seconds"]) == ("fold", 38)
    assert "00:00:38.000" in run["explanation"][0]
    assert entries_of(run["record"]["entries"], "transition")[-1]["transition_id"] == "grace-over"
    assert run["record"]["turn_id"] == "h1-1"
    assert run["passed"] is None


@pytest.mark.parametrize("changes", [{}, {"format": "tournament"}])
async def test_simulation_awaits_no_engine_and_no_report(changes: dict[str, Any]) -> None:
    [run] = (await run_request({"form": FORM | changes}))["runs"]
    text = " ".join(run["explanation"])
    for word in ("confirm", "archive", "not reported"):
        assert word not in text
    assert run["ending"] is None or run["ending"]["how"] == "uncovered"


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"steps": []},
        {"steps": [{"at": 3, "type": "turn.acted"}]},
        {"to_call": 0, "connected": False, "steps": []},
        {"to_call": "0.50", "contributed": 0.25, "pots": [2, "1.5"], "big_blind": 1},
        {"policy": None, "kind": "discard"},
        {"kind": "discard", "steps": [{"at": 2, "type": "card.chosen"}]},
        {"kind": "draw"},
        {"format": "tournament", "policy": "ninestacks-tournament"},
        {"format": "tournament"},
        {"time_bank_seconds": 10.5, "steps": [{"at": -4, "type": "player.disconnected"}]},
        {"steps": [{"at": 1, "type": "table.paused"}]},
        {"steps": [{"at": 1, "type": "turn.extended"}, {"at": 2, "type": "gateway.reset"},
                   {"at": 0, "type": "player.connected", "data": {"sole": True}}]},
    ],
)  # fmt: skip
async def test_form_exports_a_passing_scenario(changes: dict[str, Any], tmp_path: Path) -> None:
    text = (await run_request({"form": {**FORM, **changes}}))["scenario"]
    file = tmp_path / "exported.yaml"
    file.write_text(text)
    result = invoke("policy", "test", str(file))
    assert result.stdout == "1 passed, 0 failed\n", text
    again = await run_request({"scenario": text})
    assert [item["passed"] for item in again["runs"]] == [True]
    assert again["scenario"] == text


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"pots": ["450", "2,100"]}, "pots.1"),
        ({"pots": ["450, 120"]}, "pots.0"),
        ({"to_call": "$5"}, "to_call"),
        ({"to_call": ""}, "to_call"),
        ({"to_call": "1" * 39}, "to_call"),
        ({"to_call": True}, "to_call"),
        ({"contributed": "451"}, "contributed"),
        ({"turn_seconds": "601"}, "turn_seconds"),
        ({"time_bank_seconds": "1e9999"}, "time_bank_seconds"),
        ({"time_bank_seconds": "1,200"}, "time_bank_seconds"),
        ({"policy": "misspelt"}, "policy"),
        ({"steps": [{"at": "-1", "type": "turn.acted"}]}, "steps.0.at"),
        ({"steps": [{"at": "1", "type": "card.chosen"}]}, "steps.0.type"),
        ({"kind": "discard", "cards": "As As"}, "cards"),
        ({"kind": "discard", "chosen": "2c"}, "chosen"),
        ({"kind": "discard", "steps": [{"at": 1, "type": "card.chosen", "card": ""}]},
         "steps.0.card"),
    ],
)  # fmt: skip
async def test_error_names_its_field(changes: dict[str, Any], field: str) -> None:
    response = await run_request({"form": FORM | changes}, 422)
    assert list(response["fields"]) == [field]


@pytest.mark.parametrize(
    ("changes", "seconds"),
    [
        ({"turn_seconds": "7.125", "steps": []}, 10.125),
        ({"turn_seconds": "7,125", "steps": []}, 10.125),
        ({"steps": [{"at": "19.999", "type": "player.disconnected"}]}, 38),
        ({"time_bank_seconds": ""}, 38),
    ],
)
async def test_seconds_with_one_meaning_are_read(changes: dict[str, Any], seconds: float) -> None:
    [run] = (await run_request({"form": FORM | changes}))["runs"]
    assert run["decision"]["at_seconds"] == seconds


async def test_json_number_is_never_ambiguous() -> None:
    [run] = (await run_request({"form": FORM | {"turn_seconds": 1.125, "steps": []}}))["runs"]
    assert run["decision"]["at_seconds"] == 4.125


@pytest.mark.parametrize("closing", ["turn.acted", "turn.cancelled"])
@pytest.mark.parametrize("seconds", [38.001, 55])
async def test_closing_after_the_decision_changes_nothing(closing: str, seconds: float) -> None:
    steps = [*FORM["steps"], {"at": seconds, "type": closing}]
    [late] = (await run_request({"form": FORM | {"steps": steps}}))["runs"]
    [plain] = (await run_request({"form": FORM}))["runs"]
    assert len(late["notes"]) == 1
    assert {**late, "notes": []} == plain


@pytest.mark.parametrize(
    ("steps", "seconds", "is_connected"),
    [
        ({21: "connected"}, 38, True),
        ({21: "connected", 25: "disconnected"}, 38, False),
        ({5: "disconnected", 10: "connected", 21: "connected"}, 38, True),
        ({15: "disconnected", 10: "connected"}, 38, False),
        ({10: "connected"}, 23, True),
    ],
)
async def test_reconnect_opens_a_new_session(
    steps: dict[int, str], seconds: int, is_connected: bool
) -> None:
    rows = [{"at": at, "type": f"player.{name}"} for at, name in steps.items()]
    [run] = (await run_request({"form": FORM | {"connected": True, "steps": rows}}))["runs"]
    assert run["decision"]["at_seconds"] == seconds
    assert run["decision"]["connected"] is is_connected


async def test_default_policys_own_scenarios_pass() -> None:
    text = Path(policies.__file__).with_name("scenarios").joinpath("adda52.yaml").read_text()
    runs = (await run_request({"scenario": text}))["runs"]
    assert {run["passed"] for run in runs} == {True}


async def test_scenario_with_several_turns_names_the_one_that_is_shown() -> None:
    text = """
scenarios:
- name: two tables with the same turn id
  events:
  - [0, turn.started, {table: a}]
  - [1, turn.started, {table: b}]
  - [2, player.connected, {table: b}]
  - [3, turn.started, {table: c, turn_id: acts}]
  - [4, turn.acted, {table: c, turn_id: acts, by: player}]
"""
    [run] = (await run_request({"scenario": text}))["runs"]
    assert run["record"]["table_id"] == run["decision"]["table_id"] == "a"
    [note] = run["notes"]
    assert "3 turns" in note
    assert "h1-1 of seat 1 at table a" in note
    first, second, third = run["turns"]
    assert "table a: Decided to check at 00:00:23" in first
    assert "table b: Decided to check at 00:00:24" in second
    assert "table c: The player acted in time" in third


@pytest.mark.parametrize(
    "closing",
    [
        "",
        "[30, turn.started, {hand_id: h2}]",
        "[30, hand.ended]",
        "[30, turn.cancelled]",
        "[22, turn.cancelled, {arrives: 30}]",
    ],
)
async def test_simulated_decision_needs_no_confirmation(closing: str) -> None:
    events = f"[-1, player.connected], [0, turn.started], {closing}"
    [run] = (await run_request({"scenario": f"scenarios: [{{name: a, events: [{events}]}}]"}))[
        "runs"
    ]
    text = " ".join(run["explanation"] + run["turns"])
    assert "confirm" not in text
    assert ("cancelled" in text) == ("cancelled" in closing)
    if "arrives" not in closing:
        assert run["explanation"][0].endswith("the player did not act in time.")
        assert run["ending"] is None


@pytest.mark.parametrize(
    ("data", "is_off"),
    [
        ("format: tournament, if_uncovered: null", True),
        ("if_uncovered: null", False),
        ("kind: discard, variant: Irish, cards: [As, Kd]", False),
    ],
)
async def test_uncovered_scenario_states_that_timer_only_is_off(data: str, is_off: bool) -> None:
    text = f"scenarios: [{{name: a, events: [[0, turn.started, {{{data}}}]]}}]"
    [run] = (await run_request({"scenario": text}))["runs"]
    assert ("timer-only off" in " ".join(run["explanation"])) == is_off


async def test_failed_expectation_is_reported() -> None:
    text = "scenarios: [{name: a, events: [[0, turn.started, {}]], decisions: [[20, fold]]}]"
    [run] = (await run_request({"scenario": text}))["runs"]
    assert run["passed"] is False
    [difference] = run["differences"]
    assert difference.startswith("decisions: expected [[20, fold]], got [[23, check, {rule: ")


async def test_missing_expectations_are_filled_in(tmp_path: Path) -> None:
    text = "policy: relax\nscenarios: [{name: a, events: [[0, turn.started, {}]]}]"
    data = await run_request({"scenario": text})
    assert data["runs"][0]["passed"] is None
    document = yaml.safe_load(data["scenario"])
    assert document["policy"] == "relax"
    assert document["scenarios"][0]["decisions"]
    (tmp_path / "a.yaml").write_text(data["scenario"])
    assert invoke("policy", "test", str(tmp_path / "a.yaml")).exit_code == 0


async def test_inline_policy() -> None:
    text = """
policy: {name: mine, grace: [{seconds: 1}], buffer_seconds: 0}
scenarios:
- name: a
  events: [[0, turn.started, {to_call: 5, contributed: 5, pots: [9], connected: false}]]
"""
    [run] = (await run_request({"scenario": text}))["runs"]
    assert run["decision"]["at_seconds"] == 21
    assert run["decision"]["policy"]["name"] == "mine"


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"", "Invalid JSON"),
        (b"[]", "an object"),
        ({}, "provide either form or scenario"),
        ({"form": FORM, "scenario": "a"}, "provide either form or scenario"),
        ({"form": {**FORM, "turn_seconds": -1}}, "turn_seconds: Enter a number of seconds"),
        ({"form": {**FORM, "turn_seconds": "NaN"}}, "turn_seconds"),
        ({"form": {**FORM, "policy": "/etc/passwd"}}, "unknown policy"),
        ({"form": {**FORM, "steps": [{"at": 1, "type": "boo"}]}}, "steps.0.type"),
        ({"form": {**FORM, "steps": [{"at": 1, "type": "turn.acted"}] * 101}}, "at most 100"),
        ({"form": {**FORM, "big_blind": -1}}, "big_blind"),
        ({"form": {**FORM, "contributed": 999}}, "form.contributed: "),
        ({"form": {**FORM, "to_call": "a lot"}}, "to_call"),
        ({"form": {**FORM, "pots": []}}, "pots"),
        ({"form": {**FORM, "more": 1}}, "more"),
        ({"scenario": ""}, "file: must be an object"),
        ({"scenario": "{"}, "invalid YAML"),
        ({"scenario": "[" * 200 + "]" * 200}, "nested too deeply"),
        ({"scenario": "[" * 5_000}, "nest"),  # The parser may reach its own nesting limit first.
        ({"scenario": YAML_BOMB}, "aliases"),
        ({"scenario": TOO_MANY_SCENARIOS}, "101 scenarios with 101 events; at most 100 with 300"),
        ({"scenario": "x" * 40_000}, "at most 32000 characters"),
        ({"scenario": "policy: ../secret.yaml\nscenarios: [{name: a, events: []}]"}, "available"),
        ({"scenario": "policy: {name: x, grace: 3}\nscenarios: [{name: a, events: []}]"}, "grace"),
    ],
)
async def test_invalid_request_is_rejected(body: object, message: str) -> None:
    response = await run_request(body, 422)
    assert response["errors"]
    assert message in " ".join(response["errors"])
    assert response["error"]["code"] == "invalid-request"
    assert response["runs"] == []


async def test_oversized_body_is_rejected() -> None:
    response = await run_request(b"x" * 70_000, 413)
    assert response["error"]["code"] == "too-large"


async def test_scenario_may_expect_a_refusal() -> None:
    text = "scenarios: [{name: a, events: [[0, nonsense, {}]], refused: [[0, unknown-type]]}]"
    [run] = (await run_request({"scenario": text}))["runs"]
    assert run["passed"] is True
    assert (run["decision"], run["record"], run["explanation"]) == (None, None, [])


async def test_refusals_are_listed() -> None:
    text = """
scenarios:
- name: a
  events: [[0, turn.started, {contributed: 999999}], [1.5, nonsense, {}]]
"""
    [run] = (await run_request({"scenario": text}))["runs"]
    assert [(item["at"], item["code"]) for item in run["refusals"]] == [
        (0, "invalid"), (1.5, "unknown-type"),
    ]  # fmt: skip
    assert "contributed is above the sum of pots" in run["refusals"][0]["detail"]
    [run] = (await run_request({"form": FORM}))["runs"]
    assert run["refusals"] == []


@pytest.mark.parametrize(
    ("policy", "seconds", "is_late"),
    [
        ("adda52", -2, False),
        ("adda52", 2, True),
        ("timer-only", 2, False),
        ("timer-only", 50, True),
    ],
)
async def test_late_selection_gets_a_note(policy: str, seconds: float, is_late: bool) -> None:
    steps = [*FORM["steps"], {"at": seconds, "type": "card.chosen", "card": "kd"}]
    form = FORM | {"policy": policy, "kind": "discard", "steps": steps}
    [run] = (await run_request({"form": form}))["runs"]
    assert run["decision"]["card"] == ("7c" if is_late else "Kd")
    assert len(run["notes"]) == is_late


@pytest.mark.parametrize("cards", ["A s K d", "AsKd", "As, Kd"])
async def test_card_is_a_rank_and_a_suit(cards: str) -> None:
    [run] = (await run_request({"form": FORM | {"kind": "discard", "cards": cards}}))["runs"]
    assert run["decision"]["card"] == "Kd"


@pytest.mark.parametrize(
    ("policy", "sentence"), [("adda52", "10 s ran to its end"), ("relax", "10 s did not run")]
)
async def test_time_bank_is_explained(policy: str, sentence: str) -> None:
    form = FORM | {"policy": policy, "time_bank_seconds": 10}
    [run] = (await run_request({"form": form}))["runs"]
    assert sentence in " ".join(run["explanation"])


@pytest.mark.parametrize(
    ("steps", "is_refused"),
    [
        ({}, True),
        ({22: "player.connected"}, True),
        ({22: "player.connected", 24: "turn.acted"}, True),
        ({30: "gateway.reset"}, False),
        ({10: "player.connected"}, False),
        ({10: "player.connected", 12: "turn.acted"}, False),
    ],
)
async def test_refused_time_bank_is_explained_by_the_policys_rule(
    steps: dict[int, str], is_refused: bool
) -> None:
    rows = [*FORM["steps"], *({"at": at, "type": name} for at, name in steps.items())]
    form = FORM | {"policy": "relax", "time_bank_seconds": 10, "connected": True, "steps": rows}
    [run] = (await run_request({"form": form}))["runs"]
    text = " ".join(run["explanation"])
    assert ("A disconnected player's time bank does not start." in text) is is_refused
    assert "time_bank" not in text


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"format": "tournament"}, "Format"),
        ({"kind": "discard", "variant": "Irish"}, "Variant"),
        ({"kind": "discard", "variant": "Irish", "policy": "ggpoker"}, "Variant"),
    ],
)
async def test_uncovered_turn_ends_with_the_field_to_change(changes: dict, field: str) -> None:
    [run] = (await run_request({"form": FORM | changes}))["runs"]
    assert f"the field {field}" in run["explanation"][-1]
    assert run["notes"] == []


async def test_uncovered_discard_names_the_clients_fallback() -> None:
    form = FORM | {"kind": "discard", "variant": "Irish", "turn_seconds": 12}
    [run] = (await run_request({"form": form}))["runs"]
    text = " ".join(run["explanation"])
    assert "turn timer of 12 s" in text
    assert "rightmost one, 7c" in text


async def run_uncovered_discard(steps: list[tuple[float, str]], **changes: Any) -> Any:
    rows = [{"at": at, "type": name} for at, name in steps]
    form = FORM | {"kind": "discard", "variant": "Irish", "steps": rows} | changes
    [run] = (await run_request({"form": form}))["runs"]
    return run


@pytest.mark.parametrize(
    ("steps", "discarded_at"),
    [
        ([(19, "turn.acted")], None),
        ([(21, "turn.acted")], 20),
        ([(21, "turn.cancelled")], 20),
        ([(5, "table.paused"), (15, "table.resumed"), (29, "turn.acted")], None),
        ([(5, "table.paused"), (45, "table.resumed"), (61, "turn.acted")], 60),
        ([(-5, "table.paused"), (5, "table.resumed"), (26, "turn.acted")], 25),
        ([(21, "table.paused"), (22, "turn.acted")], 20),
        ([(5, "turn.extended"), (29, "turn.acted")], None),
    ],
)
async def test_uncovered_discard_ends_when_the_clients_timer_does(steps, discarded_at) -> None:
    run = await run_uncovered_discard(steps)
    if discarded_at is None:
        assert (run["ending"]["how"], run["notes"]) == ("player", [])
    else:
        assert run["ending"]["how"] == "uncovered"
        [note] = run["notes"]
        assert f"already discarded at {discarded_at} s" in note


@pytest.mark.parametrize(
    ("chosen", "steps", "card", "late"),
    [
        ("Kd", [], "Kd", 0),
        ("Kd", [(5, "card.chosen")], "As", 0),
        ("Kd", [(21, "card.chosen")], "Kd", 1),
        (None, [(-5, "card.chosen")], "As", 0),
        (None, [(21, "card.chosen")], "7c", 1),
    ],
)
async def test_uncovered_discard_names_only_the_discarded_card(chosen, steps, card, late) -> None:
    run = await run_uncovered_discard(steps, chosen=chosen)
    text = " ".join(run["explanation"])
    assert [each for each in ("As", "Kd", "7c") if f", {each}." in text] == [card]
    assert len(run["notes"]) == late
