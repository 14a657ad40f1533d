"""Compare two policies, A and B, on one recording. Durations are in microseconds."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from actors.policy.diff import diff_policies
from actors.policy.replay import Ending, Outcome, OutcomeKind, RecordedEvent, Turn, TurnKey, replay
from statecharts.base.time import from_seconds
from statecharts.policies.policy import Policy


@dataclass(slots=True)
class ComparedTurn:
    """A turn and its ending under each policy.

    Attributes:
        causes: If the outcomes differ, the headings of the policy differences responsible.
    """

    turn: Turn
    a: Ending
    b: Ending
    causes: tuple[str, ...] = ()

    @property
    def delay(self) -> int:
        """How much later the turn ends under B; negative if it ends earlier."""
        return self.b.at - self.a.at

    @property
    def is_changed(self) -> bool:
        """Whether the outcomes differ, regardless of their times."""
        return self.a.outcome != self.b.outcome

    @property
    def is_covered(self) -> bool:
        """Whether both policies cover the turn."""
        return OutcomeKind.UNCOVERED not in (self.a.outcome.kind, self.b.outcome.kind)

    @property
    def category(self) -> tuple[Outcome, Outcome]:
        """Both outcomes without the discarded card, so that similar turns can be grouped."""
        return self.a.outcome._replace(card=""), self.b.outcome._replace(card="")


@dataclass(frozen=True, slots=True)
class Comparison:
    """The turns under both policies, and the line and reason of each event rejected under A."""

    a: Policy
    b: Policy
    turns: Sequence[ComparedTurn]
    rejected: Sequence[tuple[int, str]]

    def outcome_counts(self) -> list[tuple[Outcome, int, int]]:
        """Return each outcome with its counts under A and B, most frequent first."""
        a = Counter(item.category[0] for item in self.turns)
        b = Counter(item.category[1] for item in self.turns)
        return [(outcome, a[outcome], b[outcome]) for outcome, _ in (a + b).most_common()]

    def changes(self) -> list[list[ComparedTurn]]:
        """Return the changed turns grouped by category, largest group first."""
        groups = defaultdict(list)
        for item in self.turns:
            if item.is_changed:
                groups[item.category].append(item)
        return sorted(groups.values(), key=len, reverse=True)

    def retimed(self) -> list[int]:
        """Return the delays of the turns that have the same outcome at a different time."""
        return [item.delay for item in self.turns if item.delay and not item.is_changed]

    def waiting_per_hand(self) -> dict[str, list[int]]:
        """Return how long each hand waits beyond its turn timers, including time banks.

        The keys are `a`, `b` and `added` (B minus A). Only turns that both policies cover count.
        """
        a: Counter[tuple[str, str]] = Counter()
        b: Counter[tuple[str, str]] = Counter()
        for item in self.turns:
            event = item.turn.event
            hand = (event.table_id, item.turn.data.hand_id)
            timer_end = item.turn.started + from_seconds(item.turn.data.turn_seconds)
            for totals, ending in ((a, item.a), (b, item.b)):
                totals[hand] += max(0, ending.at - timer_end) if item.is_covered else 0
        return {"a": [*a.values()], "b": [*b.values()], "added": [b[hand] - a[hand] for hand in a]}


def compare(
    recording: Sequence[RecordedEvent], a: Policy, b: Policy, acts_after: int
) -> Comparison:
    """Replay a recording under both policies and find the cause of every changed outcome.

    Args:
        recording: The events in arrival order.
        a: The baseline policy.
        b: The alternative.
        acts_after: See `replay`.
    """
    under_a, under_b = replay(recording, a, acts_after), replay(recording, b, acts_after)
    turns = []
    for key in under_a.turns:
        if key in under_b.turns:
            # The replay that kept the turn open longer recorded more connects and disconnects.
            turn = max(under_a.turns[key], under_b.turns[key], key=lambda seen: len(seen.presence))
            turns.append(ComparedTurn(turn, under_a.endings[key], under_b.endings[key]))
    _assign_causes([item for item in turns if item.is_changed], recording, a, b, acts_after)
    return Comparison(a, b, turns, under_a.rejected)


def _assign_causes(
    changed: list[ComparedTurn],
    recording: Sequence[RecordedEvent],
    a: Policy,
    b: Policy,
    acts_after: int,
) -> None:
    """Find causes by replaying with one policy difference at a time.

    The causes of a change are the differences that are each sufficient for it; failing that, those
    that are each necessary; failing that, all of them.
    """
    tables = {"", *(item.turn.event.table_id for item in changed)}  # gateway.reset has no table.
    relevant = [item for item in recording if item.event.table_id in tables]
    expected = {item.turn.key: item.b.outcome for item in changed}

    def ending_as_under_b(base: Policy, donor: Policy) -> dict[str, set[TurnKey]]:
        turns = {}
        for difference in diff_policies(a, b):
            endings = replay(relevant, _hybrid(base, donor, difference.keys), acts_after).endings
            turns[difference.heading] = {
                key for key, ending in endings.items() if ending.outcome == expected.get(key)
            }
        return turns

    with_only = ending_as_under_b(a, b)
    for item in changed:
        item.causes = tuple(name for name, keys in with_only.items() if item.turn.key in keys)
    if unexplained := [item for item in changed if not item.causes]:
        with_all_but = ending_as_under_b(b, a)
        for item in unexplained:
            necessary = [name for name, keys in with_all_but.items() if item.turn.key not in keys]
            item.causes = tuple(necessary or with_all_but)


def _hybrid(base: Policy, donor: Policy, keys: Sequence[str]) -> Policy:
    """Return `base` with some keys from `donor`, skipping validation: they may have no effect."""
    values = {key: getattr(donor if key in keys else base, key) for key in Policy.model_fields}
    return Policy.model_construct(**values)
