"""Send the same events to real shards and to the reference model, and compare the results.

Events are encoded as CloudEvents and decoded again. A mismatch is reported as a scenario file that
reproduces it.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from hypothesis import note

from actors.policy import load_bundled
from actors.policy.diff import possible_rules
from actors.shard.shard import EventResult, Shard, Verdict
from actors.shard.snapshots import build_context
from statecharts.machine import forecast_decision
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output, SeatAdvice, SeatChanged, TurnOutput
from statecharts.policies.policy import Policies, Policy
from tests.property.model import (
    MILLISECOND,
    SECOND,
    Model,
    ModelEvent,
    PolicyConfig,
    Step,
    presence,
    seconds,
    turns,
)
from tests.support.snapshots import dump, load

POLICIES = load_bundled()
START = 1_767_225_600 * SECOND
"""Midnight, 1 January 2026."""
END_OF_TIME = 1 << 62
TABLE_EVENT_TYPES = (
    "hand.ended", "table.closed", "table.paused", "table.resumed", "protection.reset",
)  # fmt: skip
POSTPONING_EVENT_TYPES = ("turn.extended", "table.paused")


def policy_file(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the contents of a policy file, with adda52's values for the omitted keys."""
    adda52 = POLICIES.default.model_dump(mode="json", include={"grace", "covers_discards"})
    return {"name": "custom", **adda52, **config}


def build_policies(config: Mapping[str, Any]) -> Policies:
    if not config:
        return POLICIES
    return Policies({"custom": Policy.model_validate(policy_file(config))}, "custom")


class Harness:
    """Three shards and the reference model, which must all agree.

    `shard` fires deadlines when they are due. `restarted` does too, and can be restored from a
    snapshot. `lazy` fires them only when an event forces it to, or at the end.
    """

    def __init__(
        self, max_clock_lag: int | None = None, config: Mapping[str, Any] | None = None
    ) -> None:
        self.lag = max_clock_lag
        self.config = config or {}
        self.model = Model(max_clock_lag, PolicyConfig(self.config))
        self.policies = build_policies(self.config)
        self.shard = Shard(self.policies, max_clock_lag=max_clock_lag)
        self.restarted = Shard(self.policies, max_clock_lag=max_clock_lag)
        self.lazy = Shard(self.policies, max_clock_lag=max_clock_lag)
        self.now = START
        self.disagreed = False
        self.sent: list[tuple[ModelEvent, int]] = []
        self.outputs: list[Output] = []
        self.lazy_outputs: list[Output] = []

    # -- Actions

    def wait(self, until: int) -> None:
        """Advance the clock and fire the deadlines strictly before `until`."""
        self.now = max(self.now, until)
        fired = self.shard.fire(self.now)
        assert _encode_all(fired) == _encode_all(self.restarted.fire(self.now))
        self.outputs += fired

    def send(self, event: ModelEvent) -> EventResult:
        """Deliver an event now, giving it an id if it has none."""
        event = replace(event, id=event.id or f"e{len(self.sent)}")
        self.sent.append((event, self.now))
        expected = self.model.receive(event, self.now)
        result = apply_event(self.shard, event, self.now)
        restarted_result = apply_event(self.restarted, event, self.now)
        lazy_result = apply_event(self.lazy, event, self.now)
        self.outputs += result.outputs
        self.lazy_outputs += lazy_result.outputs

        assert result.verdict in Verdict
        assert (result.verdict is Verdict.REJECTED) == (result.rejection is not None)
        assert result.reason or result.verdict is Verdict.APPLIED
        code = result.rejection.code.value if result.rejection else None
        assert code == expected, self._scenario([])
        assert _encode_all(result.outputs) == _encode_all(restarted_result.outputs)
        for other in (restarted_result, lazy_result):
            assert (result.verdict, result.reason) == (other.verdict, other.reason)
        # A delayed turn start can set deadlines that have already passed.
        self.wait(self.now)
        return result

    def restart(self) -> None:
        """Restore the `restarted` shard from its own snapshot."""
        self.restarted = restore_from_snapshot(self.restarted)

    # -- Assertions

    def check(self, until: int | None = None) -> None:
        """Assert that the outputs so far match the model and that no internal error occurred."""
        assert (
            not self.shard.internal_errors
            + self.restarted.internal_errors
            + self.lazy.internal_errors
        )
        by_seat = to_model_steps(self.outputs)
        seats = {(event.table, event.seat) for event, _ in self.sent if event.seat} | by_seat.keys()
        for table, seat in sorted(seats):
            modelled = self.model.steps(table, seat, self.now if until is None else until)
            expected = [replace(step, event_index=None) for step in modelled]
            actual = by_seat.get((table, seat), [])
            if actual != expected:
                self.disagreed = True
                note(self._scenario(expected))
            assert format_steps(actual) == format_steps(expected)

    def finish(self) -> None:
        """Fire all remaining deadlines and check the complete output."""
        self.wait(END_OF_TIME)
        self.lazy_outputs += self.lazy.fire(END_OF_TIME)
        self.check(END_OF_TIME)
        assert _by_seat(self.outputs) == _by_seat(self.lazy_outputs), self._scenario([])
        self._check_sequence_numbers()
        decisions = [decision for decision in self.outputs if isinstance(decision, DecisionMade)]
        per_turn = Counter((decision.table_id, decision.turn_id) for decision in decisions)
        assert max(per_turn.values(), default=0) <= 1
        for decision in decisions:
            self._check_decision(decision)

    def _check_sequence_numbers(self) -> None:
        latest: dict[tuple[str, int], int] = {}
        for output in self.outputs:
            if isinstance(output, TurnOutput):
                seat = (output.table_id, output.seat)
                assert output.seq > latest.get(seat, 0)
                latest[seat] = output.seq

    def _check_decision(self, decision: DecisionMade) -> None:
        for item in self.model.arrivals:
            if item.event.type == "turn.acted" and item.event.data["turn_id"] == decision.turn_id:
                assert item.at > decision.at, "the player acted in time"
        turn = next(
            item
            for item in self.model.arrivals
            if item.event.type == "turn.started" and item.event.data["turn_id"] == decision.turn_id
        )
        data = turn.event.data
        turn_end = turns.start_time(self.model, turn) + seconds(data["turn_seconds"])
        turn_end += seconds(data.get("time_bank_seconds", 0))
        policy = self.policies.default
        longest = max(
            (tier.duration(seconds(data["turn_seconds"])) for tier in policy.grace), default=0
        )
        if not any(item.event.type in POSTPONING_EVENT_TYPES for item in self.model.arrivals):
            extra_time = max(policy.buffer + longest, policy.report_wait)
            assert decision.at <= turn_end + extra_time + policy.min_after_reconnect
        assert decision.rule in possible_rules(policy)
        if decision.rule in ("check-available", "nothing-in-pot", "no-grace"):
            known = [
                item
                for item in self.model.arrivals
                if item.index <= turn.index or item.at <= decision.at
            ]
            after_wait = decision.rule == "no-grace" and policy.all_in_protection
            assert after_wait or not presence.connected(self.model, turn, known, decision.at)

    def _scenario(self, expected: Iterable[Step]) -> str:
        return format_scenario(self.sent, expected, self.config)


