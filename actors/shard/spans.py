"""Tracing spans for a shard's steps, independent of OpenTelemetry.

Only steps in a sampled trace have spans. Attributes hold ids, enumerated values and durations,
never cards or amounts. Times are microseconds since the Unix epoch.
"""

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
    """A finished span."""

    name: str
    parent: TraceContext
    id: str | None
    """The span id (16 hex digits) that the outputs carry, or None to generate one."""
    start: int
    end: int
    attributes: Attributes
    """Attributes with the value None are not exported."""
    links: tuple[str, ...] = ()
    """The `traceparent` of each linked span."""
    is_consumer: bool = True
    """Whether the span covers the processing of an incoming message."""


class Commit(NamedTuple):
    """A journal commit, timed from writing the record to reading it back."""

    queue: str
    start: int
    end: int
    deliveries: int
    size: int
    """The size of the record in bytes."""


SpanFactory = Callable[[], Span]
"""Builds a span after the commit, so that tracing cannot delay or prevent a decision."""


class Exporter(Protocol):
    """A destination for spans. Implementations must not block or raise."""

    def committed(self, spans: Sequence[SpanFactory], commit: Commit) -> None:
        """Export the spans of a committed batch."""


class SpanCollector:
    """Collects the spans of one shard."""

    def __init__(self) -> None:
        """Create an empty collector."""
        self._spans: list[SpanFactory] = []

    def drain(self) -> list[SpanFactory]:
        """Return and clear the collected spans."""
        spans, self._spans = self._spans, []
        return spans

    def record_step(self, seat: Seat, cause: Cause, outcome: Outcome) -> None:
        """Record a step, given the seat as it was before the step."""
        if (trace := _sampled(outcome.trace)) is not None:
            self._spans.append(partial(_step_span, trace, seat, cause, outcome))

    def record_event(self, received: ReceivedEvent, verdict: str) -> None:
        """Record a table or gateway event that was a duplicate or affected no seat."""
        if (trace := _sampled(received.event.trace)) is not None:
            self._spans.append(partial(_event_span, trace, received, verdict))

    def record_rejection(
        self, notice: EventRefused, rejection: EventRejectedError, arrival: int, processed_at: int
    ) -> None:
        """Record a rejected message, using the span id of its `event.refused` notice."""
        if (trace := _sampled(rejection.identity.trace)) is not None:
            self._spans.append(
                partial(_rejection_span, trace, notice, rejection, arrival, processed_at)
            )

    def record_output(self, received: ReceivedEvent, output: Output) -> None:
        """Record an output that belongs to no seat, such as a disconnect storm notice."""
        if (trace := _sampled(received.event.trace)) is not None:
            self._spans.append(partial(_output_span, trace, output))


def _sampled(trace: TraceContext | None) -> TraceContext | None:
    return trace if trace is not None and trace.is_sampled else None


def _step_span(trace: TraceContext, seat: Seat, cause: Cause, outcome: Outcome) -> Span:
    outputs, turn, entry = outcome.outputs, seat.turn or outcome.seat.turn, outcome.entry
    start, end = _times(cause, outputs)
    decision = next((output for output in outputs if isinstance(output, DecisionMade)), None)
    received = cause if isinstance(cause, ReceivedEvent) else None
    trigger = cause.event.name if isinstance(cause, ReceivedEvent) else cause.name
    delay_ms = (end - start) // MILLISECOND
    return Span(
        f"{'step' if received else 'timer'} {trigger}",
        trace,
        outputs[0].span_id if outputs else None,
        start,
        end,
        {
            "table": seat.table_id,
            "seat": seat.number,
            "turn": turn.turn_id if turn else None,
            "trigger": trigger,
            "event_id": received.event.id if received else None,
            "verdict": "ignored" if isinstance(entry, Ignored) else "applied",
            "transition": entry.id,
            "from": seat.state,
            "to": outcome.seat.state,
            "waited_ms": delay_ms if received else None,
            "late_ms": None if received else delay_ms,
            "rule": decision.rule if decision else None,
            "action": decision.action if decision else None,
        },
        tuple(_links(seat, turn, cause, outputs)),
        is_consumer=received is not None,
    )


def _event_span(trace: TraceContext, received: ReceivedEvent, verdict: str) -> Span:
    event, arrival, processed_at = received.event, received.arrival, received.processed_at
    attributes = {
        "table": event.table_id or None,
        "seat": event.seat,
        "turn": getattr(event.data, "turn_id", None),
        "trigger": event.name,
        "event_id": event.id,
        "verdict": verdict,
    }
    end = max(arrival, processed_at or 0)
    return Span(f"step {event.name}", trace, None, arrival, end, attributes)


def _rejection_span(
    trace: TraceContext,
    notice: EventRefused,
    rejection: EventRejectedError,
    arrival: int,
    processed_at: int,
) -> Span:
    identity = rejection.identity
    attributes = {
        "table": identity.table_id,
        "seat": identity.seat,
        "turn": identity.turn_id,
        "event_id": identity.id,
        "verdict": "refused",
        "code": rejection.code,
    }
    end = max(arrival, processed_at)
    return Span("step rejected", trace, notice.span_id, arrival, end, attributes)


def _output_span(trace: TraceContext, output: Output) -> Span:
    return Span(
        f"publish {output.name}", trace, output.span_id, output.at, output.at, {}, is_consumer=False
    )


def _times(cause: Cause, outputs: Sequence[Output]) -> tuple[int, int]:
    """Return a span's start (the arrival time or deadline) and end (the processing time)."""
    if isinstance(cause, ReceivedEvent):
        return cause.arrival, max(cause.arrival, cause.processed_at or 0)
    if isinstance(cause, TimerFired):
        return cause.due, max(cause.due, cause.fired_at)
    at = outputs[0].at if outputs else cause.outage.end
    return at, at


def _links(seat: Seat, turn: Turn | None, cause: Cause, outputs: Sequence[Output]) -> Iterator[str]:
    """Yield the `traceparent` of each related span.

    An event from another trace links to the start of the turn. A deadline that expires while the
    player is disconnected links to the disconnect.
    """
    if turn is None:
        return
    if isinstance(cause, ReceivedEvent):
        event_trace, turn_trace = cause.event.trace, seat.turn.trace if seat.turn else None
        if event_trace and turn_trace and turn_trace.trace_id != event_trace.trace_id:
            yield turn_trace.parent
    elif isinstance(cause, TimerFired) and any(
        isinstance(output, DecisionMade | SeatChanged) and not output.connected
        for output in outputs
    ):
        sessions = (session for session in seat.sessions if session.since <= cause.due)
        disconnect = last_disconnected_session(sessions, digest64(turn.player_id))
        if disconnect is not None and disconnect.trace is not None:
            yield disconnect.trace
