"""What a policy file may be at all, how its values are written, and that every fault is told."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from actors import policy as policies
from actors.policy import PolicyError, documents, registry, scenarios, validation
from actors.policy.scenarios import ScenarioError
from statecharts.policies.policy import Policy

BOMB = (
    "a: &a [x, x, x, x, x, x, x, x, x]\nb: &b [*a, *a, *a, *a, *a, *a, *a, *a, *a]\n"
    + "".join(
        f"{name}: &{name} [{', '.join([f'*{before}'] * 9)}]\n"
        for before, name in zip("bcdefgh", "cdefghi", strict=True)
    )
    + "scenarios: [*i]\nname: x\ngrace: *i\n"
)


def told(text: str) -> list[tuple[int, str, str]]:
    policy, faults = validation.validate_text(text)
    assert policy is None
    return [(fault.line, fault.key, fault.reason) for fault in faults]


# -- What is read


def test_a_pipe_is_no_file_and_nobody_waits_for_it(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe.yaml"
    os.mkfifo(pipe)
    reason = f"{pipe}: cannot be read: it is a pipe, a socket or a device, and no file"
    assert [*map(str, registry.read_file(pipe)[1])] == [reason]
    with pytest.raises(ScenarioError, match="a pipe, a socket or a device"):
        scenarios.load(pipe)
    with pytest.raises(PolicyError, match="a pipe, a socket or a device"):
        policies.load_for_service(str(pipe))


def test_a_folder_is_no_file(tmp_path: Path) -> None:
    reason = f"{tmp_path}: cannot be read: it is a folder, and no file"
    assert [*map(str, registry.read_file(tmp_path)[1])] == [reason]
    with pytest.raises(ScenarioError, match="it is a folder"):
        scenarios.load(tmp_path)


def test_a_file_has_at_most_256_kib(tmp_path: Path) -> None:
    file = tmp_path / "long.yaml"
    text = "name: long\ngrace: []\n"
    file.write_text(text + "#" * (documents.MAX_BYTES - len(text)))
    assert registry.read_file(file)[1] == ()
    file.write_text(text + "#" * (documents.MAX_BYTES - len(text) + 1))
    assert [*map(str, registry.read_file(file)[1])] == [
        f"{file}: is larger than 256 KiB, and so not read"
    ]
    with pytest.raises(ScenarioError, match="larger than 256 KiB"):
        scenarios.load(file)


def test_a_path_that_cannot_be_one_is_a_fault() -> None:
    [fault] = registry.read_file(Path("a\0b"))[1]
    assert "cannot be read: " in fault.reason


def test_a_short_text_that_stands_for_a_huge_one_is_refused_at_once(tmp_path: Path) -> None:
    file = tmp_path / "bomb.yaml"
    file.write_text(BOMB)
    [fault] = registry.read_file(file)[1]
    assert (fault.line, fault.reason) == (
        1,
        "anchors and aliases (&a) are not taken here: write it out",
    )
    with pytest.raises(ScenarioError, match=r"bomb\.yaml:1: .*anchors and aliases"):
        scenarios.load(file)
    assert registry.read_folder(tmp_path).problems == (fault,)


def test_merged_keys_are_refused_with_their_line() -> None:
    assert told("name: x\ngrace: []\n<<: {buffer_seconds: 0}\n") == [
        (3, "policy", "merge keys (<<) are not taken here: write the keys out")
    ]


def test_of_very_many_faults_the_first_hundred_are_told_and_how_many_more_there_are() -> None:
    faults = told("name: x\ngrace: []\n" + "".join(f"key{n}: 1\n" for n in range(5000)))
    assert len(faults) == 100
    assert faults[-1][2] == "and 4900 more faults"


# -- How values are written


@pytest.mark.parametrize(
    ("written", "read"), [("1:30", "90"), ("010", "8"), ("0x10", "16"), ("1_0", "10"), ("+5", "5")]
)
def test_a_number_that_is_no_plain_decimal_is_told_as_written_and_as_read(
    written: str, read: str
) -> None:
    assert told(f"name: x\ngrace:\n  - {{seconds: {written}}}\n") == [
        (
            3,
            "grace, number 1, seconds",
            f"is written {written}, which YAML reads as {read}: write a plain decimal number",
        )
    ]


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (
            "max_seconds_after_return: 15000",
            (
                "must be a number from 0.001 to 3600; 15000 looks like milliseconds, which are 15 "
                "seconds"
            ),
        ),
        (
            "buffer_seconds: 3000",
            (
                "must be 0, or a number from 0.001 to 60; 3000 looks like milliseconds, which are "
                "3 seconds"
            ),
        ),
        ("buffer_seconds: 0.0000001", "must be 0, or a number from 0.001 to 60"),
        ("buffer_seconds: -3", "must be 0, or a number from 0.001 to 60"),
        ("grace_uses_per_hand: 0", "must be a whole number from 1 to 10000"),
        ("covers_bring_ins: 1", "must be true or false"),
        ('source: "two\\nlines"', "must be one line of text, without control characters"),
        ("assumed: [name]", "must be a key of the file, or a part of one such as storm.share"),
        (
            "assumed: [free_check]",
            "free_check does not stand in the file, and so is assumed anyway: leave it out",
        ),
        (
            "assumed: [budget.per]",
            "budget.per does not stand in the file, and so is assumed anyway: leave it out",
        ),
    ],
)
def test_a_value_that_cannot_be_is_refused_with_what_can(line: str, reason: str) -> None:
    [(number, key, why)] = told(f"name: x\ngrace: [{{seconds: 20}}]\n{line}\n")
    assert (number, key.partition(",")[0], why) == (3, line.partition(":")[0], reason)


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("covers_formats: [cash, cash]", "covers_formats, number 2"),
        ("covers_discards: [Crazy Pineapple, crazy_pineapple]", "covers_discards, number 2"),
        (
            "all_in_protection: {uses: 1, not_for_reasons: [kicked, closed, kicked]}",
            "all_in_protection, not_for_reasons, number 3",
        ),
        ("assumed: [grace, grace]", "assumed, number 2"),
    ],
)
def test_nothing_stands_in_a_list_twice(line: str, key: str) -> None:
    [(number, told_key, reason)] = told(f"name: x\ngrace: [{{seconds: 20}}]\n{line}\n")
    assert (number, told_key) == (3, key)
    assert reason.endswith("stands there already")


def test_a_key_that_is_no_word_is_told_with_its_line() -> None:
    assert told("name: x\ngrace: []\n5: x\n") == [(3, "5", "a key is a word, and this is none")]
    [(line, key, _)] = told("name: x\ngrace: []\nstorm:\n  on: 1\n")
    assert (line, key) == (4, "storm, on")


def test_everything_is_a_fault_of_its_line() -> None:
    faults = told(
        "name: x\n"
        "grace:\n"
        "  - {pot_below_big_blinds: 10, seconds: 5, turn_time_factor: 2}\n"
        "  - {pot_below_big_blinds: 9, seconds: 6}\n"
        "  - {pot_below_big_blinds: 5, seconds: 7}\n"
        "  - {seconds: 7}\n"
        "buffer_seconds: -1\n"
        "min_seconds_after_return: 20\n"
        "max_seconds_after_return: 10\n"
        "budget:\n"
        "  seconds: 30\n"
        "  per: hand\n"
        "  refill_every_hands: 3\n"
        "grace_starts_at: disconnect\n"
    )
    assert [(line, key) for line, key, _ in faults] == [
        (3, "grace, number 1"),
        (5, "grace, number 3, pot_below_big_blinds"),
        (6, "grace, number 4"),
        (7, "buffer_seconds"),
        (8, "min_seconds_after_return"),
        (9, "max_seconds_after_return"),
        (13, "budget, refill_every_hands"),
    ]


def test_without_a_grace_what_contradicts_itself_is_told_too() -> None:
    faults = told("name: x\nmin_seconds_after_return: 20\nmax_seconds_after_return: 10\n")
    assert [key for _, key, _ in faults] == ["grace", "max_seconds_after_return"]


# -- Keys that would have no effect


SIT_OUT = "{advise: sit_out, after_decisions: 2}"


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("max_seconds_after_return: 18", "max_seconds_after_return"),
        (f"advice: [{SIT_OUT}, {{advise: sit_out, after_decisions: 3}}]", "advice, number 2"),
        (f"advice: [{{advise: sit_out, after_hands: 2}}, {SIT_OUT}]", "advice, number 1"),
        (f"advice: [{SIT_OUT}, {{advise: vacate, after_decisions: 1}}]", "advice, number 1"),
    ],
)
def test_what_can_have_no_effect_is_refused(line: str, key: str) -> None:
    [(number, told_key, reason)] = told(f"name: x\ngrace: [{{seconds: 15}}]\n{line}\n")
    assert (number, told_key) == (3, key)
    assert reason.startswith("has no effect")


@pytest.mark.parametrize(
    "line",
    [
        "max_seconds_after_return: 17",
        f"advice: [{SIT_OUT}, {{advise: vacate, after_decisions: 3}}]",
        "advice: [{advise: sit_out, after_hands: 2}, {advise: sit_out, after_decisions: 5}]",
        (
            "advice:\n- {advise: sit_out, after_decisions: 2, when: hand_end}\n"
            "- {advise: sit_out, after_decisions: 3}"
        ),
        "min_seconds_after_return: 30\nmax_seconds_after_return: 30",
    ],
)
def test_what_may_have_an_effect_is_not(line: str) -> None:
    policy, faults = validation.validate_text(f"name: x\ngrace: [{{seconds: 15}}]\n{line}\n")
    assert faults == ()
    assert policy is not None


def test_two_steps_that_give_the_same_are_one() -> None:
    assert told(
        "name: x\ngrace:\n  - {pot_below_big_blinds: 5, seconds: 15}\n  - {seconds: 15}\n"
    ) == [(4, "grace, number 2", "gives the same time as the step before it: one step is enough")]


# -- What is kept


def test_a_policy_that_a_journal_has_kept_is_read_whatever_files_may_say_since() -> None:
    keys: dict[str, object] = {
        "name": "old",
        "grace": [{"pot_below_big_blinds": 5, "seconds": 7200}, {"seconds": 7200}],
        "source": "two\nlines",
        "max_seconds_after_return": 9000,
        "covers_formats": ["cash", "cash"],
    }
    policy = Policy.from_journal(keys)
    assert policy.grace_period(1, 1, 0) == 7_200_000_000
    with pytest.raises(ValueError, match="5 validation errors"):
        Policy.model_validate(keys)


def test_what_is_assumed_changes_no_digest() -> None:
    text = "name: x\ngrace: [{seconds: 20}]\n"
    plain, marked = (
        validation.validate_text(text + more)[0] for more in ("", "assumed: [grace]\n")
    )
    assert plain is not None
    assert marked is not None
    assert plain.digest == marked.digest
    assert plain.assumed != marked.assumed
