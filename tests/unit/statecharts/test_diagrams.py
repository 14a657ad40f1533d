"""Diagram content and text formats. `tests/property/test_diagrams.py` checks completeness."""

from xml.etree import ElementTree as ET

import pytest
from statemachine.io.scxml.processor import SCXMLProcessor

from actors.policy import load_bundled
from statecharts.base.states import State
from statecharts.chart import TABLE, TRANSITIONS
from statecharts.diagrams.drawing import to_dot, to_mermaid
from statecharts.diagrams.exports import SCXML_NAMESPACE, to_markdown, to_scxml
from statecharts.diagrams.graph import ANY_STATE, Change, Graph, build_diff, build_graph
from statecharts.policies.policy import Policy

ADDA52 = load_bundled().default
DISCONNECTED = "turn_end_disconnected"


def make_policy(**keys: object) -> Policy:
    return Policy.model_validate({"name": "custom", "grace": ADDA52.grace, **keys})


def exits(graph: Graph, source: str) -> dict[str, str]:
    """Return the target of each ordinary edge from a node, by label."""
    edges = (edge for edge in graph.edges if edge.source == source and not edge.is_exceptional)
    return {edge.label: edge.target for edge in edges}


def timers(graph: Graph, state: State) -> list[str]:
    (node,) = (node for node in graph.nodes if node.name == state)
    return [detail.label for detail in node.details if detail.is_timer]


def test_default_policy() -> None:
    graph = build_graph(ADDA52)
    assert exits(graph, DISCONNECTED) == {
        "[can check] / check": "auto_action",
        "[facing a bet, nothing in the pot] / fold": "auto_action",
        "[facing a bet, money in the pot]": "buffer",
    }
    assert timers(graph, State.BUFFER) == ["3 s"]
    assert timers(graph, State.DISCONNECTION_GRACE) == [
        "15 s if pot < 5 big blinds",
        "25 s if pot ≥ 5 big blinds",
    ]
    assert exits(graph, State.DISCONNECTION_GRACE) == {
        "timeout / fold": "auto_action",
        "reconnect": "returned",
    }


@pytest.mark.parametrize(
    ("keys", "text"),
    [
        ({"all_in_protection": {"uses": 1}}, "all-in protection"),
        ({"storm": {"hold_seconds": 60}}, "storm hold"),
        ({"away_status": "fold"}, "marked away"),
        ({"covers_draws": True}, "stand pat"),
        ({"on_connected_timeout": "engine"}, "leave to engine"),
        ({"grace_uses_per_turn": 2}, "over limit of 2 disconnects"),
        ({"budget": {"seconds": 40, "per": "hand"}}, "40 s per hand"),
        ({"grace": [{"turn_time_factor": 2}]}, "2 x turn time"),
        ({"min_seconds_after_return": 7}, "at least 7 s"),
        ({"grace_pot_basis": "main"}, "main pot"),
    ],
)
def test_feature_appears_only_when_enabled(keys: dict[str, object], text: str) -> None:
    assert text not in to_mermaid(build_graph(ADDA52))
    assert text in to_mermaid(build_graph(make_policy(**keys)))


def test_unreachable_states_are_omitted() -> None:
    names = {node.name for node in build_graph(make_policy(grace=[])).nodes}
    assert set(State) - names == {State.BUFFER, State.DISCONNECTION_GRACE, State.RETURNED}


def test_policy_without_a_buffer_shows_the_wait() -> None:
    graph = build_graph(make_policy(buffer_seconds=0, disconnect_report_seconds=2))
    assert timers(graph, State.BUFFER) == ["2 s wait for a disconnect report"]
    graph = build_graph(make_policy(buffer_seconds=0, disconnect_report_seconds=0))
    assert State.BUFFER not in {node.name for node in graph.nodes}


def test_full_chart_has_a_path_for_every_state_change() -> None:
    edges = build_graph(None).edges
    for transition in TRANSITIONS:
        path = {edge.source: edge.target for edge in edges if transition.id in edge.transition_ids}
        node = ANY_STATE if ANY_STATE in path else transition.source.value
        while path:
            node = path.pop(node)
        assert node == (transition.target or transition.source), transition.id


def test_diff_marks_a_retimed_state() -> None:
    graph = build_diff(ADDA52, make_policy(buffer_seconds=5))
    changes = {node.name: node.change for node in graph.nodes if node.change is not Change.NONE}
    assert changes == {"buffer": Change.RETIMED}
    assert timers(graph, State.BUFFER) == ["old: 3 s", "new: 5 s"]
    assert {edge.change for edge in graph.edges} == {Change.NONE}


def test_diff_marks_added_and_removed_elements() -> None:
    no_grace = make_policy(grace=[])
    for old, new, change in ((ADDA52, no_grace, Change.REMOVED), (no_grace, ADDA52, Change.ADDED)):
        graph = build_diff(old, new)
        assert {node.change for node in graph.nodes if node.name == "buffer"} == {change}
        assert {edge.change for edge in graph.edges if edge.target == "buffer"} == {change}
        assert "[can check] / check" in exits(graph, DISCONNECTED)


def test_markup_is_escaped() -> None:
    graph = build_graph(ADDA52)
    assert "pot &lt; 5" in to_dot(graph)
    assert "pot #60; 5" in to_mermaid(graph)


def test_markdown_lists_every_entry() -> None:
    rows = (line.split(" | ") for line in to_markdown(None).splitlines())
    cells = {row[0].removeprefix("| "): row[1:] for row in rows}
    for entry in TABLE:
        states, triggers, _, _, description, _ = cells[entry.name]
        assert states == "any" or entry.source in states.split(", ")
        assert entry.trigger in triggers.split(", ")
        assert description == entry.description


def test_scxml_lists_every_entry() -> None:
    root = ET.fromstring(to_scxml(None))  # noqa: S314 - generated above
    exported = {
        (transition[0].get("label"), state.get("id"), transition.get("event"))
        for state in root.iter(f"{{{SCXML_NAMESPACE}}}state")
        for transition in state
    }
    assert exported == {(entry.id, entry.source, entry.trigger) for entry in TABLE}


def test_scxml_runs_in_an_independent_interpreter() -> None:
    processor = SCXMLProcessor()
    processor.parse_scxml("seat", to_scxml(ADDA52))
    machine = processor.start()  # type: ignore[no-untyped-call]
    machine.model.Start = "DISCARD"
    machine.send("turn.started")
    assert {state.id for state in machine.configuration} == {"discarding"}
