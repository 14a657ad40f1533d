"""The presence that `explain` works out from a record agrees with the statechart's.

The two cannot share a function, because a record has neither a session's gateway nor the date of
its latest connect.
"""

from hypothesis import example, given
from hypothesis import strategies as st

from statecharts.base.time import SECOND, to_rfc3339
from statecharts.machine import Outcome
from statecharts.model.presence import LEFT, Presence
from tests.support.stories import find_periods
from tests.support.timelines import START, TURN, ShardDriver, TimedEvent

GATEWAYS = ["/gateways/a", "/gateways/b"]
MOVES = st.lists(
    st.tuples(
        st.sampled_from(["connect", "sole", "drop", "leave", "reset", "heartbeat", "last beat"]),
        st.sampled_from(GATEWAYS),
        st.integers(1, 2),
    ),
    max_size=6,
)
INTERVAL = 3
"""The seconds between two moves. A gateway falls silent one second after its last beat."""
CHECKED_AT = 25


def to_event(seconds, move, gateway, socket):
    session = {"player_id": "p9", "session_id": f"{gateway}/{socket}"}
    name, data = {
        "connect": ("player.connected", session),
        "sole": ("player.connected", {**session, "sole": True}),
        "drop": ("player.disconnected", session),
        "leave": ("player.disconnected", {**session, "reason": "left"}),
        "reset": ("gateway.reset", {"gateway": gateway}),
        "heartbeat": ("gateway.heartbeat", {"ttl_seconds": 60}),
        "last beat": ("gateway.heartbeat", {"ttl_seconds": 1}),
    }[move]
    subject = "" if name.startswith("gateway.") else "t1/4"
    return TimedEvent(name, seconds, data, source=gateway, subject=subject)


@example(
    before=[("connect", GATEWAYS[0], 1), ("last beat", GATEWAYS[0], 1), ("drop", GATEWAYS[1], 1)],
    during=[],
    is_connected=True,
)
@given(before=MOVES, during=MOVES, is_connected=st.booleans())
def test_periods_agree_with_the_seat(before, during, is_connected):
    driver = ShardDriver()
    for index, move in enumerate(before, -len(before)):
        driver.send(to_event(index * INTERVAL, *move))
    start = {**TURN, "turn_seconds": 30, "connected": is_connected}
    driver.send(TimedEvent("turn.started", 0, start))
    for index, move in enumerate(during, 1):
        driver.send(to_event(index * INTERVAL, *move))

    # Compare only after the last move, because a later report can backdate a disconnect.
    driver.advance_to(CHECKED_AT)
    outcomes = [step for step in driver.shard.steps if isinstance(step, Outcome)]
    expected = outcomes[-1].seat.presence()
    ids = {"hand_id": TURN["hand_id"], "turn_id": TURN["turn_id"]}
    driver.send(TimedEvent("turn.cancelled", CHECKED_AT + 1, ids))
    data = driver.records[-1]["data"]
    periods = find_periods(data)
    time = to_rfc3339(START + CHECKED_AT * SECOND)
    [shown] = [period.presence for period in periods if period.since <= time < period.until]
    if shown == LEFT:
        shown = Presence.DISCONNECTED
    assert shown == expected
