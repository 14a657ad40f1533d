"""Tracing spans for a shard's steps, independent of OpenTelemetry.

Only steps in a sampled trace have spans. Attributes hold ids, enumerated values and durations,
never cards or amounts. Times are microseconds since the Unix epoch.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple, Protocol

from statecharts.base.time import MILLISECOND
from statecharts.machine import Outcome
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import Event
from statecharts.messages.outputs import DecisionMade, EventRefused, Output
from statecharts.messages.traces import TraceContext
from statecharts.model.presence import Presence, last_ended_session
from statecharts.model.step import Change, TimerFired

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
        self._last_cause: object = None

    def drain(self) -> list[SpanFactory]:
        """Return and clear the collected spans."""
        spans, self._spans = self._spans, []
        return spans

    def record_step(self, outcome: Outcome) -> None:
        """Record a step."""
        self._last_cause = outcome.cause
        if (trace := _sampled(outcome.trace)) is not None:
            self._spans.append(partial(_step_span, trace, outcome))

    def record_event(self, event: Event, verdict: str, at: int) -> None:
        """Record a table or gateway event, unless it was the cause of the latest step."""
        if (trace := _sampled(event.trace)) is not None and event is not self._last_cause:
            self._spans.append(partial(_event_span, trace, event, verdict, at))

    def record_refusal(self, notice: EventRefused, refusal: EventRefusedError) -> None:
        """Record a refused message, using the span id of its `event.refused` notice."""
        if (trace := _sampled(refusal.identity.trace)) is not None:
            self._spans.append(partial(_refusal_span, trace, notice, refusal))

    def record_output(self, event: Event, output: Output) -> None:
        """Record an output that belongs to no seat, such as a disconnect storm notice."""
        if (trace := _sampled(event.trace)) is not None:
            self._spans.append(partial(_output_span, trace, output))


def _sampled(trace: TraceContext | None) -> TraceContext | None:
    return trace if trace is not None and trace.is_sampled else None


def _step_span(trace: TraceContext, outcome: Outcome) -> Span:
    seat, cause, effects = outcome.before, outcome.cause, outcome.effects
    turn, event = seat.turn or outcome.seat.turn, cause if isinstance(cause, Event) else None
    delay = max(0, cause.fired_at - outcome.at) if isinstance(cause, TimerFired) else 0
    decision = next((effect for effect in effects if isinstance(effect, DecisionMade)), None)
    transitions = [effect.transition for effect in effects if isinstance(effect, Change)]
    return Span(
        f"{'step' if event else 'timer'} {outcome.trigger}",
        trace,
        outcome.span_id,
        outcome.at,
        outcome.at + delay,
        {
            "table": seat.table_id,
            "seat": seat.number,
            "turn": turn.turn_id if turn else None,
            "trigger": outcome.trigger,
            "event_id": event.id if event else None,
            "verdict": "ignored" if outcome.admission.is_ignored else "applied",
            "transition": transitions[-1] if transitions else outcome.admission.id,
            "from": seat.state,
            "to": outcome.seat.state,
            "late_ms": None if event else delay // MILLISECOND,
            "rule": decision.rule if decision else None,
            "action": decision.action if decision else None,
        },
        tuple(_links(outcome)),
        is_consumer=event is not None,
    )


def _event_span(trace: TraceContext, event: Event, verdict: str, at: int) -> Span:
    attributes = {
        "table": event.table_id or None,
        "seat": event.seat,
        "turn": getattr(event.data, "turn_id", None),
        "trigger": event.name,
        "event_id": event.id,
        "verdict": verdict,
    }
    return Span(f"step {event.name}", trace, None, at, at, attributes)


def _refusal_span(trace: TraceContext, notice: EventRefused, refusal: EventRefusedError) -> Span:
    identity = refusal.identity
    attributes = {
        "table": identity.table_id,
        "seat": identity.seat,
        "turn": identity.turn_id,
        "event_id": identity.id,
        "verdict": "refused",
        "code": refusal.code,
    }
    return Span("step refused", trace, notice.span_id, notice.at, notice.at, attributes)


def _output_span(trace: TraceContext, output: Output) -> Span:
    return Span(
        f"publish {output.name}", trace, output.span_id, output.at, output.at, {}, is_consumer=False
    )


def _links(outcome: Outcome) -> Iterator[str]:
    """Yield the `traceparent` of each related span.

    An event from another trace links to the start of the turn. A deadline that expires while the
    player is disconnected links to the disconnect.
    """
    seat, cause = outcome.before, outcome.cause
    if seat.turn is None:
        return
    if cause.trace and seat.turn.trace and seat.turn.trace.trace_id != cause.trace.trace_id:
        yield seat.turn.trace.parent
    elif isinstance(cause, TimerFired) and seat.presence() is not Presence.CONNECTED:
        session = last_ended_session(seat.sessions, seat.player)
        if session and session.end and session.end.trace:
            yield session.end.trace
