"""A later release that adds an optional field must compute the hashes that this one has stored."""

from typing import Any

import pytest
from msgspec.structs import replace
from pydantic import BaseModel, Field, create_model

from actors.policy import load_bundled
from actors.policy.scenarios import START, encode_event
from statecharts.admission.turns import start_hashes
from statecharts.messages.events import Event, decode
from statecharts.messages.payloads import EVENT_TYPES, TURN_MODELS, Payload
from statecharts.model.table import Table


def make_event(name: str, **data: Any) -> Event:
    return decode(encode_event("e1", START, name, data))


def add_field(value: BaseModel, default: object = None, **values: object) -> Any:
    """Return a value as a release would decode it whose model has one more field."""
    model = type(value)
    later = create_model(model.__name__, __base__=model, added_later=(Any, default))
    return later.model_validate(vars(value) | values)


@pytest.mark.parametrize("kind", TURN_MODELS)
@pytest.mark.parametrize("default", [None, 3, Field(default_factory=tuple)])
def test_new_field_changes_a_start_only_if_it_is_set(kind: str, default: object) -> None:
    start = make_event("turn.started", kind=kind, cards=["As", "Kd"])
    without_value = replace(start, data=add_field(start.data, default))
    with_value = replace(start, data=add_field(start.data, default, added_later=0))
    assert start_hashes(without_value) == start_hashes(start) != start_hashes(with_value)


def test_new_field_of_a_nested_model_does_not_change_a_start() -> None:
    class Ante(Payload):
        amount: int

    def hashes_with(ante: Ante) -> tuple[int, int]:
        start = make_event("turn.started")
        return start_hashes(replace(start, data=add_field(start.data, added_later=(ante,))))

    ante = Ante(amount=1)
    assert hashes_with(add_field(ante)) == hashes_with(ante) != hashes_with(Ante(amount=2))


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ({}, {"kind": "betting", "time_bank_seconds": 0, "street": None}, True),
        ({"connected": True}, {"connected": False}, True),
        ({}, {"step": "h77.12"}, True),
        ({"turn_seconds": 20}, {"turn_seconds": 20.0}, True),
        ({"kind": "draw"}, {"kind": "bring_in"}, False),
        ({"street": "x"}, {"variant": "x"}, False),
        ({}, {"protection_left": 0}, False),
    ],
)
def test_which_starts_are_the_same(
    first: dict[str, Any], second: dict[str, Any], *, is_same: bool
) -> None:
    hashes = [start_hashes(make_event("turn.started", **data)) for data in (first, second)]
    assert (hashes[0] == hashes[1]) is is_same


@pytest.mark.parametrize("name", ["player.disconnected", "table.paused", "protection.reset"])
def test_new_field_does_not_hide_the_duplicate_of_a_future_event(name: str) -> None:
    event = make_event(name, **EVENT_TYPES[name].example)
    table = Table().remember(event, arrival=START - 1)
    assert table.has_seen(replace(event, data=add_field(event.data)))
    assert not table.has_seen(replace(event, data=add_field(event.data, added_later=1)))


def test_new_key_does_not_change_a_policys_digest() -> None:
    policy = load_bundled().default
    tier = type(add_field(policy.grace[0]))
    later = create_model(
        "Policy",
        __base__=type(policy),
        grace=(tuple[tier, ...], ...),  # type: ignore[valid-type]
        added_later=(int, 3),
    )
    upgraded: Any = later.model_validate(policy.model_dump())
    assert upgraded.digest == policy.digest
