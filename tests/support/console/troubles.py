"""Services of which something is wrong, or not known."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta

from actors.console.projections.problems import Kind
from statecharts.base.states import State
from tests.support.console.evenings import usual
from tests.support.console.pieces import (
    problem,
    seat,
    shard,
    stamp,
)
from tests.support.console.world import World


def troubled() -> World:
    """A worker has died, a journal is broken, decisions came late, a storm has just been."""
    world = usual()
    at = datetime.now(UTC)
    world.problems = [
        problem(
            "Nobody serves shard 2 (slots 64-95): its owner worker-c gave its last sign of life"
            " 57 s ago. 310 messages lie unread. Its tables: ring-101, ring-104.",
            2, Kind.UNSERVED,
        ),
        problem(
            "The journal of shard 5 cannot be read: its seats are as of 20:14:31.", 5, Kind.JOURNAL
        ),
        problem("Shard 6 is 9.5 s behind: decisions there may come late.", 6),
        problem("The audit cannot be read: the stream is missing.", code=Kind.AUDIT),
    ]  # fmt: skip
    world.late, world.worst_late_ms, world.recent_late = 2, 4210, 1
    world.waiting_letters = 13
    world.unplayed = {"count": 19, "oldest": "2026-03-01T16:10:02.000000Z"}
    world.lines["grace-over"] = {"taken": 22, "late": 2}
    world.shards[2] = shard(2, None, backlog=310, lag_seconds=None)
    world.shards[5] = shard(5, "worker-a", problem="its journal cannot be read", backlog=12)
    world.shards[6] = shard(6, "worker-b", backlog=900, lag_seconds=9.5)
    paused = seat(20)
    world.seats += [
        {**seat(21, lasts=-7)},
        {**paused, "paused": True, "until": None, "next": None, "state": State.BUFFER},
    ]
    world.states.update(Counter(one["state"] for one in world.seats))
    world.storms = [
        {
            "at": stamp(at - timedelta(minutes=3)),
            "policy": "adda52",
            "gateway": "eu-1",
            "shard": 3,
            "lost": 412,
            "open_turns": 460,
            "held_until": stamp(at + timedelta(seconds=40)),
        },
        {
            "at": stamp(at - timedelta(minutes=33)),
            "policy": "ggpoker",
            "gateway": None,
            "shard": 0,
            "lost": 90,
            "open_turns": 120,
            "held_until": None,
        },
    ]
    world.workers = 1
    world.may_redrive = False
    world.why_not = "The console was started without a token, so nothing may be changed from it."
    return world


def beginning() -> World:
    """Somebody has just begun to look: little is known yet."""
    reading = [
        "Still reading the journals of the shards 0, 1, 2, 3, 4, 5, 6, 7.",
        "Still reading what was decided in the last hour.",
    ]
    unread = [shard(n, None, backlog=None, lag_seconds=None) for n in range(8)]
    return World(reading=reading, shards=unread, workers=None, behind=None, waiting_letters=None)


def cut_off() -> World:
    """The worker that shows the console does not reach the broker: all is from before."""
    world = usual()
    told = "The broker cannot be reached since 2026-03-01T20:14:30Z: connection refused."
    world.problems = [
        problem(f"{told} What is shown is from before.", code=Kind.BROKER_AWAY)
    ]  # fmt: skip
    world.cut_off = True
    world.behind = None
    world.seats = [seat(1, lasts=-30), seat(2, lasts=-20)]
    for one in world.shards:
        one["lag_seconds"] = 31.5
    return world


def deserted() -> World:
    """The last worker has died: whoever shows the console is none."""
    world = usual()
    world.workers = 0
    world.problems = [problem("No worker is there: nothing is decided.", code=Kind.NO_WORKER)]
    return world


def stormy() -> World:
    """Most players are lost at once, and the policy holds their decisions."""
    world = usual()
    at = datetime.now(UTC)
    storm = {
        "at": stamp(at - timedelta(seconds=8)), "policy": "adda52", "gateway": None, "shard": 0,
    }  # fmt: skip
    numbers = {"lost": 7, "open_turns": 8, "held_until": stamp(at + timedelta(seconds=22))}
    world.storms = [{**storm, **numbers}]
    world.seats = [{**seat(n, lasts=22), "held": True} for n in range(6)]
    lost = seat(6, State.ACTING, 9)
    world.seats.append(lost)
    world.states.update(Counter(one["state"] for one in world.seats))
    return world
