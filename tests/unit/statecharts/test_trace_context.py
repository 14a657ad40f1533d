"""What is a trace context and what is not; and what is none never keeps an event from its seat."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from statecharts.messages import traces
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import decode
from statecharts.messages.traces import TraceContext

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
PARENT = f"00-{TRACE}-{SPAN}-01"


@pytest.mark.parametrize(
    ("told", "passed_on"),
    [
        (PARENT, PARENT),
        (f"00-{TRACE}-{SPAN}-00", f"00-{TRACE}-{SPAN}-00"),
        (f"00-{TRACE}-{SPAN}-03", f"00-{TRACE}-{SPAN}-03"),
        (f"00-{TRACE}-{SPAN}-ff", f"00-{TRACE}-{SPAN}-03"),
        (f"cc-{TRACE}-{SPAN}-01", PARENT),
        (f"cc-{TRACE}-{SPAN}-01-what-the-future-brings", PARENT),
    ],
)
def test_a_traceparent_is_passed_on_as_one_of_version_00(told: str, passed_on: str) -> None:
    assert traces.parse_trace_context(told) == TraceContext(passed_on)


@pytest.mark.parametrize(
    "told",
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
def test_what_is_no_traceparent_is_left_out(told: object) -> None:
    assert traces.parse_trace_context(told, "a=1") is None


@pytest.mark.parametrize(
    ("told", "passed_on"),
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
def test_a_tracestate_is_passed_on_or_left_out_as_a_whole(told: object, passed_on: str) -> None:
    assert traces.parse_trace_context(PARENT, told) == TraceContext(PARENT, passed_on)


@given(st.text(), st.text())
def test_whatever_text_comes_nothing_but_a_trace_context_goes_on(parent: str, state: str) -> None:
    found = traces.parse_trace_context(parent, state)
    assert found is None or traces.parse_trace_context(found.parent, found.state) == found
    kept = traces.parse_trace_context(PARENT, state)
    assert kept is not None
    assert traces.parse_trace_context(PARENT, kept.state) == kept


def test_a_message_goes_on_in_its_trace_by_another_span() -> None:
    onward = TraceContext(PARENT, "a=1").with_span("b" * 16)
    assert (onward.trace_id, onward.span_id, onward.state) == (TRACE, "b" * 16, "a=1")
    assert traces.parse_trace_context(onward.parent, onward.state) == onward
    assert onward.is_sampled
    assert not TraceContext(f"00-{TRACE}-{SPAN}-02").is_sampled


def message(**attributes: Any) -> bytes:
    event = {
        "specversion": "1.0", "id": "1", "source": "/engine", "time": "2026-03-01T12:00:00Z",
        "type": "seatwarden.player.away.v1", "subject": "t1/1", "data": {"player_id": "p1"},
    }  # fmt: skip
    return json.dumps({**event, **attributes}).encode()


@pytest.mark.parametrize(
    "told", [7, None, [], {}, "x", "x" * 5000, {"a": [[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]}]
)
def test_an_event_is_taken_whatever_it_calls_its_trace(told: object) -> None:
    assert decode(message(traceparent=told)).trace is None
    assert decode(message(tracestate=told)).trace is None
    assert decode(message(traceparent=PARENT, tracestate=told)).trace == TraceContext(PARENT)


def test_a_tracestate_may_be_longer_than_other_strings() -> None:
    state = "a=" + "v" * 200 + ",b=" + "v" * 200
    assert decode(message(traceparent=PARENT, tracestate=state)).trace == TraceContext(
        PARENT, state
    )
    with pytest.raises(EventRejectedError) as refused:
        decode(message(another=state))
    assert refused.value.code is RejectionCode.TOO_LARGE
    assert decode(message(traceparent=PARENT)).identity.trace == TraceContext(PARENT)


def test_who_is_refused_unread_is_told_in_his_trace() -> None:
    with pytest.raises(EventRejectedError) as refused:
        decode(message(traceparent=PARENT, tracestate="a=1", type="seatwarden.no.such.v1"))
    assert refused.value.identity.trace == TraceContext(PARENT, "a=1")
