"""The part of the statechart that applies under a policy, independent of layout and format."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from difflib import SequenceMatcher
from enum import Enum
from typing import TypeVar

from statecharts.base.states import State
from statecharts.chart import PATHS, TRANSITIONS
from statecharts.diagrams import labels
from statecharts.notation import Branch, Choice, Guard, Transition
from statecharts.policies.policy import Policy
from statecharts.verdict import VERDICTS, Verdict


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
class Vertex:
    """A state or a choice pseudostate. Vertices are compared by name."""

    name: str
    parent: str | None
    """The composite state that encloses it."""
    is_choice: bool = False
    details: tuple[Detail, ...] = field(default=(), compare=False)
    change: Change = field(default=Change.NONE, compare=False)


@dataclass(frozen=True)
class Edge:
    """A branch that changes the state or leads to a choice."""

    source: str
    target: str
    text: str
    """The label in UML notation: `signal [guard] / action`."""
    clause: str = ""
    is_recovery: bool = False
    transition_ids: tuple[str, ...] = field(default=(), compare=False)
    """The transitions that include this branch."""
    change: Change = Change.NONE

    @property
    def label(self) -> str:
        """The text with the sign of its change."""
        return self.change.value + self.text


@dataclass(frozen=True)
class Row:
    """A row of the decision table."""

    cells: tuple[str, ...]
    """The values of `labels.VERDICT_COLUMNS`."""
    change: Change = Change.NONE


@dataclass(frozen=True)
class Graph:
    """The content of a diagram."""

    title: str
    vertices: tuple[Vertex, ...]
    edges: tuple[Edge, ...]
    verdicts: tuple[Row, ...]
    is_diff: bool = False

    def children(self, parent: str | None) -> list[Vertex]:
        """Return the vertices directly inside a state, or those at the top level for None."""
        return [vertex for vertex in self.vertices if vertex.parent == parent]


# -- What a policy leaves of the chart

_Alternative = TypeVar("_Alternative", Transition, Verdict)


def reachable_transitions(policy: Policy | None) -> list[Transition]:
    """Return the transitions that a policy does not rule out, in the chart's order."""
    alternatives = defaultdict(list)
    for transition in TRANSITIONS:
        alternatives[transition.source.name, transition.signal].append(transition)
    enabled = [item for group in alternatives.values() for item in _enabled(group, policy)]
    reached: list[Transition] = []
    while True:
        states = states_of(reached)
        found = [transition for transition in enabled if transition.source.name in states]
        if len(found) == len(reached):
            return found
        reached = found


def states_of(transitions: Iterable[Transition]) -> list[str]:
    """Return `idle`, the targets of some transitions and the states that enclose them."""
    targets = {State.IDLE, *(item.target for item in transitions if item.target)}
    names = {node.name for target in targets for node in PATHS[target]}
    return [name for name in PATHS if name in names]


def reachable_verdicts(policy: Policy | None) -> list[Verdict]:
    """Return the rows of the decision table that a policy does not rule out, in order."""
    return list(_enabled(VERDICTS, policy))


def variable_guards(guards: Iterable[Guard], policy: Policy | None) -> list[Guard]:
    """Return the guards that still have to be tested under a policy."""
    return [guard for guard in guards if not (policy and guard.certain(policy))]


def _enabled(alternatives: Iterable[_Alternative], policy: Policy | None) -> Iterator[_Alternative]:
    """Yield the possible alternatives, up to the first that always applies."""
    for item in alternatives:
        if policy is None or all(guard.possible(policy) for guard in item.guards):
            yield item
            if not variable_guards(item.guards, policy):
                return


# -- Graphs


