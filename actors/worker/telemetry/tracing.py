"""Span export over OTLP/HTTP. This is the only module that imports OpenTelemetry.

The SDK sends spans from a background thread and drops them when its queue is full. It is configured
by the standard `OTEL_EXPORTER_OTLP_*` and `OTEL_BSP_*` environment variables.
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
"""How long shutdown waits for the remaining spans to be exported."""
MAX_LINKS = 1024
ATTRIBUTE_PREFIX = "seatwarden."
SDK_LOGGER = "opentelemetry"
_PASSWORD = re.compile(r"//[^/@\s]*@")
NANOSECONDS_PER_MICROSECOND = 1000


@asynccontextmanager
async def export_traces(name: str, log: FilteringBoundLogger) -> AsyncIterator[OtlpExporter]:
    """Yield an exporter, and flush it for up to `STOP_SECONDS` on exit.

    Args:
        name: The worker's name, exported as `service.instance.id`.
        log: Receives export failures.

    Raises:
        TracingError: If the OpenTelemetry configuration is invalid.
    """
    sdk_logger = logging.getLogger(SDK_LOGGER)
    handler = ExportWarningHandler(log)
    sdk_logger.propagate = False
    sdk_logger.addHandler(handler)
    try:
        try:
            exporter = OtlpExporter(MonitoredExporter(OTLPSpanExporter(), handler), name, log)
        except (OSError, ValueError) as error:  # An invalid OTEL_* variable or certificate.
            raise TracingError(f"SEATWARDEN_TRACES: invalid OTEL_* setting: {error}") from error
        try:
            yield exporter
        finally:
            await exporter.stop()
    finally:
        sdk_logger.addHandler(logging.NullHandler())  # The export thread may still be running.
        sdk_logger.removeHandler(handler)


class OtlpExporter:
    """Converts a shard's spans to OpenTelemetry spans and queues them for export."""

    def __init__(self, exporter: SpanExporter, name: str, log: FilteringBoundLogger) -> None:
        self._log = log
        self._ids = _IdGenerator()
        # The shard has already applied each trace's sampling flag. Commit spans have no parent
        # and are always recorded, because they link to sampled steps.
        self._provider = TracerProvider(
            sampler=ParentBased(ALWAYS_ON),
            resource=_resource(name),
            id_generator=self._ids,
            span_limits=SpanLimits(max_links=MAX_LINKS),
            shutdown_on_exit=False,  # An unresponsive collector would delay the exit.
        )
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._tracer = self._provider.get_tracer("seatwarden", version("seatwarden"))
        self._has_failed = False

    def committed(self, spans: Sequence[SpanFactory], commit: Commit) -> None:
        """Queue the spans of one commit. Errors are not raised, and only the first is logged."""
        try:
            self._export_commit([self._export_step(build()) for build in spans], commit)
        except Exception as error:  # noqa: BLE001 - tracing must never prevent a decision
            if not self._has_failed:
                self._has_failed = True
                self._log.error("tracing_internal_error", exc_info=error)

    async def stop(self) -> None:
        """Flush the remaining spans, waiting at most `STOP_SECONDS`."""
        loop, done = asyncio.get_running_loop(), asyncio.Event()

        def stop() -> None:
            self._provider.shutdown()
            if not loop.is_closed():
                loop.call_soon_threadsafe(done.set)

        threading.Thread(target=stop, name="flush-spans", daemon=True).start()
        try:
            async with asyncio.timeout(STOP_SECONDS):
                await done.wait()
        except TimeoutError:
            self._log.warning("span_flush_timed_out")

    def _export_step(self, span: Span) -> SpanContext:
        self._ids.next = None if span.id is None else int(span.id, 16)
        otel_span = self._tracer.start_span(
            span.name,
            set_span_in_context(NonRecordingSpan(_context(span.parent))),
            SpanKind.CONSUMER if span.is_consumer else SpanKind.INTERNAL,
            {
                f"{ATTRIBUTE_PREFIX}{name}": value if isinstance(value, int) else str(value)
                for name, value in span.attributes.items()
                if value is not None
            },
            [Link(_context(TraceContext(parent))) for parent in span.links],
            span.start * NANOSECONDS_PER_MICROSECOND,
        )
        otel_span.end(span.end * NANOSECONDS_PER_MICROSECOND)
        return otel_span.get_span_context()

    def _export_commit(self, steps: list[SpanContext], commit: Commit) -> None:
        attributes: dict[str, str | int] = {
            f"{ATTRIBUTE_PREFIX}queue": commit.queue,
            f"{ATTRIBUTE_PREFIX}deliveries": commit.deliveries,
            f"{ATTRIBUTE_PREFIX}steps": len(steps),
            f"{ATTRIBUTE_PREFIX}bytes": commit.size,
        }
        otel_span = self._tracer.start_span(
            "commit",
            Context(),
            attributes=attributes,
            links=[Link(step) for step in steps[:MAX_LINKS]],
            start_time=commit.start * NANOSECONDS_PER_MICROSECOND,
        )
        otel_span.end(commit.end * NANOSECONDS_PER_MICROSECOND)


class ExportWarningHandler(logging.Handler):
    """Logs the first warning from each SDK logger, then suppresses the rest until `reset`."""

    def __init__(self, log: FilteringBoundLogger) -> None:
        super().__init__(logging.WARNING)
        self._log = log
        self._reported: set[str] = set()

    def emit(self, record: logging.LogRecord) -> None:
        if record.name in self._reported:
            return
        self._reported.add(record.name)
        # Omit the arguments of configuration warnings, which may contain secrets.
        is_from_exporter = record.name.startswith(f"{SDK_LOGGER}.exporter.")
        reason = record.getMessage() if is_from_exporter else str(record.msg)
        self._log.warning(
            "span_export_failed",
            logger=record.name,
            reason=_PASSWORD.sub("//***@", reason),
        )

    def reset(self) -> None:
        """Log the next warnings again."""
        self._reported.clear()


class MonitoredExporter(SpanExporter):
    """Wraps an exporter and resets the warning handler after each successful export."""

    def __init__(self, exporter: SpanExporter, handler: ExportWarningHandler) -> None:
        self._exporter = exporter
        self._handler = handler

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = self._exporter.export(spans)
        if result is SpanExportResult.SUCCESS:
            self._handler.reset()
        return result

    def shutdown(self) -> None:
        self._exporter.shutdown()


class _IdGenerator(RandomIdGenerator):
    """Generates random ids, unless `next` holds the id that outgoing messages refer to."""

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
    """Describe this worker, using only the `OTEL_*` variables and the worker's name.

    The process detector would export the command line, which may contain the broker password.
    """
    configured = OTELResourceDetector().detect()
    attributes = {"service.instance.id": name, "service.version": version("seatwarden")}
    if "service.name" not in configured.attributes:
        attributes["service.name"] = "seatwarden"
    return configured.merge(Resource(attributes))
