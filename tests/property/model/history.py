"""The reference model's inputs: a policy and the events received, in order."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Any

SECOND = 1_000_000
MILLISECOND = 1_000


def seconds(value: float) -> int:
    """Return seconds as microseconds."""
    return round(Fraction(str(value)) * SECOND)


def money(value: int | str) -> Fraction:
    """Return an amount, exactly."""
    return Fraction(value)


ADDA52: Mapping[str, Any] = {
    "covers_formats": ["cash"],
    "covers_bring_ins": False,
    "covers_draws": False,
    "grace": [{"pot_below_big_blinds": 5, "seconds": 15}, {"seconds": 25}],
    "grace_eligibility": "any_chip",
    "grace_pot_basis": "total",
    "grace_starts_at": "turn_end",
    "grace_uses_per_turn": None,
    "grace_uses_per_hand": None,
    "budget": None,
    "all_in_protection": None,
    "buffer_seconds": 3,
    "buffer_for": "everyone",
    "free_check": "at_turn_end",
    "time_bank_while_disconnected": "if_grace_eligible",
    "min_seconds_after_return": 0,
    "max_seconds_after_return": None,
    "disconnected_before_turn": "same",
    "away_status": "not_offered",
    "on_connected_timeout": "check_else_fold",
    "advice": [],
}
"""Defaults for the keys that a policy file omits."""


@dataclass(frozen=True)
class Room:
    """The raw keys of a policy file, with defaults."""

    file: Mapping[str, Any] = field(default_factory=dict)

    def __getitem__(self, key: str) -> Any:
        return self.file.get(key, ADDA52[key])

    def covers(self, d: Mapping[str, Any]) -> bool:
        kinds = {"bring_in": "covers_bring_ins", "draw": "covers_draws"}
        kind = kinds.get(d.get("kind", "betting"))
        return d["format"] in self["covers_formats"] and (kind is None or self[kind])

    def mine(self, d: Mapping[str, Any]) -> Fraction:
        """Return the player's contribution to the pot, as the policy counts it."""
        if self["grace_eligibility"] == "voluntary_chip" and "contributed_voluntarily" in d:
            return money(d["contributed_voluntarily"])
        return money(d.get("contributed", 0))

    def grace_follows(self, d: Mapping[str, Any]) -> bool:
        """Whether a player who is disconnected at the turn end gets a grace period."""
        if not self["grace"] or d.get("kind", "betting") != "betting":
            return False
        if self["grace_eligibility"] != "nothing" and not self.mine(d):
            return False
        return money(d["to_call"]) > 0 or self["free_check"] != "at_turn_end"

    def bank_runs_while_away(self, d: Mapping[str, Any]) -> bool:
        match self["time_bank_while_disconnected"]:
            case "always":
                return True
            case "if_grace_eligible":
                return self.grace_follows(d)
            case "with_money_in_pot":
                return self.mine(d) > 0
        return False

    def grace(self, d: Mapping[str, Any]) -> int:
        """Return the extra time: that of the first step into which the pot fits."""
        pots = [money(p) for p in d["pots"]]
        pot = sum(pots, Fraction(0)) if self["grace_pot_basis"] == "total" else pots[0]
        size = pot / money(d["big_blind"])
        for step in self["grace"]:
            below, most = step.get("pot_below_big_blinds"), step.get("pot_at_most_big_blinds")
            if (below is None or size < below) and (most is None or size <= most):
                if "seconds" in step:
                    return seconds(step["seconds"])
                return round(seconds(d["turn_seconds"]) * Fraction(str(step["turn_time_factor"])))
        raise AssertionError

    def after_return(self, at: int, last: int) -> int:
        """Return the deadline after the first reconnect."""
        least, most = self["min_seconds_after_return"], self["max_seconds_after_return"]
        last = max(last, at + seconds(least)) if least else last
        return last if most is None else min(last, at + seconds(most))


@dataclass(frozen=True)
class ModelEvent:
    """An event, timestamped by its sender."""

    type: str
    stamp: int
    data: Mapping[str, Any]
    table: str = "t1"
    seat: int = 0  # 0: the whole table, or every table
    source: str = "/engine"
    id: str = ""


@dataclass(frozen=True)
class Arrival:
    """An event with its position in the history and its arrival time."""

    n: int
    at: int
    event: ModelEvent

    @property
    def time(self) -> int:
        """Its reference time: what the sender says, but never later than the arrival."""
        return min(self.event.stamp, self.at)


@dataclass
class History:
    """Every event accepted so far."""

    max_clock_lag: int | None = None
    room: Room = field(default_factory=Room)
    history: list[Arrival] = field(default_factory=list)
