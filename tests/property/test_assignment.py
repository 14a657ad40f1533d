"""The assignment of shards to workers is balanced, sticky and the same for every worker."""

from collections import Counter
from collections.abc import Mapping
from itertools import combinations
from typing import NamedTuple

from hypothesis import example, given
from hypothesis import strategies as st

from actors.worker.assignment import assign


class Group(NamedTuple):
    owners: dict[int, str]
    members: list[str]


MORE_WORKERS_THAN_SHARDS = Group({0: "c", 1: "c"}, list("abcde"))


@st.composite
def groups(draw: st.DrawFn) -> Group:
    members = draw(st.lists(st.sampled_from("abcdefghij"), min_size=1, unique=True))
    busy = members[: draw(st.integers(1, len(members)))]
    shards = draw(st.integers(0, 40))
    return Group({shard: draw(st.sampled_from(busy)) for shard in range(shards)}, members)


def is_balanced(owners: Mapping[int, str | None], members: list[str]) -> bool:
    counts = [list(owners.values()).count(member) for member in members]
    return sum(counts) == len(owners) and max(counts) - min(counts) <= 1


@given(groups())
@example(MORE_WORKERS_THAN_SHARDS)
def test_every_shard_is_assigned_and_counts_differ_by_at_most_one(group: Group) -> None:
    assignees = {shard: each.assignee for shard, each in assign(*group).items()}
    assert assignees.keys() == group.owners.keys()
    assert is_balanced(assignees, group.members)


@given(groups())
@example(MORE_WORKERS_THAN_SHARDS)
def test_no_balanced_assignment_moves_fewer_shards(group: Group) -> None:
    moved = sum(each.assignee != group.owners[shard] for shard, each in assign(*group).items())
    quota, remainder = divmod(len(group.owners), len(group.members))
    for with_one_more in combinations(group.members, remainder):
        quotas = Counter([*group.members * quota, *with_one_more])
        surplus = Counter(group.owners.values()) - quotas
        assert moved <= surplus.total()


@given(groups())
@example(MORE_WORKERS_THAN_SHARDS)
def test_successors_are_balanced_whichever_member_leaves(group: Group) -> None:
    assignments = assign(*group)
    for gone in group.members:
        others = [member for member in group.members if member != gone]
        owners = {
            shard: each.successor if each.assignee == gone else each.assignee
            for shard, each in assignments.items()
        }
        if others:
            assert is_balanced(owners, others)
        else:
            assert not any(owners.values())


@given(groups(), st.data())
def test_members_agree_at_every_point_of_a_rebalance(group: Group, data: st.DataObject) -> None:
    assignments = assign(*group)
    members = data.draw(st.permutations(group.members))
    owners = dict(data.draw(st.permutations(list(group.owners.items()))))
    for shard in owners:
        owners[shard] = assignments[shard].assignee
        assert assign(owners, members) == assignments
