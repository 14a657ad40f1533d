"""The trace in which a message stands: W3C Trace Context, as attributes of a CloudEvent.

Passed on as text.  What is no trace context is left out, never refused: it says nothing about the
game.  (CloudEvents, Distributed Tracing extension: `traceparent`, `tracestate`.)
"""

from __future__ import annotations

import re
from typing import NamedTuple

MAX_STATE_LENGTH = 512
"""Characters of a `tracestate` that is passed on; a longer one is left out."""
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
"""Where a `traceparent` has the trace's id and the span's."""


class TraceContext(NamedTuple):
    """Where a message stands: the span that sent it, and in which trace."""

    parent: str
    """`traceparent` of version 00, whatever came: `00-<trace>-<span>-<flags>`."""
    state: str = ""
    """`tracestate`, "" for none."""

    @property
    def trace_id(self) -> str:
        """32 digits of hex."""
        return self.parent[_TRACE]

    @property
    def span_id(self) -> str:
        """16 digits of hex."""
        return self.parent[_SPAN]

    @property
    def is_sampled(self) -> bool:
        """Whether who has sent it records the trace."""
        return bool(int(self.parent[-2:], 16) & _SAMPLED)

    def with_span(self, span_id: str) -> TraceContext:
        """Return where a message stands that another span of the same trace sends.

        >>> Trace("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01").through("f" * 16)
        Trace(parent='00-4bf92f3577b34da6a3ce929d0e0e4736-ffffffffffffffff-01', state='')
        """
        return TraceContext(f"{self.parent[:36]}{span_id}{self.parent[52:]}", self.state)

    def attributes(self) -> dict[str, str]:
        """Return the attributes of a CloudEvent that say it."""
        parent = {"traceparent": self.parent}
        return {**parent, "tracestate": self.state} if self.state else parent


def parse_trace_context(traceparent: object, tracestate: object = None) -> TraceContext | None:
    """Return what two attributes say; None if the first is no `traceparent`.

    Of a version that is newer than ours, what ours knows of it; a `tracestate` that is none is left
    out.

    >>> read("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a=1").state
    'a=1'
    >>> read("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01") is None
    True
    """
    match = _PARENT.fullmatch(traceparent) if isinstance(traceparent, str) else None
    if match is None:
        return None
    version, trace, span, flags, more = match.groups()
    if version == "00" and more is not None:
        return None
    known = int(flags, 16) & (_SAMPLED | _RANDOM)
    return TraceContext(f"00-{trace}-{span}-{known:02x}", _state(tracestate))


def _state(text: object) -> str:
    if not isinstance(text, str) or len(text) > MAX_STATE_LENGTH:
        return ""
    members = [member for one in text.split(",") if (member := one.strip(" \t"))]
    matches = [_MEMBER.fullmatch(member) for member in members]
    keys = {match[1] for match in matches if match}
    # One key twice, or a member that is none: nothing of it can be relied upon.
    return ",".join(members) if len(keys) == len(members) <= MAX_MEMBERS else ""
