"""Invariants that hold for any events, however late, repeated, misdated or out of order."""

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from actors.shard.gateways import CLOCK_STEP_EVIDENCE, MAX_RESETS
from actors.shard.result import Disposition, Result
from actors.shard.shard import Shard
from statecharts.base.time import MILLISECOND
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged, TurnOutput
from statecharts.policies.policy import CUT_OFF_STOP, Policies, Policy
from tests.property.harness import (
    END_OF_TIME,
    POLICIES,
    START,
    apply_event,
    check_forecasts,
    decisions_in,
)
from tests.property.model import LONGEST_HOLD, SECOND, ModelEvent, seconds
from tests.property.strategies import CUSTOM_POLICIES
from tests.support.holds import add_spare_gateway
from tests.support.policy_files import possible_rules
from tests.support.snapshots import restore_copy

CARDS = ["As", "Kd", "7c"]
FACING_BET = {"to_call": 100, "contributed": 50, "pots": [499], "big_blind": 100}

SEATS = st.sampled_from([1, 1, 1, 1, 2])
HANDS = st.sampled_from(["h1", "h1", "h2", "h3"])
ENGINES = st.sampled_from(["/engine", "/engine", "/engine", "/engine-2"])
SESSIONS = st.sampled_from(["a1", "a1", "a2", "b1"])
"""The first letter of a session id names its gateway."""
PLAYERS = st.sampled_from(["p", "p", "p", "p", "p", "q"])
# Whole and half seconds, so that timestamps, arrivals and deadlines often coincide.
TIMINGS = st.tuples(
    st.sampled_from([0, 0, 0.5, 1, 1, 2, 3, 4, 5, 15, "deadline", "deadline", "just after"]),
    st.sampled_from([0, 0, 0, 0, 0, 0, 0.5, 1, 1, 2, 3, 5, 30, -1, -5, -3600]),
)
Timing = tuple[float | str, float]
"""How long to wait, and how long before that the event is dated, in seconds."""
PAYLOADS: st.SearchStrategy[dict[str, Any]] = st.sampled_from(
    [
        *[FACING_BET] * 3,
        FACING_BET | {"to_call": 0},
        FACING_BET | {"contributed": 0},
        FACING_BET | {"big_blind": 0},
        FACING_BET | {"protection_left": 1},
        FACING_BET | {"stack": 0},
        {"kind": "discard", "cards": CARDS},
        {"kind": "bring_in"},
        {"kind": "draw"},
    ]
)
OPTIONS: st.SearchStrategy[dict[str, Any]] = st.sampled_from(
    [{}, {}, {}, {"connected": True}, {"connected": False}, {"format": "tournament"}]
)


