"""Helpers that read a worker's metrics and health endpoints."""

import asyncio
import json
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import prometheus_client
import structlog
from prometheus_client.parser import text_string_to_metric_families

from actors.worker.health import serve_health
from actors.worker.telemetry.endpoint import listen
from actors.worker.worker import Worker
from tests.support.workers import settle

Sample = tuple[str, frozenset[tuple[str, str]]]


@dataclass(frozen=True)
class HttpResponse:
    status: int
    headers: str
    body: bytes

    @property
    def json(self) -> dict[str, Any]:
        data = json.loads(self.body)
        assert isinstance(data, dict)
        return data

    def value(self, name: str, **labels: str) -> float:
        """Return the value of one sample in a `/metrics` response."""
        return samples(self.body)[name, frozenset(labels.items())]


async def http_request(port: int, path: str, method: str = "GET") -> HttpResponse:
    """Send a request to a loopback port. Raise ConnectionError if there is no response."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        request = f"{method} {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n"
        writer.write(request.encode())
        head, _, body = (await reader.read()).partition(b"\r\n\r\n")
    finally:
        writer.close()
    if not head:
        raise ConnectionResetError
    first, _, headers = head.decode().partition("\r\n")
    return HttpResponse(int(first.split()[1]), headers, body)


def samples(page: bytes) -> dict[Sample, float]:
    """Parse the Prometheus text format into values by sample name and labels."""
    return {
        (sample.name, frozenset(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(page.decode())
        for sample in family.samples
    }


@asynccontextmanager
async def health_server(worker: Worker) -> AsyncIterator[int]:
    """Serve a worker's health endpoints and yield the port."""
    listener = listen("127.0.0.1", 0)
    async with serve_health(listener, worker, structlog.wrap_logger(structlog.ReturnLogger())):
        await settle()
        yield listener.getsockname()[1]


async def scrape(worker: Worker) -> bytes:
    """Return the body of a worker's `/metrics` response."""
    async with health_server(worker) as port:
        return (await http_request(port, "/metrics")).body


def counts(counter: prometheus_client.Counter) -> Counter[Any]:
    """Return a counter's non-zero values, keyed by its only label or by a tuple of its labels."""
    [family] = counter.collect()
    values = Counter[Any]()
    for sample in family.samples:
        labels = tuple(sample.labels.values())
        values[labels[0] if len(labels) == 1 else labels] = int(sample.value)
    return +values


def observed(histogram: prometheus_client.Histogram, statistic: str) -> float:
    """Return the "count" or "sum" of a histogram's observations."""
    [family] = histogram.collect()
    [value] = (sample.value for sample in family.samples if sample.name.endswith(statistic))
    return value
