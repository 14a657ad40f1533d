"""Run a stream of events through a shard in virtual time, without a broker."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from actors.shard.shard import Shard, build_refusal_notice
from statecharts.base.digests import digest128
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import decode
from statecharts.messages.outputs import Output

END_OF_TIME = 1 << 62


@dataclass(slots=True)
class InputCounts:
    """The number of messages read, and how many of them were malformed."""

    messages: int = 0
    malformed: int = 0


def run_outputs(
    lines: Iterable[bytes], shard: Shard, counts: InputCounts | None = None
) -> Iterator[Output]:
    """Apply events to a shard, fire all remaining timers, and yield the outputs.

    An event arrives at its `arrival` attribute, or else at its `time`, but never before the
    preceding event.

    Args:
        lines: One CloudEvent per line, in arrival order. Blank lines are skipped.
        shard: The shard that processes the events.
        counts: Updated as the lines are read.
    """
    now = 0
    counts = counts or InputCounts()
    for line in lines:
        if not line.strip():
            continue
        counts.messages += 1
        try:
            event = decode(line.strip())
        except EventRefusedError as error:
            if error.code is RefusalCode.MALFORMED:
                counts.malformed += 1
            yield build_refusal_notice(error, now, digest128(line.hex()))
            continue

        arrival = event.timestamp if event.arrival is None else event.arrival
        now = max(now, arrival)
        yield from shard.fire(now).outputs
        yield from shard.apply(event, now).outputs
    yield from shard.fire(END_OF_TIME).outputs
