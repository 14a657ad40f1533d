"""An outage of the service or the broker can give a player more time, but never less.

The buffer is a short wait for delayed events before the grace period.

A `sole` session replaces the player's other sessions.
"""

from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.base.states import State
from statecharts.messages.outputs import DecisionMade, Output, SeatChanged
from statecharts.model.context import Outage
from statecharts.policies.policy import NO_GRACE_DEFAULTS, Policies, Policy
from tests.property.harness import (
    END_OF_TIME,
    START,
    apply_event,
    format_scenario,
    restore_from_snapshot,
)
from tests.property.harness import POLICIES as BUNDLED
from tests.property.model import SECOND, ModelEvent

RECOVERY_TIME = 3 * SECOND
VARIANTS: dict[str, dict[str, object]] = {
    "buffer-if-disconnected": {"buffer_for": "disconnected"},
    "always-bank": {"time_bank_while_disconnected": "always", "min_seconds_after_return": 10},
    "long-minimum": {"min_seconds_after_return": 60},
    "forfeit": {"disconnected_before_turn": "no_grace"},
    "never-bank": {"time_bank_while_disconnected": "never", "buffer_seconds": 0.5},
    "no-buffer": {"buffer_seconds": 0, "time_bank_while_disconnected": "with_money_in_pot"},
    "fixed-after-reconnect": {"min_seconds_after_return": 10, "max_seconds_after_return": 10},
    "capped": {"max_seconds_after_return": 4, "buffer_for": "disconnected"},
    "check-late": {"free_check": "after_grace", "grace_eligibility": "nothing"},
    "no-check": {"free_check": "never", "buffer_seconds": 0, "grace": [{"turn_time_factor": 2}]},
    "no-grace": {"grace": [], **NO_GRACE_DEFAULTS, "time_bank_while_disconnected": "always"},
}
POLICIES = Policies(
    {
        BUNDLED.default.name: BUNDLED.default,
        **{
            name: Policy.model_validate({**BUNDLED.default.model_dump(), "name": name, **keys})
            for name, keys in VARIANTS.items()
        },
    },
    BUNDLED.default.name,
)

ScriptStep = tuple[float, float, str, str]
STEPS = st.lists(
    st.tuples(
        st.sampled_from([0, 0.5, 1, 1, 2, 3, 5, 10]),  # seconds since the previous step
        st.sampled_from([0, 0, 0, 1, 2, 3.5, 6]),  # delivery delay
        st.sampled_from(
            [
                "disconnect",
                "disconnect",
                "connect",
                "connect",
                "connect",
                "connect_sole",
                "reset",
                "acted",
                "card",
            ]
        ),
        st.sampled_from(["s1", "s1", "s2"]),
    ),
    max_size=12,
)
MONEY = st.sampled_from(
    [
        {"to_call": 0, "contributed": 50, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 0, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [500], "big_blind": 100},
    ]
)
BETTING = st.builds(
    lambda money, bank, connected, policy: {
        **money,
        "time_bank_seconds": bank,
        **({} if connected is None else {"connected": connected}),
        **({} if policy is None else {"policy": policy}),
    },
    MONEY,
    st.sampled_from([0, 0, 1, 5, 15]),
    st.sampled_from([None, None, False]),
    st.sampled_from([None, None, None, *VARIANTS]),
)
DISCARD = st.just({"kind": "discard", "cards": ["As", "Kd", "7c"]})
TURN = st.one_of(BETTING, BETTING, BETTING, DISCARD)


def make_events(
    steps: list[ScriptStep], turn: dict[str, Any], *, lead_time: float = 0, start_delay: float = 0
) -> list[tuple[ModelEvent, int]]:
    """Return the events of a 10-second turn, with their arrival times.

    The steps begin `lead_time` seconds before the turn. Its start arrives `start_delay` seconds
    late.
    """
    ids = {"hand_id": "h", "turn_id": "t"}
    data = {**ids, "player_id": "p", "turn_seconds": 10, "format": "cash", **turn}
    start = (
        ModelEvent("turn.started", START, data, seat=1, id="start"),
        START + int(start_delay * SECOND),
    )
    at = START - int(lead_time * SECOND)
    events = [start]
    for number, (wait, delay, action, session) in enumerate(steps):
        at += int(wait * SECOND)
        timestamp = max(START - int(lead_time * SECOND), at - int(delay * SECOND))
        id_ = f"{number}"
        if action == "acted":
            event = ModelEvent("turn.acted", timestamp, ids, seat=1, id=id_)
        elif action == "card":
            chosen = {"hand_id": "h", "card": "As" if session == "s1" else None}
            event = ModelEvent("card.chosen", timestamp, chosen, seat=1, id=id_)
        elif action == "reset":
            event = ModelEvent("gateway.reset", timestamp, {"gateway": "/gateway"}, id=id_)
        else:
            name = "player.disconnected" if action == "disconnect" else "player.connected"
            payload = {"player_id": "p", "session_id": session}
            sole = {"sole": True} if action == "connect_sole" else {}
            event = ModelEvent(
                name, timestamp, {**payload, **sole}, seat=1, source="/gateway", id=id_
            )
        events.append((event, at))
    return sorted(events, key=lambda event: event[1])


