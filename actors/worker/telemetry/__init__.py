"""Logs, metrics and traces.

Only `tracing` needs the `traces` extra. The other modules, and the
names defined here, can be imported without it.
"""

from importlib.util import find_spec

TRACING_MODULES = ("opentelemetry.sdk", "opentelemetry.exporter.otlp.proto.http")


class TracingError(Exception):
    """The OpenTelemetry exporter is misconfigured."""


def can_trace() -> bool:
    """Return whether the `traces` extra is installed."""
    try:
        return all(find_spec(name) is not None for name in TRACING_MODULES)
    except ModuleNotFoundError:  # A parent package is missing.
        return False
