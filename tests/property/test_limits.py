"""Limits that span turns: grace budgets, grace uses, all-in protection and advice.

A `sole` session replaces the player's other sessions.
"""

from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.messages.outputs import DecisionMade, Output, SeatAdvice, SeatChanged
from tests.property.harness import (
    END_OF_TIME,
    START,
    Harness,
    apply_event,
    build_policies,
    is_outside_model,
    restore_from_snapshot,
)
from tests.property.model import (
    SECOND,
    Arrival,
    Model,
    ModelEvent,
    PolicyConfig,
    presence,
    seconds,
    turns,
)
from tests.property.strategies import policy_configs, uses_disconnect_details

FACING_BET = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
MONEY: list[dict[str, Any]] = [
    FACING_BET,
    FACING_BET,
    FACING_BET | {"pots": [600], "time_bank_seconds": 2},
    FACING_BET | {"contributed_voluntarily": 0},
    FACING_BET | {"to_call": 0},
    FACING_BET | {"protection_left": 1},
]
ACTIONS = [
    "turn", "turn", "turn", "disconnect", "disconnect", "disconnect", "disconnect_unknown",
    "connect", "connect", "connect_sole", "acted", "acted", "applied", "end_hand", "end_hand",
    "cancel", "away", "back", "vacate", "closed", "reset_protection", "extend", "pause", "resume",
    "resume", "reset", "restart",
]  # fmt: skip
# Each step is (action, seconds to wait before it, delivery delay in seconds, variant).
Script = list[tuple[str, float | str, float, int]]
RANDOM_STEPS: st.SearchStrategy[Script] = st.lists(
    st.tuples(
        st.sampled_from(ACTIONS),
        st.sampled_from([0, 0.5, 1, 1, 2, 4, "deadline", "deadline", "deadline"]),  # wait
        st.sampled_from([0, 0, 0, 0, 0, 0, 1, 2]),  # delay
        st.integers(0, 5),
    ),
    min_size=1,
    max_size=3,
)
# The parts of a turn whose player disconnects before or during it and misses the turn end.
REPEATED_DISCONNECTS = st.lists(
    st.tuples(
        st.sampled_from(["disconnect", "disconnect_unknown"]),
        st.sampled_from([1, 2]),
        st.just(0),
        st.just(0),
    ),
    max_size=2,
)
DURING_GRACE = st.lists(
    st.tuples(
        st.sampled_from(["disconnect", "connect", "connect", "away", "restart", "pause", "resume"]),
        st.sampled_from([0, 1, 2, 4, 8]),
        st.just(0),
        st.just(0),
    ),
    max_size=3,
)
DISCONNECTED_TURN: st.SearchStrategy[Script] = st.builds(
    lambda variant, session, before, repeats, during_grace, close, after: [
        *([("disconnect", 0, 0, session), ("turn", before, 0, variant)] if before else []),
        *([] if before else [("turn", 0, 0, variant), ("disconnect", 1, 0, session)]),
        *repeats,
        ("wait", "deadline", 0, 0),
        ("wait", "deadline", 0, 0),
        *during_grace,
        (close, after, 0, 1),
    ],
    st.sampled_from([0, 0, 0, 1, 2, 3, 4, 5]),
    st.integers(0, 1),
    st.sampled_from([0, 0, 2, 8, 40]),
    REPEATED_DISCONNECTS,
    DURING_GRACE,
    st.sampled_from(["acted", "applied", "applied", "end_hand", "end_hand", "vacate", "cancel"]),
    st.sampled_from([0, 1, 3, 5, "deadline", "deadline"]),
)
SCRIPTS: st.SearchStrategy[Script] = st.lists(
    st.one_of(DISCONNECTED_TURN, DISCONNECTED_TURN, RANDOM_STEPS), min_size=2, max_size=8
).map(lambda parts: [step for part in parts for step in part])
HAND_COUNT = 40
# Many `hand.ended` events: new ones, duplicates, or ones dated before the first turn.
HANDS: st.SearchStrategy[Script] = st.sampled_from(
    ["many_hands", "many_hands", "duplicate_hands", "old_hands"]
).map(lambda action: [(action, 1, 0, 1)])
RECONNECT: Script = [("connect", 1, 0, 0)]
# Two ways to use up a grace period: after the turn, or by disconnecting long before it.
USE_ALL_GRACE: Script = [
    ("turn", 0, 0, 0),
    ("disconnect", 1, 0, 0),
    ("wait", 40, 0, 0),
    ("applied", 0, 0, 0),
]
EARLY_DISCONNECT: Script = [("disconnect", 1, 0, 0), ("turn", 40, 0, 0), ("wait", 40, 0, 0),
                     ("applied", 0, 0, 0)]  # fmt: skip
