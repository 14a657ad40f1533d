"""Outputs match their schemas, and the schemas are complete and strict."""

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


NOT_IN_SCENARIOS = {
    (".traceparent", "str"),
    (".data.to_call", "str"),
    (".data.refused_user", "str"),
}
NOT_IN_EXAMPLES = {(".data.to_call", "str")}


@cache
def scenario_outputs(file: Path) -> tuple[Output, ...]:
    """Return the outputs of every scenario in a file."""
    loaded_policies, cases = scenarios.load(file)
    return tuple(
        output
        for case in cases
        for result in scenarios.run_events(case, Shard(loaded_policies))
        for output in result.outputs
    )


def schema_errors(outputs: Iterable[Output]) -> list[str]:
    return [
        f"{output.name}: {error.json_path}: {error.message}"
        for output in outputs
        for error in strict_validator(output.name).iter_errors(json.loads(output.encode()))
    ]


def field_types(value: Any, prefix: str = "") -> set[tuple[str, str | None]]:
    """Return the path and type name of every field. The type of a null is None."""
    fields: set[tuple[str, str | None]] = set()
    for name, inner in value.items():
        path = f"{prefix}.{name}"
        fields |= (
            field_types(inner, path) if isinstance(inner, dict) else {(path, _type_name(inner))}
        )
    return fields


def _type_name(value: Any) -> str | None:
    return None if value is None else type(value).__name__


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_scenario_outputs_match_schemas(file: Path) -> None:
    outputs = scenario_outputs(file)
    assert outputs
    assert schema_errors(outputs) == []


@given(bodies=st.lists(BODIES.filter(lambda body: b"\n" not in body), max_size=6))
def test_outputs_for_arbitrary_input_match_schemas(bodies: list[bytes]) -> None:
    shard = Shard(policies.load_bundled())
    assert schema_errors(simulate.run_outputs(bodies, shard)) == []


def test_examples_and_scenarios_have_the_same_fields() -> None:
    produced: dict[str, set[tuple[str, str | None]]] = {name: set() for name in OUTPUTS}
    for file in FILES:
        for output in scenario_outputs(file):
            produced[output.name] |= field_types(output.cloudevent())
    [unreadable] = simulate.run_outputs([b"nonsense"], Shard(policies.load_bundled()))
    produced["event.refused"] |= field_types(unreadable.cloudevent())
    for name in OUTPUTS:
        documented = set.union(*map(field_types, load_schema(name)["examples"]))
        assert documented - produced[name] <= NOT_IN_SCENARIOS, name
        assert produced[name] - documented <= NOT_IN_EXAMPLES, name


def test_optional_fields_occur_present_and_absent() -> None:
    """Scenarios have no broker users, so `worker/test_roles.py` covers `refused_user`."""
    for name in OUTPUTS:
        data = load_schema(name)["properties"]["data"]
        for optional in data["properties"].keys() - {*data["required"], "refused_user"}:
            outputs = [
                output for file in FILES for output in scenario_outputs(file) if output.name == name
            ]
            assert any(optional in output.data() for output in outputs), optional
            assert any(optional not in output.data() for output in outputs), optional


@pytest.mark.parametrize("name", OUTPUTS)
def test_schemas_reject_invalid_outputs(name: str) -> None:
    example = load_schema(name)["examples"][0]
    assert strict_validator(name).is_valid(example)
    data = load_schema(name)["properties"]["data"]
    for field in data["properties"]:
        assert not strict_validator(name).is_valid(
            {**example, "data": {**example["data"], field: [0.5]}}
        )
    for field in data["required"]:
        remaining = {key: value for key, value in example["data"].items() if key != field}
        assert not strict_validator(name).is_valid({**example, "data": remaining})
    assert not strict_validator(name).is_valid({**example, "data": {**example["data"], "more": 1}})
    assert not strict_validator(name).is_valid({**example, "type": full_type("turn.timeline")})
