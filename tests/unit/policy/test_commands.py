"""The `seatwarden policy` commands, the key reference and the guide's examples."""

import json
import re
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

import statecharts
from actors import policy as policies
from actors.policy.descriptions import HEADINGS, describe_policy
from statecharts.policies.policy import Policy
from tests.support.cli import app
from tests.support.policy_files import validate_text

POLICIES = policies.load_bundled().by_name
FOLDER = Path(statecharts.__file__).parent / "policies"


def invoke(*arguments: str, status: int = 0) -> str:
    result = CliRunner().invoke(app, ["policy", *arguments])
    assert result.exit_code == status, result.output
    return result.output


def test_list_shows_bundled_policies() -> None:
    lines = invoke("list").splitlines()
    assert [line.split()[0] for line in lines] == sorted(POLICIES)
    assert any("cash, tournament" in line and POLICIES["relax"].source in line for line in lines)


@pytest.mark.parametrize("name", POLICIES)
def test_show_output_round_trips(name: str) -> None:
    shown = invoke("show", name)
    policy, problems = validate_text(shown)
    assert problems == ()
    assert policy == POLICIES[name]
    assert list(yaml.safe_load(shown)) == list(Policy.model_fields)


# For each policy, fragments of its published rules and of its assumptions.
EXPLANATIONS = {
    "adda52": (
        [
            "Cash games",
            "Buffer 3 seconds",
            "15 seconds",
            "below 5 big blinds",
            "otherwise 25",
            "includes side pots",
            "who can check",
            "rightmost",
            "All-in protection None",
        ],
        [
            "Time bank",
            "gets the buffer",
            "Hi/Lo",
            "during the discard timer",
            "blinds and antes",
            "rest of",
            "Earlier disconnect",
        ],
    ),
    "betonline": (
        ["30 seconds", "requires the player's", "checked if possible"],
        ["Time bank", "rest of", "blinds and antes", "Without a grace period"],
    ),
    "ggpoker": (
        ["120 seconds", "from the disconnect", "30 hands"],
        ["per table", "full budget", "not require the player's", "Automatic action", "Time bank"],
    ),
    "gridpoker": (
        ["Tournaments", "checked if possible", "sits out", "All-in protection None"],
        ["Time bank", "full turn time"],
    ),
    "ninestacks": (
        ["75 seconds", "used up first", "is folded", "is removed"],
        ["not require the player's", "could check", "rest of", "All-in protection"],
    ),
    "ninestacks-tournament": (
        ["Grace period None", "used up first", "may act", "checked if possible", "keeps the seat"],
        ["Discards"],
    ),
    "partypoker-classic": (
        ["treated as all-in", "can be reset", "checked if possible"],
        ["Cash games", "1 use", "background", "kicked"],
    ),
    "pokermagnet": (
        ["2 times the turn time", "10 seconds to act"],
        ["Time bank", "forfeits", "2 hands"],
    ),
    "relax": (
        ["20 seconds", "checked if possible", "sits out when the hand ends"],
        ["Cash games and tournaments", "Time bank", "not require the player's"],
    ),
    "sportsbook": (
        ["30 seconds", "at most 100 big blinds", "otherwise 60", "is folded", "600 seconds"],
        ["requires the player's", "Time bank", "side pots", "could check"],
    ),
    "sportsbook-tournament": (
        ["Tournaments", "Grace period None", "is folded", "keeps the seat"],
        ["full turn time", "Time bank", "could check"],
    ),
    "timer-only": (
        [],
        ["Cash games and tournaments", "Grace period None", "Buffer 3 seconds", "used up first"],
    ),
}


@pytest.mark.parametrize("name", POLICIES)
def test_explain_separates_assumptions(name: str) -> None:
    output = " ".join(invoke("explain", name).split())
    published, assumed = output.split("Assumptions")
    rules, assumptions = EXPLANATIONS[name]
    for fragment in rules:
        assert fragment in published
    for fragment in (*assumptions, "Connected timeout", "engine"):
        assert fragment in assumed
        assert fragment not in published
    assert not [key for key in Policy.model_fields if "_" in key and key in output]


