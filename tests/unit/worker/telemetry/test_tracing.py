"""What a worker tells a collector of its steps, and that a collector cannot hold it up."""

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
LOSS = "00-" + "b" * 32 + "-" + "2" * 16 + "-01"
UNSAMPLED = "00-" + "c" * 32 + "-" + "3" * 16 + "-00"
SILENT = structlog.wrap_logger(structlog.ReturnLogger())


@pytest.fixture(autouse=True)
def no_thread_stays() -> Iterator[None]:
    """Wait for the library's threads: tests that come after ask chance, as these do."""
    before = set(threading.enumerate())
    yield
    for thread in set(threading.enumerate()) - before:
        thread.join(30)
        assert not thread.is_alive(), thread


class Collector:
    """Has spans collected, and gives them by name when all are there."""

    def __init__(self) -> None:
        self._memory = InMemorySpanExporter()
        self.exporter = OtlpExporter(self._memory, "worker-1", SILENT)

    async def spans(self) -> tuple[ReadableSpan, ...]:
        await self.exporter.stop()
        return self._memory.get_finished_spans()

    async def named(self) -> dict[str, ReadableSpan]:
        found = {span.name: span for span in await self.spans() if span.name != "commit"}
        assert found
        return found


class Log:
    """What is logged, from whatever thread."""

    def __init__(self) -> None:
        self.calls: list[dict[str, Any]] = []
        self.is_first = threading.Event()
        self.logger = structlog.wrap_logger(structlog.ReturnLogger(), processors=[self._note])

    def _note(self, _logger: object, _name: str, call: Any) -> Any:
        self.calls.append(dict(call))
        self.is_first.set()
        return call


def told(span: ReadableSpan) -> dict[str, Any]:
    return {
        name.removeprefix("seatwarden."): value for name, value in (span.attributes or {}).items()
    }


def ids(span: ReadableSpan) -> tuple[str, str]:
    assert span.context is not None
    return f"{span.context.trace_id:032x}", f"{span.context.span_id:016x}"


def parent(span: ReadableSpan) -> str | None:
    return f"{span.parent.span_id:016x}" if span.parent else None


def links(span: ReadableSpan) -> list[tuple[str, str]]:
    return [(f"{one.context.trace_id:032x}", f"{one.context.span_id:016x}") for one in span.links]


async def a_fold(house: WorkerHarness) -> None:
    await house.start_turn(trace=START)
    await house.advance(5)
    await house.disconnect_player(trace=LOSS)
    await house.advance(40)
    assert [one[2] for one in house.decisions()] == ["grace-expired"]


async def test_each_step_has_a_span_whose_id_the_messages_name() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as house:
        await a_fold(house)
    spans = await collector.named()
    start = spans["step turn.started"]
    assert parent(start) == "1" * 16
    assert start.kind is SpanKind.CONSUMER
    attributes = told(start)
    assert attributes.pop("waited_ms") == 0
    assert attributes == {
        "table": "t1", "seat": 1, "turn": "u1", "trigger": "turn.started", "event_id": "e0",
        "verdict": "applied", "transition": "turn-begins", "from": "idle", "to": "acting",
    }  # fmt: skip
    loss = spans["step player.disconnected"]
    assert (ids(loss)[0], parent(loss)) == ("b" * 32, "2" * 16)
    assert links(loss) == [ids(start)]
    due = [span for span in await collector.spans() if span.name == "timer deadline"]
    assert [told(span)["to"] for span in due] == ["buffer", "disconnection_grace", "auto_action"]
    for span in due:
        assert (ids(span)[0], parent(span)) == ids(start)
        assert links(span) == [("b" * 32, "2" * 16)], "the word of the loss"
        assert span.kind is SpanKind.INTERNAL
    decided = told(due[-1])
    assert (decided["rule"], decided["action"]) == ("grace-expired", "fold")
    assert decided["late_ms"] >= 0
    lasted = ((due[-1].end_time or 0) - (due[-1].start_time or 0)) // 1_000_000
    assert lasted == decided["late_ms"]
    [decision] = [one for one in house.outputs if "decision" in one["type"]]
    assert decision["traceparent"] == f"00-{'-'.join(ids(due[-1]))}-01"
    assert decision["id"].startswith(ids(due[-1])[1])


async def test_each_commit_has_a_span_with_links_to_its_steps() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as house:
        await a_fold(house)
    spans = await collector.spans()
    commits = [span for span in spans if span.name == "commit"]
    steps = [ids(span) for span in spans if span.name != "commit"]
    assert [link for span in commits for link in links(span)] == steps
    for span in commits:
        assert span.parent is None
        assert told(span)["steps"] == len(span.links)
        assert told(span)["bytes"] > 0
        assert (span.end_time or 0) >= (span.start_time or 0)


