"""Trace export, and its isolation from decision making."""

from __future__ import annotations

import asyncio
import logging
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import pytest
import structlog
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind

from actors.cli.settings import SettingsError, load_settings
from actors.shard.spans import Commit
from actors.worker.telemetry import TracingError, tracing
from actors.worker.telemetry.tracing import (
    ExportWarningHandler,
    MonitoredExporter,
    OtlpExporter,
    export_traces,
)
from tests.support.cli import invoke
from tests.support.otlp import SECRET, otlp_collector, spans_of
from tests.support.workers import WorkerHarness, running_worker

START = "00-" + "a" * 32 + "-" + "1" * 16 + "-01"
DISCONNECT = "00-" + "b" * 32 + "-" + "2" * 16 + "-01"
UNSAMPLED = "00-" + "c" * 32 + "-" + "3" * 16 + "-00"
SILENT = structlog.wrap_logger(structlog.ReturnLogger())


@pytest.fixture(autouse=True)
def join_threads() -> Iterator[None]:
    """Join the SDK's threads, whose use of `random` would disturb later seeded tests."""
    before = set(threading.enumerate())
    yield
    for thread in set(threading.enumerate()) - before:
        thread.join(30)
        assert not thread.is_alive(), thread


class Collector:
    """Collects exported spans in memory."""

    def __init__(self) -> None:
        self._memory = InMemorySpanExporter()
        self.exporter = OtlpExporter(self._memory, "worker-1", SILENT)

    async def spans(self) -> tuple[ReadableSpan, ...]:
        await self.exporter.stop()
        return self._memory.get_finished_spans()

    async def by_name(self) -> dict[str, ReadableSpan]:
        spans = {span.name: span for span in await self.spans() if span.name != "commit"}
        assert spans
        return spans


class Log:
    """Captures log entries from any thread."""

    def __init__(self) -> None:
        self.calls: list[dict[str, Any]] = []
        self.has_entry = threading.Event()
        self.logger = structlog.wrap_logger(structlog.ReturnLogger(), processors=[self._capture])

    def _capture(self, _logger: object, _name: str, call: Any) -> Any:
        self.calls.append(dict(call))
        self.has_entry.set()
        return call


def span_attributes(span: ReadableSpan) -> dict[str, Any]:
    return {
        name.removeprefix("seatwarden."): value for name, value in (span.attributes or {}).items()
    }


def ids(span: ReadableSpan) -> tuple[str, str]:
    assert span.context is not None
    return f"{span.context.trace_id:032x}", f"{span.context.span_id:016x}"


def parent(span: ReadableSpan) -> str | None:
    return f"{span.parent.span_id:016x}" if span.parent else None


def links(span: ReadableSpan) -> list[tuple[str, str]]:
    return [
        (f"{link.context.trace_id:032x}", f"{link.context.span_id:016x}") for link in span.links
    ]


async def play_until_fold(harness: WorkerHarness) -> None:
    await harness.start_turn(trace=START)
    await harness.advance(5)
    await harness.disconnect_player(trace=DISCONNECT)
    await harness.advance(40)
    assert [decision[2] for decision in harness.decisions()] == ["grace-expired"]


async def test_each_step_has_a_span() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as harness:
        await play_until_fold(harness)
    spans = await collector.by_name()
    start = spans["step turn.started"]
    assert parent(start) == "1" * 16
    assert start.kind is SpanKind.CONSUMER
    assert span_attributes(start) == {
        "table": "t1", "seat": 1, "turn": "u1", "trigger": "turn.started", "event_id": "e0",
        "verdict": "applied", "transition": "turn-begins", "from": "idle", "to": "acting",
    }  # fmt: skip
    disconnect = spans["step player.disconnected"]
    assert (ids(disconnect)[0], parent(disconnect)) == ("b" * 32, "2" * 16)
    assert links(disconnect) == [ids(start)]
    timers = [span for span in await collector.spans() if span.name == "timer deadline"]
    assert [span_attributes(span)["to"] for span in timers] == [
        "buffer",
        "disconnection_grace",
        "auto_action",
    ]
    for span in timers:
        assert (ids(span)[0], parent(span)) == ids(start)
        assert links(span) == [("b" * 32, "2" * 16)], "links to the disconnect event"
        assert span.kind is SpanKind.INTERNAL
    decided = span_attributes(timers[-1])
    assert (decided["rule"], decided["action"]) == ("grace-expired", "fold")
    assert decided["late_ms"] >= 0
    duration_ms = ((timers[-1].end_time or 0) - (timers[-1].start_time or 0)) // 1_000_000
    assert duration_ms == decided["late_ms"]
    [decision] = [output for output in harness.outputs if "decision" in output["type"]]
    assert decision["traceparent"] == f"00-{'-'.join(ids(timers[-1]))}-01"
    assert decision["id"].startswith(ids(timers[-1])[1])


