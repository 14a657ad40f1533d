"""A generated policy is either rejected with an error that names the key, or runs correctly.

The policies cover every pair of values of any two keys, plus 1,000 random combinations.
"""

import itertools
import json
import random
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

import statecharts
from actors import policy as policies
from actors.policy import scenarios
from actors.policy.descriptions import HEADINGS, describe_policy
from actors.policy.scenarios import Scenario
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Rule
from tests.property.strategies import ADDA52_TIERS, KEY_VALUES, nest_keys
from tests.support.policy_files import possible_rules, validate_text
from tests.support.profiles import LONG

RANDOM_POLICIES = 1000
PARTS = 8
STRIDE = PARTS if LONG else 10 * PARTS
"""A short run samples a tenth of the policies."""
Keys = dict[str, Any]


def _generate_keys() -> Iterator[Keys]:
    for (key, values), (other_key, other_values) in itertools.combinations(KEY_VALUES.items(), 2):
        for value, other_value in itertools.product(values, other_values):
            yield {key: value, other_key: other_value}
    for number in range(RANDOM_POLICIES):
        rng = random.Random(number)
        probability = rng.choice((0.1, 0.3, 0.6))
        yield {
            key: rng.choice(values)
            for key, values in KEY_VALUES.items()
            if rng.random() < probability
        }


def _is_default(key: str, value: object) -> bool:
    """Return whether the key can be omitted. A nested key cannot, as it enables its section."""
    return "." not in key and value == KEY_VALUES[key][0]


def _without_defaults(keys: Keys) -> Keys:
    return {key: value for key, value in keys.items() if not _is_default(key, value)}


def _file(keys: Keys) -> Keys:
    return {"name": "generated", "grace": ADDA52_TIERS, **nest_keys(keys)}


# Remove the duplicates that remain once default values are omitted.
GENERATED = [
    *{
        json.dumps(nest_keys(keys), sort_keys=True): keys
        for keys in map(_without_defaults, _generate_keys())
    }.values()
]

# Each script runs at its own table.

Script = list[list[Any]]
FACING_BET: Keys = {"to_call": 100, "contributed": 50, "pots": [450], "turn_seconds": 20}
TURNS: list[Keys] = [
    {"to_call": 0, "contributed": 50, "pots": [150], "time_bank_seconds": 5},
    {"to_call": 0, "pots": [150]},
    {"to_call": 100, "pots": [150], "time_bank_seconds": 5},
    {"to_call": 100, "contributed": 50, "contributed_voluntarily": 0, "pots": [150, 350]},
    {"to_call": 100, "contributed": 50, "pots": [450, 51], "time_bank_seconds": 5},
    {"kind": "discard", "cards": ["As", "Kd", "7c"]},
]
PRESENCE_SCRIPTS: list[Script] = [
    [],
    [[5, "player.disconnected", {}]],
    [[-1, "player.connected", {}], [-1, "player.disconnected", {}]],
    [[5, "player.disconnected", {}], [22, "player.connected", {"session_id": "s2"}]],
    [
        [5, "player.disconnected", {}],
        [26, "player.connected", {"session_id": "s2"}],
        [27, "player.disconnected", {"session_id": "s2"}],
        [29, "player.connected", {"session_id": "s2"}],
        [30, "player.disconnected", {"session_id": "s2"}],
        [31, "player.connected", {"session_id": "s2"}],
        [32, "player.disconnected", {"session_id": "s2"}],
    ],
    [[22, "player.disconnected", {"arrives": 22}]],
    [[5, "player.disconnected", {}], [10, "table.paused", {}], [30, "table.resumed", {}]],
]
SPECIAL_TURNS: list[Script] = [
    [[0, "turn.started", {"kind": "bring_in", "time_bank_seconds": 5}]],
    [[0, "player.disconnected", {}], [1, "turn.started", {"kind": "bring_in"}]],
    [[0, "turn.started", {"kind": "draw", "time_bank_seconds": 5}]],
    [[0, "turn.started", {"format": "tournament", **FACING_BET}], [5, "player.disconnected", {}]],
    [[0, "turn.started", {"kind": "discard", "cards": ["As", "7c"], "variant": "crazypineapple"}]],
    [[0, "turn.started", FACING_BET], [5, "player.disconnected", {}], [19, "turn.extended",
     {"seconds": 5}], [27, "turn.cancelled", {}]],
]  # fmt: skip


def _missed_turns(hands: list[str], reason: str, *, between: Mapping[str, Script]) -> Script:
    """Return consecutive turns in each of which the player disconnects and times out."""
    script: Script = []
    for number, hand in enumerate(hands):
        turn_id, session, at = f"{hand}-{number}", {"session_id": f"s{number}"}, 100 * number
        script += [
            [at, "player.connected", session],
            [at, "turn.started", {"hand_id": hand, "turn_id": turn_id, **FACING_BET}],
            [at + 15, "player.disconnected", {**session, "reason": reason}],
            [at + 60, "turn.acted", {"hand_id": hand, "turn_id": turn_id, "by": "decision"}],
            *([at + 70, name, data] for name, data in between.get(str(number), [])),
        ]
    return script


def _hand_over(hand: str) -> list[Any]:
    return ["hand.ended", {"hand_id": hand}]