@settings(max_examples=max(1, settings().max_examples // 2))
class SeatMachine(RuleBasedStateMachine):
    """Sends events to three shards, which must all publish the same messages.

    `restarted` is restored from its snapshot after every event. Only `repeating` gets duplicates.
    """

    @initialize(
        policy=st.sampled_from([*POLICIES.by_name.values()]) | CUSTOM_POLICIES,
        has_spare=st.booleans(),
    )
    def begin(self, policy: Policy, *, has_spare: bool = True) -> None:
        policies = Policies({policy.name: policy}, policy.name)
        self.shard, self.restarted, self.repeating = (Shard(policies) for _ in range(3))
        self.has_spare = has_spare
        if has_spare:
            for shard in (self.shard, self.restarted, self.repeating):
                add_spare_gateway(shard)
        self.policy, self.now, self.was_paused = policy, START, False
        self.repeatable: list[ModelEvent] = []
        self.outputs: list[Output] = []
        self.turn_counts = Counter[int]()
        self.players: dict[int, str] = {}
        self.reset_counts = Counter[str]()
        self.bounds = Counter[str]()
        """The latest possible decision for each turn id, without a pause or a stop."""
        self.second_minimum = 0
        self.stop = 0
        """For how long a turn's clock can stop. Only a gateway's event can cut a player off."""

    # -- Helpers

    def _fire(self, until: int) -> None:
        self.now = max(self.now, until)
        outputs = self.shard.fire(self.now).outputs
        assert outputs == self.restarted.fire(self.now).outputs
        assert _without_lateness(outputs) == _without_lateness(
            self.repeating.fire(self.now).outputs
        )
        self.outputs += outputs

    def _wait(self, wait: float | str) -> None:
        if not isinstance(wait, str):
            self._fire(self.now + seconds(wait))
        elif earliest := self.shard.deadlines.next():
            self._fire(earliest[0] + (wait == "just after"))

    def _send(self, name: str, timing: Timing, source: str, seat: int, **data: Any) -> bool:
        """Send an event, check the result, and return whether it was applied."""
        self._wait(timing[0])
        self._repeat_earlier_events()
        event = ModelEvent(name, self.now - seconds(timing[1]), data, "t1", seat, source)
        result = apply_event(self.shard, event, self.now)
        self.restarted = restore_copy(self.restarted)
        for other in (self.restarted, self.repeating):
            assert apply_event(other, event, self.now).outputs == result.outputs
        assert (result.disposition is Disposition.REFUSED) == (result.refusal is not None)
        assert result.reason or result.disposition is Disposition.APPLIED
        self.was_paused |= name == "table.paused"
        if self._is_recognizable(event, result):
            self.repeatable.append(event)
        self.outputs += result.outputs
        self._check_act_by(result.outputs)
        self._fire(self.now)  # A delayed start can set deadlines that have already passed.
        return result.disposition is Disposition.APPLIED

    def _is_recognizable(self, event: ModelEvent, result: Result) -> bool:
        """Return whether the shard can tell a later copy of an event from a new one."""
        if result.refusal:
            return False
        is_future = event.timestamp > self.now
        # An engine that recovers twice repeats its pause on purpose, so a later resume does end it.
        if event.type == "table.paused":
            return is_future
        if event.type == "hand.ended":  # Once its time has come, it ends a hand with the same id.
            return not is_future
        if event.type in ("table.closed", "protection.reset", "gateway.heartbeat") and is_future:
            # One that arrives in the same microsecond as the last is ignored, and not remembered.
            return result.disposition is Disposition.APPLIED
        if event.data.get("by") == "player" and self.policy.advice:
            return bool(result.outputs)  # One that closes no turn may not be remembered.
        return True

    def _repeat_earlier_events(self) -> None:
        count = len(self.repeatable)
        for age in {0, 2, count // 2} & {*range(count)}:
            result = apply_event(
                self.repeating, replace(self.repeatable[-1 - age], id="new"), self.now
            )
            assert result.refusal or not result.outputs

    def _check_act_by(self, outputs: list[Output]) -> None:
        """Assert that `act_by` is the time of the decision if no further event arrives."""
        holds = self.shard.holds.state
        if self.shard.gateways.next_expiry(END_OF_TIME) or holds.cause or holds.ended:
            return  # The absence of heartbeats is an event too.
        decided = {item.turn_id: item.at for item in check_forecasts(self.shard)}
        for change in outputs:
            if isinstance(change, SeatChanged):
                assert change.act_by == decided.get(change.turn_id)

    def _turn_id(self, seat: int, age: int) -> str:
        """Return the id of the current turn (age 0), an earlier one, or the next one (age -1)."""
        return f"{seat}-{max(1, self.turn_counts[seat] - age)}"

    # -- Turns

    @rule(timing=TIMINGS, seat=SEATS, hand=HANDS, player=PLAYERS, source=ENGINES, payload=PAYLOADS,
          options=OPTIONS, timer=st.sampled_from([1, 5, 20]),
          bank=st.sampled_from([0, 0, 2, 30]))  # fmt: skip
    def turn_started(
        self, timing: Timing, seat: int, hand: str, player: str, source: str,
        payload: dict[str, Any], options: dict[str, Any], timer: int, bank: int,
    ) -> None:  # fmt: skip
        self.turn_counts[seat] += 1
        ids = {"turn_id": self._turn_id(seat, 0), "hand_id": hand, "player_id": f"{player}{seat}"}
        data = {"format": self.policy.covers_formats[0], **ids, **payload, **options}
        self._send(
            "turn.started", timing, source, seat, **data, turn_seconds=timer, time_bank_seconds=bank
        )
        if self.policy.advice and self.players.get(seat) != player:
            # An action names no player, so its duplicate counts for the one who now has the seat.
            actions = [item for item in self.repeatable if item.data.get("by") == "player"]
            self._forget([item for item in actions if item.seat == seat])
        self.players[seat] = player
        timers = (timer + bank) * SECOND
        allowance = self.policy.allowance(timer * SECOND)
        self.bounds[ids["turn_id"]] += self.now + timers + allowance
        # If the minimum time outlasts the grace period, a silent gateway can earn it a second time.
        minimum = self.policy.min_after_reconnect
        self.second_minimum = max(self.second_minimum, 2 * minimum - allowance)

    @rule(timing=TIMINGS, seat=SEATS, age=st.sampled_from([0, 0, 0, 0, -1, 1, 2]), source=ENGINES,
          by=st.sampled_from(["player", "decision", "fallback", "engine", None]))  # fmt: skip
    def turn_closed(self, timing: Timing, seat: int, age: int, source: str, by: str | None) -> None:
        name = "turn.acted" if by else "turn.cancelled"
        self._send(
            name, timing, source, seat, hand_id="h1", turn_id=self._turn_id(seat, age), by=by
        )

    @rule(timing=TIMINGS, seat=SEATS, age=st.sampled_from([0, 0, 0, -1, 1]), source=ENGINES,
          length=st.sampled_from([1, 5, 30]))  # fmt: skip
    def turn_extended(self, timing: Timing, seat: int, age: int, source: str, length: int) -> None:
        turn_id = self._turn_id(seat, age)
        if self._send("turn.extended", timing, source, seat, turn_id=turn_id, seconds=length):
            self.bounds[turn_id] += length * SECOND

    # -- Players

    @rule(timing=TIMINGS, seat=SEATS, player=PLAYERS, session=SESSIONS,
          sole=st.sampled_from([False, False, True]))  # fmt: skip
    def connected(self, timing: Timing, seat: int, player: str, session: str, sole: bool) -> None:
        ids = {"player_id": f"{player}{seat}", "session_id": session}
        self._send("player.connected", timing, f"/{session[0]}", seat, **ids, sole=sole)

    @rule(timing=TIMINGS, seat=SEATS, player=PLAYERS, session=SESSIONS,
          reason=st.sampled_from(["closed", "ping-timeout"]))  # fmt: skip
    def disconnected(
        self, timing: Timing, seat: int, player: str, session: str, reason: str
    ) -> None:
        ids = {"player_id": f"{player}{seat}", "session_id": session}
        self._send("player.disconnected", timing, f"/{session[0]}", seat, **ids, reason=reason)

    # Each of the next rules has several types, so that most turns last until they are decided.

    @rule(name=st.sampled_from(["card.chosen", "seat.vacated"]),
          timing=TIMINGS, seat=SEATS, player=PLAYERS, source=ENGINES, hand=HANDS,
          card=st.sampled_from([*CARDS, None, "2h"]))  # fmt: skip
    def seat_event(
        self,
        name: str,
        timing: Timing,
        seat: int,
        player: str,
        source: str,
        hand: str,
        card: str | None,
    ) -> None:
        data = (
            {"hand_id": hand, "card": card}
            if name == "card.chosen"
            else {"player_id": f"{player}{seat}"}
        )
        self._send(name, timing, source, seat, **data)

    @rule(name=st.sampled_from(["table.paused", "table.resumed", "table.resumed", "hand.ended",
                                "protection.reset", "table.closed"]),
          timing=TIMINGS, source=ENGINES, hand=HANDS)  # fmt: skip
    def table_event(self, name: str, timing: Timing, source: str, hand: str) -> None:
        self._send(name, timing, source, 0, hand_id=hand)

    @rule(name=st.sampled_from(["gateway.reset", "gateway.heartbeat"]), timing=TIMINGS,
          gateway=st.sampled_from(["/a", "/b"]))  # fmt: skip
    def gateway_event(self, name: str, timing: Timing, gateway: str) -> None:
        self.stop = CUT_OFF_STOP if self.has_spare else CUT_OFF_STOP + LONGEST_HOLD
        self._send(name, timing, gateway, 0, gateway=gateway, ttl_seconds=2.5)
        if name == "gateway.heartbeat":
            self._forget_heartbeats(gateway)
            return
        self.reset_counts[gateway] += 1
        if self.reset_counts[gateway] > MAX_RESETS:  # It may have forgotten any of them.
            self._forget(self._find_repeatable(name, gateway))

    def _forget_heartbeats(self, gateway: str) -> None:
        """Stop repeating the heartbeats that would look like those of a clock that has stepped."""
        heartbeats = self._find_repeatable("gateway.heartbeat", gateway)
        # Only the latest is remembered. An older one that is still dated in the future looks new.
        self._forget([item for item in heartbeats[:-1] if item.timestamp > self.now])
        # Two that are far enough apart, and are repeated with the same delay, keep pace with time.
        newest = max((item.timestamp for item in heartbeats), default=0)
        self._forget(
            [item for item in heartbeats if item.timestamp <= newest - CLOCK_STEP_EVIDENCE]
        )

    def _find_repeatable(self, name: str, source: str) -> list[ModelEvent]:
        return [item for item in self.repeatable if (item.type, item.source) == (name, source)]

    def _forget(self, events: list[ModelEvent]) -> None:
        self.repeatable = [item for item in self.repeatable if item not in events]

    def teardown(self) -> None:
        if not hasattr(self, "shard"):
            return
        self._fire(END_OF_TIME)
        decisions = decisions_in(self.outputs)
        assert len({decision.turn_id for decision in decisions}) == len(decisions)
        budget = self.policy.budget.capacity if self.policy.budget else 0
        delay = self.stop + self.second_minimum if self.stop else 0
        for decision in decisions:
            assert decision.rule in possible_rules(self.policy)
            assert self.was_paused or decision.at <= self.bounds[decision.turn_id] + delay
            assert 0 <= (decision.budget_left_ms or 0) * MILLISECOND <= budget
            assert (decision.protection_left or 0) >= 0
        for seat in (1, 2):
            numbers = [
                item.seq
                for item in self.outputs
                if isinstance(item, TurnOutput) and item.seat == seat
            ]
            assert len({*numbers}) == len(numbers)
            assert numbers == sorted(numbers)


def _without_lateness(outputs: list[Output]) -> list[Output]:
    return [
        output.model_copy(update={"late_ms": 0}) if isinstance(output, DecisionMade) else output
        for output in outputs
    ]


test_seat_invariants = SeatMachine.TestCase


# -- Cases that new examples found

NOW: Timing = 0, 0


def begin(policy: str = "adda52") -> SeatMachine:
    machine = SeatMachine()
    machine.begin(POLICIES.by_name[policy])
    return machine


def start_turn(machine: SeatMachine, timing: Timing) -> None:
    machine.turn_started(timing, 1, "h1", "p", "/engine", FACING_BET, {}, timer=20, bank=2)


def repeat(machine: SeatMachine, name: str, timestamp: int, seat: int = 0, **data: Any) -> Result:
    """Send an engine's event to the shard that gets duplicates."""
    event = ModelEvent(name, timestamp, data, seat=seat)
    return apply_event(machine.repeating, event, machine.now)


def test_duplicates_of_a_heartbeat_from_the_future_do_not_revive_its_gateway() -> None:
    """Each is dated at its arrival, so together they once looked like a clock that was running."""
    machine = begin("relax")
    machine.gateway_event("gateway.heartbeat", (0, -3600), "/a")
    machine.seat_event("card.chosen", NOW, 1, "p", "/engine", "h1", "As")
    machine.disconnected((3, 0), 1, "p", "a1", "closed")
    start_turn(machine, (3, 0))
    machine.teardown()


def test_duplicate_connect_does_not_bring_back_a_gateway_that_the_player_has_left() -> None:
    """The gateway was still running when they left it, so its silence does not impair the turn."""
    machine = begin()
    start_turn(machine, NOW)
    machine.connected(NOW, 1, "p", "b1", sole=False)
    machine.connected((1, 0), 1, "p", "a1", sole=True)
    machine.gateway_event("gateway.heartbeat", NOW, "/b")
    machine.connected(("just after", 0), 2, "p", "a2", sole=False)
    machine.teardown()


# -- Counter-examples to the rule that a duplicate changes nothing


def test_duplicate_of_an_early_hand_end_is_dated_at_its_timestamp() -> None:
    """Only that shard then knows that the next start is too old for a new hand with the same id."""
    machine = begin()
    machine.table_event("hand.ended", (0, -1), "/engine", "h1")
    machine.table_event("table.resumed", (1, 0), "/engine", "h1")
    repeat(machine, "hand.ended", START + SECOND, hand_id="h1")
    with pytest.raises(AssertionError):
        start_turn(machine, NOW)


def test_duplicate_of_an_ignored_closing_from_the_future_closes_the_table() -> None:
    machine = begin()
    machine.table_event("table.closed", NOW, "/engine", "h1")
    machine.table_event("table.closed", (0, -3600), "/engine", "h1")
    start_turn(machine, (1, 0))
    machine.table_event("table.resumed", (1, 0), "/engine", "h1")
    assert repeat(machine, "table.closed", START + 3600 * SECOND).outputs


def test_duplicate_of_a_forgotten_reset_is_applied_again() -> None:
    machine = begin()
    for _ in range(MAX_RESETS + 1):
        machine.gateway_event("gateway.reset", (1, 0), "/a")
    first = repeat(machine, "gateway.reset", START + SECOND, gateway="/a")
    second = repeat(machine, "gateway.reset", START + 2 * SECOND, gateway="/a")
    assert first.disposition is Disposition.APPLIED
    assert second.disposition is not Disposition.APPLIED


def test_duplicate_heartbeats_that_keep_pace_with_time_revive_their_gateway() -> None:
    """They look like those of a gateway whose clock was set back."""
    machine = begin()
    for wait in (0, 5, 1):
        machine.gateway_event("gateway.heartbeat", (wait, 0), "/a")
    machine.table_event("table.resumed", (15, 0), "/engine", "h1")
    first = ModelEvent("gateway.heartbeat", START, {"ttl_seconds": 2.5}, source="/a")
    apply_event(machine.shard, first, machine.now)
    second = replace(first, timestamp=START + 5 * SECOND)
    apply_event(machine.shard, second, machine.now + 5 * SECOND)
    assert not machine.shard.gateways.is_down("/a")


def test_duplicate_of_an_action_that_closed_no_turn_restarts_the_count_for_advice() -> None:
    """Nothing was being counted when the original arrived, so it was not remembered."""
    machine = begin("pokermagnet")
    machine.turn_closed(NOW, 1, -1, "/engine", "player")
    start_turn(machine, NOW)
    machine.turn_started(NOW, 1, "h1", "p", "/engine", FACING_BET, {"connected": False}, 1, 0)
    machine.table_event("table.resumed", (15, 0), "/engine", "h1")
    result = repeat(machine, "turn.acted", START, 1, hand_id="h1", turn_id="1-1", by="player")
    assert result.disposition is Disposition.APPLIED


def test_duplicate_of_the_previous_players_action_restarts_the_count_for_advice() -> None:
    machine = begin("pokermagnet")
    start_turn(machine, NOW)
    machine.turn_closed(NOW, 1, 0, "/engine", "player")
    machine.turn_started(NOW, 1, "h1", "q", "/engine", FACING_BET, {"connected": False}, 1, 0)
    machine.table_event("table.resumed", (15, 0), "/engine", "h1")
    result = repeat(machine, "turn.acted", START, 1, hand_id="h1", turn_id="1-1", by="player")
    assert result.disposition is Disposition.APPLIED


# -- A counter-example to the bound


def test_short_turn_gets_the_minimum_time_for_a_real_and_a_hidden_reconnect() -> None:
    machine = begin("pokermagnet")
    machine.gateway_event("gateway.heartbeat", NOW, "/a")
    machine.connected(NOW, 1, "p", "a1", sole=False)
    machine.turn_started(NOW, 1, "h1", "p", "/engine", FACING_BET, {}, timer=1, bank=0)
    machine.connected(NOW, 1, "p", "a2", sole=False)
    machine.teardown()
    [decision] = decisions_in(machine.outputs)
    assert decision.at == START + 10 * SECOND + CUT_OFF_STOP + 10 * SECOND
