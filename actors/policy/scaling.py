"""Shorten the durations of policies, for development and tests."""

from statecharts.policies.fields import MIN_SECONDS
from statecharts.policies.policy import Policies, Policy


def scale_policies(policies: Policies, factor: float) -> Policies:
    """Return the policies with every duration divided by `factor`, down to a millisecond."""

    def scale(key: str, value: object) -> object:
        if isinstance(value, dict):
            return {name: scale(name, item) for name, item in value.items()}
        if isinstance(value, tuple):
            return [scale(key, item) for item in value]
        if "seconds" in key and isinstance(value, int | float) and value:
            return max(MIN_SECONDS, round(value / factor, 3))
        return value

    def scale_policy(policy: Policy) -> Policy:
        keys = {key: scale(key, value) for key, value in policy.model_dump().items()}
        # Use `from_journal`, which skips some checks. Rounding can make two grace tiers equal,
        # which would be an error in a policy file.
        return Policy.from_journal(keys)

    if factor == 1:
        return policies
    scaled = {name: scale_policy(policy) for name, policy in policies.by_name.items()}
    return Policies(scaled, policies.default.name, round(policies.cut_off_stop / factor))