def is_outside_model(harness: Harness, event: ModelEvent) -> bool:
    """Return whether the service and the model are known to handle this event differently.

    One case is a turn start that arrives after its own deadline. The service keeps only the latest
    state of each session, so it cannot always reconstruct presence at that deadline.

    The other is an action outside an open turn under a policy that advises sitting players out,
    which `regressions/event_order.yaml` covers.
    """
    if event.type == "turn.acted":
        return _is_action_outside_turn(harness, event)
    if event.type != "turn.started":
        return False
    is_known = any(
        earlier.data.get("turn_id") == event.data["turn_id"] for earlier, _ in harness.sent
    )
    if not is_known and harness.now > event.timestamp and harness.config.get("away_status"):
        return True  # for a player marked away, the deadline is the start of the turn
    return not is_known and harness.now > event.timestamp + seconds(event.data["turn_seconds"])


def _is_action_outside_turn(harness: Harness, event: ModelEvent) -> bool:
    if not harness.config.get("advice") or event.data.get("by", "player") != "player":
        return False
    model = harness.model
    opened_turns = turns.opened_turns(model, event.table, event.seat)
    matching = [
        turn for turn in opened_turns if turn.event.data["turn_id"] == event.data["turn_id"]
    ]
    return all(turns.closing_event(model, turn) is not None for turn in matching)


def restore_from_snapshot(shard: Shard) -> Shard:
    """Return a new shard restored from a JSON snapshot of this one."""
    snapshot = shard.snapshot()
    loaded = load(json.loads(json.dumps(dump(snapshot))), shard.policies.by_digest)
    assert loaded == snapshot
    successor = Shard(shard.policies, max_clock_lag=shard.max_clock_lag)
    successor.restore(loaded)
    return successor


def check_forecasts(shard: Shard) -> int:
    """Assert that the forecasts match the decisions that follow, and return their number."""
    snapshot = shard.snapshot()
    forecasts = []
    for (table_id, _), seat in snapshot.seats.items():
        table = snapshot.tables[table_id]
        assert seat is not None
        assert table is not None
        before = copy(seat.value)
        if decision := forecast_decision(seat.value, build_context(snapshot, table.value)):
            forecasts.append(decision)
        assert seat.value == before
    outputs = restore_from_snapshot(shard).fire(END_OF_TIME)
    decisions = [output for output in outputs if isinstance(output, DecisionMade)]
    assert _by_seat(forecasts) == _by_seat(decisions)
    return len(decisions)


