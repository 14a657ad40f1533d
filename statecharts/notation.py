"""The elements in which `statecharts.chart` is written. The machine and the diagrams read them."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass
from functools import cached_property

from statecharts.base.states import Signal, State
from statecharts.base.time import Reading
from statecharts.model.step import Step
from statecharts.model.turn import Turn
from statecharts.policies.policy import Policy

Behaviour = Callable[[Step], None]
"""An entry, exit or transition action."""


@dataclass(frozen=True, slots=True)
class Guard:
    """A condition on a step. Only diagrams use `label`, `possible` and `certain`."""

    label: str
    test: Callable[[Step], object]
    possible: Callable[[Policy], object] = lambda _: True
    """False if the condition never holds under a policy."""
    certain: Callable[[Policy], object] = lambda _: False
    """True if a policy makes the test unnecessary: the condition then holds whenever no earlier
    branch, or earlier row of the decision table, applies."""


def guard(
    label: str,
    possible: Callable[[Policy], object] = lambda _: True,
    certain: Callable[[Policy], object] = lambda _: False,
) -> Callable[[Callable[[Step], object]], Guard]:
    """Return a decorator that turns a function into a `Guard` with these attributes."""
    return lambda test: Guard(label, test, possible, certain)


def all_hold(guards: Sequence[Guard], step: Step) -> bool:
    """Return whether every guard holds. A loop costs much less than `all` with a generator."""
    for item in guards:  # noqa: SIM110
        if not item.test(step):
            return False
    return True


@dataclass(frozen=True, slots=True)
class Timer:
    """A state's timer, which sends the signal `timeout`."""

    label: str
    expiry: Callable[[Turn], Reading]
    """Returns the reading of the turn's clock at which the timer expires."""


@dataclass(frozen=True, slots=True, eq=False)
class Branch:
    """One way to respond to a signal. The first branch whose guards all hold is taken."""

    name: str
    description: str
    _: KW_ONLY
    when: Sequence[Guard] = ()
    target: State | Choice | None = None
    """None for an internal transition, which runs no entry or exit actions."""
    do: Behaviour | None = None
    """Runs after the exit and entry actions."""
    clause: str | None = None
    """The clause or assumption in `policies/adda52.md` that this implements."""
    note: str = ""
    """What a diagram adds to the arrow, if the signal's name does not say what happened."""
    recovery: bool = False
    """Whether only a failure or a delayed event leads here. By default, diagrams omit the
    branch."""


@dataclass(frozen=True, slots=True)
class Choice:
    """A choice pseudostate: branches that several transitions share.

    The last branch has no guards, so that one branch always applies.
    """

    name: str
    branches: Sequence[Branch]


@dataclass(frozen=True, slots=True)
class Node:
    """A state. A state with children is composite, and handles the signals that they do not."""

    name: State | str
    description: str
    on: dict[Signal, Sequence[Branch]]
    timer: Timer | None = None
    entry: Behaviour | None = None
    exit: Behaviour | None = None
    ignores: Sequence[Signal] = ()
    """The signals that have no effect here if no branch applies."""
    children: Sequence[Node] = ()

    def walk(self) -> Iterator[tuple[Node, ...]]:
        """Yield the path from this state to itself and to each of its descendants."""
        yield (self,)
        for child in self.children:
            for path in child.walk():
                yield (self, *path)


@dataclass(frozen=True)
class Transition:
    """A route from a state, through any choices, to its target."""

    source: Node
    signal: Signal
    branches: tuple[Branch, ...]

    @cached_property
    def id(self) -> str:
        """The names of the branches, as in `buffer-over:grace-begins`."""
        return ":".join(branch.name for branch in self.branches)

    @property
    def target(self) -> State | None:
        """The next state, or None for an internal transition."""
        target = self.branches[-1].target
        assert not isinstance(target, Choice)  # noqa: S101 - `transitions_of` expands choices
        return target

    @cached_property
    def guards(self) -> tuple[Guard, ...]:
        """The guards of all branches."""
        return tuple(item for branch in self.branches for item in branch.when)

    @property
    def is_recovery(self) -> bool:
        """Whether any of its branches is a recovery path."""
        return any(branch.recovery for branch in self.branches)


def transitions_of(node: Node) -> Iterator[Transition]:
    """Yield a state's own transitions in order of priority, with choices expanded."""

    def routes(branches: Sequence[Branch]) -> Iterator[tuple[Branch, ...]]:
        for branch in branches:
            if isinstance(branch.target, Choice):
                for rest in routes(branch.target.branches):
                    yield (branch, *rest)
            else:
                yield (branch,)

    for signal, branches in node.on.items():
        for route in routes(branches):
            yield Transition(node, signal, route)
