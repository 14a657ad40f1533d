"""Reading messages: `decode` beside `json.loads` of the same bytes, and beside batches of them."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from functools import partial
from itertools import islice

from statecharts.messages.batches import Batch, is_batch
from statecharts.messages.errors import Refusal
from statecharts.messages.events import decode
from tests.bench import simulation
from tests.bench.rounds import Rounds
from tests.bench.tables import Table, table

EVENTS = 5_000
ROUNDS = 9
IN_A_BATCH = 50
FLOOR, OURS = "floor: json.loads", "decode"
TOGETHER = f"in batches of {IN_A_BATCH}"
ONE_REFUSED = "the same, one of each refused"
CANDIDATES = (FLOOR, OURS, TOGETHER, ONE_REFUSED)


def measure() -> list[Table]:
    """Time both over all kinds of messages, as they come."""
    lines = [line.strip() for line in islice(simulation.lines(), EVENTS)]

    together = [_batch(some) for some in _batched(lines)]
    one_refused = [_batch([b"{}", *some[1:]]) for some in _batched(lines)]

    def ready(read: Callable[[bytes], object], bodies: list[bytes]) -> Callable[[], None]:
        return partial(_read_all, read, bodies)

    candidates = {
        FLOOR: partial(ready, json.loads, lines),
        OURS: partial(ready, decode, lines),
        TOGETHER: partial(ready, _read_batch, together),
        ONE_REFUSED: partial(ready, _read_batch, one_refused),
    }
    rounds = Rounds(candidates, ROUNDS)
    told = table(
        f"Decoding: {EVENTS:,} messages of {sum(map(len, lines)) // EVENTS} bytes on average,"
        f" median of {ROUNDS} rounds",
        ("", "us/event", "x floor", "x decode"),
        (
            (
                name,
                f"{rounds.seconds(name) / EVENTS * 1e6:.2f}",
                f"{rounds.ratio(name, FLOOR):.2f}",
                f"{rounds.ratio(name, OURS):.2f}",
            )
            for name in CANDIDATES
        ),
    )
    return [told]


def _batched(lines: list[bytes]) -> Iterable[list[bytes]]:
    return (lines[place : place + IN_A_BATCH] for place in range(0, len(lines), IN_A_BATCH))


def _batch(elements: Iterable[bytes]) -> bytes:
    return b"[" + b",".join(elements) + b"]"


def _read_batch(body: bytes) -> None:
    """Read a batch as the service does: the bytes of an event are asked for if it is refused."""
    assert is_batch(body)
    batch = Batch(body)
    for place in range(len(batch)):
        try:
            batch.event(place)
        except Refusal:
            batch.element(place)


def _read_all(read: Callable[[bytes], object], lines: Iterable[bytes]) -> None:
    for line in lines:
        read(line)
