"""Find the policy keys that cannot work, because a turn's start omits an optional field."""

from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any, NamedTuple

from statecharts.policies.policy import DEFAULT_VARIANTS, Policy


class Omission(NamedTuple):
    """A policy key, the field of `turn.started` that it needs, and what happens without it."""

    key: str
    field: str
    effect: str


_VOLUNTARY = Omission(
    "grace_eligibility", "contributed_voluntarily", "blinds and antes count as voluntary bets"
)
_VARIANT = Omission("covers_discards", "variant", "a card is discarded in every game")


def find_omissions(policy: Policy, start: Mapping[str, Any]) -> Iterator[Omission]:
    """Yield the keys of a turn's policy that had no effect, given the data of its `turn.started`.

    A field whose absence has a meaning of its own, such as `time_bank_seconds`, is not an omission.
    """
    if policy.grace_eligibility == "voluntary_chip" and start.get(_VOLUNTARY.field) is None:
        has_money_in_pot = Decimal(start.get("contributed", 0)) > 0
        if has_money_in_pot:
            yield _VOLUNTARY
    if start.get("kind") == "discard" and not start.get(_VARIANT.field):
        # A room that has not chosen its discard games has no reason to name the game.
        is_chosen = _VARIANT.key not in policy.assumed
        if is_chosen and policy.covers_discards != DEFAULT_VARIANTS:
            yield _VARIANT
