"""The spans of a shard's steps, as plain values: made when their group is committed.

Only of what somebody traces: a step without a trace, or in one that is not sampled, has none.  An
attribute is an id or one of few words, never what a message says.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from actors.shard.recorder import ReceivedEvent
from statecharts.base.digests import digest64
from statecharts.base.time import MILLISECOND
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRejectedError
from statecharts.messages.outputs import DecisionMade, EventRefused, Output, SeatChanged
from statecharts.messages.traces import TraceContext
from statecharts.model.presence import last_disconnected_session
from statecharts.model.seat import Seat, Turn
from statecharts.model.step import OutageDetected, TimerFired
from statecharts.model.transitions import Ignored

Cause = ReceivedEvent | TimerFired | OutageDetected
Attributes = Mapping[str, str | int | None]


class Span(NamedTuple):
    """One span; instants are microseconds since 1970."""

    name: str
    parent: TraceContext
    id: str | None
    """16 digits of hex that messages have named already; None: any."""
    start: int
    end: int
    attributes: Attributes
    """Those that are None are left out."""
    links: tuple[str, ...] = ()
    """`traceparent` of each."""
    is_consumer: bool = True
    """Of a message, not of a deadline."""


class Commit(NamedTuple):
    """The record of a group: when it was written and read back, and of what."""

    queue: str
    start: int
    end: int
    deliveries: int
    size: int
    """In bytes."""


SpanFactory = Callable[[], Span]
"""Makes a span, later: no decision waits for that, and none is lost if it fails."""


class Exporter(Protocol):
    """Takes spans away; never waits, and never fails."""

    def committed(self, spans: Sequence[SpanFactory], commit: Commit) -> None:
        """Take the spans of a group that is committed."""


class SpanCollector:
    """Collects the spans of one shard."""

    def __init__(self) -> None:
        """Begin with none."""
        self._spans: list[SpanFactory] = []

    def drain(self) -> list[SpanFactory]:
        """Return those collected since this was last asked."""
        taken, self._spans = self._spans, []
        return taken

    def record_step(self, seat: Seat, cause: Cause, outcome: Outcome) -> None:
        """Tell of a step; `seat` is as it was before."""
        if (trace := _sampled(outcome.trace)) is not None:
            self._spans.append(partial(_of_step, trace, seat, cause, outcome))

    def record_event(self, heard: ReceivedEvent, verdict: str) -> None:
        """Tell of an event that no seat was asked about: its table has none, or knows it."""
        if (trace := _sampled(heard.event.trace)) is not None:
            self._spans.append(partial(_of_event, trace, heard, verdict))

    def record_rejection(
        self, notice: EventRefused, refusal: EventRejectedError, arrival: int, taken: int
    ) -> None:
        """Tell of a message that was refused; `notice` says so to its sender."""
        if (trace := _sampled(refusal.identity.trace)) is not None:
            self._spans.append(partial(_of_refusal, trace, notice, refusal, arrival, taken))

    def record_output(self, heard: ReceivedEvent, output: Output) -> None:
        """Tell of what was published beside the steps of an event."""
        if (trace := _sampled(heard.event.trace)) is not None:
            self._spans.append(partial(_of_output, trace, output))


def _sampled(trace: TraceContext | None) -> TraceContext | None:
    return trace if trace is not None and trace.is_sampled else None


def _of_step(trace: TraceContext, seat: Seat, cause: Cause, outcome: Outcome) -> Span:
    outputs, turn, line = outcome.outputs, seat.turn or outcome.seat.turn, outcome.entry
    start, end = _times(cause, outputs)
    decision = next((one for one in outputs if isinstance(one, DecisionMade)), None)
    heard = cause if isinstance(cause, ReceivedEvent) else None
    trigger = heard.event.name if heard else cause.name  # type: ignore[union-attr]
    waited = (end - start) // MILLISECOND
    return Span(
        f"{'step' if heard else 'timer'} {trigger}",
        trace,
        outputs[0].span_id if outputs else None,
        start,
        end,
        {
            "table": seat.table_id,
            "seat": seat.number,
            "turn": turn.turn_id if turn else None,
            "trigger": trigger,
            "event_id": heard.event.id if heard else None,
            "verdict": "ignored" if isinstance(line, Ignored) else "applied",
            "transition": line.id,
            "from": seat.state,
            "to": outcome.seat.state,
            "waited_ms": waited if heard else None,
            "late_ms": None if heard else waited,
            "rule": decision.rule if decision else None,
            "action": decision.action if decision else None,
        },
        tuple(_links(seat, turn, cause, outputs)),
        is_consumer=heard is not None,
    )


def _of_event(trace: TraceContext, heard: ReceivedEvent, verdict: str) -> Span:
    event, arrival, received, _ = heard
    attributes = {
        "table": event.table_id or None,
        "seat": event.seat,
        "turn": getattr(event.data, "turn_id", None),
        "trigger": event.name,
        "event_id": event.id,
        "verdict": verdict,
    }
    end = max(arrival, received or 0)
    return Span(f"step {event.name}", trace, None, arrival, end, attributes)


def _of_refusal(
    trace: TraceContext, notice: EventRefused, refusal: EventRejectedError, arrival: int, taken: int
) -> Span:
    identity = refusal.identity
    attributes = {
        "table": identity.table_id,
        "seat": identity.seat,
        "turn": identity.turn_id,
        "event_id": identity.id,
        "verdict": "refused",
        "code": refusal.code,
    }
    end = max(arrival, taken)
    return Span("step rejected", trace, notice.span_id, arrival, end, attributes)


def _of_output(trace: TraceContext, output: Output) -> Span:
    return Span(
        f"publish {output.name}", trace, output.span_id, output.at, output.at, {}, is_consumer=False
    )


def _times(cause: Cause, outputs: Sequence[Output]) -> tuple[int, int]:
    """Return from when until when: of an event from its arrival, of a deadline since it was due."""
    if isinstance(cause, ReceivedEvent):
        return cause.arrival, max(cause.arrival, cause.processed_at or 0)
    if isinstance(cause, TimerFired):
        return cause.due, max(cause.due, cause.fired_at)
    at = outputs[0].at if outputs else cause.outage.end
    return at, at


def _links(seat: Seat, turn: Turn | None, cause: Cause, outputs: Sequence[Output]) -> Iterator[str]:
    """Yield what else it comes from.

    The turn's start, where the event is of another trace; the word of the loss, where a deadline
    finds the player away.
    """
    if turn is None:
        return
    if isinstance(cause, ReceivedEvent):
        told, begun = cause.event.trace, seat.turn.trace if seat.turn else None
        if told and begun and begun.trace_id != told.trace_id:
            yield begun.parent
    elif isinstance(cause, TimerFired) and any(
        isinstance(one, DecisionMade | SeatChanged) and not one.connected for one in outputs
    ):
        known = (one for one in seat.sessions if one.since <= cause.due)
        loss = last_disconnected_session(known, digest64(turn.player_id))
        if loss is not None and loss.trace is not None:
            yield loss.trace
