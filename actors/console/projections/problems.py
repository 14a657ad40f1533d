"""What can be wrong, and for each what to do next and which section of the runbook says more."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Any, NamedTuple

from actors.console.runbook import anchor

Told = dict[str, Any]

RUNBOOK = "deploy/README.md"
SOME = 4
"""So many tables are named where there are more."""


class Kind(StrEnum):
    """What is wrong; programs get this as `code`."""

    BROKER_AWAY = "broker-away"
    BROKER_TAKES_NOTHING = "broker-takes-nothing"
    NO_LAYOUT = "no-layout"
    NO_WORKER = "no-worker"
    UNSERVED = "shard-unserved"
    LAGS = "shard-lags"
    JOURNAL = "journal"
    JOURNAL_MISSING = "journal-missing"
    SEATS = "seats-unreadable"
    AUDIT = "audit-unreadable"
    NO_LETTERS = "dead-letters-missing"
    OVERDUE = "overdue"
    UNPLAYED = "unplayed"
    LATE = "late"
    READING = "reading"


class _Step(NamedTuple):
    """What to do, and the heading under which the runbook has more."""

    do: str
    section: str | None


_STEPS: dict[Kind, _Step] = {
    Kind.BROKER_AWAY: _Step(
        "See that the broker runs; `seatwarden doctor` tells whether address, password or"
        " permissions are at fault.",
        "NobodyWorks",
    ),
    Kind.BROKER_TAKES_NOTHING: _Step(
        "Give the broker memory or disk, whichever its log says it lacks; the workers then go on"
        " by themselves.",
        "BrokerTakesNothing",
    ),
    Kind.NO_LAYOUT: _Step("`seatwarden doctor` tells what is wrong on the broker.", "The broker"),
    Kind.NO_WORKER: _Step(
        "Start one: `seatwarden run`. If one runs, its log and `/ready` say why it does not work.",
        "NobodyWorks",
    ),
    Kind.UNSERVED: _Step(
        "`seatwarden doctor` tells whether its journal is at fault; else a worker hangs, or a"
        " program of others stands first in the line for the shard's queue.",
        "ShardsUnserved",
    ),
    Kind.LAGS: _Step(
        "Look at `/ready` of that worker. If it does not answer, end the process and start it"
        " again; another one takes its shards over.",
        "WorkerNotReady",
    ),
    Kind.JOURNAL: _Step("`seatwarden topology check` says what can be done.", "WorkerNotReady"),
    Kind.JOURNAL_MISSING: _Step(
        "`seatwarden topology check` says what can be done.", "WorkerNotReady"
    ),
    Kind.SEATS: _Step(
        "A newer version has written them: use its console, or upgrade this one.",
        "Upgrade and rollback",
    ),
    Kind.AUDIT: _Step(
        "Decisions are made without it, but not kept for complaints: `seatwarden topology check`,"
        " then `seatwarden topology apply`.",
        "The broker",
    ),
    Kind.NO_LETTERS: _Step("`seatwarden topology apply` makes it again.", "The broker"),
    Kind.OVERDUE: _Step(
        "See whether the other problems here explain it; else look at `/ready` of the workers and"
        " at `seatwarden doctor`.",
        "DecisionsLate",
    ),
    Kind.UNPLAYED: _Step(
        "See whether the engine of these tables is up and reads its queue of decisions.",
        "NobodyListens",
    ),
    Kind.LATE: _Step(
        "If this goes on, see whether workers or broker are slow: backlog and lag of the shards.",
        "DecisionsLate",
    ),
    Kind.READING: _Step("Wait a moment.", None),
}


def problem(kind: Kind, text: str, shard: int | None = None, **more: object) -> Told:
    """Return a problem as programs and pages get it; `more` stands beside it."""
    step = _STEPS[kind]
    return {
        "code": kind.value,
        "text": text,
        "shard": shard,
        "next": step.do,
        "runbook": None if step.section is None else f"{RUNBOOK}#{anchor(step.section)}",
        "section": step.section,
        **more,
    }


def some(names: Iterable[str]) -> str:
    """Write a few of many names.

    >>> some(["t1", "t2"]), some(f"t{n}" for n in range(9))
    ('t1, t2', 't0, t1, t2, t3 and 5 more')
    """
    told = list(names)
    rest = len(told) - SOME
    return ", ".join(told[:SOME]) + (f" and {rest} more" if rest > 0 else "")
