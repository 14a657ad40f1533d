"""Which diagram the console serves."""

from collections.abc import Iterator

import pytest

from actors.console import diagrams
from actors.policy import load_bundled
from statecharts.policies.policy import Policies
from tests.support.console.client import Client
from tests.support.workers import WorkerHarness

POLICIES = load_bundled()
INLINE_POLICY = """
policy: {name: inline, grace: [{seconds: 42}]}
scenarios: [{name: timeout, events: [[0, turn.started, {to_call: 0, pots: [150]}]]}]
"""


@pytest.fixture(autouse=True)
def _no_graphviz(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("PATH", "")
    diagrams.draw.cache_clear()
    yield
    diagrams.draw.cache_clear()


@pytest.fixture
def _serve_dot_source(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(diagrams, "render_svg", lambda dot: dot)


async def fetch(console: Client, digest: str) -> str:
    return str((await console.get(f"/api/diagram?policy={digest}")).json["svg"])


async def test_only_the_default_diagram_is_available_without_graphviz(console: Client) -> None:
    default, other, *_ = (await console.get("/api/diagrams")).json["policies"]
    assert "Policy adda52" in await fetch(console, default["digest"])
    response = await console.get(f"/api/diagram?policy={other['digest']}")
    assert (response.status, response.json["error"]["code"]) == (503, "diagram-unavailable")


@pytest.mark.usefixtures("_serve_dot_source")
async def test_policy_in_use_is_read_from_the_journal(
    harness: WorkerHarness, console: Client
) -> None:
    console.monitor.policies = Policies({"relax": POLICIES.by_name["relax"]}, "relax")
    await harness.start_turn("u1", "t1/1")
    await console.wait_for(lambda _: len(diagrams.list_policies(console.monitor)) > 1)
    most_used, *_ = (await console.get("/api/diagrams")).json["policies"]
    assert "Policy adda52" in await fetch(console, most_used["digest"])


@pytest.mark.usefixtures("_serve_dot_source")
async def test_inline_policy_of_a_simulation(console: Client) -> None:
    (run,) = (await console.post("/api/simulate", {"scenario": INLINE_POLICY})).json["runs"]
    assert "42 s" in await fetch(console, run["record"]["policy"]["digest"])


@pytest.mark.usefixtures("_serve_dot_source")
async def test_unknown_policy_gets_the_full_statechart(console: Client) -> None:
    assert "All policies" in await fetch(console, "unknown")
