"""Several tables share a shard: restarts, duplicates and outages cost none of them time."""

from collections.abc import Iterable
from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.base.states import State
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.model.step import Outage
from statecharts.policies.policy import Policies, Policy
from tests.property.harness import (
    END_OF_TIME,
    START,
    apply_event,
    check_forecasts,
)
from tests.property.model import ModelEvent, seconds
from tests.support.snapshots import restore_copy

TABLES = 5
RECOVERY_TIME = seconds(3)
GATEWAYS = st.sampled_from(["/a", "/a", "/b"])
FACING_BET = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
# Every table starts a turn, which may time out. Some then start another, and those players
# disconnect.
MASS_DISCONNECTS = st.builds(
    lambda number, wait, others, gateway: [
        *(("turn", table, 0, gateway, FACING_BET) for table in range(1, TABLES + 1)),
        ("connect", 1, wait, gateway, FACING_BET),
        *(("turn", table, 0, gateway, FACING_BET) for table in range(1, 1 + number)),
        *(("disconnect", table, 0.5, gateway, FACING_BET) for table in range(1, 1 + number)),
        *others,
    ],
    st.integers(1, TABLES),
    st.sampled_from([0, 6, 8]),
    st.lists(st.tuples(st.just("turn"), st.integers(1, TABLES), st.sampled_from([0, 6]), GATEWAYS,
                       st.just(FACING_BET)), max_size=3),
    GATEWAYS,
)  # fmt: skip
RANDOM_STEPS = st.lists(
    st.tuples(
        st.sampled_from(
            ["turn", "turn", "disconnect", "disconnect", "disconnect", "connect", "reset", "acted"]
        ),
        st.integers(1, TABLES),
        st.sampled_from([0, 0, 0, 0.5, 1, 1, 3, 5]),  # seconds since the previous step
        GATEWAYS,
        st.sampled_from([FACING_BET, FACING_BET | {"to_call": 0}, FACING_BET | {"contributed": 0}]),
    ),
    min_size=5,
    max_size=40,
)
ScriptStep = tuple[str, int, float, str, dict[str, Any]]
SCRIPTS: st.SearchStrategy[list[ScriptStep]] = st.one_of(RANDOM_STEPS, MASS_DISCONNECTS)
KEYS = st.fixed_dictionaries(
    {"grace": st.sampled_from([[{"seconds": 5}], []])},
    optional={
        "budget": st.just({"seconds": 8, "per": "table"}),
        "grace_starts_at": st.just("turn_end"),
        "all_in_protection": st.just({"uses": 1}),
        "free_check": st.just("never"),
        "max_seconds_after_return": st.just(4),
        "buffer_seconds": st.just(3),
        "buffer_for": st.just("disconnected"),
    },
)


def _make_policies(keys: dict[str, Any]) -> Policies:
    """Return two policies, to check that the order in which a shard sees them does not matter."""
    omitted = () if keys["grace"] else ("budget", "max_seconds_after_return", "buffer_for")
    selected = {key: value for key, value in keys.items() if key not in omitted}
    policies = [
        Policy.model_validate({"name": name, **selected, **extra})
        for name, extra in (("a", {}), ("b", {"disconnect_report_seconds": 1}))
    ]
    return Policies({policy.name: policy for policy in policies}, "a")


def _make_events(script: Iterable[ScriptStep]) -> list[tuple[ModelEvent, int]]:
    at, turns = START, dict.fromkeys(range(1, TABLES + 1), 0)
    events = []
    for number, (action, table, wait, gateway, money) in enumerate(script):
        at += seconds(wait)
        turns[table] += action == "turn"
        ids = {"hand_id": f"h{turns[table]}", "turn_id": f"u{turns[table]}"}
        session = {"player_id": "p", "session_id": gateway}
        if action == "turn":
            policy = "b" if table % 2 else "a"
            data = {**ids, "player_id": "p", "turn_seconds": 4, "format": "cash", "policy": policy}
            event = ModelEvent("turn.started", at, data | money, f"t{table}", 1)
        elif action == "acted":
            event = ModelEvent("turn.acted", at, ids, f"t{table}", 1)
        elif action == "reset":
            event = ModelEvent("gateway.reset", at, {"gateway": gateway}, source=gateway)
        else:
            name = "player.disconnected" if action == "disconnect" else "player.connected"
            event = ModelEvent(name, at, session, f"t{table}", 1, gateway)
        events.append((ModelEvent(**{**vars(event), "id": f"e{number}"}), at))
    return events


