"""A policy's statechart as nodes and edges, independent of layout and output format."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import TypeVar

from statecharts.base.states import STATE_DESCRIPTIONS, TURN_TIME_STATES, State, Trigger
from statecharts.diagrams import analysis, labels
from statecharts.guards.timeouts import Kind, Player, TimeBank
from statecharts.model.transitions import Guard, TableEntry, Transition
from statecharts.policies.policy import Policy

ANY_STATE = "any_other_state"
"""The source node of transitions that every state except `idle` has."""
TURN_END = "turn_end"
"""The choice node that is reached when the turn timer and any time bank have expired."""


class Change(Enum):
    """How an element differs between two policies. The value is the prefix of its label."""

    NONE = ""
    ADDED = "+ "
    REMOVED = "\N{MINUS SIGN} "
    RETIMED = "~ "


@dataclass(frozen=True)
class Detail:
    """A line of text inside a state."""

    text: str
    is_timer: bool = False
    change: Change = Change.NONE

    @property
    def label(self) -> str:
        """The text with its change in words, since a sign before a duration would mislead."""
        return {Change.ADDED: "new: ", Change.REMOVED: "old: "}.get(self.change, "") + self.text


@dataclass(frozen=True)
class Node:
    """A state, a choice pseudostate or `ANY_STATE`. Nodes are compared by name."""

    name: str
    details: tuple[Detail, ...] = field(default=(), compare=False)
    change: Change = field(default=Change.NONE, compare=False)

    @property
    def is_choice(self) -> bool:
        """Whether this is a branching point within a transition."""
        return self.name.startswith(TURN_END)


@dataclass(frozen=True)
class Edge:
    """One or more transitions with the same label, or their segment next to a choice node."""

    source: str
    target: str
    event: str = ""
    guard: str = ""
    action: str = ""
    is_exceptional: bool = False
    """Whether the edge is taken only after an outage or a delayed event."""
    transition_ids: tuple[str, ...] = field(default=(), compare=False)
    change: Change = Change.NONE

    @property
    def label(self) -> str:
        """The label in UML notation: `event [guard] / action`."""
        parts = (self.event, self.guard and f"[{self.guard}]", self.action and f"/ {self.action}")
        return self.change.value + " ".join(filter(None, parts))


@dataclass(frozen=True)
class Graph:
    """The content of a diagram."""

    title: str
    nodes: tuple[Node, ...]
    edges: tuple[Edge, ...]
    is_diff: bool = False


def build_graph(policy: Policy | None) -> Graph:
    """Return the state changes that are reachable under a policy, or under any if it is None."""
    entries = analysis.reachable_entries(policy)
    states = analysis.reachable_states(entries)
    segments = [
        (edge, entry.id)
        for entry in entries
        if isinstance(entry, Transition) and entry.target is not None
        for edge in _split_transition(entry, entries, policy)
    ]
    distinct = {edge for edge, _ in segments}
    ids_by_edge: dict[Edge, list[str]] = defaultdict(list)
    for edge, transition_id in segments:
        if all(replace(edge, source=state) in distinct for state in states - {State.IDLE}):
            ids_by_edge[replace(edge, source=ANY_STATE)].append(transition_id)
        else:
            ids_by_edge[edge].append(transition_id)
    edges = tuple(replace(edge, transition_ids=tuple(ids)) for edge, ids in ids_by_edge.items())
    nodes = [
        Node(state.value, tuple(_details(state, policy))) for state in State if state in states
    ]
    nodes += dict.fromkeys(Node(edge.source) for edge in edges if edge.source not in states)
    return Graph(f"Policy {policy.name}" if policy else "All policies", tuple(nodes), edges)


def build_diff(old_policy: Policy, new_policy: Policy) -> Graph:
    """Return both policies in one graph, marking what the new one adds, removes or retimes."""
    old, new = build_graph(old_policy), build_graph(new_policy)
    old_nodes = {node.name: node for node in old.nodes}
    nodes = tuple(
        _compare_node(old_nodes[node.name], node) if node.change is Change.NONE else node
        for node in _mark_changes(old.nodes, new.nodes)
    )
    title = f"Changes from {old_policy.name} to {new_policy.name}"
    return Graph(title, nodes, _mark_changes(old.edges, new.edges), is_diff=True)


def _split_transition(
    transition: Transition, entries: Sequence[TableEntry], policy: Policy | None
) -> Iterator[Edge]:
    """Yield a transition's edges from source to target.

    The many timeouts at the turn end share their first conditions, so they are routed through
    choice nodes. Every other transition is a single edge.
    """
    source, trigger = transition.source.value, transition.trigger
    ends_turn_time = (
        trigger is Trigger.DEADLINE
        and transition.source in TURN_TIME_STATES
        and transition.target not in TURN_TIME_STATES
    )
    keep = (TimeBank, Kind, Player) if ends_turn_time else ()
    simplified = analysis.simplify_guard(transition, entries, policy, keep)
    event, guard = labels.describe_event(trigger, simplified)
    remaining = dict(guard)

    def describe(conditions: Guard) -> str:
        variable = {
            condition: accepted
            for condition, accepted in conditions.items()
            if accepted != condition.possible(transition.source, trigger, policy)
        }
        return labels.describe_guard(variable, policy)

    if ends_turn_time:
        yield Edge(source, TURN_END, event, describe({TimeBank: remaining.pop(TimeBank)}))
        source, event = TURN_END, ""
        if Player in remaining:
            source = f"{TURN_END}_{remaining[Player][0].name.lower()}"
            branch: Guard = {Kind: remaining.pop(Kind), Player: remaining.pop(Player)}
            yield Edge(TURN_END, source, guard=describe(branch))
    yield Edge(
        source,
        str(transition.target),
        event,
        describe(remaining),
        labels.describe_action(transition),
        analysis.is_exceptional(transition),
    )


def _details(state: State, policy: Policy | None) -> Iterator[Detail]:
    yield Detail(STATE_DESCRIPTIONS[state])
    if policy is not None:
        yield from (Detail(text, is_timer=True) for text in labels.describe_timer(state, policy))
        yield from map(Detail, labels.describe_settings(state, policy))


_Element = TypeVar("_Element", Node, Edge, Detail)


def _mark_changes(old: Sequence[_Element], new: Sequence[_Element]) -> tuple[_Element, ...]:
    kept = [element for element in new if element in old]
    removed = [replace(element, change=Change.REMOVED) for element in old if element not in new]
    added = [replace(element, change=Change.ADDED) for element in new if element not in old]
    return tuple(kept + removed + added)


def _compare_node(old: Node, new: Node) -> Node:
    details = _mark_changes(old.details, new.details)
    is_retimed = any(detail.is_timer and detail.change is not Change.NONE for detail in details)
    return replace(new, details=details, change=Change.RETIMED if is_retimed else Change.NONE)