async def test_commit_span_links_to_steps() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as harness:
        await play_until_fold(harness)
    spans = await collector.spans()
    commits = [span for span in spans if span.name == "commit"]
    steps = [ids(span) for span in spans if span.name != "commit"]
    assert [link for span in commits for link in links(span)] == steps
    for span in commits:
        assert span.parent is None
        assert span_attributes(span)["steps"] == len(span.links)
        assert span_attributes(span)["bytes"] > 0
        assert (span.end_time or 0) >= (span.start_time or 0)


async def test_untraced_and_unsampled_turns_have_no_spans() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as harness:
        await harness.start_turn("u1")
        await harness.start_turn("u2", subject="t2/1", trace=UNSAMPLED)
        await harness.advance(45)
        assert len(harness.decisions()) == 2
    assert await collector.spans() == ()
    traced = {
        output["data"]["turn_id"]: str(output.get("traceparent")) for output in harness.outputs
    }
    assert traced["u1"] == "None"
    assert traced["u2"].startswith(f"00-{'c' * 32}-")
    assert traced["u2"].endswith("-00")


async def test_successor_continues_trace() -> None:
    first, second = Collector(), Collector()
    async with running_worker(exporter=first.exporter) as harness:
        await harness.start_turn(trace=START)
        await harness.disconnect_player(trace=DISCONNECT)
        await harness.advance(10)
        harness.exporter = second.exporter
        await harness.kill()
        harness.start()
        await harness.worker.ready.wait()
        await harness.advance(45)
    start = (await first.by_name())["step turn.started"]
    timers = [span for span in await second.spans() if span.name == "timer deadline"]
    assert [(ids(span)[0], parent(span)) for span in timers] == [ids(start)] * 3
    assert {link for span in timers for link in links(span)} == {("b" * 32, "2" * 16)}


async def test_events_that_reach_no_seat_have_spans() -> None:
    collector = Collector()
    trace = {"traceparent": START}
    async with running_worker(exporter=collector.exporter) as harness:
        hand = {"hand_id": "h9"}
        await harness.publish("hand.ended", hand, subject="t9", attributes=trace)
        await harness.publish("hand.ended", hand, subject="t9", attributes=trace)
        await harness.publish("no.such", {}, attributes=trace)
        await harness.start_turn(trace=START, stack=0)
        refusals = [output for output in harness.outputs if "refused" in output["type"]]
    steps = [span for span in await collector.spans() if span.name != "commit"]
    assert [(span.name, span_attributes(span)["verdict"]) for span in steps] == [
        ("step hand.ended", "applied"),
        ("step hand.ended", "ignored"),
        ("step refused", "refused"),
        ("step refused", "refused"),
    ]
    assert [span_attributes(span)["code"] for span in steps[2:]] == [
        "unknown-type",
        "no-decision-to-make",
    ]
    traceparents = [f"00-{'-'.join(ids(span))}-01" for span in steps[2:]]
    assert [notice["traceparent"] for notice in refusals] == traceparents


async def test_spans_contain_no_secrets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["seatwarden", "run", "--amqp", f"amqp://u:{SECRET}@h/"])
    monkeypatch.setenv("SEATWARDEN_AMQP_URL", f"amqp://u:{SECRET}@h/")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", f"authorization=Bearer%20{SECRET}")
    monkeypatch.setenv("OTEL_EXPERIMENTAL_RESOURCE_DETECTORS", "process,os")
    collector = Collector()
    trace = {"traceparent": START}
    async with running_worker(exporter=collector.exporter) as harness:
        await harness.start_turn(trace=START, variant=SECRET, street=SECRET, secret=SECRET)
        cards = {"kind": "discard", "cards": [SECRET[:5], "As"]}
        await harness.start_turn("u2", subject="t2/1", trace=START, **cards)
        data = {"player_id": f"p-{SECRET}", "session_id": SECRET, "reason": SECRET}
        await harness.publish("player.disconnected", data, attributes=trace)
        await harness.start_turn("u3", subject="t3/1", trace=START, policy=SECRET, format=SECRET)
        await harness.advance(45)
    spans = await collector.spans()
    assert any(
        span_attributes(span)["verdict"] == "refused" for span in spans if span.name != "commit"
    )
    for span in spans:
        assert SECRET not in span.to_json()
        assert SECRET[:5] not in span.to_json()
        assert "process.command_args" not in span.resource.attributes
        assert span.resource.attributes["service.name"] == "seatwarden"
        assert span.resource.attributes["service.instance.id"] == "worker-1"


class HangingExporter(SpanExporter):
    """An exporter that blocks until it is released."""

    def __init__(self) -> None:
        self.called = threading.Event()
        self.release = threading.Event()

    def export(self, _spans: Sequence[ReadableSpan]) -> SpanExportResult:
        self.called.set()
        self.release.wait(60)
        return SpanExportResult.FAILURE

    def shutdown(self) -> None:
        """Do nothing."""


