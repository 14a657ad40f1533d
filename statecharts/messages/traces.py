"""W3C Trace Context in the CloudEvents attributes `traceparent` and `tracestate`.

An invalid trace context is dropped. It never causes an event to be refused.
"""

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
_SAMPLED = 1
_RANDOM = 2


@dataclass(frozen=True, slots=True)
class TraceContext:
    """The trace that a message belongs to, and the span that sent it."""

    parent: str
    """The `traceparent`, normalized to version 00: `00-<trace id>-<span id>-<flags>`."""
    state: str = ""
    """The `tracestate`, or an empty string."""

    def attributes(self) -> dict[str, str]:
        """Return this context as CloudEvents attributes."""
        attributes = {"traceparent": self.parent}
        if self.state:
            attributes["tracestate"] = self.state
        return attributes


def parse_trace_context(traceparent: object, tracestate: object = None) -> TraceContext | None:
    """Parse the trace attributes of an event.

    Args:
        traceparent: Versions after 00 are read as version 00.
        tracestate: Dropped if it is invalid.

    Returns:
        The context, or None if `traceparent` is invalid.
    """
    if not isinstance(traceparent, str):
        return None
    match = _PARENT.fullmatch(traceparent)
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
    parts = [part.strip(" \t") for part in text.split(",")]
    members = [part for part in parts if part]
    matches = [_MEMBER.fullmatch(member) for member in members]
    keys = {match[1] for match in matches if match}
    # A duplicate key or an invalid member invalidates the whole list.
    if len(keys) != len(members) or len(members) > MAX_MEMBERS:
        return ""
    return ",".join(members)
