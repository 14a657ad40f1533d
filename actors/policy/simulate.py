"""The same machine in virtual time: events in order of arrival, deadlines at their instants.

For programs (`seatwarden simulate`): CloudEvents in, one per line, CloudEvents out, one per line.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from actors.shard.shard import Shard, build_rejection_notice
from statecharts.base.digests import digest128
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import decode
from statecharts.messages.outputs import Output

END_OF_TIME = 1 << 62


@dataclass(slots=True)
class InputCounts:
    """What has been read so far."""

    messages: int = 0
    malformed: int = 0


def run(lines: Iterable[bytes], shard: Shard, counts: InputCounts | None = None) -> Iterator[bytes]:
    """Play messages, one CloudEvent a line, and all deadlines after them; yields lines.

    A message arrives at its extension attribute `arrival`, else at its `time`, but never before the
    one that stands before it: the order of the lines is the order of arrival.  Blank lines are
    skipped.  `read` counts them.
    """
    for output in run_outputs(lines, shard, counts):
        yield output.encode() + b"\n"


def run_outputs(
    lines: Iterable[bytes], shard: Shard, counts: InputCounts | None = None
) -> Iterator[Output]:
    """Do the same, yielding outputs; raises an error of ours if the shard has met one."""
    now, counts = 0, counts or InputCounts()
    for line in lines:
        if not line.strip():
            continue
        counts.messages += 1
        try:
            event = decode(line.strip())
        except EventRejectedError as refusal:
            counts.malformed += refusal.code is RejectionCode.MALFORMED
            yield build_rejection_notice(refusal, now, digest128(line.hex()))
            continue
        now = max(now, event.timestamp if event.arrival is None else event.arrival)
        yield from shard.fire(now)
        yield from shard.apply(event, now).outputs
    yield from shard.fire(END_OF_TIME)
    if shard.internal_errors:
        raise shard.internal_errors[0]
