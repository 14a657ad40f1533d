"""The flat machine behaves like a `HierarchicalMachine` that is built from the same chart.

Both run a copy of the chart in which every state and branch records its actions, and the test
chooses which branches' guards hold.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import pytest
from transitions import MachineError
from transitions.extensions.nesting import HierarchicalMachine, NestedState

from statecharts.base.states import Signal, State
from statecharts.chart import CHART
from statecharts.machine import build_machine
from statecharts.notation import Branch, Choice, Guard, Node, Transition, transitions_of


@dataclass
class Run:
    """Stands in for a step."""

    state: str
    holding: set[str]
    """The names of the branches whose guards hold."""
    transition: str | None = None
    actions: list[str] = field(default_factory=list)


def record(action: str) -> Callable[[Any], None]:
    return lambda run: run.actions.append(action)


def holds(name: str) -> Callable[[Any], bool]:
    return lambda run: name in run.holding


def copy_branch(branch: Branch) -> Branch:
    target = branch.target
    if isinstance(target, Choice):
        target = replace(target, branches=[copy_branch(item) for item in target.branches])
    guards = [Guard(branch.name, holds(branch.name))] if branch.when else []
    return replace(branch, when=guards, target=target, do=record(f"do {branch.name}"))


def copy_node(node: Node) -> Node:
    return replace(
        node,
        on={signal: [copy_branch(item) for item in items] for signal, items in node.on.items()},
        entry=record(f"enter {node.name}"),
        exit=record(f"exit {node.name}"),
        children=[copy_node(child) for child in node.children],
    )


RECORDING_CHART = [copy_node(node) for node in CHART]
PATHS = {path[-1].name: path for top in RECORDING_CHART for path in top.walk()}
NESTED_NAMES = {name: ".".join(node.name for node in path) for name, path in PATHS.items()}


class DottedState(NestedState):
    separator = "."  # The default is "_", which state names contain.


class NestedMachine(HierarchicalMachine):
    state_cls = DottedState


def declare(node: Node) -> dict[str, Any]:
    state: dict[str, Any] = {"name": str(node.name), "on_enter": node.entry, "on_exit": node.exit}
    if node.children:
        state["children"] = [declare(child) for child in node.children]
    return state


def finish(transition: Transition, run: Any) -> None:
    run.transition = transition.id
    for branch in transition.branches:
        assert branch.do
        branch.do(run)


def build_nested(chart: Sequence[Node]) -> HierarchicalMachine:
    states = [declare(node) for node in chart]
    machine = NestedMachine(model=None, states=states, initial="idle", auto_transitions=False)
    for name, path in PATHS.items():
        for transition in transitions_of(path[-1]):
            machine.add_transition(
                transition.signal.value,
                NESTED_NAMES[name],
                NESTED_NAMES[transition.target] if transition.target else None,
                conditions=[holds(guard.label) for guard in transition.guards],
                after=partial(finish, transition),
            )
        for signal in path[-1].ignores:
            machine.add_transition(signal.value, NESTED_NAMES[name], None)
    return machine


FLAT = build_machine(RECORDING_CHART)
NESTED = build_nested(RECORDING_CHART)


def run_flat(state: State, signal: Signal, holding: set[str]) -> Run:
    run = Run(state.value, holding)
    FLAT.events[signal.value].trigger(run, run)
    return run


def run_nested(state: State, signal: Signal, holding: set[str]) -> Run:
    run = Run(NESTED_NAMES[state], holding)
    NESTED.trigger_event(run, signal.value, run)
    _, _, innermost = run.state.rpartition(".")
    return replace(run, state=innermost)


def transitions_from(state: State) -> list[Transition]:
    return [item for node in PATHS[state] for item in transitions_of(node)]


def is_handled(state: State, signal: Signal) -> bool:
    return any(signal in node.on or signal in node.ignores for node in PATHS[state])


@pytest.mark.parametrize("state", State)
def test_every_transition_has_the_same_target_and_actions(state: State) -> None:
    for transition in transitions_from(state):
        holding = {branch.name for branch in transition.branches}
        nested = run_nested(state, transition.signal, holding)
        assert nested.transition == transition.id
        assert run_flat(state, transition.signal, holding) == nested


@pytest.mark.parametrize("state", State)
def test_alternatives_have_the_same_priority(state: State) -> None:
    transitions = transitions_from(state)
    for signal in Signal:
        if not is_handled(state, signal):
            continue
        routes = [item.branches for item in transitions if item.signal is signal]
        pairs = [(*first, *second) for first in routes for second in routes]
        for branches in [(), *pairs]:
            holding = {branch.name for branch in branches}
            assert run_flat(state, signal, holding) == run_nested(state, signal, holding)


@pytest.mark.parametrize("state", State)
def test_both_reject_the_same_signals(state: State) -> None:
    for signal in Signal:
        if is_handled(state, signal):
            continue
        for run in (run_flat, run_nested):
            with pytest.raises(MachineError):
                run(state, signal, set())
