"""A collector of OTLP over HTTP, on loopback, which the library's own variables name."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import ClassVar

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from tests.support.rabbitmq.ports import LOCALHOST

SECRET = "hunter2"
"""A secret, which is to be found nowhere but where it belongs."""
Received = tuple[str, str | None, ExportTraceServiceRequest]
"""Path, header `authorization`, and what came."""


class CollectorHandler(BaseHTTPRequestHandler):
    """A collector of OTLP over HTTP, on loopback."""

    received: ClassVar[list[Received]] = []
    status: ClassVar[int] = 200

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        found = ExportTraceServiceRequest.FromString(body)
        self.received.append((self.path, self.headers["authorization"], found))
        self.send_response(self.status)
        self.end_headers()

    def log_message(self, *_told: object) -> None:
        """Nothing on standard error."""


@contextmanager
def otlp_collector(status: int = 200) -> Iterator[list[Received]]:
    """A collector that answers so, as the environment names it; gives what it receives."""
    CollectorHandler.received, CollectorHandler.status = [], status
    with ThreadingHTTPServer((LOCALHOST, 0), CollectorHandler) as server:
        serving = threading.Thread(target=server.serve_forever, args=(0.01,))
        serving.start()
        with pytest.MonkeyPatch.context() as environment:
            environment.setenv(
                "OTEL_EXPORTER_OTLP_ENDPOINT", f"http://{LOCALHOST}:{server.server_port}"
            )
            environment.setenv("OTEL_EXPORTER_OTLP_HEADERS", f"authorization=Bearer%20{SECRET}")
            try:
                yield CollectorHandler.received
            finally:
                server.shutdown()
                serving.join()


def spans_of(received: Iterable[Received]) -> list[Span]:
    return [
        span
        for *_, request in received
        for resource in request.resource_spans
        for scope in resource.scope_spans
        for span in scope.spans
    ]