MULTIPLE_TURNS: list[Script] = [
    [[0, "player.disconnected", {}], [1, "turn.started", FACING_BET],
     [100, "turn.started", {"hand_id": "h2", **FACING_BET}]],
    _missed_turns(["h1", "h1", "h1", "h2"], "ping-timeout", between={}),
    _missed_turns(["h1", "h2", "h4", "h5"], "closed",
             between={"0": [_hand_over("h1")], "1": [_hand_over("h2"), _hand_over("h3")]}),
    _missed_turns(["h1", "h2", "h3"], "kicked",
             between={"0": [["seat.vacated", {}]], "1": [["protection.reset", {}]]}),
]  # fmt: skip


SCRIPTS = [
    *(
        sorted([[0, "turn.started", turn], *presence], key=lambda event: float(event[0]))
        for turn, presence in itertools.product(TURNS, PRESENCE_SCRIPTS)
    ),
    *SPECIAL_TURNS,
    *MULTIPLE_TURNS,
]
SCRIPT_SPACING_SECONDS = 1000


def _events(numbers: Iterable[int]) -> Script:
    return [
        [
            SCRIPT_SPACING_SECONDS * number + seconds,
            name,
            _relocate(_own_policy_only(name, data), number),
        ]
        for number in numbers
        for seconds, name, data in SCRIPTS[number]
    ]


def _own_policy_only(name: str, data: Keys) -> Keys:
    return {**data, "if_uncovered": None} if name == "turn.started" else data


def _relocate(data: Keys, number: int) -> Keys:
    arrival = (
        {"arrives": SCRIPT_SPACING_SECONDS * number + data["arrives"]} if "arrives" in data else {}
    )
    return {**data, **arrival, "table": f"t{number}"}


SCENARIOS = [
    Scenario.model_validate(
        {"name": "sample", "events": _events(range(first, len(SCRIPTS), 12)), "decisions": [],
         "states": [], "advice": [], "uncovered": [], "refused": []}
    )
    for first in range(12)
]  # fmt: skip
"""To save time, each policy runs only every twelfth script."""


@pytest.mark.parametrize("part", range(PARTS))
def test_policy_is_rejected_or_runs(part: int) -> None:
    valid_count = 0
    for number, keys in enumerate(GENERATED[part::STRIDE]):
        file = _file(keys)
        policy, problems = validate_text(yaml.safe_dump(file, sort_keys=False))
        if policy is None:
            assert problems
            named = {
                problem.key.split(".")[0].split("[")[0] for problem in problems if problem.reason
            }
            assert named <= file.keys(), problems
            continue
        valid_count += 1
        _check(policy, SCENARIOS[number % len(SCENARIOS)])
    assert valid_count


def _check(policy: Policy, scenario: Scenario) -> None:
    available = policies.with_default(policy)
    actual = {row.kind: row.actual for row in scenarios.run_scenario(scenario, available)}
    assert "refused" not in actual
    decided = {(row[2]["table"], row[2]["turn_id"]): row for row in actual["decisions"]}
    assert len(decided) == len(actual["decisions"])
    assert {Rule(row[2]["rule"]) for row in decided.values()} <= possible_rules(policy)
    last = {(row[3]["table"], row[3]["seat"]): row[1] for row in actual["states"]}
    assert set(last.values()) <= {"auto_action", "idle"}
    assert "advice" not in actual or policy.advice
    headings = [{*dict(describe_policy(policy, assumed=assumed))} for assumed in (False, True)]
    assert set.union(*headings) == {heading for heading in HEADINGS if [*HEADINGS[heading](policy)]}


BUNDLED = [
    file.read_text("utf-8")
    for file in sorted((Path(statecharts.__file__).parent / "policies").glob("*.yaml"))
]
FRAGMENTS = st.one_of(
    st.text(max_size=8),
    st.sampled_from(
        ["- ", ": ", "[", "{", "}", "&a ", "*a", "!!timestamp ", "!!int ", "2026-02-31"]
    ),
    st.sampled_from(["\n", "null", "~", ".inf", "1e400", "!!bool ", "? ", "<<: ", "---\n", "\t"]),
)


@given(
    text=st.one_of(st.text(), st.sampled_from(BUNDLED)),
    changes=st.lists(st.tuples(st.integers(0, 2000), st.integers(0, 20), FRAGMENTS), max_size=4),
)
@example(text="a: 2026-02-31", changes=[])
@example(text="a: !!timestamp x", changes=[])
@example(text="a: !!bool x", changes=[])
@example(text="grace: " + "[" * 5000, changes=[])
def test_arbitrary_text_gives_a_policy_or_located_errors(
    text: str, changes: list[tuple[int, int, str]]
) -> None:
    for position, length, fragment in changes:
        at = position % (len(text) + 1)
        text = text[:at] + fragment + text[at + length :]
    policy, problems = validate_text(text)
    assert (policy is None) == bool(problems)
    lines = text.count("\n") + 2 + sum(map(text.count, "\r\x85\u2028\u2029"))
    assert all(1 <= problem.line <= lines and problem.reason for problem in problems)


def test_every_value_occurs_in_a_valid_policy() -> None:
    for key, values in KEY_VALUES.items():
        for value in values:
            if not _is_default(key, value):
                files = (
                    yaml.safe_dump(_file(keys)) for keys in GENERATED if keys.get(key) == value
                )
                assert any(validate_text(file)[0] for file in files), (key, value)
