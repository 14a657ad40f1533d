"""The bundled scenarios and the scenario file format."""

from pathlib import Path

import pytest

import statecharts
from actors.policy import PolicyError, load_bundled, scenarios
from actors.policy.scenarios import Scenario
from actors.shard.shard import Shard
from statecharts.messages.outputs import DecisionMade
from statecharts.policies.policy import Policies
from statecharts.policies.rules import Basis

BUNDLED = Path(statecharts.__file__).parent / "policies" / "scenarios"
CASES = [
    pytest.param(policies, case, id=f"{file.stem}: {case.name}")
    for file in sorted(BUNDLED.glob("*.yaml"))
    for policies, cases in [scenarios.load(file)]
    for case in cases
]


@pytest.mark.parametrize(("policies", "case"), CASES)
def test_bundled_scenario_passes(policies: Policies, case: Scenario) -> None:
    assert scenarios.run_scenario(case, policies) == []


TEMPLATE = """
scenarios:
  - name: connected timeout
    events: [[0, turn.started, {{to_call: 0, contributed: 50, pots: [150], time_bank_seconds: 5}}]]
    {}
"""


@pytest.mark.parametrize(
    "expectation",
    [
        "decisions: []",
        "decisions: [[27, check, {rule: turn-timeout}]]",
        "decisions: [[28, fold, {rule: turn-timeout}]]",
        "decisions: [[28, check, {rule: check-policies}]]",
        "decisions: [[28, check, {turn_id: another}]]",
        "decisions: [[28, check, {colour: red}]]",
        "decisions: [[28, check], [29, check]]",
        "states: [[0, acting], [20, time_bank]]",
        "states: [[0, acting], [20, time_bank, 26], [25, buffer], [28, auto_action]]",
        "states: [[0, acting], [20, time_bank], [25, buffer], [28, auto_action, {seat: 2}]]",
        "states: [[0, acting], [20, buffer], [25, buffer], [28, auto_action]]",
        "uncovered: [[0, h1-1]]",
        "refused: [[0, invalid]]",
        "time_bank_used: [[28, 4]]",
    ],
)
def test_wrong_expectation_fails(tmp_path: Path, expectation: str) -> None:
    file = tmp_path / "one.yaml"
    file.write_text(TEMPLATE.format(expectation))
    policies, [case] = scenarios.load(file)
    assert [mismatch.kind for mismatch in scenarios.run_scenario(case, policies)] == [
        expectation.partition(":")[0]
    ]


@pytest.mark.parametrize(
    "expectation",
    [
        "decisions: [[28, check]]",
        "decisions: [[28.0, check, {rule: turn-timeout, seat: 1, table: t1, turn_id: h1-1}]]",
        "states: [[0, acting], [20, time_bank, 25], [25, buffer], [28, auto_action, null]]",
        "states: [[0, acting, 20], [20], [25], [28, auto_action, {seat: 1, table: t1}]]",
        "uncovered: []\n    refused: []\n    time_bank_used: [[28, 5]]",
    ],
)
def test_correct_expectation_passes(tmp_path: Path, expectation: str) -> None:
    file = tmp_path / "one.yaml"
    file.write_text(TEMPLATE.format(expectation))
    policies, [case] = scenarios.load(file)
    assert scenarios.run_scenario(case, policies) == []


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("scenarios: [", "invalid YAML"),
        ("- 1", "file: must be an object"),
        ("scenarios: []", "scenarios"),
        ("scenarios: [{name: x, events: [[0, turn.started, {}]]}]", "no expectations"),
        ("scenarios: [{name: x, events: [[0]], decisions: []}]", "events.0"),
        ("scenarios: [{name: x, events: [], decisions: [], colour: red}]", "colour"),
        (
            "scenarios: [{name: x, events: [[0, turn.started, {arrives: soon}]], decisions: []}]",
            "arrives",
        ),
        (
            "scenarios: [{name: x, events: [[0, turn.started, {arrives: .nan}]], decisions: []}]",
            "arrives",
        ),
        (
            "scenarios: [{name: x, events: [[0, turn.started, {a: 2026-01-01}]], decisions: []}]",
            "quotes",
        ),
        (
            "scenarios:\n- name: x\n  events: []\n  decisions: []\n  decisions: [[1, fold]]\n",
            ":5: decisions: duplicate key",
        ),
        ("scenarios: [{name: x, events: [], decisions: [[]]}]", "decisions.0"),
        ("polcy: relax\nscenarios: [{name: x, events: [], decisions: []}]", "polcy"),
    ],
)
def test_invalid_file_is_rejected(tmp_path: Path, text: str, hint: str) -> None:
    file = tmp_path / "broken.yaml"
    file.write_text(text)
    with pytest.raises(PolicyError, match=r"broken\.yaml") as error:
        scenarios.load(file)
    assert hint in str(error.value)


def test_inline_policy_error_has_its_line(tmp_path: Path) -> None:
    file = tmp_path / "case.yaml"
    file.write_text(
        "policy:\n  name: x\n  grace: [{seconds: soon}]\n"
        "scenarios: [{name: x, events: [], decisions: []}]\n"
    )
    with pytest.raises(PolicyError, match=r"case\.yaml:3: grace\[0\]\.seconds"):
        scenarios.load(file)


