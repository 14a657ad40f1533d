"""Whether what the extra `traces` brings is there; nothing of it is imported by asking."""

from __future__ import annotations

from importlib.util import find_spec

NEEDS = ("opentelemetry.sdk", "opentelemetry.exporter.otlp.proto.http")


def is_installed() -> bool:
    """Say whether spans can be exported."""
    try:
        return all(find_spec(name) is not None for name in NEEDS)
    except ModuleNotFoundError:  # what stands before the last dot
        return False


class TracingError(Exception):
    """Traces cannot be exported as the environment asks; the message says why."""
