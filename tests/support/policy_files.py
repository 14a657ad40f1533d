"""Checking the text of a policy file."""

from actors.policy import PolicyError, parse
from actors.policy.documents import Problem
from statecharts.policies.policy import Policy


def validate_text(text: str) -> tuple[Policy | None, tuple[Problem, ...]]:
    """Return the policy and no problems, or None and the problems."""
    try:
        return parse(text, "policy.yaml"), ()
    except PolicyError as error:
        return None, error.problems