HANDS_BETWEEN_TURNS: st.SearchStrategy[Script] = HANDS.map(
    lambda hands: [*RECONNECT, *USE_ALL_GRACE, *hands, *RECONNECT, *USE_ALL_GRACE]
)
LONG_SCRIPTS: st.SearchStrategy[Script] = st.lists(
    st.one_of(
        DISCONNECTED_TURN,
        DISCONNECTED_TURN.map(lambda part: [*RECONNECT, *part]),
        st.sampled_from(
            [
                [*RECONNECT, *USE_ALL_GRACE],
                [*RECONNECT, *EARLY_DISCONNECT, *RECONNECT, *USE_ALL_GRACE],
            ]
        ),
        RANDOM_STEPS,
        HANDS,
        HANDS_BETWEEN_TURNS,
        HANDS_BETWEEN_TURNS,
    ),
    min_size=2,
    max_size=8,
).map(lambda parts: [step for part in parts for step in part])
LIMIT_CONFIGS = policy_configs(
    ["grace", "grace_eligibility", "grace_starts_at", "grace_uses_per_turn", "grace_uses_per_hand",
     "budget.per", "budget.seconds", "budget.refill_every_hands", "budget.refill_seconds",
     "all_in_protection.uses", "all_in_protection.not_for_reasons", "buffer_seconds", "buffer_for",
     "free_check", "min_seconds_after_return", "max_seconds_after_return",
     "disconnected_before_turn", "away_status", "on_connected_timeout", "advice.after"]
)  # fmt: skip
BUDGET_CONFIGS = policy_configs(
    ["grace", "grace_eligibility", "grace_starts_at", "grace_uses_per_turn", "grace_uses_per_hand",
     "budget.per", "budget.seconds", "budget.refill_every_hands", "budget.refill_seconds",
     "all_in_protection.uses", "buffer_seconds", "buffer_for", "free_check",
     "max_seconds_after_return", "disconnected_before_turn", "advice.after", "advice.advise"]
)  # fmt: skip
# A budget that is charged from the disconnect and may be refilled.
FROM_DISCONNECT_CONFIGS: st.SearchStrategy[dict[str, Any]] = st.builds(
    lambda duration, eligibility, budget, every: {
        "grace": [{"seconds": duration}],
        "grace_starts_at": "disconnect",
        "grace_eligibility": eligibility,
        "budget": {"seconds": budget, "per": "table", "refill_every_hands": every},
        "buffer_seconds": 0,
    },
    st.sampled_from([10, 20]),
    st.sampled_from(["any_chip", "nothing"]),
    st.sampled_from([6, 10, 20]),
    st.sampled_from([None, 30]),
)


