"""Play a series of turns with punctual events, and compare each with the reference model.

This covers the limits that span turns: budgets, grace uses, all-in protection and advice.
"""

import math
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.base.time import MILLISECOND
from statecharts.messages.outputs import Output, SeatAdvice, SeatChanged, TurnUncovered
from statecharts.policies.policy import Policies, Policy
from tests.property.harness import POLICIES, START, apply_event, build_policies, decisions_in
from tests.property.model import (
    SECOND,
    Connection,
    Ending,
    ModelEvent,
    Player,
    Turn,
    seconds,
    uncovered_reason,
)
from tests.property.strategies import CUSTOM_POLICIES, policy_configs

TURN_SPACING = 400 * SECOND
FACING_BET = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
BANK = {"time_bank_seconds": 4}
DISCARD = {"kind": "discard", "cards": ["As", "Kd", "7c"]}
PAYLOADS: list[dict[str, Any]] = [
    FACING_BET,
    FACING_BET | BANK,
    FACING_BET | {"pots": [300, 200]},
    FACING_BET | {"pots": [10_001], **BANK},
    FACING_BET | {"contributed_voluntarily": 0, **BANK},
    FACING_BET | {"contributed": 0, **BANK},
    FACING_BET | {"to_call": 0, **BANK},
    FACING_BET | {"to_call": 0, "contributed": 0},
    DISCARD,
    DISCARD | {"chosen": "As"},
]


@dataclass(frozen=True)
class Script:
    """What happens around a turn of 10 seconds. Times are in seconds."""

    payload: dict[str, Any]
    reconnects_first: bool = True
    """Whether a disconnected player reconnects long before the turn."""
    lost: float | None = 5.1
    """When the player disconnects, relative to the start of the turn."""
    reason: str = "ping-timeout"
    flaps: tuple[float, ...] = ()
    """Alternate reconnects and disconnects, each relative to the last. The first is to the end."""
    acts_after: float | None = None
    """How long after the later of the start and their last reconnect the player acts."""
    closed_by: str = "decision"
    then: tuple[str, ...] = ()
    choices: tuple[tuple[float, str | None], ...] = ()
    """The cards that the player selects, with times relative to the start of the turn."""
    paused: float = 0
    """How long a discard is open at a paused table. The other times count from the resume."""


# The fractions keep events apart from deadlines. Scenarios cover the ties.
SCRIPTS = st.builds(
    Script,
    st.sampled_from(PAYLOADS) | st.just(FACING_BET),
    reconnects_first=st.booleans(),
    lost=st.sampled_from([5.1, 5.1, 9.1, 11.1, -2.1, -30.1, None]),
    reason=st.sampled_from(["ping-timeout", "closed", "kicked"]),
    flaps=st.lists(st.sampled_from([0.21, 2.21, 5.21, 14.21, -0.69]), max_size=4).map(tuple),
    acts_after=st.sampled_from([None, None, 1.003, 11.003]),
    closed_by=st.sampled_from(["decision", "decision", "decision", "fallback"]),
    then=st.lists(st.sampled_from(["hand", "hand", "30 hands", "reset", "leave"]), max_size=2).map(
        tuple
    ),
    choices=st.dictionaries(
        st.sampled_from([-4.3, -0.3, 0.3, 4.3]), st.sampled_from(["As", "Kd", None])
    ).map(lambda cards: tuple(cards.items())),
)


