"""Find the keys in which two policies differ and the decision rules that they affect."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from actors.policy.descriptions import HEADINGS, describe_section
from statecharts.diagrams.graph import reachable_rows
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Rule

_DISCARDS = (Rule.CHOSEN_CARD, Rule.RIGHTMOST_CARD)
_AFTER_GRACE = (
    Rule.GRACE_EXPIRED,
    Rule.CHECK_AFTER_GRACE,
    Rule.NO_FREE_CHECK,
    Rule.TURN_TIMEOUT,
)
_WITHOUT_GRACE = (Rule.CHECK_AVAILABLE, Rule.NOTHING_IN_POT, Rule.AWAY_BEFORE_TURN, Rule.NO_GRACE)

KEY_IMPACT: Mapping[str, tuple[str, tuple[Rule, ...]]] = {
    "covers_formats": ("Games", tuple(Rule)),
    "covers_bring_ins": ("Bring-ins and draws", (Rule.BRING_IN_POSTED,)),
    "covers_draws": ("Bring-ins and draws", (Rule.STOOD_PAT,)),
    "covers_discards": ("Discards", _DISCARDS),
    "grace": ("Grace period", (*_AFTER_GRACE, *_WITHOUT_GRACE)),
    "grace_starts_at": ("Grace period", (*_AFTER_GRACE, Rule.GRACE_USED_UP)),
    "grace_uses_per_hand": ("Limits", (*_AFTER_GRACE, Rule.GRACE_USED_UP)),
    "consecutive_grace_seconds": ("Limits", (*_AFTER_GRACE, Rule.GRACE_USED_UP)),
    "budget": ("Budget", (*_AFTER_GRACE, Rule.GRACE_USED_UP)),
    "all_in_protection": (
        "All-in protection",
        (Rule.ALL_IN_PROTECTED, Rule.GRACE_EXPIRED, Rule.GRACE_USED_UP, Rule.NO_GRACE),
    ),
    "grace_pot_basis": ("Grace period", _AFTER_GRACE),
    "buffer_seconds": ("Buffer", _AFTER_GRACE),
    "buffer_for": ("Buffer", (Rule.TURN_TIMEOUT, Rule.GRACE_EXPIRED)),
    "disconnect_report_seconds": (
        "Disconnect reports",
        (*_AFTER_GRACE, Rule.ALL_IN_PROTECTED, Rule.NO_GRACE, Rule.GRACE_USED_UP),
    ),
    "grace_eligibility": ("Eligibility", (Rule.NOTHING_IN_POT, *_AFTER_GRACE)),
    "time_bank_while_disconnected": ("Time bank", (*_WITHOUT_GRACE, *_AFTER_GRACE)),
    "min_seconds_after_return": ("Reconnect", _AFTER_GRACE),
    "max_seconds_after_return": ("Reconnect", _AFTER_GRACE),
    "free_check": ("Automatic action", (Rule.CHECK_AVAILABLE, *_AFTER_GRACE)),
    "disconnected_before_turn": ("Earlier disconnect", (Rule.AWAY_BEFORE_TURN, *_AFTER_GRACE)),
    "advice": ("Absent players", ()),
}
"""For each key, its heading in a policy description and the decision rules that it can affect."""


class Difference(NamedTuple):
    """The differing keys under one heading, described for policies `a` and `b`."""

    heading: str
    keys: tuple[str, ...]
    a: str
    b: str
    rules: tuple[Rule, ...]


def diff_policies(a: Policy, b: Policy) -> Iterator[Difference]:
    """Yield the differences by heading, ignoring `name`, `source` and `assumed`."""
    possible = possible_rules(a) | possible_rules(b)
    for heading in HEADINGS:
        keys = tuple(
            key
            for key, (key_heading, _) in KEY_IMPACT.items()
            if key_heading == heading and _value(a, key) != _value(b, key)
        )
        if keys:
            affected = {rule for key in keys for rule in _affected_rules(key, a, b)}
            rules = tuple(rule for rule in Rule if rule in affected & possible)
            yield Difference(
                heading,
                keys,
                describe_section(heading, a),
                describe_section(heading, b),
                rules,
            )


def _value(policy: Policy, key: str) -> object:
    return policy.discard_variants if key == "covers_discards" else getattr(policy, key)


def _affected_rules(key: str, a: Policy, b: Policy) -> tuple[Rule, ...]:
    """Return the rules whose decisions a policy key can affect."""
    rules = KEY_IMPACT[key][1]
    if key == "grace" and a.grace and b.grace:  # Only the length of the grace period differs.
        return tuple(rule for rule in rules if rule not in _WITHOUT_GRACE)
    return rules


def possible_rules(policy: Policy) -> frozenset[Rule]:
    """Return the rules that decisions under a policy can carry."""
    return frozenset(row.rule for row in reachable_rows(policy))
