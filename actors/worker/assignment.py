"""Which worker should own each shard, after Kafka's cooperative sticky assignor.

The assignment is *balanced*: the numbers of shards that the members (the workers) get differ by at
most one. It is *sticky*: no balanced assignment moves fewer shards.

There is no group leader. Each member computes the assignment from the roster, at a different
moment, so some of its handovers may already have happened. The result must be the same whichever of
them have happened. Otherwise the first handover would change the targets of the handovers that
other members are about to make.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Assignment:
    """The members that should come first among a shard's consumers."""

    assignee: str
    """The member that should own the shard."""
    successor: str | None
    """The member that should own the shard if the assignee leaves. None if there is no other."""

    def ahead_of(self, member: str) -> tuple[str, ...]:
        """Return the members that the broker should activate before `member`, in that order."""
        if member == self.assignee:
            return ()
        if self.successor is None or member == self.successor:
            return (self.assignee,)
        return (self.assignee, self.successor)


def assign(owners: Mapping[int, str], members: Collection[str]) -> dict[int, Assignment]:
    """Return the assignment of each shard in `owners`.

    Args:
        owners: The current owner of each shard.
        members: The ids of all workers, including those without a shard. It must not be empty.

    >>> assign({0: "a", 1: "a", 2: "a", 3: "b"}, ["a", "b", "c"])[2]
    Assignment(assignee='c', successor='b')
    """
    assignees = _balance(owners, members)
    assignments = {}
    for member in members:
        others = [other for other in members if other != member]
        successors = _balance(assignees, others) if others else {}
        for shard, assignee in assignees.items():
            if assignee == member:
                assignments[shard] = Assignment(member, successors.get(shard))
    return assignments


def _balance(owners: Mapping[int, str], members: Collection[str]) -> dict[int, str]:
    """Let each member keep shards up to its quota, and give the rest to those below theirs."""
    owned: dict[str, list[int]] = {member: [] for member in sorted(members)}
    for shard, owner in sorted(owners.items()):
        if owner in owned:
            owned[owner].append(shard)

    min_quota, remainder = divmod(len(owners), len(members))
    # The members that already have more than `min_quota` get the larger quota first. They are not
    # sorted by their exact counts, because that order changes with every handover.
    candidates = sorted(owned, key=lambda member: len(owned[member]) <= min_quota)
    with_max_quota = candidates[:remainder]

    assignees: dict[int, str] = {}
    vacancies: list[str] = []
    for member, shards in owned.items():
        quota = min_quota + 1 if member in with_max_quota else min_quota
        kept = shards[:quota]
        assignees |= dict.fromkeys(kept, member)
        vacancies += [member] * (quota - len(kept))
    unassigned = sorted(owners.keys() - assignees.keys())
    assignees.update(zip(unassigned, vacancies, strict=True))
    return assignees
