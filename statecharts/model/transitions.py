"""The types and constructors used to write the transition table in `statecharts.chart`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from itertools import product
from typing import Self

from statecharts.base.states import State, Trigger
from statecharts.messages.errors import RejectionCode
from statecharts.model.step import Step
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Action, Rule


class Condition(Enum):
    """A property of a step that a guard can test.

    Each subclass is one condition. Its members are the possible results, and their values are
    the labels used in diagrams. Because the results can be enumerated, tests can prove that the
    table has no gaps or overlaps.
    """

    @classmethod
    def evaluate(cls, step: Step) -> Condition:
        """Return the member that describes the step, without modifying the step."""
        raise NotImplementedError

    def can_occur(self, _state: State, _trigger: Trigger, /) -> bool:
        """Return whether the table must handle this result for a state and trigger."""
        return True

    def is_enabled(self, _policy: Policy, _state: State, /) -> bool:
        """Return False if no entry that requires this result can match under a policy.

        Diagrams omit such entries. The machine never calls this method.
        """
        return True

    @classmethod
    def possible(
        cls, state: State, trigger: Trigger, policy: Policy | None = None
    ) -> tuple[Self, ...]:
        """Return the results that can occur under a policy, or under any policy if it is None."""
        return tuple(
            value
            for value in cls
            if value.can_occur(state, trigger)
            and (policy is None or value.is_enabled(policy, state))
        )


Guard = Mapping[type[Condition], tuple[Condition, ...]]
"""The accepted results of each condition that an entry tests."""

Effect = Callable[[Step, "Transition"], None]


@dataclass(frozen=True, slots=True)
class TableEntry:
    """How a seat in state `source` responds to `trigger` when `guard` holds."""

    id: str
    """The name, plus the state and trigger if several were declared: `acted:buffer`."""
    source: State
    trigger: Trigger
    guard: Guard
    description: str
    """The reason shown in turn histories, logs and rejections."""
    citation: str | None
    """The clause or assumption in `policies/adda52.md` that the entry implements."""

    @property
    def name(self) -> str:
        """The name shared by all entries from one declaration."""
        return self.id.partition(":")[0]

    def matches(self, step: Step) -> bool:
        """Return whether the guard holds, evaluating each condition at most once per step."""
        results = step.condition_results
        for condition, accepted in self.guard.items():
            if (result := results.get(condition)) is None:
                result = results[condition] = condition.evaluate(step)
            if result not in accepted:
                return False
        return True

    def is_enabled(self, policy: Policy) -> bool:
        """Return False if the policy rules out one of the guard's conditions."""
        return all(
            any(value.is_enabled(policy, self.source) for value in accepted)
            for accepted in self.guard.values()
        )


@dataclass(frozen=True, slots=True)
class Transition(TableEntry):
    """An entry that runs an effect."""

    target: State | None
    """The next state, or None for an internal transition."""
    effect: Effect
    decision: tuple[Action, Rule] | None = None
    """The action taken on the player's behalf, and the rule that justifies it."""
    redispatch: bool = False
    """Whether the same event is processed again in the target state."""


@dataclass(frozen=True, slots=True)
class Ignored(TableEntry):
    """An entry that leaves the seat unchanged."""


@dataclass(frozen=True, slots=True)
class Rejected(TableEntry):
    """An entry that rejects the event with an error code."""

    code: RejectionCode


States = State | tuple[State, ...]
Triggers = Trigger | tuple[Trigger, ...]
Requirements = Sequence[Condition | tuple[Condition, ...]]


def any_of(*values: Condition) -> tuple[Condition, ...]:
    """Accept any of several results of the same condition."""
    return values


def transition(
    name: str,
    sources: States,
    triggers: Triggers,
    target: State | None,
    *,
    description: str,
    effect: Effect,
    when: Requirements = (),
    citation: str | None = None,
    decision: tuple[Action, Rule] | None = None,
    redispatch: bool = False,
) -> tuple[TableEntry, ...]:
    """Declare a transition for each combination of source state and trigger.

    `when` lists the condition results that must all hold. See `Transition` for the other fields.
    """
    return tuple(
        Transition(*fields, description, citation, target, effect, decision, redispatch)
        for fields in _expand(name, sources, triggers, when)
    )


internal = partial(transition, target=None)
"""Declare transitions that run an effect without changing state."""


def ignore(
    name: str, sources: States, triggers: Triggers, *, description: str, when: Requirements = ()
) -> tuple[TableEntry, ...]:
    """Declare that an input has no effect."""
    return tuple(
        Ignored(*fields, description, citation=None)
        for fields in _expand(name, sources, triggers, when)
    )


def reject(
    name: str,
    sources: States,
    triggers: Triggers,
    code: RejectionCode,
    *,
    description: str,
    when: Requirements = (),
) -> tuple[TableEntry, ...]:
    """Declare that an event is rejected."""
    return tuple(
        Rejected(*fields, description, citation=None, code=code)
        for fields in _expand(name, sources, triggers, when)
    )


def _expand(
    name: str, sources: States, triggers: Triggers, when: Requirements
) -> Iterator[tuple[str, State, Trigger, Guard]]:
    """Yield the id, source, trigger and guard of each entry in a declaration."""
    sources = sources if isinstance(sources, tuple) else (sources,)
    triggers = triggers if isinstance(triggers, tuple) else (triggers,)
    alternatives = (item if isinstance(item, tuple) else (item,) for item in when)
    guard = {type(accepted[0]): accepted for accepted in alternatives}
    if len(guard) != len(when):
        raise ValueError(f"{name} tests a condition twice; use any_of() for alternatives")
    for source, trigger in product(sources, triggers):
        id_parts = [name]
        if len(sources) > 1:
            id_parts.append(source)
        if len(triggers) > 1:
            id_parts.append(trigger)
        yield ":".join(id_parts), source, trigger, guard