async def test_nothing_is_told_of_what_nobody_traces() -> None:
    collector = Collector()
    async with running_worker(exporter=collector.exporter) as house:
        await house.start_turn("u1")
        await house.start_turn("u2", subject="t2/1", trace=UNSAMPLED)
        await house.advance(45)
        assert len(house.decisions()) == 2
    assert await collector.spans() == ()
    traced = {one["data"]["turn_id"]: str(one.get("traceparent")) for one in house.outputs}
    assert traced["u1"] == "None"
    assert traced["u2"].startswith(f"00-{'c' * 32}-")
    assert traced["u2"].endswith("-00")


async def test_a_successor_goes_on_in_the_trace() -> None:
    first, second = Collector(), Collector()
    async with running_worker(exporter=first.exporter) as house:
        await house.start_turn(trace=START)
        await house.disconnect_player(trace=LOSS)
        await house.advance(10)
        house.exporter = second.exporter
        await house.kill()
        house.start()
        await house.worker.ready.wait()
        await house.advance(45)
    start = (await first.named())["step turn.started"]
    due = [span for span in await second.spans() if span.name == "timer deadline"]
    assert [(ids(span)[0], parent(span)) for span in due] == [ids(start)] * 3
    assert {link for span in due for link in links(span)} == {("b" * 32, "2" * 16)}


async def test_what_never_came_to_a_seat_has_a_span_too() -> None:
    collector = Collector()
    within = {"traceparent": START}
    async with running_worker(exporter=collector.exporter) as house:
        hand = {"hand_id": "h9"}
        await house.publish("hand.ended", hand, subject="t9", attributes=within)
        await house.publish("hand.ended", hand, subject="t9", attributes=within)
        await house.publish("no.such", {}, attributes=within)
        await house.start_turn(trace=START, stack=0)
        refusals = [one for one in house.outputs if "refused" in one["type"]]
    steps = [span for span in await collector.spans() if span.name != "commit"]
    assert [(span.name, told(span)["verdict"]) for span in steps] == [
        ("step hand.ended", "applied"),
        ("step hand.ended", "ignored"),
        ("step rejected", "refused"),
        ("step rejected", "refused"),
    ]
    assert [told(span)["code"] for span in steps[2:]] == ["unknown-type", "no-decision-to-make"]
    named = [f"00-{'-'.join(ids(span))}-01" for span in steps[2:]]
    assert [one["traceparent"] for one in refusals] == named


async def test_no_secret_is_in_a_span(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["seatwarden", "run", "--amqp", f"amqp://u:{SECRET}@h/"])
    monkeypatch.setenv("SEATWARDEN_AMQP_URL", f"amqp://u:{SECRET}@h/")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", f"authorization=Bearer%20{SECRET}")
    monkeypatch.setenv("OTEL_EXPERIMENTAL_RESOURCE_DETECTORS", "process,os")
    collector = Collector()
    within = {"traceparent": START}
    async with running_worker(exporter=collector.exporter) as house:
        await house.start_turn(trace=START, variant=SECRET, street=SECRET, secret=SECRET)
        cards = {"kind": "discard", "cards": [SECRET[:5], "As"]}
        await house.start_turn("u2", subject="t2/1", trace=START, **cards)
        data = {"player_id": f"p-{SECRET}", "session_id": SECRET, "reason": SECRET}
        await house.publish("player.disconnected", data, attributes=within)
        await house.start_turn("u3", subject="t3/1", trace=START, policy=SECRET, format=SECRET)
        await house.advance(45)
    spans = await collector.spans()
    assert any(told(span)["verdict"] == "refused" for span in spans if span.name != "commit")
    for span in spans:
        assert SECRET not in span.to_json()
        assert SECRET[:5] not in span.to_json()
        assert "process.command_args" not in span.resource.attributes
        assert span.resource.attributes["service.name"] == "seatwarden"
        assert span.resource.attributes["service.instance.id"] == "worker-1"


class Hanging(SpanExporter):
    """A collector that takes a connection and never answers."""

    def __init__(self) -> None:
        self.asked = threading.Event()
        self.let_go = threading.Event()

    def export(self, _spans: Sequence[ReadableSpan]) -> SpanExportResult:
        self.asked.set()
        self.let_go.wait(60)
        return SpanExportResult.FAILURE

    def shutdown(self) -> None:
        """It does not."""


async def test_a_collector_that_hangs_holds_nobody_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "4")
    monkeypatch.setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1")
    monkeypatch.setattr(tracing, "STOP_SECONDS", 0.05)
    hanging, log = Hanging(), Log()
    with library_told(ExportWarningHandler(log.logger)):
        exporter = OtlpExporter(hanging, "worker-1", log.logger)
        async with running_worker(exporter=exporter) as house:
            await a_fold(house)
            assert await asyncio.to_thread(hanging.asked.wait, 10)
            await house.start_turn("u2", trace=START)
            await house.advance(45)
            assert len(house.decisions()) == 2
        await exporter.stop()
        hanging.let_go.set()
    warned = [call["event"] for call in log.calls]
    assert warned.count("span_flush_timed_out") == 1
    dropped = [call for call in log.calls if "Queue full" in call.get("reason", "")]
    assert len(dropped) == 1, "told once"


