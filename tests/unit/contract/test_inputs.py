"""The input schemas and the decoder accept the same events, apart from `EXTRA_CONSTRAINTS`."""

import json
from collections.abc import Callable, Iterator
from typing import Any

import pydantic_core
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.contract.schemas import EXTRA_CONSTRAINTS
from statecharts.messages.errors import RefusalCode
from tests.support.invalid_events import INVALID_EVENTS, Event, with_attributes, with_data
from tests.support.messages import boundary_timestamps, mutated_bodies, valid_events
from tests.support.schemas import decoding_error, is_valid

# The decoder's errors for the rules in EXTRA_CONSTRAINTS.
DECODER_ONLY_ERRORS = (
    "bytes; the limit is 65536",
    "nested deeper than 16",
    "characters; the limit is 256",
    "1970",
    "significant digits",
    "Base64",
    "leap second",
    "a decimal string such as",  # 100.0, an integer to JSON Schema
    "a valid integer",
    "contributed is above the sum",
)
STATECHART_CODES = (
    RefusalCode.UNKNOWN_CARD,
    RefusalCode.STALE,
    RefusalCode.NO_DECISION_TO_MAKE,
)


@pytest.mark.parametrize(
    ("description", "event"), INVALID_EVENTS, ids=[description for description, _ in INVALID_EVENTS]
)
def test_both_reject_invalid_events(description: str, event: Event) -> None:
    assert decoding_error(json.dumps(event).encode()) is not None, description
    assert not is_valid(event), description


def decoder_only_cases() -> Iterator[tuple[str, Event]]:
    """Yield events that match their schema but break one of EXTRA_CONSTRAINTS."""
    yield "levels of nesting", with_attributes(unknown=["x" * 200] * 400)
    deep: Any = "x"
    for _ in range(17):
        deep = [deep]
    yield "levels of nesting", with_attributes(unknown=deep)
    yield "keys and strings", with_attributes(unknown="x" * 257)
    yield "keys and strings", with_attributes(**{"x" * 257: 1})
    for time in ("2026-02-30T20:15:00Z", "2016-12-31T23:59:60Z", "1969-12-31T23:59:59Z",
                 "9000-01-01T00:00:00Z", "2026-03-01T20:15:00+24:00"):  # fmt: skip
        yield "a valid date and time", with_attributes(time=time)
    yield "an integer is not written as 100.0", with_data("turn.started", to_call=100.0)
    yield "an integer is not written as 100.0", with_data("turn.started", protection_left=1.0)
    yield "`data_base64`", with_attributes(data=..., data_base64="?")
    for amount in ("1E+38", "1e-257", "1e9999", "0." + "1" * 39):
        money = {"to_call": amount, "contributed": 0, "pots": [0], "big_blind": "1"}
        yield "a decimal string", with_data("turn.started", **money)
    yield "`contributed`", with_data("turn.started", contributed=571)


DECODER_ONLY_CASES = [*decoder_only_cases()]


@pytest.mark.parametrize(("description", "event"), DECODER_ONLY_CASES)
def test_decoder_only_rules_are_documented(description: str, event: Event) -> None:
    error = decoding_error(json.dumps(event).encode())
    assert error is not None
    assert is_valid(event)
    assert any(description in value for value in EXTRA_CONSTRAINTS)
    assert any(text in error.detail for text in DECODER_ONLY_ERRORS), error.detail


def test_statechart_refusals_are_documented() -> None:
    text = " ".join(EXTRA_CONSTRAINTS)
    assert all(f"`{code}`" in text for code in STATECHART_CODES)
    assert {*RefusalCode} - {*STATECHART_CODES} >= {
        RefusalCode.MALFORMED,
        RefusalCode.UNKNOWN_TYPE,
        RefusalCode.INVALID,
        RefusalCode.TOO_LARGE,
        RefusalCode.FAILED,
    }


