"""A reference model of the published rules, for one player whose events are all punctual.

It is written from `statecharts/policies/keys.md` and shares no code with the statechart. It knows
nothing of delays, duplicates or faults, except for holds. Other tests compare those with a run
without them. Times are in microseconds.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Any, NamedTuple

SECOND = 1_000_000
FORCED_ACTIONS = {"bring_in": ("post", "bring-in-posted"), "draw": ("stand_pat", "stood-pat")}
"""The action and the rule for each kind of turn that has only one."""


def seconds(value: float) -> int:
    """Return seconds as microseconds."""
    return round(Fraction(str(value)) * SECOND)


@dataclass(frozen=True)
class ModelEvent:
    """An event, timestamped by its sender."""

    type: str
    timestamp: int
    data: Mapping[str, Any]
    table: str = "t1"
    seat: int = 0  # 0: the whole table, or every table
    source: str = "/engine"
    id: str = "e"


@dataclass
class Connection:
    """A player's only socket at the time."""

    opened: int
    closed: float = math.inf
    reason: str = "ping-timeout"


class Ending(NamedTuple):
    """How a turn ends. There is no action or rule if the player ends it."""

    at: int
    bank_used: int
    action: str | None = None
    rule: str | None = None
    card: str | None = None


@dataclass
class Player:
    """What a player has used under a policy, which is given as the keys of its file."""

    policy: Mapping[str, Any]
    spent: int = 0
    charged_until: int = 0
    hands_since_refill: int = 0
    grace_in_hand: int = 0
    protected: int = 0
    missed_in_a_row: int = 0
    missed_hands: list[tuple[str, bool]] = field(default_factory=list)
    """The hand of each decision since the player last acted, and whether they were connected."""

    @property
    def budget_left(self) -> float:
        budget = self.policy["budget"]
        return seconds(budget["seconds"]) - self.spent if budget else math.inf

    @property
    def protection_left(self) -> int:
        protection = self.policy["all_in_protection"]
        return protection["uses"] - self.protected if protection else 0

    @property
    def advice(self) -> list[tuple[str, str, float | None]]:
        """The advice that follows the latest decision: what to do, when and for how long."""
        _, was_connected = self.missed_hands[-1]
        return [
            (advice["advise"], advice["when"], advice["at_most_seconds"])
            for advice in self.policy["advice"]
            if advice["timeouts"] == "all" or not was_connected
            if len(hands := self._counted_hands(advice)) >= (advice["after_decisions"] or math.inf)
            or len({*hands}) >= (advice["after_hands"] or math.inf)
        ]

    def _counted_hands(self, advice: Mapping[str, Any]) -> list[str]:
        counts_all = advice["timeouts"] == "all"
        return [hand for hand, connected in self.missed_hands if counts_all or not connected]

    def end_hand(self) -> None:
        self.grace_in_hand, budget = 0, self.policy["budget"]
        if budget and self.spent:
            self.hands_since_refill += 1
            if budget["per"] == "hand":
                self.spent = self.hands_since_refill = 0
            elif self.hands_since_refill == budget["refill_every_hands"]:
                refill = seconds(budget["refill_seconds"] or budget["seconds"])
                self.spent, self.hands_since_refill = max(0, self.spent - refill), 0

    def leave_seat(self) -> None:
        self.missed_in_a_row, self.missed_hands = 0, []
        if self.policy["budget"] and self.policy["budget"]["per"] == "sitting":
            self.spent = self.hands_since_refill = 0


def uncovered_reason(policy: Mapping[str, Any], data: Mapping[str, Any]) -> str | None:
    """Return why a turn is left to the engine. Its variant must be spelled as in the policy."""
    if data["format"] not in policy["covers_formats"]:
        return "format"
    if data.get("kind") == "bring_in" and not policy["covers_bring_ins"]:
        return "kind"
    if data.get("kind") == "draw" and not policy["covers_draws"]:
        return "kind"
    if "cards" in data and "variant" in data and data["variant"] not in policy["covers_discards"]:
        return "variant"
    return None


