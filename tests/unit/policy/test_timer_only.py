"""A buffer without a grace period, and rules that no room has published."""

from typing import Any

import pytest

from actors.policy.descriptions import describe_changes
from actors.policy.diff import tabulate_impacts
from statecharts.base.states import State
from statecharts.decision_table import DECISION_TABLE
from statecharts.diagrams.graph import build_graph
from statecharts.policies.policy import Policy, is_assumed
from tests.support.cli import invoke
from tests.support.timelines import POLICIES

TIMER_ONLY = POLICIES.by_name["timer-only"]


def without_grace(**keys: Any) -> Policy:
    return Policy.from_keys({"name": "house", "grace": [], **keys})


def test_buffer_defaults_to_zero_and_changes_the_digest() -> None:
    assert without_grace().buffer == 0
    assert without_grace().digest == without_grace(buffer_seconds=0).digest
    assert without_grace().digest != without_grace(buffer_seconds=3).digest


@pytest.mark.parametrize("game", ["Pineapple", "Crazy Pineapple", "Lazy Pineapple"])
@pytest.mark.parametrize("suffix", ["", " Hi/Lo"])
def test_pineapple_discards_are_covered(game: str, suffix: str) -> None:
    assert TIMER_ONLY.uncovered_reason("tournament", "discard", game + suffix) is None


def test_every_decision_is_an_assumption() -> None:
    assert all(is_assumed(TIMER_ONLY, row.keys) for row in DECISION_TABLE)


def test_explanation_has_the_buffer_and_no_empty_section() -> None:
    text = " ".join(invoke("policy", "explain", "timer-only").stdout.split())
    assert text.startswith("Policy: timer-only Assumptions")
    assert "Buffer 3 seconds" in text
    assert "grace period follows" not in text


def test_diff_describes_the_buffer() -> None:
    old = without_grace()
    new = without_grace(buffer_seconds=2)
    assert [heading for heading, _, _ in describe_changes(old, new)] == ["Buffer"]


@pytest.mark.extended
@pytest.mark.parametrize("other", ["adda52", "gridpoker"])
def test_diff_does_not_put_a_grace_period_after_the_buffer(other: str) -> None:
    note = tabulate_impacts(POLICIES.by_name[other], TIMER_ONLY).notes[0]
    assert "buffer" in note
    assert "grace" not in note


@pytest.mark.parametrize("policy", [TIMER_ONLY, without_grace(buffer_seconds=3)])
def test_diagram_gives_no_buffer_to_a_disconnected_player(policy: Policy) -> None:
    edges = [edge for edge in build_graph(policy).edges if edge.source == "end_of_turn"]
    assert [(edge.text, edge.target) for edge in edges[-2:]] == [
        ("[connected or gateway silent]", State.BUFFER),
        ("[else]", State.AUTO_ACTION),
    ]


@pytest.mark.parametrize(
    ("protection", "timers"),
    [(None, ["1 s"]), ({"uses": 1}, ["1 s", "3 s if a disconnect report would matter"])],
)
def test_diagram_waits_for_a_report_only_if_it_can_matter(
    protection: dict[str, int] | None, timers: list[str]
) -> None:
    graph = build_graph(without_grace(buffer_seconds=1, all_in_protection=protection))
    [buffer] = [vertex for vertex in graph.vertices if vertex.name == State.BUFFER]
    assert [detail.text for detail in buffer.details if detail.is_timer] == timers


@pytest.mark.parametrize(
    ("policy", "sources"),
    [
        (TIMER_ONLY, {"assumption"}),
        (without_grace(), {"assumption", "configured"}),
        (without_grace(source="https://example.com"), {"assumption", "published"}),
    ],
)
def test_diagram_calls_rules_published_only_with_a_source(
    policy: Policy, sources: set[str]
) -> None:
    assert {row.cells[-1] for row in build_graph(policy).decision_table} == sources
