"""The part `overload` of the bench."""

from __future__ import annotations

from tests.bench.overload.measuring import Size, overload
from tests.bench.overload.telling import in_all, over_time
from tests.bench.tables import Table
from tests.support.rabbitmq.nodes import Node

FULL = Size({"turns": 120.0, "presence": 15.0}, before=5.0, recovery=30.0)
BRIEF = Size({"turns": 8.0, "presence": 5.0}, before=3.0, recovery=10.0, every=5.0)
"""Where it is one part of all, which have ten minutes, or only to see that it works."""


async def measure(node: Node, size: Size, highest: float) -> list[Table]:
    """Overload with each kind of events, by the highest rate (events per second).

    Raises WrongAnswers if an event was lost, or a turn decided wrongly, twice, or never.
    """
    found = []
    for kind in size.over:
        run = await overload(node, size, kind, highest)
        run.check()
        found += [over_time(run, size, kind, highest), in_all(run, size, kind, highest)]
    return found
