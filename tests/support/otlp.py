"""A fake OTLP/HTTP collector on loopback."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import ClassVar

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from actors.broker.node import LOCALHOST

SECRET = "hunter2"  # noqa: S105 - test value
"""A credential that must not leak into logs or spans."""
Received = tuple[str, str | None, ExportTraceServiceRequest]
"""A request's path, `authorization` header and body."""


class CollectorHandler(BaseHTTPRequestHandler):
    """Records export requests and responds with `status`."""

    received: ClassVar[list[Received]] = []
    status: ClassVar[int] = 200

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        request = ExportTraceServiceRequest.FromString(body)
        self.received.append((self.path, self.headers["authorization"], request))
        self.send_response(self.status)
        self.end_headers()

    def log_message(self, *_args: object) -> None:
        """Suppress the access log."""


@contextmanager
def otlp_collector(status: int = 200) -> Iterator[list[Received]]:
    """Run a collector, point the `OTEL_*` variables at it and yield the requests it receives."""
    CollectorHandler.received, CollectorHandler.status = [], status
    with ThreadingHTTPServer((LOCALHOST, 0), CollectorHandler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        with pytest.MonkeyPatch.context() as environment:
            environment.setenv(
                "OTEL_EXPORTER_OTLP_ENDPOINT", f"http://{LOCALHOST}:{server.server_port}"
            )
            environment.setenv("OTEL_EXPORTER_OTLP_HEADERS", f"authorization=Bearer%20{SECRET}")
            try:
                yield CollectorHandler.received
            finally:
                server.shutdown()
                thread.join()


def spans_of(received: Iterable[Received]) -> list[Span]:
    return [
        span
        for *_, request in received
        for resource in request.resource_spans
        for scope in resource.scope_spans
        for span in scope.spans
    ]