@dataclass
class EventFactory:
    """Converts script actions to the events of one player at one table."""

    config: dict[str, Any]
    turn: int = 0
    hand: int = 1
    ended: list[ModelEvent] = field(default_factory=list)

    def events(self, action: str, timestamp: int, variant: int) -> list[ModelEvent]:
        """Return the events for an action, of which there may be none or many."""
        if action == "duplicate_hands":
            return self.ended[:30]
        if action not in ("many_hands", "old_hands"):
            event = self.event(action, timestamp, variant)
            return [] if event is None else [event]
        first = timestamp - HAND_COUNT if action == "many_hands" else START - SECOND
        hands = [
            ModelEvent("hand.ended", first + offset, {"hand_id": f"h{self.hand + offset}"})
            for offset in range(HAND_COUNT)
        ]
        self.hand += HAND_COUNT
        if action == "many_hands":
            self.ended += hands
        return hands

    def event(  # noqa: C901, PLR0911, PLR0912 - one case for each event
        self, action: str, timestamp: int, variant: int
    ) -> ModelEvent | None:
        ids = {"hand_id": f"h{self.hand}", "turn_id": f"u{self.turn}"}
        player = {"player_id": "p"}
        session = {**player, "session_id": f"s{variant % 2}"}
        reason = {"reason": "closed"} if timestamp // SECOND % 3 == 0 else {}
        match action:
            case "turn":
                self.turn += 1
                ids |= {"turn_id": f"u{self.turn}"}
                data = {**ids, **player, "turn_seconds": 5, "format": "cash", **MONEY[variant]}
                return ModelEvent("turn.started", timestamp, data, seat=1)
            case "end_hand":
                self.hand += 1
                players = {"players": ["q"]} if variant == 0 else {}
                return ModelEvent("hand.ended", timestamp, {"hand_id": ids["hand_id"], **players})
            case "disconnect_unknown":  # a session that never connected
                session |= {"session_id": f"s{self.turn + 9}"}
                return ModelEvent(
                    "player.disconnected", timestamp, session, seat=1, source="/gateway"
                )
            case "disconnect":
                return ModelEvent(
                    "player.disconnected", timestamp, session | reason, seat=1, source="/gateway"
                )
            case "connect" | "connect_sole":
                session |= {"sole": action == "connect_sole"}  # type: ignore[dict-item]
                return ModelEvent("player.connected", timestamp, session, seat=1, source="/gateway")
            case "acted" | "applied":
                by = "player" if action == "acted" else "decision"
                return ModelEvent("turn.acted", timestamp, {**ids, "by": by}, seat=1)
            case "cancel":
                return ModelEvent("turn.cancelled", timestamp, ids, seat=1)
            case "away" | "back":
                return ModelEvent(f"player.{action}", timestamp, player, seat=1)
            case "vacate":
                return ModelEvent("seat.vacated", timestamp, player, seat=1)
            case "extend":
                return ModelEvent(
                    "turn.extended", timestamp, {**ids, "seconds": variant + 1}, seat=1
                )
            case "reset" if not uses_disconnect_details(self.config):
                return ModelEvent(
                    "gateway.reset", timestamp, {"gateway": "/gateway"}, source="/gateway"
                )
            case "closed":
                return ModelEvent("table.closed", timestamp, {}) if variant == 0 else None
            case "reset_protection":
                return ModelEvent("protection.reset", timestamp, player if variant % 2 else {})
            case "pause" | "resume":
                return ModelEvent(f"table.{action}d", timestamp, {})
        return None


@given(script=SCRIPTS, config=LIMIT_CONFIGS, lag=st.sampled_from([None, None, 2 * SECOND]))
def test_limits_match_the_model(script: Script, config: dict[str, Any], lag: int | None) -> None:
    harness, factory = Harness(lag, config), EventFactory(config)
    for action, wait, delay, variant in script:
        last = harness.model.steps("t1", 1, harness.now)[-1:]
        end, now = last[0].until if last else None, harness.now
        harness.wait(max(now, end or 0) if isinstance(wait, str) else now + seconds(wait))
        if action == "restart":
            harness.restart()
            continue
        event = factory.event(action, harness.now - seconds(delay), variant)
        if event is not None and not is_outside_model(harness, event):
            harness.send(event)
        harness.check()
    harness.finish()


# -- An independent check of the limits, computed from the published outputs


@dataclass
class TurnUsage:
    """The grace time that a turn used, according to its state changes."""

    hand: str
    disconnects: int = 0
    grace_start: int | None = None
    ended: int = 0
    """When the turn time expired."""
    disconnected_at: int | None = None
    """Set only if the grace period starts at the disconnect."""


