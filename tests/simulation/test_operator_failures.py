"""A failure on the operator's side never costs a player, and no player can pretend one.

No service could detect the following, so they are left out:

- a gateway's stall that is shorter than a heartbeat's TTL;
- a gateway's failure that is not yet that old when the turn ends. A shutdown is reported at once,
  but looks like a restart until then, which matters only for the minimum time after a reconnect;
- the failure of a gateway that the player was about to use for the first time;
- a clean stop before the turn that takes away no socket, but keeps a player who had left from
  returning, because no other gateway runs.

A gateway expires at the first tick or heartbeat after its TTL. The turn of a player who acts sooner
is not free.

A player is owed time to come back only if the failure took away a socket of theirs, and ended
within the stop of the clock. Any other failure is judged by when they would have acted without it.

The client keeps back a decision that missed the engine's own pause or extension. That decision
must cost nothing, but gives no grace period for a disconnect after the earlier end.

A pause, resume or extension that is up to 2 seconds late makes the service judge the player's
presence at another time. What that costs one who disconnects or returns then is in `failures.md`.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from random import Random
from unittest import mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from statecharts.base.time import MILLISECOND
from statecharts.model.context import MAX_CLOCK_LAG
from statecharts.policies.policy import CUT_OFF_STOP
from tests.property.harness import POLICIES
from tests.simulation.failing_room import (
    BEGINNING,
    CUT_OFFS,
    GATEWAY_STALLS,
    GATEWAY_STOPS,
    INTERVAL,
    NEVER,
    NO_PERIOD,
    OUTAGE_THRESHOLD,
    TRANSIT,
    TTL,
    TURN_TIME,
    Failure,
    Kind,
    Period,
    Socket,
    Turn,
    World,
)

ROUNDING = 1
NAMES = st.sampled_from(sorted(POLICIES.by_name))
FEW = settings(max_examples=max(1, settings().max_examples // 4))
"""Each example plays several whole turns."""
TURNS = st.builds(
    Turn,
    to_call=st.sampled_from([100, 100, 0]),
    contributed=st.sampled_from([50, 50, 0]),
    bank=st.sampled_from([0, 10_000]),
)
DISCARD = Turn(to_call=0, contributed=0, bank=0, is_discard=True)
# An engine moves a turn's end only while the turn is open, which is certain until the timer's end.
MOVES = st.just(NO_PERIOD) | st.builds(
    Period, st.sampled_from(range(1030, TURN_TIME, 1000)), st.sampled_from([2000, 8000, 30_000])
)
TIMES = st.one_of(
    st.sampled_from(range(-20_000, 70_000, 500)),
    *(st.sampled_from(range(end - 4000, end + 4000, 100)) for end in (20_000, 30_000)),
)


@st.composite
def worlds(draw: st.DrawFn, name: str) -> World:
    """Generate sockets that open and die around the turn, and an action on the last of them."""
    changes = [BEGINNING, *sorted(draw(st.sets(TIMES, max_size=6)))]
    changes = changes if len(changes) % 2 else changes[:-1]
    sockets = [
        Socket(opened, died, draw(st.booleans()))
        for opened, died in zip(changes[::2], [*changes[1::2], NEVER], strict=True)
    ]
    action = max(50, changes[-1] + draw(st.sampled_from([50, 2050, 9050])), draw(TIMES) + 50)
    policy, pause = POLICIES.by_name[name], draw(MOVES)
    is_discard = policy.covers_discards and draw(st.sampled_from([False, False, False, True]))
    turn = DISCARD if is_discard else draw(TURNS)
    action = sum(pause) + 20 if pause.covers(action) else action
    return World(policy, turn, sockets, action, pause=pause, extension=draw(MOVES))


@st.composite
def failures(draw: st.DrawFn, kinds: Sequence[Kind] = tuple(Kind)) -> Failure:
    kind = draw(st.sampled_from(kinds))
    shortest = {**dict.fromkeys(GATEWAY_STALLS, TTL), Kind.OUTAGE: OUTAGE_THRESHOLD}.get(kind, 0)
    lengths = [100, 1500, TTL + 100, OUTAGE_THRESHOLD + 100, 5000, 12_000, 14_900, 40_000, 70_000]
    start = draw(TIMES) + 20
    length = max(shortest + 100, draw(st.sampled_from(lengths)))
    return Failure(kind, start, start + length)


def world_with_late_move(name: str, rng: Random) -> tuple[World, Failure]:
    """Return a player who leaves near the end, and a stall that delays a move of that end.

    The draws are uniform. With Hypothesis's bias towards simple values, the delay rarely matters.
    """
    turn = Turn(to_call=rng.choice([100, 100, 0]), contributed=50, bank=rng.choice([0, 10_000]))
    start = rng.choice([5030, 15_030, 18_030, 19_030])
    move = Period(start, rng.choice([2000, 8000, 30_000]))
    delayed = rng.choice(["pause", "resume", "extension"])
    sent = sum(move) if delayed == "resume" else move.start
    delay = rng.choice([490, 1890, 2090, 3090, 7990, 19_990])
    stall = Failure(Kind.ENGINE_STALL, sent - TRANSIT, sent + delay)

    # The service may judge presence at the end that it knew, at the real one, or after the delay.
    real_end = TURN_TIME + move.length
    ends = [TURN_TIME, real_end, real_end + turn.bank, real_end + delay // 100 * 100]
    left = rng.choice(ends) + rng.randrange(-4000, 2000, 100)
    returned = left + rng.randrange(100, 12_000, 100)
    sockets = [Socket(BEGINNING, left, is_closed=rng.random() < 0.5), Socket(returned, NEVER)]
    action = returned + rng.choice([50, 2050, 9050, 30_050])

    world = World(POLICIES.by_name[name], turn, sockets, action)
    if delayed == "extension":
        return replace(world, extension=move), stall
    if move.covers(action):
        action = sum(move) + 20
    return replace(world, pause=move, action=action), stall


def world_with_late_resume(name: str, rng: Random) -> tuple[World, Failure]:
    """Return a player who is away at the real end of a paused turn, and back at its delayed end."""
    turn = Turn(to_call=100, contributed=50, bank=rng.choice([0, 10_000]))
    pause = Period(rng.choice([1030, 15_030]), rng.choice([2000, 8000]))
    delay = rng.choice([3090, 7990, 19_990])
    stall = Failure(Kind.ENGINE_STALL, sum(pause) - TRANSIT, sum(pause) + delay)
    real_end = TURN_TIME + pause.length + turn.bank
    left = real_end - rng.randrange(2600, 15_000, 100)
    returned = real_end + rng.randrange(100, 3000, 100)
    sockets = [Socket(BEGINNING, left, is_closed=rng.random() < 0.5), Socket(returned, NEVER)]
    return World(POLICIES.by_name[name], turn, sockets, returned + 30_050, pause=pause), stall


def blocks_return_unseen(world: World, failure: Failure) -> bool:
    # test_clean_stop_before_the_turn_gives_nothing_to_a_player_who_had_left
    if failure.kind not in GATEWAY_STOPS or world.is_cut_off(failure):
        return False
    returns = any(failure.start < socket.opened < failure.end for socket in world.sockets)
    return returns and failure.start < 0 < failure.end


def acts_before_expiry(world: World, failure: Failure) -> bool:
    """Return whether the action can precede the tick that expires a silent gateway."""
    # test_action_before_the_tick_that_expires_the_gateway_is_charged
    is_silent = failure.kind in (*GATEWAY_STALLS, Kind.GATEWAY_CRASH)
    return is_silent and world.could_act(failure) < failure.start + TTL + INTERVAL + TRANSIT


def unseen_delay(failure: Failure, sent: int) -> int:
    """Return for how long a stall holds up an engine's event, or 0 if that impairs the turn."""
    arrival = failure.delay((Kind.ENGINE_STALL,), sent + TRANSIT)
    if arrival - sent > MAX_CLOCK_LAG // MILLISECOND:
        return 0
    return arrival - sent - TRANSIT