def _run(
    policies: Policies, events: list[tuple[ModelEvent, int]], *,
    restarts: Iterable[int] = (), duplicates: Iterable[int] = (),
    outage: Outage | None = None,
) -> list[Output]:  # fmt: skip
    """Run events, optionally with restarts, duplicates or an outage."""
    shard, outputs = Shard(policies), list[Output]()
    for number, (event, at) in enumerate(events):
        if outage and outage.start <= at:
            outputs += shard.fire(outage.start).outputs
            outputs += shard.apply_outage(outage, outage.end - RECOVERY_TIME).outputs
            outage = None
        outputs += shard.fire(at).outputs
        outputs += apply_event(shard, event, at).outputs
        if number in restarts:
            shard = restore_copy(shard)
        if number in duplicates:
            outputs += apply_event(shard, events[number // 2][0], at).outputs
    outputs += shard.fire(END_OF_TIME).outputs
    return outputs


@given(
    script=SCRIPTS,
    keys=KEYS,
    restarts=st.sets(st.integers(0, 39)),
    duplicates=st.sets(st.integers(0, 39)),
)
def test_outputs_are_independent_of_restarts_and_duplicates(
    script: list[ScriptStep], keys: dict[str, Any], restarts: set[int], duplicates: set[int]
) -> None:
    events, policies = _make_events(script), _make_policies(keys)
    expected = _run(policies, events)
    assert _run(policies, events, restarts=restarts) == expected
    assert _run(policies, events, duplicates=duplicates) == expected


def _turn(table: int, wait: float = 0) -> ScriptStep:
    return "turn", table, wait, "/a", FACING_BET


def _disconnect(table: int, wait: float = 0) -> ScriptStep:
    return "disconnect", table, wait, "/a", FACING_BET


BUDGET = {"grace": [{"seconds": 5}], "budget": {"seconds": 8, "per": "table"}}


@example(  # a grace period granted only because an outage postponed the turn end
    script=[_turn(2), _disconnect(2, 6.5), _turn(2, 12)],
    keys=BUDGET,
    outage_start=0,
    outage_seconds=8,
)
@given(
    script=SCRIPTS,
    keys=KEYS,
    outage_start=st.sampled_from([0, 1, 3, 4, 5, 8, 10]),
    outage_seconds=st.sampled_from([4, 8, 20]),
)
def test_outage_brings_no_decision_forward(
    script: list[ScriptStep], keys: dict[str, Any], outage_start: float, outage_seconds: float
) -> None:
    events, policies = _make_events(script), _make_policies(keys)
    begin = START + seconds(outage_start)
    outage = Outage(begin, begin + seconds(outage_seconds) + RECOVERY_TIME)
    baseline, with_outage = _run(policies, events), _run(policies, events, outage=outage)
    decided = _decisions(baseline)
    for turn, decision in _decisions(with_outage).items():
        assert turn in decided
        assert decision.at >= decided[turn].at


@given(script=SCRIPTS, keys=KEYS, has_outage=st.booleans())
def test_forecasts_allow_for_outages(
    script: list[ScriptStep], keys: dict[str, Any], has_outage: bool
) -> None:
    policies = _make_policies(keys)
    shard = Shard(policies)
    for number, (event, at) in enumerate(_make_events(script)):
        shard.fire(at)
        apply_event(shard, event, at)
        if has_outage and number == len(script) // 2:
            shard.apply_outage(Outage(at, at + 6_000_000), at)
        check_forecasts(shard)


def test_a_decided_turn_has_no_forecast() -> None:
    policies = _make_policies({"grace": [{"seconds": 5}]})
    shard = Shard(policies)
    script: list[ScriptStep] = [("turn", 1, 0, "/a", {"to_call": 1, "contributed": 1, "pots": [9]})]
    (event, at), *_ = _make_events([(*script[0][:4], {**script[0][4], "big_blind": 1})])
    apply_event(shard, event, at)
    assert len(check_forecasts(shard)) == 1
    shard.fire(END_OF_TIME)
    assert shard.state_counts[State.AUTO_ACTION] == 1
    assert not check_forecasts(shard)


def _decisions(outputs: list[Output]) -> dict[tuple[str | None, str], DecisionMade]:
    return {
        (output.table_id, output.turn_id): output
        for output in outputs
        if isinstance(output, DecisionMade)
    }