@dataclass
class Ledger:
    """Adds up what a player was granted, and asserts that it stays within the policy's limits."""

    config: dict[str, Any]
    model: Model
    ended_hands: set[str] = field(default_factory=set)
    charged_until: int = 0
    turns: dict[str, TurnUsage] = field(default_factory=dict)
    charged: int = 0
    hands: int = 0
    by_hand: Counter[str] = field(default_factory=Counter)
    turns_by_hand: Counter[str] = field(default_factory=Counter)
    protected: int = 0
    advised: Counter[str] = field(default_factory=Counter)

    def observe(self, output: Output) -> None:
        if isinstance(output, SeatChanged):
            self._observe_change(output)
        elif isinstance(output, DecisionMade) and output.rule == "grace-used-up":
            self._observe_used_up(output)
        elif isinstance(output, DecisionMade) and output.action == "all_in":
            self.protected += 1
            if output.turn_id not in self.config["turns_with_engine_count"]:
                assert self.protected <= self.config["all_in_protection"]["uses"]
        elif isinstance(output, SeatAdvice):
            self.advised[output.advice] += 1
            assert self.advised[output.advice] == 1

    def _observe_change(self, change: SeatChanged) -> None:
        usage = self.turns.setdefault(change.turn_id, TurnUsage(change.hand_id))
        if change.to == "buffer" and change.from_ in ("acting", "time_bank"):
            usage.grace_start, usage.ended = change.until, change.at
        elif change.to in ("disconnection_grace", "returned"):
            if usage.grace_start is None:
                usage.grace_start = usage.ended = change.at
            if usage.disconnected_at is None and self.config.get("grace_starts_at") == "disconnect":
                usage.disconnected_at = self._disconnect_time(
                    change.turn_id, change.at, usage.ended
                )
            has_time_left = change.until is not None and change.until > change.at
            usage.disconnects += (
                change.to == "disconnection_grace" and change.from_ != change.to and has_time_left
            )
            limit = self.config.get("grace_uses_per_turn")
            assert limit is None or usage.disconnects <= limit
        elif change.from_ in ("disconnection_grace", "returned"):
            assert usage.grace_start is not None
            if usage.disconnected_at is not None:
                self._charge_from_disconnect(
                    usage, usage.disconnected_at, usage.grace_start, change.at
                )
            else:
                self._charge(usage, max(0, change.at - usage.grace_start))

    def _charge_from_disconnect(
        self, usage: TurnUsage, disconnected_at: int, buffer_end: int, at: int
    ) -> None:
        """Charge from the disconnect. The turn may last until `buffer_end` in any case."""
        turn = self._turn(next(name for name, other in self.turns.items() if other is usage))
        start, remaining = (
            max(disconnected_at, self.charged_until),
            self._remaining_budget(usage.hand),
        )
        assert at <= max(buffer_end, disconnected_at + self.model.config.grace(turn.event.data))
        assert remaining is None or at <= max(buffer_end, start + remaining)
        self.charged_until = max(self.charged_until, at)
        cost = max(0, at - start)
        self._charge(usage, cost if remaining is None else min(cost, remaining))

    def _observe_used_up(self, decision: DecisionMade) -> None:
        """Charge a grace period that started at the disconnect and expired before the turn end."""
        remaining = self._remaining_budget(decision.hand_id)
        if remaining is None or self.config.get("grace_starts_at") != "disconnect":
            return
        if self.config.get("grace_uses_per_hand") is not None:
            return  # the per-hand limit may have denied the grace period
        disconnected_at = self._disconnect_time(decision.turn_id, decision.at, decision.at)
        grace_end = min(
            decision.at,
            disconnected_at + self.model.config.grace(self._turn(decision.turn_id).event.data),
        )
        cost = min(max(0, grace_end - max(disconnected_at, self.charged_until)), remaining)
        self.charged_until = max(self.charged_until, grace_end)
        self.charged += cost
        self.by_hand[decision.hand_id] += cost

    def _turn(self, turn_id: str) -> Arrival:
        starts = [item for item in self.model.arrivals if item.event.type == "turn.started"]
        return next(item for item in starts if item.event.data["turn_id"] == turn_id)

    def _disconnect_time(self, turn_id: str, at: int, ended: int) -> int:
        """Return when the player disconnected, according to the events received by `at`."""
        turn = self._turn(turn_id)
        known = [item for item in self.model.arrivals if item.index <= turn.index or item.at <= at]
        session = presence.last_disconnect(self.model, turn, known, ended)
        return turns.start_time(self.model, turn) if session is None else session.since

    def _remaining_budget(self, hand: str) -> int | None:
        """Return an upper bound on the remaining budget, or None if there is no budget."""
        if (budget := self.config.get("budget")) is None:
            return None
        full = seconds(budget["seconds"])
        if budget["per"] == "hand":
            return full - self.by_hand[hand]
        every, refill = budget.get("refill_every_hands"), budget.get("refill_seconds")
        refilled = self.hands // every * (seconds(refill) if refill else full) if every else 0
        return full + refilled - self.charged

    def _charge(self, usage: TurnUsage, duration: int) -> None:
        if not duration:
            return
        self.charged += duration
        self.by_hand[usage.hand] += duration
        self.turns_by_hand[usage.hand] += 1
        limit = self.config.get("grace_uses_per_hand")
        assert limit is None or self.turns_by_hand[usage.hand] <= limit
        remaining = self._remaining_budget(usage.hand)
        assert remaining is None or remaining >= 0

    def before_event(self, event: ModelEvent, at: int) -> None:
        """Record an event. An ended hand is counted before the turn that it closes is charged."""
        self.model.receive(event, at)
        if event.type == "hand.ended" and event.data["hand_id"] not in self.ended_hands:
            self.ended_hands.add(event.data["hand_id"])
            start_times = [
                item.time for item in self.model.arrivals if item.event.type == "turn.started"
            ]
            self.hands += bool(start_times) and min(event.timestamp, at) > min(start_times)

    def after_event(self, event: ModelEvent) -> None:
        """Reset the totals that this event clears."""
        if event.type == "protection.reset":
            self.protected = 0
        elif event.type == "turn.acted" and event.data["by"] == "player":
            self.advised.clear()
        elif event.type == "table.closed":
            self.protected = self.charged = 0
            self.by_hand.clear()
            self.turns_by_hand.clear()
            self.advised.clear()
        elif event.type == "seat.vacated":
            self.advised.clear()
            if (self.config.get("budget") or {}).get("per") == "session":
                self.charged = 0


