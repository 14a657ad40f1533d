"""Let gateways come and go while a player is absent, and compare the turn with the reference model.

The player's own gateway expires at 0 s, and they never return. Times are in seconds.
"""

import math

from hypothesis import example, given
from hypothesis import strategies as st

from statecharts.messages.outputs import DecisionMade, SeatChanged
from tests.property.model import TIME_TO_RETURN, Downtime, held_periods, run_clock, seconds
from tests.support.holds import GATEWAY
from tests.support.timelines import POLICIES, SESSION, START, TURN, ShardDriver, TimedEvent

# With a minimum time after a return, a turn's length depends on whether its gateway is forgotten.
NAMES = sorted(name for name, policy in POLICIES.by_name.items() if not policy.min_after_reconnect)
# The fractions keep the gateways' changes apart from the deadlines.
DOWN = st.sampled_from([1.01, 4.91, 5.11, 20.01, 70.01, 310.01, 590.01, 700.01])
UP = st.sampled_from([5.5, 9.5, 14.5, 30.5, 100.5])
CAUSES = st.sampled_from(["expiry", "reset", "together", "singly"])


def heartbeat(at, ttl, source, **counts):
    return TimedEvent("gateway.heartbeat", at, {"ttl_seconds": ttl, **counts}, source=source)


def serve(source, start, end, cause):
    """Return the events of a gateway that has players for a while."""
    if cause == "expiry":
        # Only a heartbeat over 5 s after another gateway's loss shows that this failure is over.
        return [heartbeat(start, 600, source, players=2), heartbeat(end - 1, 1, source, players=2)]
    serving = [heartbeat(at, 600, source, players=2) for at in (start, end - 0.1)]
    if cause == "reset":
        return [*serving, TimedEvent("gateway.reset", end, {"gateway": source}, source=source)]
    counts = {"players": 0, "lost": 2 if cause == "together" else 1}
    return serving + [heartbeat(end + 500 * n, 600, source, **counts) for n in range(10)]


def play(policy, started, others, handovers=()):
    turn = {
        **TURN,
        "policy": policy,
        "format": min(POLICIES.by_name[policy].covers_formats),
        "time_bank_seconds": 10,
    }
    events = [
        TimedEvent("player.connected", -30, SESSION, source=GATEWAY),
        heartbeat(-2.5, 2.5, GATEWAY),
        TimedEvent("turn.started", started, turn),
        *others,
    ]
    moves = [(event.arrival, event) for event in events] + [(at, None) for at in handovers]
    driver = ShardDriver()
    for at, event in sorted(moves, key=lambda move: move[0]):
        if event:
            driver.send(event)
        else:
            driver.advance_to(at).fail_over()
    driver.advance_to(9000)
    [decision] = (item for item in driver.outputs if isinstance(item, DecisionMade))
    return driver, decision


@given(
    policy=st.sampled_from(NAMES),
    start_share=st.sampled_from([None, 0.1, 0.9]),
    first=DOWN,
    later=st.lists(st.tuples(UP, CAUSES, DOWN), max_size=4),
    stays_down=st.booleans(),
    handovers=st.lists(st.integers(1, 900), max_size=3),
)
@example(
    policy="adda52",
    start_share=None,
    first=1.01,
    later=[(5.5, "together", 1.01), (5.5, "expiry", 1.01)],
    stays_down=False,
    handovers=[],
)
def test_turn_lasts_as_in_the_model(policy, start_share, first, later, stays_down, handovers):
    _, unheld = play(policy, -5, [heartbeat(-20, 600, "/spare")])
    length = unheld.at - START - seconds(-5) - TIME_TO_RETURN

    others = []
    downtimes = [Downtime(0, seconds(first), "expiry")]
    now = first
    for number, (up, cause, down) in enumerate(later):
        end = round(now + up, 2)
        others += serve(f"/g{number}", now, end, cause)
        now = round(end + down, 2)
        downtimes.append(Downtime(seconds(end), seconds(now), cause))
    if stays_down:
        downtimes[-1] = downtimes[-1]._replace(end=math.inf)
    else:
        others += [heartbeat(now + 500 * n, 600, "/last") for n in range(6)]

    started = -5 if start_share is None else round(start_share * first, 3)
    driver, decision = play(policy, started, others, handovers)
    stops = [(0, TIME_TO_RETURN), *held_periods(seconds(started), downtimes)]
    assert decision.at - START == run_clock(seconds(started), length, stops)
    assert decision.time_bank_used_ms == 0

    # No announced deadline passes before the next is announced, or a client would fall back.
    due = START + seconds(started) + seconds(TURN["turn_seconds"])
    for change in driver.outputs:
        if isinstance(change, SeatChanged):
            assert change.at <= due
            due = change.until