def unusual_events() -> Iterator[Event]:
    """Yield events that are unusual but valid."""
    yield with_attributes(unknown={"more": [1.5, None]}, dataschema=7, traceparent=5, tracestate=[])
    yield with_attributes(time="2026-03-01t20:15:00.123456789z")
    yield with_attributes(time="2026-03-01T20:15:00-23:59")
    yield with_attributes(arrival="2026-03-01T20:15:00+05:30")
    yield with_data("turn.started", more="is ignored", to_call=0, stack=0)
    yield with_data("turn.started", to_call=10**38 - 1, turn_seconds=1e-9)
    for amount in ("000.50", "0." + "0" * 230 + "1", "0" * 256, "9" * 38, "-0.0", "0E-8", ".5e+2"):
        money = {"to_call": amount, "contributed": 0, "pots": ["0"], "big_blind": "1"}
        yield with_data("turn.started", **money, stack=amount)
    yield with_data(
        "turn.started", variant=None, street=None, policy=None, connected=None, stack=None
    )
    yield with_data("card.chosen", card=None, turn_id=None)
    yield with_data("card.chosen", card="")
    yield with_data("hand.ended", players=[])
    for name in ("table.closed", "table.paused", "table.resumed", "protection.reset"):
        for data in ({}, None, {"more": 1}):
            yield {**with_data(name), "data": data}
        yield {key: value for key, value in with_data(name).items() if key != "data"}
    yield {**with_data("gateway.reset"), "subject": 5}
    yield from boundary_events()


def boundary_events() -> Iterator[Event]:
    """Yield valid events with a value at its limit."""
    long = "é" * 256
    ids = {"hand_id": long, "turn_id": long, "player_id": long}
    yield with_data("turn.started", **ids, variant=long, street=long, policy=long)
    yield with_attributes(id=long, source=long, subject=f"{'t' * 64}/10", unknown=long)
    yield with_attributes(subject="T_.:-9/1", time="1970-01-01T00:00:00Z")
    yield with_attributes(time="8999-12-31T23:59:59.999999999Z")
    yield with_data(
        "turn.started", turn_seconds=600, time_bank_seconds=10**9, protection_left=10**6
    )
    yield with_data("turn.started", time_bank_seconds=0.5, pots=[450, *[0] * 200])
    yield with_data("turn.extended", seconds=600)
    cards = [f"#{number:07}" for number in range(5)]
    discard = dict.fromkeys(("to_call", "contributed", "pots", "big_blind"), ...)
    yield with_data("turn.started", **discard, kind="discard", cards=cards, chosen=cards[0])
    deep: list[Any] = []
    for _ in range(14):
        deep = [deep]
    yield with_attributes(unknown=deep)
    yield with_attributes(unknown=["x" * 250] * 250)


@pytest.mark.parametrize("event", [*unusual_events()])
def test_both_accept_unusual_events(event: Event) -> None:
    assert decoding_error(json.dumps(event).encode()) is None
    assert is_valid(event)


def assert_agreement(event: Any, body: bytes) -> None:
    """Assert that the schema and the decoder differ only as `EXTRA_CONSTRAINTS` documents."""
    error, matches_schema = decoding_error(body), is_valid(event)
    if error is None:
        assert matches_schema, "the decoder accepted an event that the schema rejects"
    elif matches_schema:
        assert any(text in error.detail for text in DECODER_ONLY_ERRORS), error.detail


@given(event=valid_events())
def test_both_accept_generated_events(event: Event) -> None:
    body = json.dumps(event).encode()
    assert decoding_error(body) is None
    assert is_valid(event)


@given(body=mutated_bodies())
@example(body=b'{"data": {"\xed\xa0\x80": null}}')
def test_both_agree_on_mutated_events(body: bytes) -> None:
    try:
        # Schemas apply only to valid JSON. The standard json module is too lenient to judge that.
        event = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError:
        assert decoding_error(body) is not None
        return
    assert_agreement(event, body)


@given(time=boundary_timestamps())
@example(time="1969-12-31T23:00:00-05:00")
def test_both_agree_on_timestamps(time: str) -> None:
    event = with_attributes(time=time)
    assert_agreement(event, json.dumps(event).encode())


AMOUNT_STRINGS = st.text("0123456789.", max_size=24) | st.text("0.", max_size=8)


@given(amount=AMOUNT_STRINGS, change=st.sampled_from([str, lambda text: "0" * 240 + text]))
def test_both_agree_on_amounts(amount: str, change: Callable[[str], str]) -> None:
    event = with_data(
        "turn.started", to_call=change(amount), contributed=0, pots=["0"], big_blind="1"
    )
    assert_agreement(event, json.dumps(event).encode())
    assert is_valid(event) == (decoding_error(json.dumps(event).encode()) is None)
