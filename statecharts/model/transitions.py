"""The entry types and constructors used to write the transition table in `chart`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from statecharts.base.states import State, Trigger
from statecharts.policies.rules import Action, Rule

When = Mapping[str, str | tuple[str, ...]]
"""A guard: for each question (`guards.QUESTIONS`) the answer, or answers, that the line is for."""


@dataclass(frozen=True, slots=True)
class Transition:
    """Something happens: a change of state, or with `target` None a fact noted in the same state.

    `effect` names a function of `effects`; `decision` is what is decided for the player; with
    `again` the same event is put to the new state as well (a start that first cancels a turn).
    """

    id: str
    source: State
    trigger: Trigger
    when: When
    target: State | None
    effect: str
    description: str
    decision: tuple[Action, Rule] | None = None
    redispatch: bool = False


@dataclass(frozen=True, slots=True)
class Ignored:
    """Nothing happens; `why` is the reason that is counted and logged."""

    id: str
    source: State
    trigger: Trigger
    when: When
    description: str


@dataclass(frozen=True, slots=True)
class Rejected:
    """The message is refused with `code`; `why` is told to its sender."""

    id: str
    source: State
    trigger: Trigger
    when: When
    code: str
    description: str


@dataclass(frozen=True, slots=True)
class Link:
    """A change in the connection region, which the turn's guards ask as "is he connected"."""

    source: str
    target: str
    triggers: tuple[Trigger, ...]
    when: str


TableEntry = Transition | Ignored | Rejected
Sources = State | Iterable[State]
Triggers = Trigger | Iterable[Trigger]


def go(
    name: str, source: Sources, trigger: Triggers, when: When, target: State, effect: str, why: str,
    *, decision: tuple[Action, Rule] | None = None, again: bool = False,
) -> tuple[TableEntry, ...]:  # fmt: skip
    """Rows that change the state: one for each of the sources and triggers."""
    return tuple(
        Transition(id_, source_, trigger_, when, target, effect, why, decision, again)
        for id_, source_, trigger_ in _cells(name, source, trigger)
    )


def note(
    name: str, source: Sources, trigger: Triggers, when: When, effect: str, why: str
) -> tuple[TableEntry, ...]:
    """Rows that take note of a fact and keep the state."""
    return tuple(
        Transition(id_, source_, trigger_, when, None, effect, why)
        for id_, source_, trigger_ in _cells(name, source, trigger)
    )


def ignore(
    name: str, source: Sources, trigger: Triggers, when: When, why: str
) -> tuple[TableEntry, ...]:
    """Cells in which nothing happens."""
    return tuple(
        Ignored(id_, source_, trigger_, when, why)
        for id_, source_, trigger_ in _cells(name, source, trigger)
    )


def refuse(
    name: str, source: Sources, trigger: Triggers, when: When, code: str, why: str
) -> tuple[TableEntry, ...]:
    """Cells in which the message goes back to its sender."""
    return tuple(
        Rejected(id_, source_, trigger_, when, code, why)
        for id_, source_, trigger_ in _cells(name, source, trigger)
    )


def _cells(name: str, source: Sources, trigger: Triggers) -> Iterator[tuple[str, State, Trigger]]:
    """Spread a line over its cells; its id says which of them where there is more than one."""
    sources = (source,) if isinstance(source, State) else tuple(source)
    triggers = (trigger,) if isinstance(trigger, Trigger) else tuple(trigger)
    for source_ in sources:
        for trigger_ in triggers:
            parts = [name]
            if len(sources) > 1:
                parts.append(source_)
            if len(triggers) > 1:
                parts.append(trigger_)
            yield ":".join(parts), source_, trigger_
