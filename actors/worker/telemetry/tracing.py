"""Spans to a collector, by OTLP over HTTP: the only module that knows OpenTelemetry's library.

The library's own thread sends what its bounded queue holds; what does not fit is dropped.  Where
to, and with which headers, its own variables say (`OTEL_EXPORTER_OTLP_...`, `OTEL_BSP_...`).
"""

from __future__ import annotations

import asyncio
import logging
import re
import threading
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from importlib.metadata import version

from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import ReadableSpan, SpanLimits, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter, SpanExportResult
from opentelemetry.sdk.trace.id_generator import RandomIdGenerator
from opentelemetry.sdk.trace.sampling import ALWAYS_ON, ParentBased
from opentelemetry.trace import (
    Link,
    NonRecordingSpan,
    SpanContext,
    SpanKind,
    TraceFlags,
    TraceState,
    set_span_in_context,
)
from structlog.typing import FilteringBoundLogger

from actors.shard.spans import Commit, Span, SpanFactory
from actors.worker.telemetry import TracingError
from statecharts.messages.traces import TraceContext

STOP_SECONDS = 2.0
"""How long a worker that stops waits for its last spans to be sent."""
MAX_LINKS = 1024
PREFIX = "seatwarden."
"""Of the names of attributes."""
LIBRARY = "opentelemetry"
"""The logger of the library."""
_PASSWORD = re.compile(r"//[^/@\s]*@")
NANOSECONDS = 1000
"""In a microsecond."""


@asynccontextmanager
async def export_traces(name: str, log: FilteringBoundLogger) -> AsyncIterator[OtlpExporter]:
    """Export while it lasts, as the worker `name`; raises TracingError.

    At the end the last spans are sent, if that is possible within `STOP_SECONDS`.
    """
    library = logging.getLogger(LIBRARY)
    troubles = ExportWarningHandler(log)
    library.propagate = False
    library.addHandler(troubles)
    try:
        try:
            exporter = OtlpExporter(MonitoredExporter(OTLPSpanExporter(), troubles), name, log)
        except (OSError, ValueError) as error:  # a variable of the library's, or its certificates
            raise TracingError(f"SEATWARDEN_TRACES: cannot be exported: {error}") from error
        try:
            yield exporter
        finally:
            await exporter.stop()
    finally:
        library.addHandler(logging.NullHandler())  # for a thread of it that is still at it
        library.removeHandler(troubles)


