"""Run a stream of events through a shard in virtual time, without a broker."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from actors.shard.shard import Shard, build_refusal_notice
from statecharts.base.digests import digest128
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from statecharts.messages.outputs import EventRefused, Output

END_OF_TIME = 1 << 62


def run_outputs(
    lines: Iterable[bytes],
    shard: Shard,
    on_refusal: Callable[[int, EventRefused], None] | None = None,
) -> Iterator[Output]:
    """Apply events to a shard, fire all remaining timers, and yield the outputs.

    An event arrives at its `arrival` attribute, or else at its `time`, but never before the
    preceding event.

    Args:
        lines: One CloudEvent per line, in arrival order. Blank lines are skipped.
        shard: The shard that processes the events.
        on_refusal: Called with the number of a line, counted from 1, and a refusal that it causes.
    """
    now = 0
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        outputs: Sequence[Output]
        try:
            event = decode(line.strip())
        except EventRefusedError as error:
            outputs = [build_refusal_notice(error, now, digest128(line.hex()))]
        else:
            arrival = event.timestamp if event.arrival is None else event.arrival
            now = max(now, arrival)
            yield from shard.fire(now).outputs
            outputs = shard.apply(event, now).outputs
        for output in outputs:
            if on_refusal and isinstance(output, EventRefused):
                on_refusal(number, output)
            yield output
    yield from shard.fire(END_OF_TIME).outputs
