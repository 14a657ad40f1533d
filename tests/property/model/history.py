"""The reference model's inputs: a policy and the events received, in order."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any

SECOND = 1_000_000
MILLISECOND = 1_000


def seconds(value: float) -> int:
    """Return seconds as microseconds."""
    return round(Fraction(str(value)) * SECOND)


def money(value: int | str) -> Fraction:
    """Convert an amount without rounding."""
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
    "consecutive_grace_seconds": [],
    "budget": None,
    "all_in_protection": None,
    "buffer_seconds": 3,
    "buffer_for": "everyone",
    "disconnect_report_seconds": 3,
    "free_check": "at_turn_end",
    "time_bank_while_disconnected": "if_grace_eligible",
    "min_seconds_after_return": 0,
    "max_seconds_after_return": None,
    "disconnected_before_turn": "same",
    "away_status": "not_offered",
    "on_connected_timeout": "check_else_fold",
    "advice": [],
}
"""Defaults for omitted policy keys, which `statecharts/policies/keys.md` describes."""


@dataclass(frozen=True)
class PolicyConfig:
    """The raw keys of a policy file, with defaults."""

    file: Mapping[str, Any] = field(default_factory=dict)

    def __getitem__(self, key: str) -> Any:
        return self.file.get(key, ADDA52[key])

    def covers(self, payload: Mapping[str, Any]) -> bool:
        kinds = {"bring_in": "covers_bring_ins", "draw": "covers_draws"}
        kind = kinds.get(payload.get("kind", "betting"))
        return payload["format"] in self["covers_formats"] and (kind is None or self[kind])

    def contribution(self, payload: Mapping[str, Any]) -> Fraction:
        """Return the player's contribution to the pot, as the policy counts it."""
        if self["grace_eligibility"] == "voluntary_chip" and "contributed_voluntarily" in payload:
            return money(payload["contributed_voluntarily"])
        return money(payload.get("contributed", 0))

    def qualifies_for_grace(self, payload: Mapping[str, Any]) -> bool:
        """Whether a player who is disconnected at the turn end gets a grace period."""
        if not self["grace"] or payload.get("kind", "betting") != "betting":
            return False
        if self["grace_eligibility"] != "nothing" and not self.contribution(payload):
            return False
        return money(payload["to_call"]) > 0 or self["free_check"] != "at_turn_end"

    def bank_runs_while_disconnected(self, payload: Mapping[str, Any]) -> bool:
        match self["time_bank_while_disconnected"]:
            case "always":
                return True
            case "if_grace_eligible":
                return self.qualifies_for_grace(payload)
            case "with_money_in_pot":
                return self.contribution(payload) > 0
        return False

    def grace(self, payload: Mapping[str, Any]) -> int:
        """Return the grace period of the first tier that the pot fits."""
        pots = [money(amount) for amount in payload["pots"]]
        pot = sum(pots, Fraction(0)) if self["grace_pot_basis"] == "total" else pots[0]
        size = pot / money(payload["big_blind"])
        for tier in self["grace"]:
            below, maximum = tier.get("pot_below_big_blinds"), tier.get("pot_at_most_big_blinds")
            if (below is None or size < below) and (maximum is None or size <= maximum):
                if "seconds" in tier:
                    return seconds(tier["seconds"])
                return round(
                    seconds(payload["turn_seconds"]) * Fraction(str(tier["turn_time_factor"]))
                )
        raise AssertionError

    def deadline_after_reconnect(self, at: int, deadline: int) -> int:
        """Return the deadline after the first reconnect."""
        minimum, maximum = self["min_seconds_after_return"], self["max_seconds_after_return"]
        deadline = max(deadline, at + seconds(minimum)) if minimum else deadline
        return deadline if maximum is None else min(deadline, at + seconds(maximum))


@dataclass(frozen=True)
class ModelEvent:
    """An event, timestamped by its sender."""

    type: str
    timestamp: int
    data: Mapping[str, Any]
    table: str = "t1"
    seat: int = 0  # 0: the whole table, or every table
    source: str = "/engine"
    id: str = ""


@dataclass(frozen=True)
class Arrival:
    """An event with its position in the history and its arrival time."""

    index: int
    at: int
    event: ModelEvent
    reported: int | None = None
    """The sender's timestamp, if the one in `event` may have been corrected."""

    @property
    def time(self) -> int:
        """The effective time: the sender's timestamp, capped at the arrival time."""
        return min(self.reported or self.event.timestamp, self.at)


@dataclass
class History:
    """Every event accepted so far."""

    max_clock_lag: int | None = None
    config: PolicyConfig = field(default_factory=PolicyConfig)
    arrivals: list[Arrival] = field(default_factory=list)
    received: list[tuple[ModelEvent, int, int]] = field(default_factory=list)
    """Every distinct event, even if rejected, with its arrival time and corrected timestamp."""

    def correct(self, event: ModelEvent, at: int) -> ModelEvent:
        """Date a future event at its arrival, keeping its order among the sender's others."""
        earlier = [item for item in self.received if item[0].source == event.source]
        for other, _, timestamp in earlier:
            if replace(other, id=event.id) == event:
                return replace(event, timestamp=timestamp)
        timestamp = event.timestamp
        if timestamp > at + SECOND:
            nearby = {
                other.timestamp - timestamp: corrected
                for other, arrival, corrected in earlier
                if other.timestamp > arrival + SECOND
                and abs(other.timestamp - timestamp) <= 30 * SECOND
            }
            after = min((gap for gap in nearby if gap >= 0), default=None)
            before = max((gap for gap in nearby if gap < 0), default=None)
            if after is None:
                timestamp = max([at, *(corrected + 16 for _, _, corrected in earlier)])
            else:
                timestamp = nearby[before] + 1 if before and after else nearby[after] - after
        else:
            timestamp = _after_future_events(event, at, [(item[0], item[2]) for item in earlier])
        self.received.append((event, at, timestamp))
        return replace(event, timestamp=timestamp)


def _after_future_events(event: ModelEvent, at: int, earlier: list[tuple[ModelEvent, int]]) -> int:
    """Return a timestamp that puts the newest event of a type after those dated in the future."""
    time = event.timestamp
    seen = [new for old, new in earlier if old.timestamp == new and old.type == event.type]
    future = [new for old, new in earlier if old.timestamp > new]
    moved = dict(sorted((old.timestamp - time, new) for old, new in earlier if old.timestamp < new))
    last = max([0, *future, *moved.values()])
    if not max(seen, default=at - 600 * SECOND) < time <= last:
        return time
    after = min((gap for gap in moved if gap >= 0), default=None)
    before = max((gap for gap in moved if gap < 0), default=None)
    if after is None:
        return last + 16
    return max(max(future) + 1, moved[before] + 1 if before and after else moved[after] - after)