def changes_presence(world: World, start: int, end: int) -> bool:
    """Return whether the player's presence, as it is reported, can change in a period."""
    opens = any(start <= socket.opened <= end for socket in world.sockets)
    return opens or any(start - TTL <= socket.died <= end + INTERVAL for socket in world.sockets)


def is_misjudged_after_resume(world: World, failure: Failure) -> bool:
    """Return whether presence changes in the time that a slightly late resume adds to the turn."""
    # test_slightly_late_resume_replaces_a_grace_period_with_turn_time
    delay = unseen_delay(failure, sum(world.pause))
    timer_end = TURN_TIME + world.pause.length + world.extension.length + TRANSIT
    ends = (timer_end, timer_end + world.turn.bank)
    return delay > 0 and any(changes_presence(world, end - TRANSIT, end + delay) for end in ends)


def is_misjudged_at_old_end(world: World, failure: Failure) -> bool:
    """Return whether a slightly late pause or extension misses an end at which presence differs."""
    # test_slightly_late_extension_does_not_undo_a_time_bank_that_has_begun
    moves = (world.pause, world.extension)
    real_end = TURN_TIME + sum(move.length for move in moves) + world.turn.bank + TRANSIT
    is_missed = any(
        move.start < TURN_TIME <= move.start + TRANSIT + unseen_delay(failure, move.start)
        for move in moves
    )
    return is_missed and changes_presence(world, TURN_TIME, real_end)


