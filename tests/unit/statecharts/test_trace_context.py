"""Parsing W3C Trace Context. An invalid context is dropped without refusing the event."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from statecharts.messages import traces
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import decode
from statecharts.messages.traces import TraceContext

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
PARENT = f"00-{TRACE}-{SPAN}-01"


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (PARENT, PARENT),
        (f"00-{TRACE}-{SPAN}-00", f"00-{TRACE}-{SPAN}-00"),
        (f"00-{TRACE}-{SPAN}-03", f"00-{TRACE}-{SPAN}-03"),
        (f"00-{TRACE}-{SPAN}-ff", f"00-{TRACE}-{SPAN}-03"),
        (f"cc-{TRACE}-{SPAN}-01", PARENT),
        (f"cc-{TRACE}-{SPAN}-01-future-fields", PARENT),
    ],
)
def test_traceparent_is_normalized(value: str, expected: str) -> None:
    assert traces.parse_trace_context(value) == TraceContext(expected)


@pytest.mark.parametrize(
    "value",
    [
        "",
        " ",
        None,
        7,
        True,
        [PARENT],
        {"traceparent": PARENT},
        PARENT.upper(),
        f"{PARENT} ",
        f"{PARENT}\n",
        f"{PARENT}-more",
        f"ff-{TRACE}-{SPAN}-01",
        f"cc-{TRACE}-{SPAN}-01.more",
        f"00-{'0' * 32}-{SPAN}-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE[1:]}-{SPAN}-01",
        f"00-{TRACE}-{SPAN}0-01",
        f"00-{TRACE}-{SPAN}",
        f"0-{TRACE}-{SPAN}-01",
        f"00_{TRACE}-{SPAN}-01",
        f"00-{TRACE[:-1]}٣-{SPAN}-01",
        "x" * 10_000,
    ],
)
def test_invalid_traceparent_is_dropped(value: object) -> None:
    assert traces.parse_trace_context(value, "a=1") is None


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("a=1", "a=1"),
        ("rojo=00f067aa0ba902b7,congo=t61rcWkgMzE", "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE"),
        (" a=1 ,\t b=2,, ", "a=1,b=2"),
        ("1a-_*/=x y", "1a-_*/=x y"),
        ("tenant@system=1", "tenant@system=1"),
        (",".join(f"k{n}=v" for n in range(32)), ",".join(f"k{n}=v" for n in range(32))),
        ("a=" + "v" * 256, "a=" + "v" * 256),
        ("", ""),
        (None, ""),
        (7, ""),
        (["a=1"], ""),
        ("a", ""),
        ("a=", ""),
        ("A=1", ""),
        ("a=1,a=2", ""),
        ("a=1=2", ""),
        ("a=\u00e9", ""),
        ("a=1\n", ""),
        ("tenant@1=1", ""),
        (",".join(f"k{n}=v" for n in range(33)), ""),
        ("a=" + "v" * 257, ""),
        (",".join(f"k{n}={'v' * 100}" for n in range(6)), ""),
    ],
)
def test_tracestate_is_kept_or_dropped_whole(value: object, expected: str) -> None:
    assert traces.parse_trace_context(PARENT, value) == TraceContext(PARENT, expected)


@pytest.mark.extended
@given(st.text(), st.text())
def test_parsing_is_idempotent(parent: str, state: str) -> None:
    context = traces.parse_trace_context(parent, state)
    assert context is None or traces.parse_trace_context(context.parent, context.state) == context
    kept = traces.parse_trace_context(PARENT, state)
    assert kept is not None
    assert traces.parse_trace_context(PARENT, kept.state) == kept


def message(**attributes: Any) -> bytes:
    event = {
        "specversion": "1.0", "id": "1", "source": "/engine", "time": "2026-03-01T12:00:00Z",
        "type": "seatwarden.seat.vacated.v1", "subject": "t1/1", "data": {"player_id": "p1"},
    }  # fmt: skip
    return json.dumps({**event, **attributes}).encode()


@pytest.mark.parametrize(
    "value", [7, None, [], {}, "x", "x" * 5000, {"a": [[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]}]
)
def test_invalid_context_does_not_refuse_the_event(value: object) -> None:
    assert decode(message(traceparent=value)).trace is None
    assert decode(message(tracestate=value)).trace is None
    assert decode(message(traceparent=PARENT, tracestate=value)).trace == TraceContext(PARENT)


def test_tracestate_is_exempt_from_the_string_limit() -> None:
    state = "a=" + "v" * 200 + ",b=" + "v" * 200
    assert decode(message(traceparent=PARENT, tracestate=state)).trace == TraceContext(
        PARENT, state
    )
    with pytest.raises(EventRefusedError) as caught:
        decode(message(another=state))
    assert caught.value.code is RefusalCode.TOO_LARGE
    assert decode(message(traceparent=PARENT)).identity.trace == TraceContext(PARENT)


def test_refusal_keeps_the_trace() -> None:
    with pytest.raises(EventRefusedError) as caught:
        decode(message(traceparent=PARENT, tracestate="a=1", type="seatwarden.no.such.v1"))
    assert caught.value.identity.trace == TraceContext(PARENT, "a=1")
