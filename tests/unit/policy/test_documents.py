"""Reading policy files: size limits, YAML features and value errors."""

import os
from pathlib import Path

import pytest

from actors import policy as policies
from actors.policy import PolicyError, registry, scenarios
from statecharts.policies.policy import Policy
from tests.support.policy_files import validate_text


def nest_aliases(template: str, levels: int) -> str:
    """Return YAML in which each level is `template`, with `@` an alias of the previous level."""
    return "x-0: &a0 {key: value}\n" + "".join(
        f"x-{level + 1}: &a{level + 1} {template.replace('@', f'*a{level}')}\n"
        for level in range(levels)
    )


def find_problems(text: str) -> list[tuple[int, str, str]]:
    policy, problems = validate_text(text)
    assert policy is None
    return [(problem.line, problem.key, problem.reason) for problem in problems]


def read_errors(path: Path) -> list[str]:
    with pytest.raises(PolicyError) as error:
        registry.read_file(path)
    return str(error.value).splitlines()


def test_pipe_is_rejected_without_blocking(tmp_path: Path) -> None:
    pipe = tmp_path / "pipe.yaml"
    os.mkfifo(pipe)
    reason = f"{pipe}: cannot be read: not a regular file"
    assert read_errors(pipe) == [reason]
    with pytest.raises(PolicyError, match="not a regular file"):
        scenarios.load(pipe)
    with pytest.raises(PolicyError, match="not a regular file"):
        policies.load_for_service(str(pipe))


def test_folder_is_rejected(tmp_path: Path) -> None:
    reason = f"{tmp_path}: cannot be read: it is a folder"
    assert read_errors(tmp_path) == [reason]
    with pytest.raises(PolicyError, match="it is a folder"):
        scenarios.load(tmp_path)


def test_file_size_limits(tmp_path: Path) -> None:
    file = tmp_path / "long.yaml"
    text = "name: long\ngrace: []\n"
    file.write_text(text + "#" * (registry.MAX_POLICY_SIZE - len(text)))
    assert registry.read_file(file).policy.name == "long"
    file.write_text(text + "#" * (registry.MAX_POLICY_SIZE - len(text) + 1))
    assert read_errors(file) == [f"{file}: exceeds the size limit of 256 KiB"]
    os.truncate(file, scenarios.MAX_SCENARIO_FILE_SIZE + 1)
    with pytest.raises(PolicyError, match="8 MiB"):
        scenarios.load(file)


def test_path_with_nul_is_rejected() -> None:
    [problem] = read_errors(Path("a\0b"))
    assert "cannot be read: " in problem


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        pytest.param(nest_aliases("[@, @, @, @]", 20), "size limit", id="exponential-list"),
        pytest.param(nest_aliases("{<<: [@, @, @, @]}", 20), "size limit", id="exponential-merge"),
        pytest.param(f"- &a {'x' * 10_000}\n" + "- *a\n" * 1000, "size limit", id="long-string"),
        pytest.param(nest_aliases("[@]", 100), "too deeply", id="deep-aliases"),
        pytest.param("- " * 100_000, "too deeply", id="deep-lists"),
        pytest.param("grace: &a [*a]", "circular", id="circular-list"),
        pytest.param("&a {<<: *a}", "circular", id="circular-merge"),
        pytest.param("grace: *a", "undefined", id="undefined-alias"),
    ],
)
def test_unsafe_yaml_is_rejected(tmp_path: Path, text: str, hint: str) -> None:
    file = tmp_path / "unsafe.yaml"
    file.write_text(text)
    _, [problem] = registry.read_folder(tmp_path)
    assert hint in problem.reason
    with pytest.raises(PolicyError, match=hint):
        scenarios.load(file)


def test_errors_point_to_merged_and_overriding_keys() -> None:
    problems = find_problems(
        "name: x\ngrace: []\n<<: {free_check: never, colour: red}\nfree_check: 1\n"
    )
    assert [(line, key) for line, key, _ in problems] == [(3, "colour"), (4, "free_check")]


def test_reported_errors_are_capped() -> None:
    problems = find_problems("name: x\ngrace: []\n" + "".join(f"key{n}: 1\n" for n in range(5000)))
    assert len(problems) == 100
    assert "4900 more" in problems[-1][2]