async def test_hanging_collector_does_not_block_decisions(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "4")
    monkeypatch.setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1")
    monkeypatch.setattr(tracing, "STOP_SECONDS", 0.05)
    hanging, log = HangingExporter(), Log()
    with capture_sdk_logs(ExportWarningHandler(log.logger)):
        exporter = OtlpExporter(hanging, "worker-1", log.logger)
        async with running_worker(exporter=exporter) as harness:
            await play_until_fold(harness)
            assert await asyncio.to_thread(hanging.called.wait, 10)
            await harness.start_turn("u2", trace=START)
            await harness.advance(45)
            assert len(harness.decisions()) == 2
        await exporter.stop()
        hanging.release.set()
    warned = [call["event"] for call in log.calls]
    assert warned.count("span_flush_timed_out") == 1
    dropped = [call for call in log.calls if "Queue full" in call.get("reason", "")]
    assert len(dropped) == 1


@contextmanager
def capture_sdk_logs(handler: ExportWarningHandler) -> Iterator[None]:
    sdk_logger = logging.getLogger("opentelemetry")
    sdk_logger.propagate = False
    sdk_logger.addHandler(handler)
    try:
        yield
    finally:
        sdk_logger.removeHandler(handler)
        sdk_logger.propagate = True


class ScriptedExporter(SpanExporter):
    """An exporter that returns preset results and logs failures like the SDK."""

    def __init__(self) -> None:
        self.results: list[SpanExportResult] = []

    def export(self, _spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = self.results.pop(0)
        if result is SpanExportResult.FAILURE:
            log = logging.getLogger("opentelemetry.exporter.otlp")
            log.error("Failed to export: %s", "http://user:hunter2@collector/v1/traces refuses")
        return result

    def shutdown(self) -> None:
        """Do nothing."""


def test_export_warnings_are_deduplicated_and_redacted() -> None:
    log, scripted = Log(), ScriptedExporter()
    handler = ExportWarningHandler(log.logger)
    monitored = MonitoredExporter(scripted, handler)
    bad, good = SpanExportResult.FAILURE, SpanExportResult.SUCCESS
    with capture_sdk_logs(handler):
        for result, count in ((bad, 1), (bad, 1), (good, 1), (bad, 2), (bad, 2)):
            scripted.results = [result]
            monitored.export([])
            assert len(log.calls) == count
        logging.getLogger("opentelemetry.util.re").warning("Header invalid: %s", SECRET)
    assert SECRET not in str(log.calls)
    assert "http://***@collector" in str(log.calls)


def test_span_error_is_logged_once() -> None:
    log = Log()
    exporter = OtlpExporter(InMemorySpanExporter(), "worker-1", log.logger)

    def broken() -> Any:
        raise ZeroDivisionError

    for _ in range(2):
        exporter.committed([broken], Commit("q", 1, 2, 1, 1))
    assert len(log.calls) == 1
    asyncio.run(exporter.stop())


# -- Configuration


@pytest.mark.parametrize("text", ["yes", "OTLP", "zipkin", "1"])
def test_only_otlp_is_supported(text: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_TRACES: .*'otlp'"):
        load_settings(traces=text)


def test_disabled_by_default() -> None:
    assert load_settings().traces is None
    assert load_settings(traces="").traces is None
    assert load_settings(traces="otlp").traces == "otlp"


def test_missing_extra_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.worker.telemetry.TRACING_MODULES", ("missing_module.sdk",))
    result = invoke("config", SEATWARDEN_TRACES="otlp")
    assert result.exit_code == 2
    assert "pip install 'path/to/seatwarden[traces]'" in result.stderr
    assert invoke("config").exit_code == 0


def test_opentelemetry_is_imported_lazily() -> None:
    code = (
        "import sys, actors.cli.app, actors.cli.run, actors.cli.settings\n"
        "actors.cli.app.build_app()\n"
        "actors.cli.settings.load_settings()\n"
        "assert not [name for name in sys.modules if name.startswith('opentelemetry')]\n"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


async def test_invalid_sdk_setting_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "0")
    with pytest.raises(TracingError, match="SEATWARDEN_TRACES"):
        async with export_traces("worker-1", SILENT):
            pass


async def test_exporter_uses_otel_variables() -> None:
    log = Log()
    with otlp_collector() as received:
        async with (
            export_traces("worker-1", log.logger) as exporter,
            running_worker(exporter=exporter) as harness,
        ):
            await play_until_fold(harness)
    assert {(path, header) for path, header, _ in received} == {("/v1/traces", f"Bearer {SECRET}")}
    spans = spans_of(received)
    assert {"step turn.started", "timer deadline", "commit"} <= {span.name for span in spans}
    assert SECRET not in str(spans)
    assert log.calls == []


@pytest.mark.parametrize("status", [401, 503])
async def test_collector_error_is_logged_once(status: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1")
    monkeypatch.setattr(tracing, "STOP_SECONDS", 0.2)
    log = Log()
    with otlp_collector(status) as received:
        async with (
            export_traces("worker-1", log.logger) as exporter,
            running_worker(exporter=exporter) as harness,
        ):
            await play_until_fold(harness)
            assert await asyncio.to_thread(log.has_entry.wait, 10)
        assert received
    warnings = [call for call in log.calls if call["event"] == "span_export_failed"]
    assert len(warnings) == 1
    assert SECRET not in str(warnings)