# -- Event encoding


def to_cloudevent(event: ModelEvent) -> dict[str, Any]:
    envelope = {
        "specversion": "1.0",
        "id": event.id,
        "source": event.source,
        "type": f"seatwarden.{event.type}.v1",
        "time": rfc3339(event.timestamp),
        "data": dict(event.data),
    }
    if event.type in TABLE_EVENT_TYPES:
        envelope["subject"] = event.table
    elif event.type != "gateway.reset":
        envelope["subject"] = f"{event.table}/{event.seat}"
    return envelope


def encode_event(event: ModelEvent) -> bytes:
    return json.dumps(to_cloudevent(event)).encode()


def apply_event(shard: Shard, event: ModelEvent, at: int) -> EventResult:
    return shard.apply(decode(encode_event(event)), at)


def rfc3339(instant: int) -> str:
    moment = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=instant)
    return moment.isoformat(timespec="microseconds")


# -- Output conversion


def to_model_steps(outputs: Iterable[Output]) -> dict[tuple[str, int], list[Step]]:
    """Convert outputs to each seat's model steps, attaching a decision to its state change."""
    outputs = list(outputs)
    decisions = {
        (output.table_id, output.turn_id): output
        for output in outputs
        if isinstance(output, DecisionMade)
    }
    advice: dict[tuple[str, str], list[tuple[str, int, int]]] = defaultdict(list)
    for output in outputs:
        if isinstance(output, SeatAdvice):
            advice[output.table_id, output.turn_id].append(
                (output.advice, output.decisions, output.hands)
            )
    by_seat: dict[tuple[str, int], list[Step]] = defaultdict(list)
    for output in outputs:
        if isinstance(output, SeatChanged):
            decision = (
                decisions.get((output.table_id, output.turn_id))
                if output.to == "auto_action"
                else None
            )
            used = output.time_bank_used_ms
            by_seat[output.table_id, output.seat].append(
                Step(
                    output.at,
                    output.turn_id,
                    output.to.value,
                    output.until,
                    (decision.action.value, decision.rule.value, decision.card)
                    if decision
                    else None,
                    decision.connected if decision else None,
                    None if used is None else used * MILLISECOND,
                    tuple(advice[output.table_id, output.turn_id]) if decision else (),
                )
            )
    return by_seat


def _by_seat(outputs: Iterable[Output]) -> dict[tuple[str, int], list[Output]]:
    """Group outputs by seat, ignoring how late the decisions were made."""
    by_seat: dict[tuple[str, int], list[Output]] = defaultdict(list)
    normalized = (
        output.model_copy(update={"late_ms": 0}) if isinstance(output, DecisionMade) else output
        for output in outputs
    )
    for output in normalized:
        if isinstance(output, TurnOutput):
            by_seat[output.table_id, output.seat].append(output)
    return by_seat


def _encode_all(outputs: Iterable[Output]) -> list[bytes]:
    return [output.encode() for output in outputs]


# -- Failure reports


def format_steps(steps: Iterable[Step]) -> list[str]:
    """Format steps as lines, for a readable diff."""
    return [
        f"{elapsed_seconds(step.at)} {step.turn_id} {step.state}"
        + (f" until {elapsed_seconds(step.until)}" if step.until is not None else "")
        + (f" {step.decision} connected: {step.connected}" if step.decision else "")
        + (f" bank {step.bank_used / SECOND}" if step.bank_used is not None else "")
        + (f" advice {step.advice}" if step.advice else "")
        for step in steps
    ]


def format_scenario(
    events: Iterable[tuple[ModelEvent, int]],
    expected: Iterable[Step],
    config: Mapping[str, Any] | None = None,
) -> str:
    """Return a scenario file with these events and the states that the model expects."""
    policy = json.dumps(policy_file(config)) if config else "adda52"
    lines = [f"policy: {policy}", "scenarios:", "  - name: generated counterexample", "    events:"]
    for event, at in events:
        origin = {"source": event.source, "table": event.table, "seat": event.seat or 1}
        defaults = {"source": "/engine", "table": "t1", "seat": 1}
        data = {
            **event.data,
            **{key: value for key, value in origin.items() if value != defaults[key]},
        }
        if event.source == "/engine":
            data["source"] = event.source
        if at != event.timestamp:
            data["arrives"] = elapsed_seconds(at)
        lines.append(
            f"      - [{elapsed_seconds(event.timestamp)}, {event.type}, {json.dumps(data)}]"
        )
    states = [
        f"[{elapsed_seconds(step.at)}, {step.state}"
        + (f", {elapsed_seconds(step.until)}]" if step.until is not None else "]")
        for step in expected
    ]
    return "\n".join([*lines, f"    states: [{', '.join(states)}]"])


def elapsed_seconds(instant: int) -> float:
    return (instant - START) / SECOND
