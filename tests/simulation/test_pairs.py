"""Every pair of failures, judged from the player's seat.

The only exemptions are the known limits in deploy/docs/failures.md. With SEATWARDEN_TEST_LONG=1,
each pair is played with every policy and player, and at other offsets.
"""

import random
from collections.abc import Iterable, Sequence
from functools import cache
from itertools import combinations_with_replacement, pairwise, product

import pytest

from tests.simulation.turn import DROPS, TURN_SECONDS, Fault, Kind, Played, Player, play, to_seconds
from tests.support.profiles import LONG

GRACE, PROTECTION, NEITHER = "adda52", "partypoker-classic", "gridpoker"
SEATS = [*product((GRACE, PROTECTION, NEITHER), (False, True))]
"""Each policy, with a player who stays connected and one who drops."""
PAIRS = [*combinations_with_replacement(Kind, 2)]
LENGTHS: dict[Kind, Sequence[float]] = dict.fromkeys(Kind, (4, 8, 12))
LENGTHS |= {Kind.SLOW_WORKER: (1, 2.7), Kind.WORKER_OUTAGE: (5, 12, 45), Kind.PAUSE: (8, 30)}
GATEWAY_FAILURES = Kind.GATEWAY_CRASH, Kind.GATEWAY_STOP, Kind.GATEWAY_STALL
SERVICE_FAILURES = Kind.LINK_STALL, Kind.SLOW_WORKER, Kind.WORKER_OUTAGE
BRIEF_FAILURE_SECONDS = 12
HEARTBEAT_TTL_SECONDS = 2.5
MAX_WAIT_SECONDS = 15
TOLERANCE_SECONDS = 0.25


def select(played: Played, *kinds: Kind) -> list[Fault]:
    return [fault for fault in played.faults if fault.kind in kinds]


def seconds_outside(faults: Iterable[Fault], start: float, end: float) -> float:
    """Return how much of a period none of the faults covers."""
    seconds = 0.0
    for fault in sorted(faults, key=lambda fault: fault.start):
        seconds += max(0, min(fault.start, end) - start)
        start = max(start, fault.end)
    return seconds + max(0, end - start)


def check_countdowns(played: Played) -> None:
    """Check that the player gets all the time that any countdown showed, not counting pauses."""
    pauses = select(played, Kind.PAUSE)
    assert all(played.end >= pause.end - 0.001 for pause in pauses)
    assert played.end >= (played.shown[-1][1] or 0) - 0.001
    for (at, deadline), (replaced_at, _) in pairwise([*played.shown, (played.end, None)]):
        # At a resume, the client shows its own estimate until the service has answered.
        if deadline is not None and replaced_at > at + TOLERANCE_SECONDS:
            assert seconds_outside(pauses, at, played.end) >= deadline - at - TOLERANCE_SECONDS


def check_time_to_act(played: Played) -> None:
    """Check that a connected player can act for the turn's whole time."""
    decision = played.outcome.decision
    decided = to_seconds(decision.deadline) if decision else played.end
    # Not covered: a gateway's second failure, and one that was not detected before the decision.
    covered = [
        fault
        for fault in select(played, *GATEWAY_FAILURES)[:1]
        if fault.start < decided - HEARTBEAT_TTL_SECONDS
    ]
    owed = TURN_SECONDS + sum(fault.seconds for fault in select(played, Kind.EXTENSION))
    usable = seconds_outside([*covered, *select(played, Kind.PAUSE)], 0, played.end)
    assert usable >= owed - TOLERANCE_SECONDS


def check_engine_stalls(played: Played) -> None:
    """Check that the turn stays open as long again, up to a limit. No stall is given back."""
    limit: float = MAX_WAIT_SECONDS
    for stall in select(played, Kind.ENGINE_STALL):
        # A pause that began before the stall has kept the player's time, so no wait is owed.
        pauses = [pause for pause in select(played, Kind.PAUSE) if pause.start >= stall.start]
        open_seconds = seconds_outside(pauses, stall.end, played.end)
        assert open_seconds >= min(stall.seconds, limit) - TOLERANCE_SECONDS
        limit -= stall.seconds


def check(policy: str, faults: Sequence[Fault], *, drops: bool) -> None:
    played = play(policy, faults, DROPS if drops else Player())
    print(f"{policy=} {drops=} {played.faults=} {played.shown=} {played.end=}")  # noqa: T201 - shown on failure
    check_countdowns(played)
    check_engine_stalls(played)
    if not drops:
        check_time_to_act(played)
    if sum(fault.seconds for fault in select(played, *SERVICE_FAILURES)) <= BRIEF_FAILURE_SECONDS:
        assert played.outcome.by == "decision"
        if drops:
            undisturbed = play_once(policy, (), DROPS)
            assert played.outcome.action == undisturbed.outcome.action
            assert played.end >= undisturbed.end - TOLERANCE_SECONDS


play_once = cache(play)


@pytest.mark.parametrize("variant", range(len(SEATS) if LONG else 1))
@pytest.mark.parametrize("pair", PAIRS, ids="+".join)
def test_pair(pair: tuple[Kind, Kind], variant: int) -> None:
    """The second fault begins during the first, just after it, or just before the turn ends."""
    rng = random.Random(f"{'+'.join(pair)} {variant}")
    policy, drops = SEATS[(PAIRS.index(pair) + variant) % len(SEATS)]
    kind, other = rng.sample(pair, 2)
    first = Fault(kind, rng.choice((2.3, 9.3, 15.3, 18.3)), rng.choice(LENGTHS[kind]))
    end = play_once(policy, (first,), DROPS if drops else Player()).end
    starts = first.start + 1.1, first.start + 3.6, first.end + 1.1, end - 4.2, end - 1.2
    second = Fault(other, rng.choice([at for at in starts if at < end]), rng.choice(LENGTHS[other]))
    check(policy, (first, second), drops=drops)


@pytest.mark.parametrize("kind", GATEWAY_FAILURES)
def test_pause_while_a_cut_off_players_clock_is_stopped(kind: Kind) -> None:
    check(NEITHER, (Fault(kind, 15.3, 12), Fault(Kind.PAUSE, 25, 30)), drops=False)


@pytest.mark.parametrize("kind", GATEWAY_FAILURES)
def test_slow_worker_at_the_end_of_a_cut_off_players_turn(kind: Kind) -> None:
    cut_off = Fault(kind, 2.3, 12)
    end = play_once(PROTECTION, (cut_off,), DROPS).end
    check(PROTECTION, (cut_off, Fault(Kind.SLOW_WORKER, end - 0.1, 2.7)), drops=True)


@pytest.mark.parametrize("pause_at", [13, 22], ids=["during", "after"])
def test_pause_does_not_use_up_the_wait_after_an_engine_stall(pause_at: float) -> None:
    faults = Fault(Kind.ENGINE_STALL, 9.3, 12), Fault(Kind.PAUSE, pause_at, 30)
    check(NEITHER, faults, drops=False)