def check_failure(world: World, failures: Callable[[], Failure]) -> None:
    without = world.play()
    decided = without.decided
    if decided < world.action:  # Let them act at the last moment instead, if they can.
        if (earlier := world.with_action(decided - 50)) is None:
            return
        world = earlier
        without = world.play()
    failure = failures()

    ending = world.play(failure)

    is_silent = failure.kind in (*GATEWAY_STALLS, Kind.GATEWAY_CRASH) or (
        failure.kind in GATEWAY_STOPS and world.policy.min_after_reconnect > 0
    )
    could_act = world.could_act(failure)
    if is_silent and min(ending.decided, could_act) < failure.start + TTL + TRANSIT:
        return
    if blocks_return_unseen(world, failure):
        return
    if is_misjudged_after_resume(world, failure) or is_misjudged_at_old_end(world, failure):
        return
    is_short = failure.end - failure.start < CUT_OFF_STOP // MILLISECOND
    owed = could_act if world.is_cut_off(failure) and is_short else world.action
    assert ending.is_early or ending.decided >= owed
    if ending.impairment is None and acts_before_expiry(world, failure):
        return
    for charged, otherwise in zip(ending.charges, without.charges, strict=True):
        assert charged <= otherwise + ROUNDING * bool(otherwise)


@given(name=NAMES, data=st.data())
def test_failure_costs_the_player_nothing(name: str, data: st.DataObject) -> None:
    check_failure(data.draw(worlds(name)), lambda: data.draw(failures()))


@pytest.mark.slow
@given(name=NAMES, rng=st.randoms(use_true_random=True))
def test_late_pause_resume_or_extension_costs_the_player_nothing(name: str, rng: Random) -> None:
    world, stall = rng.choice([world_with_late_move, world_with_late_resume])(name, rng)
    check_failure(world, lambda: stall)


@FEW
@given(name=NAMES, data=st.data())
def test_player_who_is_cut_off_has_time_to_return(name: str, data: st.DataObject) -> None:
    """The hardest case: a player who needs all of their time, and loses some of it."""
    world = replace(data.draw(worlds(name)), sockets=[Socket(BEGINNING, NEVER)], action=120_000)
    check_failure(world, lambda: data.draw(failures(CUT_OFFS)))