class Turn:
    """One turn, given the payload of its `turn.started`.

    `start` is when its timer starts, which at a paused table is the resume.
    A player who is connected at the end of the turn, or reconnects within it, must stay connected.
    """

    def __init__(
        self, player: Player, start: int, data: Mapping[str, Any], connections: Sequence[Connection]
    ) -> None:
        self.player, self.start, self.data, self.connections = player, start, data, connections
        self.policy = policy = player.policy
        self.faces_bet = bool(data.get("to_call"))
        self.has_stake = bool(data.get("contributed"))
        if policy["grace_eligibility"] == "voluntary_chip" and "contributed_voluntarily" in data:
            self.has_stake = bool(data["contributed_voluntarily"])
        self.is_eligible = self.has_stake or policy["grace_eligibility"] == "nothing"
        self.qualifies = (
            bool(policy["grace"])
            and "to_call" in data
            and self.is_eligible
            and (self.faces_bet or policy["free_check"] != "at_turn_end")
        )
        self.can_be_protected = self.faces_bet and self.has_stake and player.protection_left > 0
        self.timer_end = self.end = start + seconds(data["turn_seconds"])
        bank_rule = policy["time_bank_while_disconnected"]
        conditions = {
            "always": True,
            "with_money_in_pot": self.has_stake,
            "if_grace_eligible": self.qualifies,
        }
        if self.is_connected(self.timer_end) or conditions.get(bank_rule):
            self.end += seconds(data.get("time_bank_seconds", 0))

    def connection(self, at: int) -> Connection:
        return [item for item in self.connections if item.opened <= at][-1]

    def is_connected(self, at: int) -> bool:
        return at < self.connection(at).closed

    def play(
        self, acts: float, choices: Sequence[tuple[int, str | None]] = (), paused: int = 0
    ) -> Ending:
        """Return how the turn ends, and charge for it.

        Args:
            acts: When the player tries to act.
            choices: When they select each card, or withdraw their selection.
            paused: For how long the turn had been open at a paused table when its timer started.
        """
        grace = None
        if self.is_connected(self.end):
            deadline, rule = max(self._wait_end(), self._minimum_end()), "turn-timeout"
        else:
            deadline, rule, grace = self._disconnected_deadline()
        ended = int(min(deadline, acts))
        if grace and ended >= self.end:
            self._charge(*grace, ended)
        bank_used = max(0, min(ended, self.end) - self.timer_end)
        if acts <= deadline:
            self.player.missed_in_a_row, self.player.missed_hands = 0, []
            return Ending(ended, bank_used)
        if self.connection(ended).opened > self.start:
            self.player.missed_in_a_row = 0
        self.player.missed_in_a_row += not self.is_connected(ended)
        forced = FORCED_ACTIONS.get(self.data.get("kind", "betting"))
        card = None
        if "cards" in self.data:
            chosen = self._chosen_card(choices, paused)
            card = chosen or self.data["cards"][-1]
            forced = ("discard", "chosen-card" if chosen else "rightmost-card")
        action, rule = forced or self._verdict(rule, ended)
        self.player.missed_hands.append((self.data["hand_id"], self.is_connected(ended)))
        return Ending(ended, bank_used, action, rule, card)

    def _chosen_card(self, choices: Sequence[tuple[int, str | None]], paused: int) -> str | None:
        cards = dict(choices)
        if "chosen" in self.data:
            cards[self.start - paused] = self.data["chosen"]
        if self.policy["discard_choice"] == "before_timer" and not self.is_connected(self.end):
            cards = {at: card for at, card in cards.items() if at <= self.start}
        return cards[max(cards)] if cards else None

    def _tier(self) -> int:
        pots = (
            self.data["pots"]
            if self.policy["grace_pot_basis"] == "total"
            else self.data["pots"][:1]
        )
        pot = sum(pots) / self.data["big_blind"]
        tier = next(
            tier
            for tier in self.policy["grace"]
            if pot < (tier["pot_below_big_blinds"] or math.inf)
            and pot <= (tier["pot_at_most_big_blinds"] or math.inf)
        )
        return seconds(
            tier["seconds"] or (tier["turn_time_factor"] or 0) * self.data["turn_seconds"]
        )

    def _limit(self) -> float:
        """Return the most grace time that the player's earlier turns have left."""
        if self.player.grace_in_hand == self.policy["grace_uses_per_hand"]:
            return 0
        series = self.policy["consecutive_grace_seconds"][: self.player.missed_in_a_row + 1]
        return min(self.player.budget_left, seconds(series[-1]) if series else math.inf)

    def _length(self) -> int:
        return int(min(self._tier(), self._limit())) if self.qualifies else 0

    def _wait_end(self) -> int:
        """Return until when events in transit are awaited for a connected player."""
        policy = self.policy
        buffer = policy["buffer_seconds"] if policy["buffer_for"] == "everyone" else 0
        deadline = self.end + seconds(buffer)
        if self._length() or self.can_be_protected:
            deadline = max(deadline, self.end + seconds(policy["disconnect_report_seconds"]))
        return deadline

    def _minimum_end(self) -> int:
        back, minimum = self.connection(self.end).opened, self.policy["min_seconds_after_return"]
        return back + seconds(minimum) if self._length() and back > self.start else 0

    def _disconnected_deadline(self) -> tuple[int, str, tuple[int, int] | None]:
        """Return the deadline, the reason for it, and the grace period to charge."""
        policy, lost = self.policy, int(self.connection(self.end).closed)
        if not self.qualifies:
            return self.end, "nothing-in-pot" if policy["grace"] else "no-grace", None
        if policy["disconnected_before_turn"] == "no_grace" and lost + SECOND <= self.start:
            return self.end, "away-before-turn", None
        begin = buffer_end = self.end + seconds(policy["buffer_seconds"])
        stop, is_owed = begin + self._length(), self._limit() > 0
        if policy["grace_starts_at"] == "disconnect":
            begin = max(lost, self.player.charged_until)
            stop = min(lost + self._tier(), begin + self._length())
            is_owed = stop > self.end
        charged = (begin, stop) if self._length() else None
        if not is_owed:
            return self.end, "grace-used-up", charged
        returns = [item for item in self.connections if item.opened > self.end]
        if returns and returns[0].opened < buffer_end:
            # The count restarts before the length of the grace period is fixed.
            self.player.missed_in_a_row = 0
            stop = begin + self._length()
            charged = (begin, stop) if self._length() else None
        deadline = stop
        if returns and (back := returns[0].opened) < deadline:
            deadline = max(deadline, back + seconds(policy["min_seconds_after_return"]))
            if policy["max_seconds_after_return"]:
                deadline = max(
                    buffer_end, min(deadline, back + seconds(policy["max_seconds_after_return"]))
                )
        return deadline, "turn-timeout" if self.is_connected(deadline) else "grace-expired", charged

    def _charge(self, begin: int, stop: int, ended: int) -> None:
        self.player.grace_in_hand += stop > self.end
        if self.policy["budget"] and min(stop, ended) > begin:
            self.player.spent += min(stop, ended) - begin
            self.player.charged_until = min(stop, ended)

    def _verdict(self, rule: str, at: int) -> tuple[str, str]:
        policy = self.policy
        if rule == "turn-timeout":
            return "fold" if self.faces_bet else "check", rule
        if not self.faces_bet:
            if policy["free_check"] == "never":
                return "fold", "no-free-check"
            has_waited = rule in ("grace-expired", "grace-used-up")
            return "check", "check-after-grace" if has_waited else "check-available"
        is_protected = self.can_be_protected and rule != "away-before-turn"
        if (
            is_protected
            and self.connection(at).reason not in policy["all_in_protection"]["not_for_reasons"]
        ):
            self.player.protected += 1
            return "protect", "all-in-protected"
        return "fold", rule


