"""The most time that each policy can add to a turn, from which engines time their fallbacks."""

from functools import lru_cache

from statecharts.base.time import SECOND
from statecharts.messages.outputs import Allowance
from statecharts.messages.payloads import MAX_TURN_SECONDS
from statecharts.policies.policy import Policies


@lru_cache(maxsize=1)
def describe_allowances(policies: Policies) -> tuple[Allowance, ...]:
    """Return a linear upper bound of each policy's allowance.

    A grace period can be a multiple of the turn time, so an engine computes the bound for each
    turn, as `seconds + turn_time_factor * turn time`. The allowance is a maximum of linear
    functions of the turn time. It therefore never exceeds the straight line between its values for
    a turn time of 0 and for the longest turn.

    The bound includes the cut-off stop. The failure that cuts a player off can also keep the
    postponed deadline from reaching the engine. If the bound left out the stop, the engine's
    fallback would then come too early.
    """
    longest_turn = MAX_TURN_SECONDS * SECOND
    allowances = []
    for name, policy in policies.by_name.items():
        fixed_part = policy.allowance(0)
        seconds = (fixed_part + policies.cut_off_stop) / SECOND
        factor = (policy.allowance(longest_turn) - fixed_part) / longest_turn
        allowances.append(Allowance(policy=name, seconds=seconds, turn_time_factor=factor))
    return tuple(allowances)