@FEW
@given(name=NAMES, data=st.data(), failure=failures((Kind.GATEWAY_STALL, *CUT_OFFS)))
def test_stop_makes_no_decision_earlier_and_no_action_worse(
    name: str, data: st.DataObject, failure: Failure
) -> None:
    world = replace(data.draw(worlds(name)), action=250_000)
    stopped = world.play(failure)
    # A hold's delay is scaled with the stop. Without a delay, even a short stall would be a hold.
    with mock.patch("actors.shard.holds._scale", lambda duration, _: duration):
        unstopped = replace(world, cut_off_stop=0).play(failure)
    assert stopped.decided >= unstopped.decided
    assert (stopped.action == "fold") <= (unstopped.action == "fold")


@FEW
@given(name=NAMES, data=st.data())
def test_without_a_failure_no_time_is_free_or_unreported(name: str, data: st.DataObject) -> None:
    world = replace(data.draw(worlds(name)), pause=NO_PERIOD, extension=NO_PERIOD)
    # The player also opens further sockets, and times them between a deadline and its tick.
    others = data.draw(st.sets(TIMES | st.sampled_from([20_100, 30_100]), max_size=3))
    sockets = [*world.sockets, *(Socket(at + 1, at + 5000, is_closed=True) for at in others)]
    world = replace(world, sockets=sockets, tick_delay=data.draw(st.sampled_from([0, 300])))

    ending = world.play()

    assert ending.impairment is None
    # Everybody gets the wait for events in transit. Any other time has to be accounted for.
    wait = max(world.policy.buffer, world.policy.report_wait) // 1000
    # The worker's slow link also delays the commit and the decision on its way to the engine.
    latency = 3 * world.tick_delay
    beyond = min(world.action, ending.decided - 2 * TRANSIT) - TURN_TIME - latency
    charges = ending.charges
    if beyond - charges.time_bank > wait:
        assert charges.time_bank + charges.reported_extra_time >= beyond - ROUNDING
        if world.policy.budget:
            assert charges.time_bank + charges.budget >= beyond - ROUNDING


@pytest.mark.slow
@FEW
@given(
    kind=st.sampled_from(CUT_OFFS),
    start=st.sampled_from([-1980, 20, 5020]),
    pause=st.sampled_from([1030, 8030, 16_030]),
)
def test_stop_that_overlaps_a_pause(kind: Kind, start: int, pause: int) -> None:
    policy, sockets = POLICIES.by_name["ggpoker"], [Socket(BEGINNING, NEVER)]
    world = World(policy, DISCARD, sockets, 120_000, pause=Period(pause, 30_000))
    check_failure(world, lambda: Failure(kind, start, start + TTL + 100))


@pytest.mark.parametrize("action", [34_050, 49_050])
def test_extension_on_a_stalled_link_is_not_charged(action: int) -> None:
    turn, sockets = Turn(to_call=100, contributed=50, bank=10_000), [Socket(BEGINNING, NEVER)]
    world = World(POLICIES.default, turn, sockets, action, extension=Period(15_030, 30_000))
    ending = world.play(Failure(Kind.ENGINE_STALL, 10_000, 50_000))
    assert ending.decided == NEVER
    assert ending.charges == world.play().charges


@pytest.mark.parametrize("action", [20_100, 22_900])
def test_action_in_the_buffer_is_not_extra_time_however_late_it_arrives(action: int) -> None:
    sockets = [Socket(BEGINNING, 16_000, is_closed=True), Socket(19_000, NEVER, is_closed=True)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["pokermagnet"], turn, sockets, action)
    assert world.play(Failure(Kind.ENGINE_STALL, 5000, 60_000)).charges == world.play().charges


