"""Compare an engine's own timeouts with the policy, for the shadow mode report."""

from enum import StrEnum

TYPE = "seatwarden.turn.comparison.v1"


class Result(StrEnum):
    """How an engine's timeout compares with the policy."""

    SAME_ACTION = "same_action"
    OTHER_ACTION = "other_action"
    CUT_OFF = "cut_off"
    """The policy would have given the player more time."""
