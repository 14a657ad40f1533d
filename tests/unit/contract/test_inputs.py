"""The schemas say of a message what the decoder says: neither less nor, where they can, more."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

import pydantic_core
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.contract.schemas import EXTRA_CONSTRAINTS
from statecharts.messages.errors import RejectionCode
from tests.support.invalid_events import INVALID_EVENTS, Event, with_attributes, with_data
from tests.support.messages import boundary_timestamps, mutated_bodies, valid_events
from tests.support.schemas import decoding_error, is_valid

# The decoder's errors for the rules in EXTRA_CONSTRAINTS.
BEYOND = (
    "at most 65536 are taken",
    "nested deeper than 16",
    "characters, at most 256 are taken",
    "must lie between the years",
    "must be a time that there is",
    "a decimal string such as",  # 100.0, an integer to JSON Schema
    "a valid integer",
    "contributed is above the sum",
)
LEFT_TO_THE_SHARD = (
    RejectionCode.UNKNOWN_CARD,
    RejectionCode.STALE,
    RejectionCode.NO_DECISION_TO_MAKE,
)


@pytest.mark.parametrize(
    ("what", "event"), INVALID_EVENTS, ids=[what for what, _ in INVALID_EVENTS]
)
def test_what_the_decoder_refuses_the_schema_refuses(what: str, event: Event) -> None:
    assert decoding_error(json.dumps(event).encode()) is not None, what
    assert not is_valid(event), what


def unsaid() -> Iterator[tuple[str, Event]]:
    """Yield events that match their schema but break one of EXTRA_CONSTRAINTS."""
    yield "the bounds", with_attributes(unknown=["x" * 200] * 400)
    deep: Any = "x"
    for _ in range(17):
        deep = [deep]
    yield "the bounds", with_attributes(unknown=deep)
    yield "names and unknown strings", with_attributes(unknown="x" * 257)
    yield "names and unknown strings", with_attributes(**{"x" * 257: 1})
    for time in ("2026-02-30T20:15:00Z", "2016-12-31T23:59:60Z", "1969-12-31T23:59:59Z",
                 "9000-01-01T00:00:00Z", "2026-03-01T20:15:00+24:00"):  # fmt: skip
        yield "a stamp is a time that there is", with_attributes(time=time)
    yield "an integer is not written as 100.0", with_data("turn.started", to_call=100.0)
    yield "an integer is not written as 100.0", with_data("turn.started", protection_left=1.0)
    yield "`contributed`", with_data("turn.started", contributed=571)


UNSAID = [*unsaid()]


@pytest.mark.parametrize(("what", "event"), UNSAID)
def test_what_the_schema_cannot_say_is_listed(what: str, event: Event) -> None:
    refusal = decoding_error(json.dumps(event).encode())
    assert refusal is not None
    assert is_valid(event)
    assert any(what in one for one in EXTRA_CONSTRAINTS)
    assert any(told in refusal.detail for told in BEYOND), refusal.detail


def test_what_depends_on_the_seat_is_listed() -> None:
    told = " ".join(EXTRA_CONSTRAINTS)
    assert all(f"`{code}`" in told for code in LEFT_TO_THE_SHARD)
    assert {*RejectionCode} - {*LEFT_TO_THE_SHARD} >= {
        RejectionCode.MALFORMED, RejectionCode.UNKNOWN_TYPE, RejectionCode.INVALID, RejectionCode.TOO_LARGE, RejectionCode.FAILED,
    }  # fmt: skip


def right() -> Iterator[Event]:
    """Messages that are taken although they look odd."""
    yield with_attributes(unknown={"more": [1.5, None]}, dataschema=7, traceparent=5, tracestate=[])
    yield with_attributes(time="2026-03-01t20:15:00.123456789z")
    yield with_attributes(time="2026-03-01T20:15:00-23:59")
    yield with_attributes(arrival="2026-03-01T20:15:00+05:30")
    yield with_data("turn.started", more="is ignored", to_call=0, stack=0)
    yield with_data("turn.started", to_call=10**18 - 1, turn_seconds=1e-9)
    for amount in ("000.50", "0." + "0" * 230 + "1", "0" * 256, "999999999999999999", "1.0"):
        money = {"to_call": amount, "contributed": 0, "pots": ["0"], "big_blind": "1"}
        yield with_data("turn.started", **money, stack=amount)
    yield with_data(
        "turn.started", variant=None, street=None, policy=None, connected=None, stack=None
    )
    yield with_data("card.chosen", card=None, turn_id=None)
    yield with_data("hand.ended", players=None)
    yield with_data("hand.ended", players=[])
    for name in ("table.closed", "table.paused", "table.resumed", "protection.reset"):
        for data in ({}, None, {"more": 1}):
            yield {**with_data(name), "data": data}
        yield {key: one for key, one in with_data(name).items() if key != "data"}
    yield {**with_data("gateway.reset"), "subject": 5}
    yield from at_the_bounds()


def at_the_bounds() -> Iterator[Event]:
    """Messages of which something is as much as it may be."""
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


@pytest.mark.parametrize("event", [*right()])
def test_what_the_decoder_takes_is_valid(event: Event) -> None:
    assert decoding_error(json.dumps(event).encode()) is None
    assert is_valid(event)


def agrees(event: Any, body: bytes) -> None:
    """Hold both against each other: more is refused only for what EXTRA_CONSTRAINTS lists."""
    refusal, fits = decoding_error(body), is_valid(event)
    if refusal is None:
        assert fits, "the decoder takes what is not valid"
    elif fits:
        assert any(told in refusal.detail for told in BEYOND), refusal.detail


@given(event=valid_events())
def test_whatever_is_right_is_valid(event: Event) -> None:
    body = json.dumps(event).encode()
    assert decoding_error(body) is None
    assert is_valid(event)


@given(body=mutated_bodies())
@example(body=b'{"data": {"\xed\xa0\x80": null}}')
def test_of_whatever_else_both_say_the_same(body: bytes) -> None:
    try:
        # What is no JSON at all is no question of schemas; Python's own reader takes more for JSON.
        event = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError:
        assert decoding_error(body) is not None
        return
    agrees(event, body)


@given(time=boundary_timestamps())
@example(time="1969-12-31T23:00:00-05:00")
def test_of_whatever_stamp_both_say_the_same(time: str) -> None:
    event = with_attributes(time=time)
    agrees(event, json.dumps(event).encode())


PARTS = st.text("0123456789.", max_size=24) | st.text("0.", max_size=8)


@given(amount=PARTS, change=st.sampled_from([str, lambda text: "0" * 240 + text]))
def test_of_whatever_amount_both_say_the_same(amount: str, change: Callable[[str], str]) -> None:
    event = with_data(
        "turn.started", to_call=change(amount), contributed=0, pots=["0"], big_blind="1"
    )
    agrees(event, json.dumps(event).encode())
    assert is_valid(event) == (decoding_error(json.dumps(event).encode()) is None)