def test_clean_stop_of_the_only_gateway_makes_the_turn_free_for_a_player_who_had_left() -> None:
    """No other gateway runs, so the player cannot return, and the turn is held."""
    sockets = [Socket(BEGINNING, -20_000, is_closed=True), Socket(5000, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["ggpoker"], turn, sockets, 16_050)
    stop = Failure(Kind.GATEWAY_STOP, -10_000, 290_000)
    assert world.play().charges.budget == 0
    assert world.play(stop).charges.budget == 0
    assert world.play(stop._replace(kind=Kind.GATEWAY_CRASH)).charges.budget == 0
    check_failure(world, lambda: stop)


@pytest.mark.parametrize("kind", [*GATEWAY_STALLS, Kind.GATEWAY_CRASH])
def test_action_before_the_tick_that_expires_the_gateway_is_charged(kind: Kind) -> None:
    sockets = [Socket(BEGINNING, -20_000), Socket(19_500, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["betonline"], turn, sockets, 21_620)
    recent, older = Failure(kind, 19_020, 21_620), Failure(kind, 18_020, 21_620)
    assert world.play().charges.reported_extra_time == 0
    assert world.play(recent).charges.reported_extra_time == 1620
    assert world.play(older).charges.reported_extra_time == 0
    check_failure(world, lambda: recent)


def test_late_extension_makes_a_grace_period_that_has_begun_free() -> None:
    sockets = [Socket(BEGINNING, 10_000, is_closed=True), Socket(21_000, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    policy = POLICIES.by_name["ggpoker"]
    world = World(policy, turn, sockets, 24_050, extension=Period(19_030, 2000))
    stall = Failure(Kind.ENGINE_STALL, 16_020, 30_920)
    assert world.play().charges.budget == 0
    assert world.play(stall).charges.budget == 0
    check_failure(world, lambda: stall)


def test_late_extension_refunds_the_time_bank_of_a_player_in_a_grace_period() -> None:
    sockets = [Socket(BEGINNING, 21_000), Socket(30_500, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=10_000)
    policy = POLICIES.by_name["ggpoker"]
    world = World(policy, turn, sockets, 33_550, extension=Period(9030, 30_000))
    stall = Failure(Kind.ENGINE_STALL, 9020, 49_020)
    assert world.play().charges.time_bank == 0
    assert world.play(stall).charges.time_bank == 0
    check_failure(world, lambda: stall)


def test_late_pause_makes_a_grace_period_that_has_begun_free() -> None:
    sockets = [Socket(BEGINNING, 12_500), Socket(26_600, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["ggpoker"], turn, sockets, 30_950, pause=Period(15_030, 8000))
    stall = Failure(Kind.ENGINE_STALL, 8020, 22_920)
    assert world.play().charges.budget == 0
    assert world.play(stall).charges.budget == 0
    check_failure(world, lambda: stall)


def test_late_resume_keeps_the_grace_period() -> None:
    """The pause lasts until the resume arrives, and the player is back before the later end."""
    sockets = [Socket(BEGINNING, 10_000, is_closed=True), Socket(33_100, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["relax"], turn, sockets, 39_150, pause=Period(1030, 8000))
    stall = Failure(Kind.ENGINE_STALL, 4020, 16_020)
    assert world.play().decided == NEVER
    assert world.play(stall).decided == NEVER
    check_failure(world, lambda: stall)


def test_slightly_late_resume_replaces_a_grace_period_with_turn_time() -> None:
    sockets = [Socket(BEGINNING, 20_300), Socket(22_800, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=0)
    world = World(POLICIES.by_name["relax"], turn, sockets, 40_050, pause=Period(5030, 2000))
    stall = Failure(Kind.ENGINE_STALL, 7020, 8920)
    assert world.play().decided == NEVER
    assert world.play(stall).decided == pytest.approx(26_900, abs=50)
    check_failure(world, lambda: stall)


def test_slightly_late_extension_does_not_undo_a_time_bank_that_has_begun() -> None:
    """The player is away at the real end, which earns a grace period, but is back in the bank."""
    sockets = [Socket(BEGINNING, 27_400, is_closed=True), Socket(30_200, NEVER)]
    turn = Turn(to_call=100, contributed=50, bank=10_000)
    policy = POLICIES.by_name["ggpoker"]
    world = World(policy, turn, sockets, 60_250, extension=Period(19_030, 8000))
    stall = Failure(Kind.ENGINE_STALL, 19_020, 20_920)
    assert world.play().decided == NEVER
    assert world.play(stall).decided == pytest.approx(41_000, abs=50)
    check_failure(world, lambda: stall)