def run_events(events: list[tuple[ModelEvent, int]], *outages: Outage) -> list[Output]:
    """Run events in virtual time, restoring the shard from a snapshot at each outage."""
    shard, outputs = Shard(POLICIES), list[Output]()
    pending = sorted(outages)

    def apply_outages_until(at: int) -> None:
        nonlocal shard
        while pending and pending[0].start <= at:
            outage = pending.pop(0)
            outputs.extend(shard.fire(outage.start))
            outputs.extend(shard.apply_outage(outage, outage.end - RECOVERY_TIME))
            shard = restore_from_snapshot(shard)

    for event, at in events:
        apply_outages_until(at)
        outputs += shard.fire(at)
        outputs += apply_event(shard, event, at).outputs
        assert not shard.internal_errors
    apply_outages_until(END_OF_TIME)
    outputs += shard.fire(END_OF_TIME)
    assert not shard.internal_errors
    return outputs


def find_decision(outputs: list[Output]) -> DecisionMade | None:
    decisions = [output for output in outputs if isinstance(output, DecisionMade)]
    assert len(decisions) <= 1
    return decisions[0] if decisions else None


def make_outage(start: float, seconds: float) -> Outage:
    """Return an outage of this length plus the recovery time."""
    begin = START + int(start * SECOND)
    return Outage(begin, begin + int(seconds * SECOND) + RECOVERY_TIME)


OUTAGES = st.lists(
    st.builds(
        make_outage,
        st.one_of(st.integers(-5, 20), st.integers(-5, 45), st.sampled_from([6.5, 9.5, 12.5])),
        st.one_of(st.integers(4, 15), st.sampled_from([3.5, 40])),
    ),
    min_size=1,
    max_size=2,
)
IN_POT = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
CAN_CHECK = {"to_call": 0, "contributed": 50, "pots": [150], "big_blind": 100}


@given(
    steps=STEPS,
    turn=TURN,
    lead_time=st.sampled_from([0, 0, 5]),
    start_delay=st.sampled_from([0, 0, 0, 2, 11]),
    outages=OUTAGES,
)
# Disconnected at the original turn end, connected at the postponed one.
@example([(5, 0, "disconnect", "s1"), (7, 0, "connect", "s2")], IN_POT, 0, 0, [make_outage(7, 4)])
# Connected when the time bank was due to start, disconnected at the postponed start.
@example(
    [(12, 0, "disconnect", "s1")], {**CAN_CHECK, "time_bank_seconds": 5}, 0, 0, [make_outage(7, 4)]
)
# Disconnected at the original end of the time bank, connected at the postponed one.
@example(
    [(14, 0, "disconnect", "s1"), (2, 0, "connect", "s1")],
    {**IN_POT, "time_bank_seconds": 5},
    0, 0, [make_outage(5, 4)],
)  # fmt: skip
# A brief reconnect before the postponed end earns the policy's minimum time.
@example(
    [(5, 0, "disconnect", "s1"), (6, 0, "connect", "s1"), (1, 0, "disconnect", "s1")],
    {**IN_POT, "policy": "long-minimum"},
    0, 0, [make_outage(7, 4)],
)  # fmt: skip
# A delayed connect arrives after the original buffer would have expired.
@example(
    [(8, 0, "disconnect", "s1"), (6, 5, "connect", "s2")],
    IN_POT, 0, 0, [make_outage(9, 5)],
)  # fmt: skip
def test_outage_never_shortens_a_turn(
    steps: list[ScriptStep],
    turn: dict[str, Any],
    lead_time: float,
    start_delay: float,
    outages: list[Outage],
) -> None:
    events = make_events(steps, turn, lead_time=lead_time, start_delay=start_delay)
    baseline, with_outage = (
        find_decision(run_events(events)),
        find_decision(run_events(events, *outages)),
    )
    if with_outage is None:
        return
    # An action that is in time without the outage is also in time with it.
    assert baseline is not None, format_scenario(events, ())
    assert with_outage.at >= baseline.at, format_scenario(events, ())
    # No decision is made during an outage or its recovery time.
    for outage in outages:
        assert not outage.start <= with_outage.at < outage.end, format_scenario(events, ())
    # The rule matches the player's connection status at the time of the decision.
    if with_outage.rule in ("check-available", "nothing-in-pot", "grace-expired"):
        assert not with_outage.connected
    if with_outage.rule == "turn-timeout":
        # These policies delay a check, so the player may have disconnected after the turn end.
        late_check = turn.get("policy") in ("check-late", "no-check")
        assert with_outage.connected or turn["to_call"] or late_check, format_scenario(events, ())


