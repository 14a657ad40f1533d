"""Event type declarations and typed access to payloads."""

import json

import pytest

from actors.contract.examples import input_examples
from statecharts.base.states import Trigger
from statecharts.messages.events import decode
from statecharts.messages.payloads import (
    EVENT_TYPES,
    TURN_MODELS,
    PlayerPayload,
    Scope,
    TurnActed,
)
from tests.support.messages import event


def test_every_external_trigger_is_declared() -> None:
    internal = {
        Trigger.DEADLINE,
        Trigger.OUTAGE,
        Trigger.HOLD,
        Trigger.GATEWAY_EXPIRED,
        Trigger.GATEWAY_FORGOTTEN,
    }
    assert set(EVENT_TYPES) == set(Trigger) - internal


@pytest.mark.parametrize("name", EVENT_TYPES)
def test_decoding_follows_the_declaration(name: str) -> None:
    declared = EVENT_TYPES[name]
    decoded = decode(json.dumps(input_examples(name)[0]).encode())
    assert decoded.type is declared
    assert isinstance(decoded.data, declared.model)
    assert (decoded.seat is not None) == (declared.scope is Scope.SEAT)
    assert (decoded.table_id == "") == (declared.scope is Scope.GLOBAL)
    assert declared.roles


@pytest.mark.parametrize("name", EVENT_TYPES)
def test_audit_fields_exist_and_exclude_cards(name: str) -> None:
    declared = EVENT_TYPES[name]
    models = [*TURN_MODELS.values()] if name == Trigger.TURN_STARTED else [declared.model]
    fields = {field for model in models for field in model.model_fields}
    assert set(declared.audit_fields) <= fields - {"card", "cards"}


def test_payload_checks_the_requested_type() -> None:
    vacated = decode(event())
    assert vacated.payload(PlayerPayload).player_id == "p1"
    with pytest.raises(TypeError, match="TurnActed"):
        vacated.payload(TurnActed)
