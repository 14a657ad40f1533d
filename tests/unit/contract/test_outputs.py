"""Whatever the service says fits its schema; nothing is missing in that, nothing too wide."""

from __future__ import annotations

import json
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import statecharts
from actors import policy as policies
from actors.contract.messages import OUTPUTS
from actors.policy import scenarios, simulate
from actors.shard.shard import Shard
from statecharts.messages.outputs import Output
from statecharts.messages.payloads import full_type
from tests.support.messages import BODIES
from tests.support.schemas import load_schema, strict_validator

FOLDER = Path(statecharts.__file__).parent / "policies" / "scenarios"
FILES = sorted(FOLDER.glob("*.yaml"))


NOT_IN_SCENARIOS = {(".traceparent", "str"), (".data.to_call", "str")}
NOT_IN_EXAMPLES = {(".data.to_call", "str")}
HOLDS_NOTHING = """
policy: {name: house, grace: [], storm: {share: 0.1, at_least_players: 1}}
scenarios:
  - name: a storm of one, in which nothing is held
    events: [[0, turn.started, {}], [1, player.disconnected, {}]]
    storms: [[1, 1, 1]]
"""


@cache
def said(file: Path) -> tuple[Output, ...]:
    """Return all that the service says in the scenarios of a file."""
    known, cases = scenarios.load(file)
    return tuple(
        output
        for case in cases
        for outputs in scenarios.run_events(case, Shard(known))
        for output in outputs
    )


def faults(outputs: Iterable[Output]) -> list[str]:
    return [
        f"{output.name}: {error.json_path}: {error.message}"
        for output in outputs
        for error in strict_validator(output.name).iter_errors(json.loads(output.encode()))
    ]


def paths(value: Any, at: str = "") -> set[tuple[str, str | None]]:
    """Return which fields an object has, and of enumerated ones the value."""
    found: set[tuple[str, str | None]] = set()
    for name, inner in value.items():
        where = f"{at}.{name}"
        found |= paths(inner, where) if isinstance(inner, dict) else {(where, _kind(inner))}
    return found


def _kind(value: Any) -> str | None:
    return None if value is None else type(value).__name__


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_all_that_is_said_in_the_scenarios_fits(file: Path) -> None:
    outputs = said(file)
    assert outputs
    assert faults(outputs) == []


@given(bodies=st.lists(BODIES.filter(lambda body: b"\n" not in body), max_size=6))
def test_all_that_is_said_of_any_lines_fits(bodies: list[bytes]) -> None:
    shard = Shard(policies.load_bundled())
    assert faults(simulate.run_outputs(bodies, shard)) == []


def test_the_scenarios_show_every_output_and_every_field(tmp_path: Path) -> None:
    came: dict[str, set[tuple[str, str | None]]] = {name: set() for name in OUTPUTS}
    one_more = tmp_path / "storm.yaml"
    one_more.write_text(HOLDS_NOTHING)
    for file in (*FILES, one_more):
        for output in said(file):
            came[output.name] |= paths(output.cloudevent())
    [unreadable] = simulate.run_outputs([b"nonsense"], Shard(policies.load_bundled()))
    came["event.refused"] |= paths(unreadable.cloudevent())
    for name in OUTPUTS:
        shown = set.union(*map(paths, load_schema(name)["examples"]))
        # What an example shows can come, and what comes an example shows, also as null.
        assert shown - came[name] <= NOT_IN_SCENARIOS, name
        assert came[name] - shown <= NOT_IN_EXAMPLES, name


def test_what_can_be_missing_is_missing_at_times() -> None:
    for name in OUTPUTS:
        data = load_schema(name)["properties"]["data"]
        for optional in data["properties"].keys() - set(data["required"]):
            outputs = [one for file in FILES for one in said(file) if one.name == name]
            assert any(optional in one.data() for one in outputs), optional
            assert any(optional not in one.data() for one in outputs), optional


@pytest.mark.parametrize("name", OUTPUTS)
def test_a_wrong_output_would_be_seen(name: str) -> None:
    example = load_schema(name)["examples"][0]
    assert strict_validator(name).is_valid(example)
    data = load_schema(name)["properties"]["data"]
    for field in data["properties"]:
        assert not strict_validator(name).is_valid(
            {**example, "data": {**example["data"], field: [0.5]}}
        )
    for field in data["required"]:
        left = {key: value for key, value in example["data"].items() if key != field}
        assert not strict_validator(name).is_valid({**example, "data": left})
    assert not strict_validator(name).is_valid({**example, "data": {**example["data"], "more": 1}})
    assert not strict_validator(name).is_valid({**example, "type": full_type("turn.timeline")})
