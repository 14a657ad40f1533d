"""Checking the text of a policy file."""

from actors.policy import PolicyError, parse
from actors.policy.documents import Problem
from statecharts.diagrams.graph import reachable_rows
from statecharts.policies.policy import Policy
from statecharts.policies.rules import Rule


def validate_text(text: str) -> tuple[Policy | None, tuple[Problem, ...]]:
    """Return the policy and no problems, or None and the problems."""
    try:
        return parse(text, "policy.yaml"), ()
    except PolicyError as error:
        return None, error.problems


def possible_rules(policy: Policy) -> frozenset[Rule]:
    """Return the rules that decisions under a policy can carry."""
    return frozenset(row.rule for row in reachable_rows(policy))
