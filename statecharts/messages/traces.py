"""W3C Trace Context in the CloudEvents attributes `traceparent` and `tracestate`.

An invalid trace context is dropped. It never causes an event to be refused.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

MAX_STATE_LENGTH = 512
"""A `tracestate` with more characters than this is dropped."""
MAX_MEMBERS = 32

_PARENT = re.compile(
    r"(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?",
    re.ASCII | re.DOTALL,
)
_KEY = r"[a-z0-9][a-z0-9_\-*/]{0,255}|[a-z0-9][a-z0-9_\-*/]{0,240}@[a-z][a-z0-9_\-*/]{0,13}"
_VALUE = r"[\x20-\x2b\x2d-\x3c\x3e-\x7e]{0,255}[\x21-\x2b\x2d-\x3c\x3e-\x7e]"
_MEMBER = re.compile(rf"({_KEY})=({_VALUE})", re.ASCII)
_SAMPLED, _RANDOM = 1, 2
_TRACE, _SPAN = slice(3, 35), slice(36, 52)
"""The positions of the trace id and span id within a `traceparent`."""


@dataclass(frozen=True, slots=True)
class TraceContext:
    """The trace that a message belongs to, and the span that sent it."""

    parent: str
    """The `traceparent`, normalized to version 00: `00-<trace id>-<span id>-<flags>`."""
    state: str = ""
    """The `tracestate`, or an empty string."""

    @property
    def trace_id(self) -> str:
        """The trace id, as 32 hexadecimal digits."""
        return self.parent[_TRACE]

    @property
    def span_id(self) -> str:
        """The span id, as 16 hexadecimal digits."""
        return self.parent[_SPAN]

    @property
    def is_sampled(self) -> bool:
        """Whether the sender set the sampled flag."""
        return bool(int(self.parent[-2:], 16) & _SAMPLED)

    def with_span(self, span_id: str) -> TraceContext:
        """Return the context of another span in the same trace.

        >>> context = TraceContext("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
        >>> context.with_span("f" * 16).parent
        '00-4bf92f3577b34da6a3ce929d0e0e4736-ffffffffffffffff-01'
        """
        return TraceContext(f"{self.parent[:36]}{span_id}{self.parent[52:]}", self.state)

    def attributes(self) -> dict[str, str]:
        """Return this context as CloudEvents attributes."""
        parent = {"traceparent": self.parent}
        return {**parent, "tracestate": self.state} if self.state else parent


def parse_trace_context(traceparent: object, tracestate: object = None) -> TraceContext | None:
    """Parse the trace attributes of an event.

    Args:
        traceparent: Versions after 00 are read as version 00.
        tracestate: Dropped if it is invalid.

    Returns:
        The context, or None if `traceparent` is invalid.
    """
    match = _PARENT.fullmatch(traceparent) if isinstance(traceparent, str) else None
    if match is None:
        return None
    version, trace, span, flags, extra = match.groups()
    if version == "00" and extra is not None:
        return None
    known_flags = int(flags, 16) & (_SAMPLED | _RANDOM)
    return TraceContext(f"00-{trace}-{span}-{known_flags:02x}", _parse_state(tracestate))


def _parse_state(text: object) -> str:
    if not isinstance(text, str) or len(text) > MAX_STATE_LENGTH:
        return ""
    members = [member for part in text.split(",") if (member := part.strip(" \t"))]
    matches = [_MEMBER.fullmatch(member) for member in members]
    keys = {match[1] for match in matches if match}
    # A duplicate key or an invalid member invalidates the whole list.
    return ",".join(members) if len(keys) == len(members) <= MAX_MEMBERS else ""