@pytest.mark.parametrize(
    ("text", "value"),
    [("1:30", "90"), ("010", "8"), ("0x10", "16"), ("0b11", "3"), ("1:00.5", "60.5")],
)
def test_non_decimal_number_is_rejected(text: str, value: str) -> None:
    assert find_problems(f"name: x\ngrace:\n  - {{seconds: {text}}}\n") == [
        (
            3,
            "grace[0].seconds",
            f"YAML reads {text} as {value}; write a plain decimal number",
        )
    ]


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (
            "max_seconds_after_return: 15000",
            "for 15000 milliseconds, write 15",
        ),
        (
            "buffer_seconds: 3000",
            "for 3000 milliseconds, write 3",
        ),
        ("buffer_seconds: 0.0000001", "must be 0, or a number from 0.001 to 60"),
        ("buffer_seconds: -3", "must be 0, or a number from 0.001 to 60"),
        ("grace_uses_per_hand: 0", "must be a whole number from 1 to 10000"),
        ("covers_formats: []", "non-empty"),
        ("covers_bring_ins: 1", "must be true or false"),
        ('source: "two\\nlines"', "must be one line of text, without control characters"),
        ("assumed: [name]", "must be a key"),
        (
            "assumed: [free_check]",
            "free_check is not set",
        ),
        (
            "assumed: [budget.per]",
            "budget.per is not set",
        ),
    ],
)
def test_invalid_value_is_rejected(line: str, reason: str) -> None:
    [(number, key, message)] = find_problems(f"name: x\ngrace: [{{seconds: 20}}]\n{line}\n")
    assert (number, key.partition("[")[0]) == (3, line.partition(":")[0])
    assert reason in message


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("covers_formats: [cash, cash]", "covers_formats[1]"),
        ("covers_discards: [Crazy Pineapple, crazy_pineapple]", "covers_discards[1]"),
        (
            "all_in_protection: {uses: 1, not_for_reasons: [kicked, closed, kicked]}",
            "all_in_protection.not_for_reasons[2]",
        ),
        ("assumed: [grace, grace]", "assumed[1]"),
    ],
)
def test_duplicate_list_entry_is_rejected(line: str, key: str) -> None:
    [(number, actual_key, reason)] = find_problems(f"name: x\ngrace: [{{seconds: 20}}]\n{line}\n")
    assert (number, actual_key) == (3, key)
    assert "duplicate" in reason


def test_non_string_key_is_rejected() -> None:
    assert find_problems("name: x\ngrace: []\n5: x\n") == [
        (3, "5", "unknown key; keys must be strings")
    ]
    [(line, key, _)] = find_problems("name: x\ngrace: []\nall_in_protection:\n  on: 1\n  uses: 1\n")
    assert (line, key) == (4, "all_in_protection.on")


def test_independent_errors_are_reported_together() -> None:
    problems = find_problems(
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
    assert [(line, key) for line, key, _ in problems] == [
        (3, "grace[0]"),
        (5, "grace[2].pot_below_big_blinds"),
        (6, "grace[3]"),
        (7, "buffer_seconds"),
        (8, "min_seconds_after_return"),
        (9, "max_seconds_after_return"),
        (13, "budget.refill_every_hands"),
    ]


def test_conflicts_are_reported_when_grace_is_missing() -> None:
    problems = find_problems(
        "name: x\nmin_seconds_after_return: 20\nmax_seconds_after_return: 10\n"
    )
    assert [key for _, key, _ in problems] == ["grace", "max_seconds_after_return"]


SIT_OUT = "{advise: sit_out, after_decisions: 2}"


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("max_seconds_after_return: 18", "max_seconds_after_return"),
        (f"advice: [{SIT_OUT}, {{advise: sit_out, after_decisions: 3}}]", "advice[1]"),
        (f"advice: [{{advise: sit_out, after_hands: 2}}, {SIT_OUT}]", "advice[0]"),
        (f"advice: [{SIT_OUT}, {{advise: vacate, after_decisions: 1}}]", "advice[0]"),
    ],
)
def test_ineffective_setting_is_rejected(line: str, key: str) -> None:
    [(number, actual_key, reason)] = find_problems(f"name: x\ngrace: [{{seconds: 15}}]\n{line}\n")
    assert (number, actual_key) == (3, key)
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
def test_effective_setting_is_accepted(line: str) -> None:
    policy, problems = validate_text(f"name: x\ngrace: [{{seconds: 15}}]\n{line}\n")
    assert problems == ()
    assert policy is not None


def test_equal_adjacent_tiers_are_rejected() -> None:
    assert find_problems(
        "name: x\ngrace:\n  - {pot_below_big_blinds: 5, seconds: 15}\n  - {seconds: 15}\n"
    ) == [(4, "grace[1]", "has the same duration as the previous tier; merge them")]


def test_journaled_policy_skips_strict_checks() -> None:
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


def test_assumed_does_not_affect_the_digest() -> None:
    text = "name: x\ngrace: [{seconds: 20}]\n"
    plain, marked = (validate_text(text + more)[0] for more in ("", "assumed: [grace]\n"))
    assert plain is not None
    assert marked is not None
    assert plain.digest == marked.digest
    assert plain.assumed != marked.assumed
