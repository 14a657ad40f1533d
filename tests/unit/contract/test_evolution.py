"""Every message that an earlier release took is still taken; outputs only grow.

`releases/` has for each release what it took, kept by `python -m tests.unit.contract.release VERSION`.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors import policy as policies
from actors.contract import files
from actors.contract.messages import BATCH, DEAD_LETTER, INPUTS, OUTPUTS
from actors.shard.shard import Shard, Verdict
from statecharts.messages.batches import Batch
from statecharts.messages.errors import Code
from statecharts.messages.events import decode
from tests.property.test_fuzz import mutated
from tests.unit.contract.narrowing import narrowed
from tests.unit.contract.release import MESSAGES, RELEASES, keep
from tests.unit.contract.validating import (
    NAME_OF,
    is_valid,
    name_of,
    of_message,
    schema_of,
    validator,
)

KEPT = sorted(folder.name for folder in RELEASES.iterdir())
IN, OUT = (*INPUTS, BATCH), (*OUTPUTS, DEAD_LETTER)
OF_ITS_TIME = {Code.STALE, Code.UNKNOWN_CARD, Code.NO_DECISION_TO_MAKE, Code.INVALID}
"""Codes of what a message is refused for once it is read: an unknown policy, or no chips."""


def kept(release: str, name: str) -> dict[str, Any]:
    read: dict[str, Any] = json.loads((RELEASES / release / files.file_of(name)).read_bytes())
    return read


def messages(release: str) -> list[bytes]:
    return (RELEASES / release / MESSAGES).read_bytes().splitlines()


def test_there_is_a_release() -> None:
    assert KEPT
    assert all(len(messages(release)) > 80 for release in KEPT)


@pytest.mark.parametrize("release", KEPT)
def test_what_it_took_is_still_taken(release: str) -> None:
    for body in messages(release):
        event = json.loads(body)
        if isinstance(event, list):
            batch = Batch(body)
            assert [batch.event(place).id for place in range(len(batch))]
            assert of_message(BATCH).is_valid(event)
            continue
        read = decode(body)
        assert is_valid(event), body
        assert validator(kept(release, NAME_OF[event["type"]])).is_valid(event), body
        answer = Shard(policies.bundled()).apply(read, read.stamp)
        assert answer.verdict is not Verdict.REFUSED or (
            answer.refusal is not None and answer.refusal.code in OF_ITS_TIME
        )


@pytest.mark.parametrize("release", KEPT)
def test_all_types_that_it_took_are_among_them(release: str) -> None:
    types = {one["type"] for one in map(json.loads, messages(release)) if isinstance(one, dict)}
    names = {file.name.removesuffix(".v1.json") for file in (RELEASES / release).glob("*.json")}
    assert {NAME_OF[type_] for type_ in types} == names & {*INPUTS}


@pytest.mark.parametrize("release", KEPT)
@pytest.mark.parametrize("name", IN)
def test_the_schema_of_an_input_has_only_widened(release: str, name: str) -> None:
    if (RELEASES / release / files.file_of(name)).exists():
        assert narrowed(kept(release, name), schema_of(name)) == []


@pytest.mark.parametrize("release", KEPT)
@pytest.mark.parametrize("name", OUT)
def test_who_reads_outputs_by_an_older_schema_meets_nothing_but_new_values(
    release: str, name: str
) -> None:
    if (RELEASES / release / files.file_of(name)).exists():
        assert narrowed(schema_of(name), kept(release, name), may_grow=True) == []


@pytest.mark.parametrize("release", KEPT)
def test_no_message_of_a_release_is_gone(release: str) -> None:
    there = {file.name for file in files.FOLDER.glob("*.json")}
    assert {file.name for file in (RELEASES / release).glob("*.json")} <= there


@given(body=mutated(), release=st.sampled_from(KEPT))
def test_whatever_was_valid_is_valid(body: bytes, release: str) -> None:
    try:
        event = json.loads(body)
    except ValueError:
        return
    name = name_of(event)
    if name and (RELEASES / release / files.file_of(name)).exists():
        assert is_valid(event) or not validator(kept(release, name)).is_valid(event)


def test_keeping_a_release_does_not_touch_one_that_is_there(tmp_path: Path) -> None:
    assert keep(tmp_path / "9.9") > 80
    with pytest.raises(FileExistsError):
        keep(tmp_path / "9.9")


# -- That a narrowing would be seen


TIGHTER: Mapping[str, Callable[[Any], Any]] = {
    **dict.fromkeys(("minimum", "exclusiveMinimum", "minLength", "minItems"), lambda one: one + 1),
    **dict.fromkeys(("maximum", "maxLength", "maxItems"), lambda one: one - 1),
    **dict.fromkeys(("pattern", "const"), lambda one: f"{one}x"),
    **dict.fromkeys(("enum", "type"), lambda ones: ones[1:]),
    "required": lambda ones: [*ones, "more"],
}


def changes(schema: Any, at: tuple[Any, ...] = ()) -> Iterator[tuple[tuple[Any, ...], str, Any]]:
    """Yield, of a schema, all narrowings of one keyword: its place, the keyword, the new value."""
    if isinstance(schema, list):
        for place, inner in enumerate(schema):
            yield from changes(inner, (*at, place))
    if not isinstance(schema, dict):
        return
    for name, value in schema.items():
        if name in TIGHTER and not (name == "type" and not isinstance(value, list)):
            yield at, name, TIGHTER[name](value)
        if name not in ("examples", "not"):
            yield from changes(value, (*at, name))


def changed(schema: dict[str, Any], at: tuple[Any, ...], name: str, value: Any) -> dict[str, Any]:
    copied = copy.deepcopy(schema)
    place: Any = copied
    for part in at:
        place = place[part]
    place[name] = value
    return copied


@pytest.mark.parametrize("name", [*INPUTS, *OUTPUTS])
def test_each_narrowing_of_a_schema_would_be_seen(name: str) -> None:
    schema = schema_of(name)
    all_changes = [*changes(schema)]
    assert len(all_changes) > 8
    for at, keyword, value in all_changes:
        newer = changed(schema, at, keyword, value)
        assert narrowed(schema, newer), (at, keyword)
        if keyword not in ("pattern", "const"):
            assert not narrowed(newer, schema), (at, keyword)


def test_a_field_that_is_new_and_not_required_is_no_narrowing() -> None:
    schema = schema_of("turn.acted")
    at = ("properties", "data", "properties")
    newer = changed(schema, at, "note", {"type": "string"})
    assert narrowed(schema, newer) == []
    newer["properties"]["data"]["required"].append("note")
    assert narrowed(schema, newer) == ["the message.data: note is required now"]


def test_a_new_value_is_a_narrowing_for_who_reads_unless_values_may_grow() -> None:
    schema = schema_of("decision.made")
    at = ("properties", "data", "properties", "action")
    newer = changed(
        schema, at, "enum", [*schema["properties"]["data"]["properties"]["action"]["enum"], "raise"]
    )
    assert narrowed(newer, schema)
    assert not narrowed(newer, schema, may_grow=True)


def test_a_field_that_an_output_no_longer_has_would_be_seen() -> None:
    schema = schema_of("decision.made")
    data = schema["properties"]["data"]
    newer = changed(
        schema,
        ("properties", "data"),
        "required",
        [one for one in data["required"] if one != "rule"],
    )
    assert narrowed(newer, schema, may_grow=True)
