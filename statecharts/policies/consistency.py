"""What a policy cannot say: keys that contradict each other, or that nothing would use.

A key that has no effect is refused rather than ignored: who wrote it believes that it has one.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from statecharts.policies.keys import PolicyKeys

NO_GRACE = "`grace` is empty"
_BUFFER = "buffer_seconds"


class Contradiction(NamedTuple):
    """The key that is to be changed, and why."""

    key: str
    reason: str
    within: tuple[str | int, ...] = ()
    """What within the key it is about, if not the whole."""
    other: str = ""
    """The key that it contradicts, if that is not `grace`."""


class Contradictions(ValueError):
    """All the contradictions of a policy."""

    def __init__(self, found: tuple[Contradiction, ...]) -> None:
        """`found` must not be empty."""
        super().__init__("; ".join(f"{one.key}: {one.reason}" for one in found))
        self.found = found


def contradictions(policy: PolicyKeys, *, knows_ladder: bool = True) -> Iterator[Contradiction]:
    """Yield what a policy says that cannot be.

    Without `knows_ladder` its `grace` stands in for one that cannot be read: only what holds for
    any ladder with a step is told.
    """
    if not knows_ladder:
        yield from _with_a_grace(policy)
    elif policy.grace:
        yield from _with_a_grace(policy)
        yield from _of_the_ladder(policy)
    else:
        yield from _without_a_grace(policy)
    yield from _of_the_limits(policy)
    yield from _of_the_advice(policy)


def _with_a_grace(policy: PolicyKeys) -> Iterator[Contradiction]:
    if policy.buffer_for == "away" and not policy.buffer_seconds:
        yield Contradiction(
            "buffer_for", "there is no buffer: `buffer_seconds` is 0", other=_BUFFER
        )
    most = policy.max_seconds_after_return
    if most is not None and most < policy.buffer_seconds:
        yield Contradiction(
            "max_seconds_after_return",
            f"{most:g} is below buffer_seconds, {policy.buffer_seconds:g}: who comes back in the "
            "buffer would be decided for before it is over",
            other=_BUFFER,
        )
    if most is not None and most < policy.min_seconds_after_return:
        yield Contradiction(
            "max_seconds_after_return",
            f"{most:g} is below min_seconds_after_return, {policy.min_seconds_after_return:g}",
            other="min_seconds_after_return",
        )
    if policy.grace_counts_from == "loss" and policy.buffer_seconds:
        yield Contradiction(
            "grace_counts_from",
            "counted from the loss the grace runs already when the buffer begins: set "
            "buffer_seconds to 0",
            other=_BUFFER,
        )
    if policy.budget and policy.min_seconds_after_return:
        yield Contradiction(
            "min_seconds_after_return",
            "would give time beyond the end of a `budget` that is used up: leave one of them out",
            other="budget",
        )


def _of_the_ladder(policy: PolicyKeys) -> Iterator[Contradiction]:
    if policy.pot_that_counts == "main" and len(policy.grace) == 1:
        yield Contradiction(
            "pot_that_counts", "`grace` has one step, so the size of the pot decides nothing"
        )
    longest = [step.seconds for step in policy.grace]
    most = policy.max_seconds_after_return
    if most is None or None in longest:  # a factor of the turn time: who knows how long
        return
    rest = policy.buffer_seconds + max(one or 0 for one in longest)
    if most >= rest and most > policy.min_seconds_after_return:
        yield Contradiction(
            "max_seconds_after_return",
            f"has no effect: who comes back has {rest:g} seconds left at the most, with "
            "buffer_seconds and the longest step of `grace`",
            other=_BUFFER,
        )


def _of_the_limits(policy: PolicyKeys) -> Iterator[Contradiction]:
    budget = policy.budget
    if budget is None:
        return
    if budget.per == "hand" and (budget.refill_every_hands or budget.refill_seconds):
        key = "refill_every_hands" if budget.refill_every_hands else "refill_seconds"
        told = "a budget that is new for each hand is never refilled: leave it out"
        yield Contradiction("budget", told, (key,))
    elif budget.refill_seconds is not None and budget.refill_every_hands is None:
        yield Contradiction("budget", "needs refill_every_hands", ("refill_seconds",))
    elif budget.refill_seconds is not None and budget.refill_seconds >= budget.seconds:
        yield Contradiction("budget", "is all of it: leave it out", ("refill_seconds",))


def _of_the_advice(policy: PolicyKeys) -> Iterator[Contradiction]:
    for number, one in enumerate(policy.advice):
        for other, before in enumerate(policy.advice):
            if number == other or not before.comes_before(one):
                continue
            if one.comes_before(before) and number < other:  # of two alike the second is too many
                continue
            if before.advise in (one.advise, "vacate"):
                then = "sits out" if before.advise == "sit_out" else "has lost his seat"
                told = f"has no effect: he {then} by then, as number {other + 1} says"
                yield Contradiction("advice", told, (number,))
                break


def _without_a_grace(policy: PolicyKeys) -> Iterator[Contradiction]:
    if policy.buffer_seconds:
        yield Contradiction(
            "buffer_seconds",
            f"the buffer stands before the grace, and {NO_GRACE}: 0, or leave the key out",
        )
    if policy.free_check == "after_grace":
        yield Contradiction("free_check", f"{NO_GRACE}: use at_turn_end or never")
    if policy.time_bank_while_away == "in_grace_branch":
        yield Contradiction(
            "time_bank_while_away", f"{NO_GRACE}: use always, never or with_money_in_pot"
        )
    for key in (
        "grace_needs",
        "pot_that_counts",
        "buffer_for",
        "min_seconds_after_return",
        "max_seconds_after_return",
        "away_before_turn",
        "grace_counts_from",
        "grace_uses_per_turn",
        "grace_uses_per_hand",
        "budget",
    ):
        if getattr(policy, key) != type(policy).model_fields[key].default:
            yield Contradiction(key, f"has no effect, since {NO_GRACE}: leave the key out")
