"""The operator's faults never cost a player time or money, and never hold a table for long.

Each test plays one turn twice, with and without faults. The player behaves the same in real time.
Times are in milliseconds.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hypothesis import note
from hypothesis import strategies as st

from statecharts.base.time import MILLISECOND
from statecharts.policies.policy import Policies, Policy
from tests.property.cluster import (
    HORIZON,
    THRESHOLD,
    BrokerDown,
    Cluster,
    Duplicates,
    Fault,
    Handover,
    HeartbeatGap,
    Overload,
    Published,
    Result,
    Step,
)
from tests.property.gateways import NEVER, Network, Socket, assign_gateways, gateway_reports
from tests.property.harness import POLICIES, build_policies
from tests.property.model import ModelEvent
from tests.property.strategies import KEY_VALUES, policy_configs

TURN_START = 10_000
TURN_TIME = 10_000
TURN_END = TURN_START + TURN_TIME
MAX_CLOCK_LAG = 2000
TICK_INTERVAL = 1000

FACING_BET = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
CAN_CHECK = {**FACING_BET, "to_call": 0}


@dataclass(frozen=True)
class Play:
    """What the player and the engine do, and when."""

    sockets: Sequence[Socket]
    turn: Mapping[str, Any] = field(default_factory=lambda: FACING_BET)
    bank: int = 0
    acts: int | None = None
    extended: int | None = None
    """When the engine adds `EXTENSION` to the turn."""
    pause: tuple[int, int] | None = None
    """Its start and length."""
    heartbeats: bool = True
    starts: int = TURN_START


EXTENSION = 4000


def engine_events(policy: Policy, play: Play) -> Iterator[ModelEvent]:
    ids = {"hand_id": "h", "turn_id": "t"}
    data = {**ids, **play.turn, "player_id": "p1", "turn_seconds": TURN_TIME / 1000}
    data |= {"format": policy.covers_formats[0], "time_bank_seconds": play.bank / 1000}
    yield ModelEvent("turn.started", play.starts, data, seat=1)
    if play.extended:
        yield ModelEvent(
            "turn.extended", play.extended, {**ids, "seconds": EXTENSION / 1000}, seat=1
        )
    if play.pause:
        yield ModelEvent("table.paused", play.pause[0], {})
        yield ModelEvent("table.resumed", sum(play.pause), {})
    if play.acts:
        yield ModelEvent("turn.acted", play.acts, ids, seat=1)


def run(policy: Policy, play: Play, *faults: Fault) -> Result:
    network = Network(play.heartbeats, resolution=1, ping_phase=0, restart_time=2000, delays=[])
    events: list[Published] = [(event.timestamp, event) for event in engine_events(policy, play)]
    for gateway in assign_gateways([*play.sockets], network):
        reports = gateway_reports(gateway, network, HORIZON)
        events += ((sent, event) for sent, event in reports if sent < gateway.crashed)
    result = Cluster(Policies({policy.name: policy}, policy.name), events, faults).run()
    note(
        f"{'with' if faults else 'without'} faults: {result._replace(decision=result.decision and result.decision.rule, outages=[((o.start // 1000) % 10**5, (o.end - o.start) // 1000) for o in result.outages])}"
    )
    return result


# -- Strategies

TIMES = st.sampled_from(range(TURN_END - 5000, TURN_END + 9000, 250)) | st.sampled_from(
    range(3000, 60_000, 500)
)
TIMES_IN_TURN = TIMES.filter(lambda time: time > TURN_START)
CAUSES = st.sampled_from(["closed", "closed", "ping-timeout", "crash", "restart"])


@st.composite
def plays(draw: st.DrawFn) -> Play:
    changes = [2000, *sorted(draw(st.sets(TIMES, max_size=5))), NEVER]
    return Play(
        [
            Socket(opened, died, draw(CAUSES), sole=False)
            for opened, died in zip(changes[::2], changes[1::2], strict=False)
        ],
        draw(
            st.sampled_from([FACING_BET, FACING_BET, CAN_CHECK, {**FACING_BET, "contributed": 0}])
        ),
        bank=draw(st.sampled_from([0, 5000])),
        acts=draw(st.none() | st.none() | TIMES_IN_TURN),
        extended=draw(st.none() | st.none() | TIMES_IN_TURN),
        pause=draw(st.none() | st.none() | st.tuples(TIMES, st.sampled_from([1000, 6000]))),
        heartbeats=draw(st.booleans()),
    )


CLOCK_ERRORS = st.sampled_from([200, 1500, 10_000, 60_000, -200, -1500, -10_000, -60_000])
FAULT = st.one_of(
    st.builds(BrokerDown, TIMES, st.sampled_from([3250, 8000, 30_000]), st.sampled_from([0, 2750])),
    st.builds(BrokerDown, TIMES, st.sampled_from([500, 1750])),
    st.builds(Handover, TIMES, st.sampled_from([0, 500, 8000]), st.just(0) | CLOCK_ERRORS),
    st.builds(Step, TIMES, CLOCK_ERRORS),
    st.builds(HeartbeatGap, TIMES, st.sampled_from([2000, 4000, 30_000])),
    st.builds(Duplicates, TIMES),
)
FAULTS = st.lists(FAULT, min_size=1, max_size=3)
OVERLOADS = st.builds(
    Overload, TIMES, st.sampled_from([2000, 10_000, 100_000]), st.sampled_from([500, 4000, 20_000])
)
CUSTOM = policy_configs([*KEY_VALUES]).map(lambda config: build_policies(config).default)
POLICY_NAMES = [*sorted(POLICIES.by_name), "custom"]


def draw_policy(data: st.DataObject, name: str) -> Policy:
    return POLICIES.by_name.get(name) or data.draw(CUSTOM)


# -- The properties


def uses_protection(policy: Policy, result: Result) -> bool:
    protection, decision = policy.all_in_protection, result.decision
    return bool(protection and decision and decision.protection_left != protection.uses)


def check_no_loss(policy: Policy, play: Play, *faults: Fault) -> None:
    """Assert that the faults cost nothing, apart from the counter-examples at the end."""
    if policy.grace_starts_at == "disconnect":
        has_gap = any(isinstance(fault, HeartbeatGap) for fault in faults)
        play = replace(
            play, extended=None, sockets=without_crashes(play) if has_gap else play.sockets
        )
    if any(map(is_undetected, faults)):
        play = replace(play, sockets=without_late_reports(play))
    faulty, normal = run(policy, play, *faults), run(policy, play)
    tolerance = 0
    if faulty.start_error:
        starts = max(TURN_START - faulty.start_error, faulty.start_arrival - MAX_CLOCK_LAG)
        starts = min(starts, faulty.start_arrival)
        assert starts >= TURN_START - MAX_CLOCK_LAG
        if starts < (play.acts or NEVER):
            normal = run(policy, replace(play, starts=starts))
        if policy.grace_starts_at == "disconnect":
            tolerance = min(max(0, faulty.start_error), policy.report_wait // MILLISECOND)

    if not faulty.by_player:
        assert not normal.by_player or faulty.ended >= normal.ended - tolerance, "time"
        assert faulty.ended >= normal.ended - tolerance, "time"
    if faulty.start_error and (faulty.ended > normal.ended or action(faulty) != action(normal)):
        return
    assert min(faulty.bank_used, play.bank) <= normal.bank_used, "bank"
    assert faulty.budget_left >= normal.budget_left - tolerance, "budget"
    assert uses_protection(policy, faulty) <= uses_protection(policy, normal), "protection"


def action(result: Result) -> str | None:
    return result.decision.action if result.decision else None


def is_undetected(fault: Fault) -> bool:
    """Return whether a fault delays ticks without being an outage."""
    return isinstance(fault, Overload) or (
        isinstance(fault, BrokerDown) and fault.length < THRESHOLD
    )


def without_crashes(play: Play) -> list[Socket]:
    return [
        socket._replace(cause="closed") if socket.cause in ("crash", "restart") else socket
        for socket in play.sockets
    ]


def without_late_reports(play: Play) -> list[Socket]:
    return [
        socket._replace(cause="closed") if socket.cause in ("ping-timeout", "restart") else socket
        for socket in play.sockets
    ]


def longest_stop(play: Play, faults: Sequence[Fault]) -> int:
    """Return for how much real time the turn's clock may stop."""
    stopped = play.pause[1] if play.pause else 0
    for fault in faults:
        if isinstance(fault, BrokerDown | Handover):
            stopped += TICK_INTERVAL + fault.length + THRESHOLD
        if play.pause and isinstance(fault, Handover | Step):
            # To a worker whose clock is ahead, the pause looks backdated.
            stopped += max(0, fault.offset if isinstance(fault, Handover) else fault.size)
    return stopped


def check_bound(policy: Policy, play: Play, *faults: Fault) -> Result:
    """Assert that the turn ends within its timers, extension and the policy's allowance."""
    result = run(policy, play, *faults)
    allowance = policy.allowance(TURN_TIME * MILLISECOND) // MILLISECOND
    running_time = TURN_TIME + play.bank + (EXTENSION if play.extended else 0) + allowance
    if not result.by_player:
        assert result.ended <= result.start_arrival + running_time + longest_stop(play, faults), (
            "bound"
        )
    return result


def check_connected(policy: Policy, play: Play, *faults: Fault) -> None:
    play = replace(
        play,
        sockets=[Socket(2000, NEVER, "closed", sole=False)],
        acts=None,
        extended=None,
        pause=None,
    )
    faults = tuple(fault for fault in faults if not isinstance(fault, HeartbeatGap))
    faulty, normal = run(policy, play, *faults), run(policy, play)
    assert faulty.ended <= normal.ended + longest_stop(play, faults), "connected"


def check_all(policy, play, *faults):
    check_no_loss(policy, play, *faults)
    check_bound(policy, play, *faults)
    check_connected(policy, play, *faults)