class Table:
    """A shard and the model, with one seat."""

    def __init__(self, policy: Policy) -> None:
        self.shard = Shard(Policies({policy.name: policy}, policy.name))
        self.player = Player(policy.model_dump())
        self.connections = [Connection(START - TURN_SPACING, START - TURN_SPACING + 1)]
        self.hand, self.start, self.is_seated = 0, START, False
        self.events: list[ModelEvent] = []
        self.ended_hands: list[ModelEvent] = []
        self.confirmed: list[object] = []
        """For each turn, the parts of the outputs that were compared with the model."""

    def play(self, script: Script) -> None:
        """Play one turn and what follows it, and assert that the shard agrees with the model."""
        self.start += TURN_SPACING
        ids = {"hand_id": f"h{self.hand}", "turn_id": f"t{self.start}"}
        data = {
            **ids,
            "format": self.player.policy["covers_formats"][0],
            **script.payload,
            "turn_seconds": 10,
        }
        paused = seconds(script.paused)
        self._start_turn(data, paused)
        if reason := uncovered_reason(self.player.policy, data):
            self._add("turn.acted", self.start + 200 * SECOND, **ids, by="engine")
            self._check_uncovered(self._deliver(), reason)
            return

        turn = self._move_connections(script, data)
        last, acts = self.connections[-1], math.inf
        if script.acts_after and last.closed == math.inf:
            acts = max(self.start, last.opened) + seconds(script.acts_after)

        choices = [(self.start + seconds(after), card) for after, card in script.choices]
        for at, card in choices:
            self._add("card.chosen", at, **ids, card=card)

        before = deepcopy(self.player)
        expected = turn.play(acts, choices, paused)
        if expected.at == acts:
            self._add("turn.acted", expected.at, **ids)
        else:
            self._add("turn.acted", expected.at + 1, **ids, by=script.closed_by)
        self._check(self._deliver(), expected)
        if expected.action and script.closed_by == "fallback":
            self.player = before
            if last.opened > self.start:  # The refund does not undo a reconnect.
                before.missed_in_a_row = 0
            if before.policy["budget"]:  # A later turn must not pay for this one's time either.
                before.charged_until = expected.at + 1
        if last.opened > expected.at:
            self.player.missed_in_a_row = 0
        for index, name in enumerate(script.then):
            self._follow(name, self.start + (250 + index) * SECOND)
        self._deliver()

    def _start_turn(self, data: dict[str, Any], paused: int) -> None:
        if paused:
            self._add("table.paused", self.start - paused - SECOND)
            self._add("table.resumed", self.start)
        self._add("turn.started", self.start - paused, **data)

    def _move_connections(self, script: Script, data: dict[str, Any]) -> Turn:
        if not self.is_seated or (
            script.reconnects_first and self.connections[-1].closed < math.inf
        ):
            self._flap(self.start - 60 * SECOND)
            self.player.missed_in_a_row, self.is_seated = 0, True
        turn = Turn(self.player, self.start, data, self.connections)
        if (
            script.lost
            and turn.is_connected(self.start)
            and self.start + seconds(script.lost) < turn.end
        ):
            self._flap(self.start + seconds(script.lost), script.reason)
        turn = Turn(self.player, self.start, data, self.connections)
        at = turn.end
        for gap in () if turn.is_connected(at) else script.flaps:
            at += seconds(gap if at == turn.end else abs(gap))
            self._flap(at, script.reason)
            if at < turn.end:
                self.player.missed_in_a_row = 0
                break
        return Turn(self.player, self.start, data, self.connections)

    def _flap(self, at: int, reason: str = "") -> None:
        last = self.connections[-1]
        if last.closed < math.inf:
            self.connections.append(Connection(at))
            self._add("player.connected", at, session_id=f"s{at}")
        else:
            last.closed, last.reason = at, reason
            self._add("player.disconnected", at, session_id=f"s{last.opened}", reason=reason)

    def _follow(self, name: str, at: int) -> None:
        if name == "reset":
            self._add("protection.reset", at)
            self.player.protected = 0
        elif name == "leave":
            self._add("seat.vacated", at)
            self.player.leave_seat()
            self.connections[-1].closed, self.is_seated = at, False
        elif name == "repeat hands":
            for event in self.ended_hands:
                apply_event(self.shard, event, at)
        else:
            for index in range(30 if name == "30 hands" else 1):
                self._add("hand.ended", at + index, hand_id=f"h{self.hand}")
                self.ended_hands.append(self.events[-1])
                self.player.end_hand()
                self.hand += 1

    def _add(self, name: str, at: int, **data: Any) -> None:
        self.events.append(ModelEvent(name, at, {"player_id": "p", **data}, seat=1))

    def _deliver(self) -> list[Output]:
        outputs = list[Output]()
        for event in sorted(self.events, key=lambda event: event.timestamp):
            outputs += self.shard.fire(event.timestamp).outputs
            result = apply_event(self.shard, event, event.timestamp)
            assert result.refusal is None
            outputs += result.outputs
        self.events = []
        return outputs

    def _check(self, outputs: list[Output], expected: Ending) -> None:
        changes = (output for output in outputs if isinstance(output, SeatChanged))
        # A later change refunds the time bank of a turn that ends by fallback.
        end = next(change for change in changes if change.time_bank_used_ms is not None)
        actual = Ending(end.at, (end.time_bank_used_ms or 0) * MILLISECOND)
        for decision in decisions_in(outputs):
            actual = actual._replace(action=decision.action, rule=decision.rule, card=decision.card)
            assert (decision.protection_left or 0) == self.player.protection_left
        assert actual == expected
        left = self.player.budget_left
        assert left >= 0
        assert end.budget_left_ms == (None if left == math.inf else left // MILLISECOND)
        advice = [
            (output.advice, output.when, output.at_most_seconds)
            for output in outputs
            if isinstance(output, SeatAdvice)
        ]
        assert advice == (self.player.advice if expected.action else [])
        self.confirmed.append((actual, end.budget_left_ms, advice))

    def _check_uncovered(self, outputs: list[Output], reason: str) -> None:
        reasons = [output.reason for output in outputs if isinstance(output, TurnUncovered)]
        assert reasons == [reason]
        assert not decisions_in(outputs)
        self.confirmed.append(reason)


def check_turns(policy: Policy, scripts: list[Script]) -> None:
    table = Table(policy)
    for script in scripts:
        table.play(script)


SERIES = st.lists(SCRIPTS, min_size=2, max_size=6)
LIMITED_POLICIES = policy_configs(
    ["grace", "grace_uses_per_hand", "consecutive_grace_seconds",
     "budget.per", "budget.seconds", "budget.refill_every_hands", "budget.refill_seconds",
     "all_in_protection.uses", "all_in_protection.not_for_reasons", "advice.after",
     "advice.timeouts"]
).map(lambda config: build_policies(config).default)  # fmt: skip


@pytest.mark.parametrize(
    "policies",
    [st.sampled_from([*POLICIES.by_name.values()]), CUSTOM_POLICIES, LIMITED_POLICIES],
    ids=["bundled", "custom", "limited"],
)
@given(data=st.data(), scripts=SERIES)
def test_turns_match_the_model(
    policies: st.SearchStrategy[Policy], data: st.DataObject, scripts: list[Script]
) -> None:
    check_turns(data.draw(policies), scripts)


@pytest.mark.parametrize("value", ["before_timer", "latest"])
@given(script=SCRIPTS, payload=st.sampled_from([DISCARD, DISCARD | {"chosen": "As"}]))
def test_discards_match_the_model(value: str, script: Script, payload: dict[str, Any]) -> None:
    policy = build_policies({"discard_choice": value}).default
    for paused in (0, 2):
        check_turns(policy, [replace(script, payload=payload, paused=paused)])


@pytest.mark.parametrize("flaps", [(0.21,), (0.21, 0.21), (5.21,), (5.21, 0.21)])
def test_reconnect_after_the_turn_restarts_the_count_of_disconnected_turns(
    flaps: tuple[float, ...],
) -> None:
    """In the buffer it lengthens this turn's grace period. Any later, it is for the next turn."""
    policy = build_policies({"consecutive_grace_seconds": [8, 4, 2]}).default
    away = Script(FACING_BET, reconnects_first=False)
    check_turns(policy, [away, replace(away, flaps=flaps), away])


def test_fallback_keeps_the_count_that_a_reconnect_has_restarted() -> None:
    policy = build_policies({"consecutive_grace_seconds": [8, 2]}).default
    away = Script(FACING_BET, reconnects_first=False)
    check_turns(policy, [away, replace(away, flaps=(0.21, 0.21), closed_by="fallback"), away])


def test_fallback_refunds_the_budget_and_protection() -> None:
    config = {"budget": {"seconds": 20, "per": "table"}, "all_in_protection": {"uses": 1}}
    table = Table(build_policies(config).default)
    table.play(Script(FACING_BET, closed_by="fallback"))
    table.play(Script(FACING_BET))
    assert (table.player.budget_left, table.player.protection_left) == (5 * SECOND, 0)


def test_next_turn_is_not_charged_for_one_that_ended_by_fallback() -> None:
    table = Table(POLICIES.by_name["ggpoker"])
    table.play(Script(FACING_BET, closed_by="fallback"))
    table.play(Script(FACING_BET, reconnects_first=False))
    assert table.player.budget_left == 120 * SECOND


def test_duplicates_of_forgotten_hands_do_not_refill_the_budget() -> None:
    config = {"budget": {"seconds": 10, "per": "table", "refill_every_hands": 70}}
    table = Table(build_policies(config).default)
    table.play(Script(FACING_BET, then=("30 hands", "30 hands")))
    table.play(Script(FACING_BET, then=("repeat hands",)))
    table.play(Script(FACING_BET))
    assert table.player.budget_left == 0


def test_session_from_before_leaving_the_seat_does_not_hide_a_disconnect_reason() -> None:
    config = {"all_in_protection": {"uses": 1, "not_for_reasons": ["kicked"]}}
    table = Table(build_policies(config).default)
    table.play(Script(FACING_BET, lost=None, then=("leave",)))
    table.play(Script(FACING_BET, reason="kicked"))
    assert table.player.protection_left == 1