def test_omitted_keys_are_assumed() -> None:
    policy, _ = validate_text("name: house\ngrace: [{seconds: 10}]\nbuffer_seconds: 1\n")
    assert policy is not None
    assert {"grace", "buffer_seconds"}.isdisjoint(policy.assumed)
    published = dict(describe_policy(policy, assumed=False))
    assert published == {
        "Grace period": "10 seconds.",
        "Buffer": "1 second.",
    }
    both = {*published, *dict(describe_policy(policy, assumed=True))}
    assert both == {heading for heading in HEADINGS if [*HEADINGS[heading](policy)]}


def test_nested_key_can_be_assumed() -> None:
    text = (
        "name: house\ngrace: [{seconds: 10}]\nbuffer_seconds: 0\n"
        "budget: {seconds: 60, per: table}\nassumed: [budget.per]\n"
    )
    policy, _ = validate_text(text)
    assert policy is not None
    assert "60 seconds" in dict(describe_policy(policy, assumed=False))["Budget"]
    assert "per table" in dict(describe_policy(policy, assumed=True))["Budget"]


def test_check_accepts_a_valid_file(tmp_path: Path) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\ngrace: [{seconds: 10}]\n")
    assert "valid; policy house, digest" in invoke("check", str(file))


def test_check_prints_file_and_line(tmp_path: Path) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\ngrace: [{seconds: -10}]\ncolour: red\n")
    assert invoke("check", str(file), status=2).splitlines() == [
        f"{file}:2: grace[0].seconds: must be 0, or a number from 0.001 to 3600",
        f"{file}:3: colour: unknown key; valid keys: {', '.join(Policy.model_fields)}",
    ]


@pytest.mark.parametrize(
    "arguments",
    [
        ("check", "nowhere.yaml"),
        ("show", "unknown"),
        ("explain", "unknown"),
        ("diff", "adda52", "unknown"),
    ],
)
def test_missing_policy_exits_with_status_2(arguments: tuple[str, ...]) -> None:
    invoke(*arguments, status=2)


def test_check_rejects_empty_folder_and_empty_path(tmp_path: Path) -> None:
    assert "no policy files (*.yaml, *.yml)" in invoke("check", str(tmp_path), status=2)
    assert "path is empty" in invoke("check", "", status=2)


def test_check_reports_permission_errors(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\n")

    def deny(*_: object) -> int:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr("os.access", lambda *_: False)  # root may read anything
    monkeypatch.setattr("os.open", deny)
    assert invoke("check", str(file), status=2) == f"{file}: cannot be read: Permission denied\n"


def test_schema_describes_every_key() -> None:
    schema = json.loads(invoke("schema"))
    assert schema["properties"].keys() == Policy.model_fields.keys()
    for part in (schema, *schema["$defs"].values()):
        assert part["additionalProperties"] is False
        assert all(key["description"] for key in part["properties"].values())


def test_key_reference_is_current() -> None:
    fix = "run: seatwarden policy keys > statecharts/policies/keys.md"
    assert (FOLDER / "keys.md").read_text() == invoke("keys"), fix


def test_key_reference_includes_nested_keys() -> None:
    schema = Policy.model_json_schema()
    expected = [key for part in (schema, *schema["$defs"].values()) for key in part["properties"]]
    documented = re.findall(r"^\| `(.+?)`", invoke("keys"), re.MULTILINE)
    assert sorted(key.rpartition(".")[2] for key in documented) == sorted(expected)
    assert {"grace[].seconds", "budget.seconds"} <= set(documented)


def test_guide_examples_work(tmp_path: Path) -> None:
    examples = re.findall(
        r"```yaml\n(.*?)```", (FOLDER.parents[1] / "deploy/docs/policies.md").read_text(), re.DOTALL
    )
    for command, example in zip(("check", "test"), examples, strict=True):
        file = tmp_path / f"{command}.yaml"
        file.write_text(example)
        invoke(command, str(file))


@pytest.mark.parametrize("reason", ["closed", "background", "kicked", "ping-timeout"])
def test_explanation_shows_how_to_pass_a_reason_that_no_client_detects(reason: str) -> None:
    protection = {"uses": 1, "not_for_reasons": [reason]}
    policy = Policy.model_validate({"name": "house", "grace": [], "all_in_protection": protection})
    text = " ".join(text for _, text in describe_policy(policy, assumed=True))
    assert (f'session.close("{reason}")' in text) is (reason != "ping-timeout")