@contextmanager
def library_told(troubles: ExportWarningHandler) -> Iterator[None]:
    library = logging.getLogger("opentelemetry")
    library.propagate = False
    library.addHandler(troubles)
    try:
        yield
    finally:
        library.removeHandler(troubles)
        library.propagate = True


class Failing(SpanExporter):
    """Fails, or gets through."""

    def __init__(self) -> None:
        self.results: list[SpanExportResult] = []

    def export(self, _spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = self.results.pop(0)
        if result is SpanExportResult.FAILURE:
            log = logging.getLogger("opentelemetry.exporter.otlp")
            log.error("Failed to export: %s", "http://user:hunter2@collector/v1/traces refuses")
        return result

    def shutdown(self) -> None:
        """Nothing is open."""


def test_trouble_is_told_once_until_spans_get_through_and_without_passwords() -> None:
    log, failing = Log(), Failing()
    troubles = ExportWarningHandler(log.logger)
    watched = MonitoredExporter(failing, troubles)
    bad, good = SpanExportResult.FAILURE, SpanExportResult.SUCCESS
    with library_told(troubles):
        for result, count in ((bad, 1), (bad, 1), (good, 1), (bad, 2), (bad, 2)):
            failing.results = [result]
            watched.export([])
            assert len(log.calls) == count
        logging.getLogger("opentelemetry.util.re").warning("Header invalid: %s", SECRET)
    assert SECRET not in str(log.calls)
    assert "http://***@collector" in str(log.calls)


def test_a_fault_in_making_a_span_costs_spans_alone() -> None:
    log = Log()
    exporter = OtlpExporter(InMemorySpanExporter(), "worker-1", log.logger)

    def broken() -> Any:
        raise ZeroDivisionError

    for _ in range(2):
        exporter.committed([broken], Commit("q", 1, 2, 1, 1))
    assert len(log.calls) == 1
    asyncio.run(exporter.stop())


# -- Asked for, or not


@pytest.mark.parametrize("text", ["yes", "OTLP", "zipkin", "1"])
def test_only_otlp_is_known(text: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_TRACES: .*'otlp'"):
        load_settings(traces=text)


def test_it_is_off_unless_asked_for() -> None:
    assert load_settings().traces is None
    assert load_settings(traces="").traces is None
    assert load_settings(traces="otlp").traces == "otlp"


def test_the_extra_that_is_missing_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.worker.telemetry.TRACING_MODULES", ("seatwarden_without.sdk",))
    result = invoke("config", SEATWARDEN_TRACES="otlp")
    assert result.exit_code == 2
    assert "pip install '.[traces]'" in result.stderr
    assert invoke("config").exit_code == 0


def test_nothing_of_the_library_is_imported_unless_asked() -> None:
    code = (
        "import sys, actors.cli.app, actors.cli.run, actors.cli.settings\n"
        "actors.cli.app.program()\n"
        "actors.cli.settings.effective()\n"
        "assert not [one for one in sys.modules if one.startswith('opentelemetry')]\n"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


async def test_what_the_library_cannot_use_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "0")
    with pytest.raises(TracingError, match="SEATWARDEN_TRACES: cannot be exported: "):
        async with export_traces("worker-1", SILENT):
            pass


async def test_a_collector_gets_the_spans_by_the_librarys_own_variables() -> None:
    log = Log()
    with otlp_collector() as received:
        async with (
            export_traces("worker-1", log.logger) as exporter,
            running_worker(exporter=exporter) as house,
        ):
            await a_fold(house)
    assert {(path, header) for path, header, _ in received} == {("/v1/traces", f"Bearer {SECRET}")}
    spans = spans_of(received)
    assert {"step turn.started", "timer deadline", "commit"} <= {span.name for span in spans}
    assert SECRET not in str(spans)
    assert log.calls == []


@pytest.mark.parametrize("status", [401, 503])
async def test_a_collector_that_refuses_is_told_of_once_and_the_work_goes_on(
    status: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1")
    monkeypatch.setattr(tracing, "STOP_SECONDS", 0.2)
    log = Log()
    with otlp_collector(status) as received:
        async with (
            export_traces("worker-1", log.logger) as exporter,
            running_worker(exporter=exporter) as house,
        ):
            await a_fold(house)
            assert await asyncio.to_thread(log.is_first.wait, 10)
        assert received
    told = [call for call in log.calls if "told once" in call["event"]]
    assert len(told) == 1
    assert SECRET not in str(told)