@example(  # duplicates of evicted hands must not refill the budget again
    script=[
        *RECONNECT,
        *USE_ALL_GRACE,
        ("many_hands", 1, 0, 1),
        ("duplicate_hands", 1, 0, 1),
        *RECONNECT,
        *USE_ALL_GRACE,
    ],
    config={
        "grace": [{"seconds": 10}],
        "grace_starts_at": "disconnect",
        "budget": {"seconds": 10, "per": "table", "refill_every_hands": 60},
        "buffer_seconds": 0,
    },
)
@given(script=LONG_SCRIPTS, config=st.one_of(BUDGET_CONFIGS, FROM_DISCONNECT_CONFIGS))
def test_repeated_disconnects_never_exceed_the_limits(
    script: Script, config: dict[str, Any]
) -> None:
    policies = build_policies(config)
    shard, now, factory = Shard(policies), START, EventFactory(config)
    ledger = Ledger(
        {**config, "turns_with_engine_count": set()}, Model(config=PolicyConfig(config))
    )
    for step, (action, wait, delay, variant) in enumerate(script):
        next_deadline = shard.deadlines.next()
        due = now if next_deadline is None else max(now, next_deadline[0])
        now = due if isinstance(wait, str) else now + seconds(wait)
        for output in shard.fire(now):
            ledger.observe(output)
        if action == "restart":
            shard = restore_from_snapshot(shard)
        if action in ("pause", "resume", "extend", "restart"):
            continue
        for index, event in enumerate(factory.events(action, now - seconds(delay), variant)):
            if "protection_left" in event.data:
                ledger.config["turns_with_engine_count"].add(event.data["turn_id"])
            ledger.before_event(event, now)
            for output in apply_event(shard, replace(event, id=f"e{step}-{index}"), now).outputs:
                ledger.observe(output)
            ledger.after_event(event)
    for output in shard.fire(END_OF_TIME):
        ledger.observe(output)
