"""Statechart diagrams for the Statechart, Turns and Simulator pages."""

import asyncio
from collections import Counter
from functools import lru_cache

from actors.console.errors import ApiError
from actors.console.projections.monitor import Monitor
from actors.console.views import Json
from actors.policy.diagrams import GraphvizError, render_svg
from statecharts.base.states import OPEN_STATES, State
from statecharts.diagrams.drawing import to_dot
from statecharts.diagrams.graph import build_graph
from statecharts.policies.policy import Policy

CACHE_SIZE = 64


def list_policies(monitor: Monitor) -> list[Policy]:
    """Return the console's own policies and those in the journals, the most used first.

    The most used policy is the one that the most seats' current turns have. The default policy wins
    a tie.
    """
    default = monitor.policies.default
    policies = {default.digest: default, **monitor.policies.by_digest}
    for shard in monitor.shard_states:
        policies |= shard.policies
    seats = monitor.seats(*OPEN_STATES, State.AUTO_ACTION)
    turns = Counter(seat.turn.policy.digest for _, seat in seats if seat.turn)
    return sorted(policies.values(), key=lambda policy: -turns[policy.digest])


async def get_diagram(policy: Policy | None) -> Json:
    """Return the diagram of a policy, or the full statechart for None.

    Raises:
        ApiError: If Graphviz is needed and is missing or fails.
    """
    try:
        return {"svg": await asyncio.to_thread(draw, policy)}
    except GraphvizError as error:
        advice = "The console's host needs Graphviz to draw this diagram."
        raise ApiError(503, "diagram-unavailable", str(error), advice) from error


@lru_cache(CACHE_SIZE)
def draw(policy: Policy | None) -> str:
    """Return a diagram as SVG. Blocks while Graphviz runs."""
    graph = build_graph(policy, recovery=policy is None)
    return render_svg(to_dot(graph))
