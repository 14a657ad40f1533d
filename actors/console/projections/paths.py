"""The lines of the table that a turn has taken, from its timeline's record."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

Entry = Mapping[str, Any]


class Taken(NamedTuple):
    """A line that applied, and how late it was noticed where a deadline brought it."""

    line: str
    late_ms: int | None


def taken(data: Mapping[str, Any]) -> Iterator[Taken]:
    """Yield the lines in order; `data` is that of a record.

    An event that changed the state stands there twice, as what was heard and as what changed: it is
    one line.  What was ignored has taken none.
    """
    entries = data["entries"]
    for place, entry in enumerate(entries):
        if not (line := entry.get("line")):
            continue
        if entry["what"] == "change":
            yield Taken(line, entry.get("late_ms"))
        elif entry.get("verdict") == "applied" and line not in _changes(entries[place + 1 :]):
            yield Taken(line, None)


def _changes(entries: list[Entry]) -> list[str]:
    """Return the lines of what an event has changed: up to the next thing that was heard."""
    lines = []
    for entry in entries:
        if entry["what"] == "input":
            break
        if entry["what"] == "change":
            lines.append(entry["line"])
    return lines