class OtlpExporter:
    """Makes spans of the library of ours."""

    def __init__(self, exporter: SpanExporter, name: str, log: FilteringBoundLogger) -> None:
        """`name` is the worker's."""
        self._log = log
        self._ids = _Ids()
        # Whether something is recorded has been decided where it was collected: a commit, which
        # belongs to no trace, is recorded for the sake of the steps in it.
        self._provider = TracerProvider(
            sampler=ParentBased(ALWAYS_ON),
            resource=_resource(name),
            id_generator=self._ids,
            span_limits=SpanLimits(max_links=MAX_LINKS),
            shutdown_on_exit=False,  # that would wait for a collector which may never answer
        )
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._tracer = self._provider.get_tracer("seatwarden", version("seatwarden"))
        self._has_failed = False

    def committed(self, spans: Sequence[SpanFactory], commit: Commit) -> None:
        """Hand the spans of a group over; whatever goes wrong in that costs spans, nothing else."""
        try:
            self._commit([self._step(made()) for made in spans], commit)
        except Exception as fault:  # noqa: BLE001 - a trace must not cost a decision
            if not self._has_failed:
                self._has_failed = True
                self._log.error("tracing_internal_error", exc_info=fault)

    async def stop(self) -> None:
        """Have the last spans sent; who is still at it after `STOP_SECONDS` is left alone."""
        loop, done = asyncio.get_running_loop(), asyncio.Event()

        def stop() -> None:
            self._provider.shutdown()
            if not loop.is_closed():
                loop.call_soon_threadsafe(done.set)

        threading.Thread(target=stop, name="last spans", daemon=True).start()
        try:
            async with asyncio.timeout(STOP_SECONDS):
                await done.wait()
        except TimeoutError:
            self._log.warning("span_flush_timed_out")

    def _step(self, span: Span) -> SpanContext:
        self._ids.next = None if span.id is None else int(span.id, 16)
        made = self._tracer.start_span(
            span.name,
            set_span_in_context(NonRecordingSpan(_context(span.parent))),
            SpanKind.CONSUMER if span.is_consumer else SpanKind.INTERNAL,
            {
                f"{PREFIX}{name}": value if isinstance(value, int) else str(value)
                for name, value in span.attributes.items()
                if value is not None
            },
            [Link(_context(TraceContext(parent))) for parent in span.links],
            span.start * NANOSECONDS,
        )
        made.end(span.end * NANOSECONDS)
        return made.get_span_context()

    def _commit(self, steps: list[SpanContext], commit: Commit) -> None:
        attributes: dict[str, str | int] = {
            f"{PREFIX}queue": commit.queue,
            f"{PREFIX}deliveries": commit.deliveries,
            f"{PREFIX}steps": len(steps),
            f"{PREFIX}bytes": commit.size,
        }
        made = self._tracer.start_span(
            "commit",
            Context(),
            attributes=attributes,
            links=[Link(step) for step in steps[:MAX_LINKS]],
            start_time=commit.start * NANOSECONDS,
        )
        made.end(commit.end * NANOSECONDS)


class ExportWarningHandler(logging.Handler):
    """Tells the first of each kind of trouble that the library has, until spans get through."""

    def __init__(self, log: FilteringBoundLogger) -> None:
        super().__init__(logging.WARNING)
        self._log = log
        self._told: set[str] = set()

    def emit(self, record: logging.LogRecord) -> None:
        if record.name in self._told:
            return
        self._told.add(record.name)
        # What is wrong with a header or a variable would be told with its value.
        is_of_sending = record.name.startswith(f"{LIBRARY}.exporter.")
        reason = record.getMessage() if is_of_sending else str(record.msg)
        self._log.warning(
            "span_export_failed",
            by=record.name,
            reason=_PASSWORD.sub("//***@", reason),
        )

    def reset(self) -> None:
        """Spans were taken: the next trouble is a new one."""
        self._told.clear()


class MonitoredExporter(SpanExporter):
    """An exporter, and whether it gets through."""

    def __init__(self, exporter: SpanExporter, troubles: ExportWarningHandler) -> None:
        self._exporter = exporter
        self._troubles = troubles

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = self._exporter.export(spans)
        if result is SpanExportResult.SUCCESS:
            self._troubles.reset()
        return result

    def shutdown(self) -> None:
        self._exporter.shutdown()


class _Ids(RandomIdGenerator):
    """Random ids, but for a span whose id messages have named already."""

    def __init__(self) -> None:
        self.next: int | None = None

    def generate_span_id(self) -> int:
        given, self.next = self.next, None
        return super().generate_span_id() if given is None else given


def _context(trace: TraceContext) -> SpanContext:
    return SpanContext(
        int(trace.trace_id, 16),
        int(trace.span_id, 16),
        is_remote=True,
        trace_flags=TraceFlags(int(trace.parent[-2:], 16)),
        trace_state=TraceState.from_header([trace.state]) if trace.state else None,
    )


def _resource(name: str) -> Resource:
    """Return who we are.

    Only by what the operator has written for that: detectors that look at the process would tell
    its command line, which may have the broker's password.
    """
    told = OTELResourceDetector().detect()
    ours = {"service.instance.id": name, "service.version": version("seatwarden")}
    if "service.name" not in told.attributes:
        ours["service.name"] = "seatwarden"
    return told.merge(Resource(ours))