def build_graph(policy: Policy | None, *, recovery: bool = False, clauses: bool = False) -> Graph:
    """Return the state changes and verdicts that are reachable under a policy.

    Args:
        policy: The policy, or None for every optional feature.
        recovery: Whether to include the paths that follow an outage or a delayed event.
        clauses: Whether to cite the clauses of `policies/adda52.md`.
    """
    transitions = [
        transition
        for transition in reachable_transitions(policy)
        if transition.target and (recovery or not transition.is_recovery)
    ]
    vertices = {name: _state(name, policy) for name in states_of(transitions)}
    ids: dict[Edge, list[str]] = defaultdict(list)
    guarded: set[tuple[str, str]] = set()
    for transition in transitions:
        source, signal = str(transition.source.name), transition.signal.value
        for branch in transition.branches:
            target = _target_name(branch)
            vertices.setdefault(target, Vertex(target, vertices[source].parent, is_choice=True))
            guard = labels.describe_guards(variable_guards(branch.when, policy), policy)
            if guard:
                guarded.add((source, signal))
            elif (source, signal) in guarded:
                guard = "else"
            text = labels.describe_branch(branch, signal, guard)
            clause = (clauses and branch.clause) or ""
            ids[Edge(source, target, text, clause, branch.recovery)].append(transition.id)
            source, signal = target, ""
    return Graph(
        f"Policy {policy.name}" if policy else "All policies",
        tuple(vertices.values()),
        tuple(replace(edge, transition_ids=tuple(names)) for edge, names in ids.items()),
        tuple(
            Row(labels.describe_verdict(verdict, policy, clauses=clauses))
            for verdict in reachable_verdicts(policy)
        ),
    )


def build_diff(old_policy: Policy, new_policy: Policy, *, recovery: bool = False) -> Graph:
    """Return both policies in one graph, marking what the new one adds, removes or retimes."""
    old, new = (build_graph(policy, recovery=recovery) for policy in (old_policy, new_policy))
    previous = {vertex.name: vertex for vertex in old.vertices}
    vertices = tuple(
        _compare_details(previous[item.name], item) if item.change is Change.NONE else item
        for item in _compare_sets(old.vertices, new.vertices)
    )
    # Whether a rule is published is a fact about the room's text, not a change of behaviour.
    old_rows, new_rows = ([Row((*row.cells[:-1], "")) for row in g.verdicts] for g in (old, new))
    return Graph(
        f"Changes from {old_policy.name} to {new_policy.name}",
        vertices,
        _compare_sets(old.edges, new.edges),
        tuple(_compare_lists(old_rows, new_rows)),
        is_diff=True,
    )


def _target_name(branch: Branch) -> str:
    return branch.target.name if isinstance(branch.target, Choice) else str(branch.target)


def _state(name: str, policy: Policy | None) -> Vertex:
    *ancestors, node = PATHS[name]
    details = (
        Detail(node.description),
        *(Detail(text, is_timer=True) for text in labels.describe_timer(node, policy)),
        *map(Detail, labels.describe_settings(node, policy) if policy else ()),
    )
    return Vertex(str(name), ancestors[-1].name if ancestors else None, details=details)


_Member = TypeVar("_Member", Vertex, Edge)
_Line = TypeVar("_Line", Detail, Row)


def _compare_sets(old: Sequence[_Member], new: Sequence[_Member]) -> tuple[_Member, ...]:
    return (
        *(item if item in old else replace(item, change=Change.ADDED) for item in new),
        *(replace(item, change=Change.REMOVED) for item in old if item not in new),
    )


def _compare_lists(old: Sequence[_Line], new: Sequence[_Line]) -> Iterator[_Line]:
    """Merge two lists and keep their order, which decides which verdict applies."""
    for tag, old_start, old_end, start, end in SequenceMatcher(None, old, new).get_opcodes():
        if tag == "equal":
            yield from new[start:end]
        else:
            yield from (replace(item, change=Change.REMOVED) for item in old[old_start:old_end])
            yield from (replace(item, change=Change.ADDED) for item in new[start:end])


def _compare_details(old: Vertex, new: Vertex) -> Vertex:
    details = tuple(_compare_lists(old.details, new.details))
    is_retimed = any(detail.is_timer and detail.change is not Change.NONE for detail in details)
    return replace(new, details=details, change=Change.RETIMED if is_retimed else Change.NONE)
