"""Validation of policy keys, their combinations and their defaults."""

from pathlib import Path

import pytest
import yaml

import statecharts
from actors import policy as policies
from actors.policy import PolicyError
from statecharts.policies.fields import GraceTier
from statecharts.policies.policy import Policy
from tests.support.policy_files import validate_text

INVALID_FILES = [
    (
        "name: x\ngrace: [{seconds: 15}]\nbufer_seconds: 3\n",
        (3, "bufer_seconds", "unknown key; did you mean buffer_seconds?"),
    ),
    (
        "name: x\ngrace:\n  - {pot_below_big_blinds: 5, seconds: soon}\n  - {seconds: 25}\n",
        (3, "grace[0].seconds", "must be 0, or a number from 0.001 to 3600"),
    ),
    (
        (
            "name: x\ngrace:\n  - {pot_below_big_blinds: 5, seconds: 15}\n  - seconds: 25\n"
            "    turn_time_factor: 2\n"
        ),
        (4, "grace[1]", "exactly one"),
    ),
    (
        "name: x\n\n# A comment.\ngrace: [{seconds: 15}, {seconds: 25}]\n",
        (
            4,
            "grace[0]",
            "needs pot_below_big_blinds",
        ),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nfree_check: later\n",
        (3, "free_check", "must be at_turn_end, after_grace or never"),
    ),
    (
        "source: here\ngrace: [{seconds: 15}]\n",
        (
            1,
            "name",
            "is required",
        ),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nbuffer_seconds: 3\nbuffer_seconds: 5\n",
        (4, "buffer_seconds", "line 3"),
    ),
    (
        "name: x\ngrace: []\nmin_seconds_after_return: 10\n",
        (3, "min_seconds_after_return", "has no effect"),
    ),
    (
        (
            "name: x\ngrace: [{seconds: 15}]\nmin_seconds_after_return: 20\n"
            "max_seconds_after_return: 10\n"
        ),
        (4, "max_seconds_after_return", "min_seconds_after_return (20)"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}\nbuffer_seconds: 3\n",
        (3, "", "invalid YAML"),
    ),
    ("- name: x\n", (1, "policy", "mapping")),
    (
        "name: x\ngrace: [{seconds: 15}]\ncovers_formats: [cash, sit-and-go]\n",
        (3, "covers_formats[1]", "must be cash or tournament"),
    ),
    (
        "name: x\ngrace: [{seconds: 0}]\n",
        (
            2,
            "grace",
            "use []",
        ),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nbudget:\n  seconds: 120\n  per: week\n",
        (5, "budget.per", "must be hand, sitting or table"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nbudget: {seconds: 120, per: table, refill_hands: 30}\n",
        (3, "budget.refill_hands", "unknown key; did you mean refill_every_hands?"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nall_in_protection: {uses: 1.5}\n",
        (3, "all_in_protection.uses", "must be a whole number from 1 to 64"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nall_in_protection: {uses: 65}\n",
        (3, "all_in_protection.uses", "must be a whole number from 1 to 64"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nadvice:\n  - {advise: sit_out}\n",
        (
            4,
            "advice[0]",
            "exactly one",
        ),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\ncovers_draws: maybe\n",
        (3, "covers_draws", "must be true or false"),
    ),
    (
        "name: x\ngrace: [{seconds: 15}]\nmax_seconds_after_return: 0\n",
        (3, "max_seconds_after_return", "must be a number from 0.001 to 3600"),
    ),
]


@pytest.mark.parametrize(("text", "problem"), INVALID_FILES)
def test_invalid_file_is_rejected(text: str, problem: tuple[int, str, str]) -> None:
    policy, problems = validate_text(text)
    assert policy is None
    [actual], (line, key, hint) = problems, problem
    assert (actual.line, actual.key) == (line, key)
    assert hint in actual.reason


CONFLICTS = [
    ("grace: []\nbuffer_seconds: 3", "buffer_for: disconnected", "must be everyone"),
    ("grace: []", "free_check: after_grace", "at_turn_end or never"),
    ("grace: []", "time_bank_while_disconnected: if_grace_eligible", "with_money_in_pot"),
    ("grace: []", "grace_eligibility: nothing", "has no effect"),
    ("grace: []", "grace_pot_basis: main", "has no effect"),
    ("grace: []", "buffer_for: disconnected", "has no effect"),
    ("grace: []", "max_seconds_after_return: 10", "has no effect"),
    ("grace: []", "disconnected_before_turn: no_grace", "has no effect"),
    ("grace: []", "grace_starts_at: disconnect", "has no effect"),
    ("grace: []", "grace_uses_per_hand: 1", "has no effect"),
    ("grace: []", "consecutive_grace_seconds: [9, 0]", "has no effect"),
    ("grace: [{seconds: 9}]", "consecutive_grace_seconds: [9]", "longer to shorter"),
    ("grace: [{seconds: 9}]", "consecutive_grace_seconds: [9, 0, 5]", "longer to shorter"),
    ("grace: [{seconds: 9}]", "consecutive_grace_seconds: [20, 0]", "can only shorten"),
    ("grace: []", "budget: {seconds: 9, per: hand}", "has no effect"),
    ("grace: [{seconds: 15}]", "grace_starts_at: disconnect", "set buffer_seconds to 0"),
    (
        "grace: [{seconds: 15}]\nbuffer_seconds: 0",
        "budget: {seconds: 9, per: hand, refill_every_hands: 2}",
        "has no effect",
    ),
    (
        "grace: [{seconds: 15}]",
        "budget: {seconds: 9, per: table, refill_seconds: 2}",
        "requires refill_every_hands",
    ),
    (
        "grace: [{seconds: 15}]",
        "budget: {seconds: 9, per: table, refill_every_hands: 2, refill_seconds: 9}",
        "budget.seconds",
    ),
    (
        "grace: [{seconds: 15}]",
        "advice: [{advise: vacate, after_hands: 2}, {advise: vacate, after_hands: 2}]",
        "has no effect",
    ),
    ("grace: [{seconds: 15}]", "grace_pot_basis: main", "one tier"),
    (
        "grace: [{seconds: 15}]\nbuffer_seconds: 0",
        "buffer_for: disconnected",
        "buffer_seconds is 0",
    ),
]


@pytest.mark.parametrize(("grace", "key", "reason"), CONFLICTS)
def test_conflicting_keys_are_rejected(grace: str, key: str, reason: str) -> None:
    lines = ["name: x", *grace.splitlines(), key]
    _, [problem] = validate_text("\n".join(lines))
    assert problem.line == len(lines)
    assert problem.key.startswith(key.partition(":")[0])
    assert reason in problem.reason


def test_all_problems_are_reported_in_line_order() -> None:
    text = (
        "name: X\ngrace: []\ncolour: red\n"
        "grace_eligibility: nothing\nbuffer_for: disconnected\nfree_check: 1"
    )
    _, problems = validate_text(text)
    assert [(problem.line, problem.key) for problem in problems] == [
        (1, "name"),
        (3, "colour"),
        (4, "grace_eligibility"),
        (5, "buffer_for"),
        (6, "free_check"),
    ]


def test_policy_error_lists_files_and_lines(tmp_path: Path) -> None:
    file = tmp_path / "house.yaml"
    file.write_text("name: x\ngrace: [{seconds: -1}]\nbuffer_seconds: soon\n")
    with pytest.raises(PolicyError, match=r"yaml:2: grace.*\n.*yaml:3: buffer_seconds: "):
        policies.find(str(file))


def test_empty_grace_changes_defaults() -> None:
    policy, _ = validate_text("name: x\ngrace: []\n")
    assert policy is not None
    assert (policy.buffer_seconds, policy.time_bank_while_disconnected) == (0, "never")
    stored = policy.model_dump(mode="json", exclude_defaults=True)  # the journal's format
    assert Policy.model_validate(stored).digest == policy.digest


@pytest.mark.parametrize("name", policies.load_bundled().by_name)
def test_bundled_policy_has_source_and_scenarios(name: str) -> None:
    folder = Path(statecharts.__file__).parent / "policies"
    is_from_a_room = name != "timer-only"
    assert bool(policies.load_bundled().by_name[name].source) == is_from_a_room
    file = yaml.safe_load((folder / "scenarios" / f"{name}.yaml").read_text())
    assert file["policy"] == name


def test_defaults_match_adda52() -> None:
    adda52 = policies.load_bundled().default
    non_defaults = adda52.model_dump(
        exclude_defaults=True, exclude={"name", "source", "assumed", "grace"}
    )
    assert non_defaults == {}


def test_tier_boundaries() -> None:
    tiers = (
        GraceTier(pot_below_big_blinds=5, seconds=10),
        GraceTier(pot_at_most_big_blinds=5, seconds=20),
        GraceTier(pot_at_most_big_blinds=100, turn_time_factor=1.5),
        GraceTier(turn_time_factor=3),
    )
    policy = Policy(name="x", grace=tiers)
    durations = [
        policy.grace_period(pot, 100, 20_000_000) for pot in (499, 500, 501, 10_000, 10_001)
    ]
    assert [duration / 1_000_000 for duration in durations] == [10, 20, 30, 30, 60]


@pytest.mark.parametrize(("first", "is_valid"), [("disconnected", True), ("all", False)])
def test_advice_for_all_timeouts_is_only_overridden_by_its_like(first: str, is_valid: bool) -> None:
    policy, _ = validate_text(
        "name: house\ngrace: []\nadvice:\n"
        f"  - {{advise: sit_out, after_decisions: 1, timeouts: {first}}}\n"
        "  - {advise: sit_out, after_decisions: 3, timeouts: all}\n"
    )
    assert (policy is not None) == is_valid
