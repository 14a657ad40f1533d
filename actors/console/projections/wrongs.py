"""What is wrong with the service as a whole, by what is known of it."""

from __future__ import annotations

from collections.abc import Iterator

from actors.broker.topology import DEAD_LETTERS
from actors.console.projections.journals import ShardFollower
from actors.console.projections.problems import Kind, Told, problem, some
from actors.console.projections.watch import Watch
from statecharts.base.time import to_rfc3339

MUCH_LAG = 5.0
"""Seconds; a shard whose owner lived last so long ago decides late."""
UNSERVED = 10.0
"""Seconds; a shard whose owner lived last so long ago is served by nobody, as `doctor` has it."""


def problems(watch: Watch) -> list[Told]:
    """What is wrong with the service, or keeps this from knowing all; with the shard, if one.

    What is only being read is among it.
    """
    now = watch.clock.now()
    of_audit = []
    if watch.audit.problem:
        text = f"The audit cannot be read: {watch.audit.problem}."
        of_audit = [problem(Kind.AUDIT, text)]
    return [
        *_of_service(watch),
        *_of_shards(watch, now),
        *of_audit,
        *(problem(Kind.READING, text) for text in watch.reading),
    ]


def _of_service(watch: Watch) -> Iterator[Told]:
    if watch.fault is not None:
        since, why = watch.fault
        text = (
            f"The broker cannot be reached since {to_rfc3339(since)}: {why}."
            " What is shown is from before."
        )
        yield problem(Kind.BROKER_AWAY, text)
    if watch.layout_fault:
        yield problem(Kind.NO_LAYOUT, f"Nothing is known of any seat: {watch.layout_fault}.")
    if watch.fault is not None:
        return
    if watch.workers == 0:
        yield problem(Kind.NO_WORKER, "No worker is there: nothing is decided.")
    if watch.takes_nothing is not None:
        text = (
            f"The broker takes no messages since {to_rfc3339(watch.takes_nothing)}, being short"
            " of memory or disk: nothing is decided, nobody's events come through."
        )
        yield problem(Kind.BROKER_TAKES_NOTHING, text)
    if not watch.has_letters:
        text = (
            f"The queue {DEAD_LETTERS} is missing: a message that cannot be taken has nowhere"
            " to go."
        )
        yield problem(Kind.NO_LETTERS, text)


def _of_shards(watch: Watch, now: int) -> Iterator[Told]:
    """Tell of journals, and of shards that lag; one cause that covers all is told once."""
    for one in watch.shards:
        if one.fault is not None:
            kind = Kind.JOURNAL_MISSING if one.is_missing else Kind.JOURNAL
            yield problem(kind, one.fault, one.shard)
    if not watch.workers or watch.fault is not None or watch.takes_nothing is not None:
        return
    lags = [(one, lag) for one in watch.shards if (lag := one.lag(now) or 0.0) > MUCH_LAG]
    least = min((lag for _, lag in lags), default=0.0)
    if len(watch.shards) == len(lags) > 1 and least > UNSERVED:
        backlog = sum(one.backlog or 0 for one, _ in lags)
        text = (
            f"Nobody decides: no shard has shown a sign of life for {least:.0f} s, though"
            f" {_counted(watch.workers, 'worker')} {'is' if watch.workers == 1 else 'are'} there."
            f"{_unread(backlog)}"
        )
        yield problem(Kind.UNSERVED, text)
        return
    for one, lag in lags:
        yield _lag_of(one, lag)


def _lag_of(one: ShardFollower, lag: float) -> Told:
    """Say that a shard lags, or that nobody serves it; and of which tables it is."""
    owner = one.rows.owner if one.rows else None
    who = f"its owner {owner.worker}" if owner else "its last owner"
    tables = sorted({key[0] for key in one.rows.seats}) if one.rows else []
    named = f" Its tables: {some(tables)}." if tables else ""
    life = f"{who} gave its last sign of life {lag:.0f} s ago."
    if lag <= UNSERVED:
        text = f"Decisions may come late in {one.place}: {life}{named}"
        return problem(Kind.LAGS, text, one.shard)
    text = f"Nobody serves {one.place}: {life}{_unread(one.backlog)}{named}"
    return problem(Kind.UNSERVED, text, one.shard)


def _unread(backlog: int | None) -> str:
    if not backlog:
        return ""
    return f" {_counted(backlog, 'message')} {'lies' if backlog == 1 else 'lie'} unread."


def _counted(number: int, what: str) -> str:
    return f"{number} {what}" if number == 1 else f"{number} {what}s"
