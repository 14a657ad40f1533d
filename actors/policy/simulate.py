"""The same machine in virtual time: events in order of arrival, deadlines at their instants.

For programs (`seatwarden simulate`): CloudEvents in, one per line, CloudEvents out, one per line.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from actors.shard.shard import Shard, refused
from statecharts.base.digests import long
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.events import decode
from statecharts.messages.outputs import Output

END_OF_TIME = 1 << 62


@dataclass(slots=True)
class Read:
    """What has been read so far."""

    messages: int = 0
    malformed: int = 0


def run(lines: Iterable[bytes], shard: Shard, read: Read | None = None) -> Iterator[bytes]:
    """Play messages, one CloudEvent a line, and all deadlines after them; yields lines.

    A message arrives at its extension attribute `arrival`, else at its `time`, but never before the
    one that stands before it: the order of the lines is the order of arrival.  Blank lines are
    skipped.  `read` counts them.
    """
    for output in outputs(lines, shard, read):
        yield output.encoded() + b"\n"


def outputs(lines: Iterable[bytes], shard: Shard, read: Read | None = None) -> Iterator[Output]:
    """Do the same, yielding outputs; raises an error of ours if the shard has met one."""
    now, read = 0, read or Read()
    for line in lines:
        if not line.strip():
            continue
        read.messages += 1
        try:
            event = decode(line.strip())
        except Refusal as refusal:
            read.malformed += refusal.code is Code.MALFORMED
            yield refused(refusal, now, long(line.hex()))
            continue
        now = max(now, event.stamp if event.arrival is None else event.arrival)
        yield from shard.fire(now)
        yield from shard.apply(event, now).outputs
    yield from shard.fire(END_OF_TIME)
    if shard.faults:
        raise shard.faults[0]