# -- Holds

HOLD_DELAY = 5 * SECOND
TIME_TO_RETURN = 15 * SECOND
LONGEST_HOLD = 600 * SECOND


class Downtime(NamedTuple):
    """A period in which no gateway has a player."""

    start: int
    end: float
    cause: str
    """How the last players were lost: by an `expiry`, a `reset`, `together` or `singly`."""


def held_periods(start: int, downtimes: Sequence[Downtime]) -> list[tuple[int, float]]:
    """Return when holds stop the clock of an absent player's turn, which starts at `start`."""
    delays = {"expiry": HOLD_DELAY, "reset": 0, "together": 0, "singly": math.inf}
    holds = [(down + delays[cause], up) for down, up, cause in downtimes]
    holds = [(begin, end) for begin, end in holds if begin < end]
    holds = [(begin, end) for begin, end in holds if end + TIME_TO_RETURN > start]
    if not holds:
        return []
    latest = max(start, holds[0][0]) + LONGEST_HOLD - TIME_TO_RETURN
    return [(begin, min(end, latest) + TIME_TO_RETURN) for begin, end in holds if begin <= latest]


def run_clock(start: int, length: int, stops: Sequence[tuple[int, float]]) -> float:
    """Return when a clock has run for `length`, if it stands still during each stop."""
    now: float = start
    left: float = length
    for begin, end in sorted(stops):
        if begin > now + left:
            break
        left -= max(0, begin - now)
        now = max(now, end)
    return now + left