@pytest.mark.parametrize(
    ("steps", "turn", "outage", "states", "rule"),
    [
        pytest.param(
            [(5, 0, "disconnect", "s1"), (7, 0, "connect", "s2")], IN_POT, make_outage(7, 4),
            [("returned", 14, 32), ("auto_action", 32, None)], "turn-timeout",
            id="reconnects between the original and the postponed end",
        ),
        pytest.param(
            [(5, 0, "disconnect", "s1"), (7, 0, "connect", "s2"), (3, 0, "disconnect", "s2")],
            IN_POT, make_outage(7, 4),
            [("returned", 14, 32), ("disconnection_grace", 15, 32), ("auto_action", 32, None)],
            "grace-expired",
            id="reconnects and disconnects again",
        ),
        pytest.param(
            [(12, 0, "disconnect", "s1")], IN_POT, make_outage(7, 4),
            [("buffer", 14, 17), ("disconnection_grace", 17, 32), ("auto_action", 32, None)],
            "grace-expired",
            id="disconnects between the original and the postponed end",
        ),
        pytest.param(
            [(12, 0, "disconnect", "s1")], {**CAN_CHECK, "time_bank_seconds": 5}, make_outage(7, 4),
            [("time_bank", 14, 19), ("auto_action", 19, None)], "check-available",
            id="keeps the time bank if connected at the original end",
        ),
        pytest.param(
            [(5, 0, "disconnect", "s1"), (7, 0, "disconnect", "s2")],
            {**CAN_CHECK, "time_bank_seconds": 5},
            make_outage(7, 4), [("auto_action", 14, None)], "check-available",
            id="no time bank if disconnected at both ends and able to check",
        ),
        pytest.param(
            [(13, 4, "disconnect", "s1"), (0, 0, "connect", "s2")], IN_POT, make_outage(7, 4),
            [("returned", 14, 32), ("auto_action", 32, None)], "turn-timeout",
            id="delayed disconnect arrives before the postponed end",
        ),
        pytest.param(
            [(15, 6, "disconnect", "s1"), (0, 0, "connect", "s1")], IN_POT, make_outage(7, 4),
            [("buffer", 14, 17), ("returned", 15, 32), ("auto_action", 32, None)], "turn-timeout",
            id="delayed disconnect arrives during the buffer",
        ),
        pytest.param(
            [(5, 0, "disconnect", "s1"), (7, 3, "connect", "s1")], IN_POT, make_outage(7, 4),
            [("returned", 14, 32), ("auto_action", 32, None)], "turn-timeout",
            id="delayed connect is dated before the original end",
        ),
        pytest.param(
            [(11, 0, "disconnect", "s1"), (1, 0, "connect", "s1")], IN_POT, make_outage(7, 4),
            [("returned", 14, 32), ("auto_action", 32, None)], "turn-timeout",
            id="connected at both ends but not in between",
        ),
    ],
)  # fmt: skip
def test_postponed_turn_end(
    steps: list[ScriptStep],
    turn: dict[str, Any],
    outage: Outage,
    states: list[tuple[str, float, float | None]],
    rule: str,
) -> None:
    outputs = run_events(make_events(steps, turn), outage)
    changes = [
        (output.to.value, seconds(output.at), output.until and seconds(output.until))
        for output in outputs
        if isinstance(output, SeatChanged)
        and output.from_ != output.to
        and output.to is not State.ACTING
    ]
    decision = find_decision(outputs)
    assert changes == states
    assert decision is not None
    assert decision.rule == rule


def seconds(instant: int) -> float:
    return (instant - START) / SECOND