def test_policy_can_be_inline_or_a_relative_path(tmp_path: Path) -> None:
    policy = "{name: quick, buffer_seconds: 1, grace: [{seconds: 2}]}"
    (tmp_path / "quick.yaml").write_text(policy)
    for number, reference in enumerate((policy, "quick.yaml")):
        file = tmp_path / f"case{number}.yaml"
        file.write_text(
            f"policy: {reference}\n"
            "scenarios:\n"
            "  - name: quick\n"
            "    events:\n"
            "      - [0, turn.started, {to_call: 100, contributed: 50, pots: [150]}]\n"
            "      - [5, player.disconnected, {}]\n"
            "    decisions: [[23, fold, {rule: grace-expired}]]\n"
        )
        policies, [case] = scenarios.load(file)
        assert scenarios.run_scenario(case, policies) == []


def test_anchors_and_merge_keys(tmp_path: Path) -> None:
    file = tmp_path / "anchors.yaml"
    file.write_text("""
x-bet: &bet {to_call: 100, contributed: 50, pots: [450]}
scenarios:
  - &small
    name: small pot
    events: [[0, turn.started, *bet], &drop [5, player.disconnected, {arrives: 6}]]
    decisions: [[38, fold]]
  - {<<: *small, name: copy}
  - name: large pot
    events: [[0, turn.started, {<<: *bet, pots: [600]}], *drop]
    decisions: [[48, fold]]
""")
    policies, cases = scenarios.load(file)
    results = {case.name: scenarios.run_scenario(case, policies) for case in cases}
    assert results == {"small pot": [], "copy": [], "large pot": []}


def test_file_of_several_megabytes_loads(tmp_path: Path) -> None:
    file = tmp_path / "large.yaml"
    scenario = f"- {{name: {'x' * 50_000}, events: [], decisions: []}}\n"
    file.write_text("scenarios:\n" + scenario * 100)
    assert len(scenarios.load(file)[1]) == 100


@pytest.mark.parametrize(
    ("choices", "start_arrives", "card", "basis"),
    [
        ([], 0, "7c", Basis.PUBLISHED),
        ([(-1, "Kd")], 0, "Kd", Basis.PUBLISHED),
        ([(3, "Kd")], 0, "7c", Basis.PUBLISHED),
        ([(3, "Kd")], 4, "Kd", Basis.ASSUMED),  # The late start impairs the turn.
        ([(-1, "Kd"), (3, "As")], 0, "Kd", Basis.PUBLISHED),
        ([(-1, "Kd"), (3, None)], 0, "Kd", Basis.PUBLISHED),
    ],
)
def test_a_disconnected_players_discard_follows_the_published_rule(
    choices: list[tuple[int, str | None]], start_arrives: int, card: str, basis: Basis
) -> None:
    start = {"kind": "discard", "cards": ["As", "Kd", "7c"], "arrives": start_arrives}
    events = [
        *((at, "card.chosen", {"card": chosen}) for at, chosen in choices),
        (0, "turn.started", start),
        (5, "player.disconnected", {}),
    ]
    scenario = Scenario(name="discard", events=tuple(events))
    *_, last = scenarios.run_events(scenario, Shard(load_bundled()))
    decisions = [item for item in last.outputs if isinstance(item, DecisionMade)]
    assert [(item.card, item.basis) for item in decisions] == [(card, basis)]


def write_scenario(folder: Path, data: str, expectation: str = "decisions: []") -> Path:
    file = folder / "case.yaml"
    file.write_text(
        f"scenarios:\n- name: x\n  events:\n  - [0, turn.started, {{{data}}}]\n  {expectation}\n"
    )
    return file


@pytest.mark.parametrize(
    ("data", "expectation", "line", "hint"),
    [
        ("time_bank: 30", "decisions: []", 4, "did you mean time_bank_seconds?"),
        ("big_blind:10 ", "decisions: []", 4, "did you mean big_blind?"),
        ("kind: discard, cards: [As, Kd, 7c], to_call: 5", "decisions: []", 4, "unknown key"),
        ("pots: [0500]", "decisions: []", 4, "0500 as 320"),
        ("pots: [500]", "decisions: [[1:30, fold]]", 5, "1:30 as 90"),
    ],
)
def test_what_would_be_misread_is_refused_with_its_line(
    tmp_path: Path, data: str, expectation: str, line: int, hint: str
) -> None:
    with pytest.raises(PolicyError) as error:
        scenarios.load(write_scenario(tmp_path, data, expectation))
    [problem] = error.value.problems
    assert problem.line == line
    assert hint in problem.reason


@pytest.mark.parametrize(
    ("expectation", "kinds"), [("decisions: []", ["refusals"]), ("refused: [[0, invalid]]", [])]
)
def test_refusal_fails_a_scenario_unless_it_is_expected(
    tmp_path: Path, expectation: str, kinds: list[str]
) -> None:
    policies, [case] = scenarios.load(write_scenario(tmp_path, "to_call: 1.00", expectation))
    assert [mismatch.kind for mismatch in scenarios.run_scenario(case, policies)] == kinds


def test_file_with_too_many_values_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "wide.yaml"
    file.write_text(f"x-row: &row [{'1,' * 1000}]\nscenarios: [{'*row,' * 1000}]")
    with pytest.raises(PolicyError, match="500,000 keys and values"):
        scenarios.load(file)
