"""What an operator is told about policies."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from actors import policy as policies
from actors.policy import validation
from actors.policy.descriptions import HEADINGS, describe_policy, describe_section
from actors.policy.diff import KEY_IMPACT, diff_policies
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Rule
from tests.support.cli import app

KNOWN = policies.load_bundled().by_name


def call(*arguments: str, status: int = 0) -> str:
    result = CliRunner().invoke(app, ["policy", *arguments])
    assert result.exit_code == status, result.output
    return result.output


def test_the_list_has_every_bundled_policy_with_formats_and_source() -> None:
    lines = call("list").splitlines()
    assert [line.split()[0] for line in lines] == sorted(KNOWN)
    assert any("cash, tournament" in line and KNOWN["relax"].source in line for line in lines)


@pytest.mark.parametrize("name", KNOWN)
def test_what_is_shown_is_the_same_policy(name: str) -> None:
    shown = call("show", name)
    policy, faults = validation.validate_text(shown)
    assert faults == ()
    assert policy == KNOWN[name]
    assert list(yaml.safe_load(shown)) == list(Policy.model_fields)


# Beside the room's line: its numbers, and what it says in words; then what is not in it.
SAID = {
    "adda52": (
        [
            "Cash games. In tournaments nothing is decided",
            "3 seconds between turn time and extra time",
            "15 seconds in a pot below 5 big blinds, 25 seconds in one of 5 big blinds or more",
            "Main and side pots count together",
            "A free check is taken as soon as the turn time is over",
            "In Crazy Pineapple and Crazy Pineapple Hi/Lo, when the time is over, the card",
            "All-in protection None.",
        ],
        [
            "the rest of the extra time",
            "Part of his time to act; if he is away, only where the extra time would follow",
            "Away before the turn The same",
            "Connected but silent A check if it is free, else a fold",
            "Many at once",
        ],
    ),
    "ninestacks": (
        [
            "75 seconds whatever the pot",
            "Not needed",
            "Part of his time to act, whether he is away or not",
            "the rest of the extra time",
            "a fold, even where a check is free",
            "his seat should be given away",
        ],
        ["Who is back and does not act: a check if it is free", "All-in protection None."],
    ),
    "ninestacks-tournament": (
        [
            "None.",
            "Part of his time to act",
            "plays on",
            "a check if it is free, else",
            "He keeps his seat, and his blinds go on",
        ],
        ["Discards"],
    ),
    "betonline": (
        [
            "30 seconds",
            "Needed for the extra time",
            "the rest of the extra time",
            "a check if it is free, else a fold",
        ],
        ["Time bank", "Connected but silent"],
    ),
    "sportsbook": (
        [
            "30 seconds in a pot of up to 100 big blinds, 60 seconds in a larger one",
            "a fold, even where a check is free",
            "he should sit out, for 10 minutes at the most",
        ],
        ["a chip of his, blinds and antes included", "Time bank", "Main and side pots"],
    ),
    "sportsbook-tournament": (
        [
            "Tournaments.",
            "None.",
            "a fold, even where a check is free",
            "He keeps his seat, and his blinds go on",
        ],
        ["decided for when his time to act is over, not before", "Time bank"],
    ),
    "relax": (
        [
            "20 seconds",
            "Not needed",
            "runs even if a check is free",
            "sit out until he is back, from the end of the hand on",
        ],
        ["Cash games and tournaments", "does not run"],
    ),
    "pokermagnet": (
        [
            "Twice the turn time (20, 40 or 60 seconds for turns of 10, 20 or 30)",
            "10 seconds more to act, whatever was left",
            "After decisions in 2 hands made while he was away",
        ],
        ["Time bank"],
    ),
    "gridpoker": (
        [
            "Tournaments.",
            "None.",
            "a check if it is free, else a fold",
            "the game server is told that he should sit out until he is back",
            "All-in protection None.",
        ],
        ["Time bank"],
    ),
    "ggpoker": (
        [
            "120 seconds whatever the pot. It counts from the moment of the loss, be it before",
            "120 seconds of extra time for all his turns. What one leaves stays for the next",
            "After 30 hands all of it comes back, never more than 120 seconds",
            "Not needed",
            "a fold, even where a check is free",
        ],
        ["for one table, also if he leaves it", "The hands count from when he used some of it"],
    ),
    "partypoker-classic": (
        [
            "Extra time None.",
            "because of a real disconnection, has money in the pot and has protection left",
            "It is finite, and can be reset",
            "a check if it is free, else a fold",
        ],
        [
            "Cash games.",
            "Each player has it once at a table",
            "put into the background or was ended by the room (kicked)",
            "Taken for one: a connection that was closed, went silent or was lost for no",
        ],
    ),
}


@pytest.mark.parametrize("name", KNOWN)
def test_a_policy_is_told_in_sentences_with_its_numbers_and_what_is_ours_apart(name: str) -> None:
    told = " ".join(call("explain", name).split())
    by_the_room, assumed = told.split("Not told by the room, assumed here")
    for part, sentences in zip((by_the_room, assumed), SAID[name], strict=True):
        for words in sentences:
            assert words in part
    keys = [key for key in Policy.model_fields if "_" in key]
    assert not [key for key in keys if key in told], "a key stands in a sentence"


def test_every_assumed_key_that_says_anything_is_told_apart() -> None:
    """Whatever is changed in a file: the sentences of a key that it leaves out are assumed."""
    policy, _ = validation.validate_text("name: house\ngrace: [{seconds: 10}]\nbuffer_seconds: 1\n")
    assert policy is not None
    assert {"grace", "buffer_seconds"}.isdisjoint(policy.assumed)
    told = dict(describe_policy(policy, assumed=False))
    assert told == {
        "Extra time": "10 seconds whatever the pot.",
        "Buffer": "1 second between turn time and extra time.",
    }
    both = {*told, *dict(describe_policy(policy, assumed=True))}
    assert both == {heading for heading in HEADINGS if describe_section(heading, policy) != "-"}


def test_what_stands_in_a_file_and_is_named_as_assumed_is_so_its_parts_too() -> None:
    text = (
        "name: house\ngrace: [{seconds: 10}]\nbuffer_seconds: 0\n"
        "budget: {seconds: 60, per: table}\nassumed: [budget.per]\n"
    )
    policy, _ = validation.validate_text(text)
    assert policy is not None
    assert "60 seconds" in dict(describe_policy(policy, assumed=False))["Budget"]
    assert "for one table" in dict(describe_policy(policy, assumed=True))["Budget"]
    assert "for one table, also if he leaves it and comes back (assumed)." in describe_section(
        "Budget", policy
    )


def test_a_file_that_is_fine_is_told_so(tmp_path: Path) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\ngrace: [{seconds: 10}]\n")
    assert "fine; policy house, digest" in call("check", str(file))


def test_each_fault_of_a_file_is_a_line_that_an_editor_can_jump_to(tmp_path: Path) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\ngrace: [{seconds: -10}]\ncolour: red\n")
    assert call("check", str(file), status=2).splitlines() == [
        f"{file}:2: grace, number 1, seconds: must be 0, or a number from 0.001 to 3600",
        f"{file}:3: colour: there is no such key; the keys are {', '.join(Policy.model_fields)}",
    ]


@pytest.mark.parametrize(
    "arguments",
    [
        ("check", "nowhere.yaml"),
        ("show", "nobody"),
        ("explain", "nobody"),
        ("diff", "adda52", "nobody"),
    ],
)
def test_what_cannot_be_read_is_status_2(arguments: tuple[str, ...]) -> None:
    call(*arguments, status=2)


def test_a_difference_is_told_in_both_policies_words_with_the_rules_that_it_concerns() -> None:
    told = call("diff", "adda52", "relax")
    assert "Extra time (grace)" in told
    assert "20 seconds whatever the pot" in told
    assert "check-after-grace" in told
    assert "no-grace" not in told
    assert "On return" not in told


def test_a_policy_does_not_differ_from_itself() -> None:
    assert call("diff", "relax", "relax") == (
        "relax and relax have the same rules: they decide alike.\n"
    )


def test_a_difference_in_seconds_concerns_only_who_has_the_extra_time(tmp_path: Path) -> None:
    shorter, longer = tmp_path / "shorter.yaml", tmp_path / "longer.yaml"
    for file, much in ((shorter, 15), (longer, 16)):
        file.write_text(f"name: {file.stem}\ngrace: [{{seconds: {much}}}]\n")
    told = call("diff", str(shorter), str(longer))
    assert "grace-expired, turn-timeout" in " ".join(told.split())
    assert "check-available" not in told
    assert "nothing-in-pot" not in told


def test_a_folder_without_policies_or_no_name_at_all_cannot_be_checked(tmp_path: Path) -> None:
    assert "no policy files (*.yaml, *.yml)" in call("check", str(tmp_path), status=2)
    assert "give a policy file or a folder" in call("check", "", status=2)


def test_a_file_that_may_not_be_read_is_told_in_a_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: house\n")

    def refuse(*_: object) -> int:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr("os.access", lambda *_: False)  # root may read anything
    monkeypatch.setattr("os.open", refuse)
    assert call("check", str(file), status=2) == f"{file}: cannot be read: Permission denied\n"


def test_every_key_has_a_heading_and_rules_that_it_concerns() -> None:
    assert KEY_IMPACT.keys() == Policy.model_fields.keys() - {"name", "source", "assumed"}
    assert {heading for heading, _ in KEY_IMPACT.values()} == HEADINGS.keys()
    told = {rule for _, rules in KEY_IMPACT.values() for rule in rules}
    assert told == set(Rule)


@pytest.mark.parametrize("one", KNOWN)
@pytest.mark.parametrize("other", KNOWN)
def test_policies_that_differ_differ_under_a_heading(one: str, other: str) -> None:
    found = [*diff_policies(KNOWN[one], KNOWN[other])]
    assert bool(found) == (one != other)
    assert all(each.rules or each.keys in (("advice",), ("storm",)) for each in found)


def test_the_schema_describes_every_key() -> None:
    schema = json.loads(call("schema"))
    assert schema["properties"].keys() == Policy.model_fields.keys()
    for part in (schema, *schema["$defs"].values()):
        assert part["additionalProperties"] is False
        assert all(key["description"] for key in part["properties"].values())
