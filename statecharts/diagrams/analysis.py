"""Find the table entries that a policy can reach, and simplify their guards."""

from collections.abc import Collection, Iterable, Sequence

from statecharts.base.states import State
from statecharts.chart import DUPLICATES, INVALID_EVENTS, OUTAGES, TABLE
from statecharts.diagrams.labels import describe_action
from statecharts.guards.timeouts import Bet, ConnectedBuffer, FreeCheck, Grace
from statecharts.model.transitions import Condition, Guard, TableEntry, Transition
from statecharts.policies.policy import Policy

_EXCEPTIONAL_IDS = frozenset(entry.id for entry in (*OUTAGES, *INVALID_EVENTS, *DUPLICATES))


def reachable_entries(policy: Policy | None) -> list[TableEntry]:
    """Return the entries that the policy enables and whose source state it can reach.

    Most conditions are considered one at a time, so the result may include an entry whose
    conditions never hold together. It never omits an entry that can match.
    """
    enabled = [entry for entry in TABLE if policy is None or _is_enabled(entry, policy)]
    states = reachable_states(enabled)
    return [entry for entry in enabled if entry.source in states]


def reachable_states(entries: Iterable[TableEntry]) -> set[State]:
    """Return the states that these entries can lead to from `idle`."""
    changes = {
        (entry.source, entry.target)
        for entry in entries
        if isinstance(entry, Transition) and entry.target is not None
    }
    states = {State.IDLE}
    while new_states := {target for source, target in changes if source in states} - states:
        states |= new_states
    return states


def is_exceptional(entry: TableEntry) -> bool:
    """Return whether an entry applies only to outages or to late, duplicate or invalid input."""
    return entry.id in _EXCEPTIONAL_IDS


def simplify_guard(
    transition: Transition,
    entries: Sequence[TableEntry],
    policy: Policy | None,
    keep: Collection[type[Condition]] = (),
) -> Guard:
    """Drop the conditions that are not needed to determine a transition's outcome.

    The table is exhaustive, so a guard only has to exclude the entries with a different outcome.
    An ordinary guard need not exclude exceptional entries, because diagrams give those priority.

    Args:
        transition: The transition whose guard is simplified.
        entries: The entries that are reachable under the policy.
        policy: The policy.
        keep: Conditions that are never dropped.
    """
    source, trigger = transition.source, transition.trigger
    has_priority = is_exceptional(transition)
    alternatives = [
        _specialize_guard(entry, policy)
        for entry in entries
        if (entry.source, entry.trigger) == (source, trigger)
        and (not is_exceptional(entry) or (has_priority and isinstance(entry, Transition)))
        and _outcome(entry) != _outcome(transition)
    ]
    guard = _specialize_guard(transition, policy)
    for condition in tuple(guard):
        shorter = {other: accepted for other, accepted in guard.items() if other is not condition}
        if condition not in keep and all(_are_disjoint(shorter, other) for other in alternatives):
            guard = shorter
    return guard


def _is_enabled(entry: TableEntry, policy: Policy) -> bool:
    """Extend `TableEntry.is_enabled` with a rule that involves two conditions."""
    every_bet_gets_buffer = (
        policy.report_wait
        and policy.grace_eligibility == "nothing"
        and not Grace.USED_UP.is_enabled(policy, entry.source)
    )
    bet_skips_buffer = {(Bet.FACING,), (ConnectedBuffer.SKIPPED,)} <= set(entry.guard.values())
    return entry.is_enabled(policy) and not (every_bet_gets_buffer and bet_skips_buffer)


def _specialize_guard(entry: TableEntry, policy: Policy | None) -> Guard:
    """Return an entry's guard without the results that the policy rules out."""
    guard = {}
    for condition, accepted in entry.guard.items():
        possible = condition.possible(entry.source, entry.trigger, policy)
        guard[condition] = tuple(value for value in possible if value in accepted)
    if policy is not None and FreeCheck in guard:  # for a given policy, only the bet matters
        guard[Bet] = tuple(
            Bet.FACING if value is FreeCheck.UNAVAILABLE else Bet.NONE
            for value in guard.pop(FreeCheck)
        )
    return guard


def _outcome(entry: TableEntry) -> object:
    if not isinstance(entry, Transition):
        return None
    return entry.target, entry.effect, describe_action(entry)


def _are_disjoint(first: Guard, second: Guard) -> bool:
    return any(
        condition in second and set(accepted).isdisjoint(second[condition])
        for condition, accepted in first.items()
    )
