"""Judge decisions by what happened to a player's sockets, not by the events that reported it.

The gateways here follow the protocol (`deploy/docs/protocol.md`, "Timing limits"), up to
the worst it allows. The expected times come from the sockets and the policy's values alone. The
player never acts, so a decision's time shows how long they had. Times are in milliseconds.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import cycle
from typing import NamedTuple

import pytest
from hypothesis import currently_in_test_context, given, note
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.base.time import MILLISECOND
from statecharts.messages.outputs import DecisionMade, Output
from statecharts.policies.policy import CUT_OFF_STOP, Policy
from tests.property.gateways import (
    NEVER,
    PING_INTERVAL,
    TIMEOUT,
    Network,
    Socket,
    assign_gateways,
    gateway_reports,
)
from tests.property.harness import POLICIES, START, apply_event
from tests.property.model import ModelEvent
from tests.support.holds import add_spare_gateway

MAX_DELAY = 500
REPORT_BOUND = TIMEOUT + MAX_DELAY
MAX_BACKDATING = PING_INTERVAL + 1000
"""A disconnect is dated at the last pong, which may be rounded down to a whole second."""
MAX_HEARTBEAT_REPLAY = 4000
"""A longer replay at the original pace looks like a live gateway whose clock was set back."""

TURN_TIME = 20_000
HAND_TIME = 175_000
BIG_BLIND = 100


class Turn(NamedTuple):
    end: int
    """When the turn time, plus any time bank, runs out."""
    bank: int
    to_call: int
    contributed: int
    pot: int


# -- What happened

DELAYS = st.sampled_from([0, MAX_DELAY]) | st.integers(0, MAX_DELAY)
NETWORKS = st.builds(
    Network,
    heartbeats=st.booleans(),
    resolution=st.sampled_from([1, 1000]),
    ping_phase=st.integers(0, PING_INTERVAL - 1),
    restart_time=st.sampled_from([1000, 2000, 6000]),
    delays=st.lists(
        st.tuples(DELAYS) | st.tuples(DELAYS, st.sampled_from([600, 2000, 5000, 21_000])),
        min_size=1,
        max_size=7,
    ),
)
OFFSETS_FROM_TURN_END = st.one_of(
    st.sampled_from([-1, 0, 1, -MAX_DELAY, REPORT_BOUND - MAX_DELAY, REPORT_BOUND]),
    st.sampled_from(range(-1000, 1000, 100)),
    st.sampled_from(range(-4000, 4000, 250)),
    st.sampled_from(range(-25_000, 45_000, 500)),
)


@st.composite
def histories(draw: st.DrawFn, policy: Policy) -> tuple[list[Turn], list[Socket]]:
    """Generate one turn per hand, and successive sockets that open and die near the turn ends."""
    turns, changes = [], [2000]
    for hand in range(draw(st.integers(1, 3))):
        turn = Turn(
            end=hand * HAND_TIME + 30_000 + draw(st.sampled_from([0, 400, 999])),
            bank=0,
            to_call=draw(st.sampled_from([100, 100, 100, 0])),
            contributed=draw(st.sampled_from([50, 50, 50, 0])),
            pot=draw(st.sampled_from([450, 500, 20_000])),
        )
        if grace_period(policy, turn) and policy.time_bank_while_disconnected != "never":
            turn = turn._replace(bank=draw(st.sampled_from([0, 0, 5000])))
        turns.append(turn)
        offsets = draw(st.sets(OFFSETS_FROM_TURN_END, max_size=7))
        changes += sorted(turn.end + offset for offset in offsets)
    causes = st.sampled_from(["closed", "ping-timeout", "crash", "restart"])
    # Arrival order decides what a `sole` connect replaces, so no later connect may overtake it.
    return turns, [
        Socket(opened, died, draw(causes), draw(st.booleans()) and died - opened >= MAX_DELAY)
        for opened, died in zip(changes[::2], [*changes[1::2], NEVER], strict=False)
    ]


# -- What was reported


def engine_events(policy: Policy, turn: Turn) -> Iterator[ModelEvent]:
    """Yield a turn's start, then end its hand and restore the player's budget and protection."""
    data = {
        "hand_id": f"h{turn.end}-0", "turn_id": f"t{turn.end}", "player_id": "p1",
        "policy": policy.name, "format": min(policy.covers_formats),
        "turn_seconds": TURN_TIME / 1000, "time_bank_seconds": turn.bank / 1000,
        "to_call": turn.to_call, "contributed": turn.contributed,
        "pots": [turn.pot], "big_blind": BIG_BLIND,
    }  # fmt: skip
    yield ModelEvent("turn.started", turn.end - turn.bank - TURN_TIME, data, seat=1)
    hand_end = turn.end + HAND_TIME - 30_000
    for hand in range(1 + (policy.budget.refill_every_hands or 0 if policy.budget else 0)):
        ended = {"hand_id": f"h{turn.end}-{hand}", "players": ["p1"]}
        yield ModelEvent("hand.ended", hand_end + hand, ended)
    yield ModelEvent("protection.reset", hand_end, {})


def play(
    policy: Policy, turns: list[Turn], sockets: list[Socket], network: Network
) -> list[DecisionMade]:
    """Deliver every event to a shard in order of arrival, and return its decisions."""
    deliveries = [
        (event.timestamp, replace(event, id=f"{event.type}-{event.timestamp}"))
        for turn in turns
        for event in engine_events(policy, turn)
    ]
    until, delays = len(turns) * HAND_TIME, cycle(network.delays)
    connects: dict[str, int] = {}
    for gateway in assign_gateways(sockets, network):
        for sent, event in gateway_reports(gateway, network, until):
            if sent < min(gateway.crashed, until):
                message = replace(event, id=f"e{len(deliveries)}")
                limit = MAX_HEARTBEAT_REPLAY if event.type == "gateway.heartbeat" else NEVER
                arrivals = [sent + min(delay, limit) for delay in next(delays)]
                if session := event.data.get("session_id"):  # its events are published in order
                    arrivals[0] = max(arrivals[0], connects.setdefault(session, arrivals[0]))
                deliveries += [(arrival, message) for arrival in arrivals]

    shard = Shard(POLICIES)
    add_spare_gateway(shard)
    outputs: list[Output] = []
    for time, event in sorted(deliveries, key=lambda delivery: delivery[0]):
        if currently_in_test_context() and event.type.startswith(("player.", "gateway.reset")):
            note(f"{time}: {event.source} {event.type} dated {event.timestamp} {event.data}")
        arrival, timestamp = START + time * MILLISECOND, START + event.timestamp * MILLISECOND
        outputs += shard.fire(arrival).outputs
        result = apply_event(shard, replace(event, timestamp=timestamp), arrival)
        assert result.refusal is None
        outputs += result.outputs
    return [output for output in outputs if isinstance(output, DecisionMade)]


# -- What the policy promises


def milliseconds(seconds: float) -> int:
    return round(seconds * 1000)


def grace_period(policy: Policy, turn: Turn) -> int:
    """Return the grace period that a disconnected player gets in this turn, or 0."""
    if not turn.to_call and policy.free_check == "at_turn_end":
        return 0
    if not turn.contributed and policy.grace_eligibility != "nothing":
        return 0
    pot = turn.pot / BIG_BLIND
    for tier in policy.grace:
        below, at_most = tier.pot_below_big_blinds, tier.pot_at_most_big_blinds
        if (below is None or pot < below) and (at_most is None or pot <= at_most):
            return milliseconds(tier.seconds or 0) + round((tier.turn_time_factor or 0) * TURN_TIME)
    return 0


def last_socket(time: int, sockets: list[Socket]) -> Socket:
    """Return the last socket that opened by this time."""
    return max(socket for socket in sockets if socket.opened <= time)


def earliest_decision(policy: Policy, turn: Turn, sockets: list[Socket]) -> int:
    """Return the time until which the player is entitled to act."""
    grace, died = grace_period(policy, turn), last_socket(turn.end, sockets).died
    if not grace:
        return turn.end
    owed = turn.end
    if died <= turn.end:
        start = turn.end
        if policy.grace_starts_at == "disconnect":
            # A socket whose connect is in transit at the turn end need not restart the period.
            start = last_socket(turn.end - MAX_DELAY, sockets).died - MAX_BACKDATING
        owed = max(owed, start + milliseconds(policy.buffer_seconds) + grace)

    def first_reconnect(after: int) -> int:
        return next((socket.opened for socket in sockets if socket.opened > after), NEVER)

    minimum, maximum = (
        milliseconds(policy.min_seconds_after_return),
        policy.max_seconds_after_return,
    )
    back = first_reconnect(turn.end - minimum - MAX_DELAY)
    if back + MAX_DELAY <= max(owed, turn.end + MAX_DELAY):
        owed = max(owed, back + minimum)
    if maximum is not None:
        owed = min(owed, first_reconnect(turn.end) + milliseconds(maximum))
    return owed


def is_clearly_connected(policy: Policy, turn: Turn, sockets: list[Socket]) -> bool:
    """Return whether a socket was open for so long around the turn end that there is no doubt."""
    socket = last_socket(turn.end, sockets)
    settled = socket.opened + MAX_DELAY + milliseconds(policy.min_seconds_after_return)
    return settled < turn.end and socket.died > turn.end + REPORT_BOUND


def last_effect(failed: Socket, sockets: list[Socket], network: Network) -> int:
    """Return until when the failure of a socket's gateway can affect the player.

    That is until they have moved to another socket, and the failure has been detected.
    """
    moves = [other.opened for other in sockets if other.opened > failed.opened]
    if network.heartbeats and failed.cause == "crash":
        # test_connect_that_ties_with_the_last_heartbeat_is_not_a_move
        moves = [time for time in moves if time - time % network.resolution >= failed.died]
    last = min(moves, default=NEVER) + REPORT_BOUND

    can_reorder = len({copies[0] for copies in network.delays}) > 1
    if network.heartbeats and failed.cause == "restart" and can_reorder:
        # test_heartbeat_that_overtakes_a_reset_restores_the_session_until_then
        last = max(last, failed.died + network.restart_time + MAX_DELAY)
    return last


def may_be_impaired(
    turn: Turn, sockets: list[Socket], network: Network, after_end: int = REPORT_BOUND
) -> bool:
    """Return whether a gateway failed while the player depended on it, in or near the turn."""
    start = turn.end - turn.bank - TURN_TIME
    return any(
        socket.cause in ("crash", "restart")
        and socket.died <= turn.end + after_end
        and last_effect(socket, sockets, network) >= start
        for socket in sockets
    )


def latest_decision(policy: Policy, turn: Turn, sockets: list[Socket], network: Network) -> int:
    """Return the end of one grace period, or of the wait for reports if none can be owed."""
    extra = milliseconds(policy.buffer_seconds)
    if may_be_impaired(turn, sockets, network) or not is_clearly_connected(policy, turn, sockets):
        extra += grace_period(policy, turn) + milliseconds(policy.min_seconds_after_return)
    extra = max(extra, REPORT_BOUND)
    if may_be_impaired(turn, sockets, network, extra):
        extra += CUT_OFF_STOP // MILLISECOND
    return turn.end + extra


def check_decisions(
    policy: Policy, turns: list[Turn], sockets: list[Socket], network: Network
) -> list[int]:
    """Assert that each turn is decided within its bounds, and return the decisions' times."""
    decisions = play(policy, turns, sockets, network)
    times = [(decision.at - START) // MILLISECOND for decision in decisions]
    for turn, decision, decided in zip(turns, decisions, times, strict=True):
        if currently_in_test_context():
            note(f"{turn}: {decision.action} at {decided} by {decision.rule}")
        assert decided >= earliest_decision(policy, turn, sockets)
        assert decided <= latest_decision(policy, turn, sockets, network)
        is_connected = is_clearly_connected(policy, turn, sockets)
        if is_connected and not may_be_impaired(turn, sockets, network):
            assert decision.rule == "turn-timeout"
        elif policy.all_in_protection and last_socket(turn.end, sockets).died <= turn.end:
            assert (decision.action == "protect") == bool(turn.to_call and turn.contributed)
    return times


@pytest.mark.parametrize("name", sorted(POLICIES.by_name))
@given(data=st.data(), network=NETWORKS)
def test_player_gets_their_time_and_at_most_one_grace_period(
    name: str, data: st.DataObject, network: Network
) -> None:
    policy = POLICIES.by_name[name]
    turns, sockets = data.draw(histories(policy))
    check_decisions(policy, turns, sockets, network)


def test_sole_connect_does_not_bring_an_old_crash_into_the_turn() -> None:
    turn = Turn(end=130_000, bank=0, to_call=100, contributed=50, pot=450)
    sockets = [
        Socket(2000, 29_000, "crash", sole=False),
        Socket(30_000, 120_000, "ping-timeout", sole=False),
        Socket(120_100, NEVER, "closed", sole=True),
    ]
    network = Network(heartbeats=True, resolution=1, ping_phase=0, restart_time=0, delays=[(0,)])

    [decision] = play(POLICIES.by_name["ggpoker"], [turn], sockets, network)

    assert (decision.at - START) // MILLISECOND == turn.end + REPORT_BOUND


def test_connect_that_ties_with_the_last_heartbeat_is_not_a_move() -> None:
    """Whole seconds hide which came first, so the player may still depend on the silent gateway."""
    policy = POLICIES.by_name["adda52"]
    turns = [Turn(end=130_000, bank=0, to_call=100, contributed=50, pot=450)]
    sockets = [
        Socket(2000, 30_399, "crash", sole=False),
        Socket(30_400, NEVER, "closed", sole=False),
    ]
    exact = Network(heartbeats=True, resolution=1, ping_phase=0, restart_time=0, delays=[(0,)])
    rounded = exact._replace(resolution=1000)

    assert check_decisions(policy, turns, sockets, exact) == [133_000]
    assert check_decisions(policy, turns, sockets, rounded) == [148_000]


def test_heartbeat_that_overtakes_a_reset_restores_the_session_until_then() -> None:
    """The reset then cuts the player off in this turn, although they had moved before it."""
    policy = POLICIES.by_name["partypoker-classic"]
    turns = [Turn(end=30_400, bank=0, to_call=100, contributed=50, pot=450)]
    sockets = [
        Socket(2000, 5000, "restart", sole=False),
        Socket(6000, NEVER, "closed", sole=False),
    ]
    ordered = Network(heartbeats=True, resolution=1, ping_phase=0, restart_time=6000, delays=[(0,)])
    reordered = ordered._replace(delays=[(500,), (0,)])

    assert check_decisions(policy, turns, sockets, ordered) == [33_400]
    assert check_decisions(policy, turns, sockets, reordered) == [48_400]
