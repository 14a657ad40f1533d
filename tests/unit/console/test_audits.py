"""From when on the audit is read: bursts and pauses say nothing of the rest of the hour."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate
from typing import TYPE_CHECKING

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import AUDIT
from actors.broker.transport import Message, Queue, Topology
from actors.console.projections import audits
from actors.console.projections.audits import AuditFollower
from actors.console.projections.breath import Breath
from actors.console.projections.hour import MINUTE, Hour
from statecharts.base.time import SECOND
from tests.support.workers import House

if TYPE_CHECKING:
    from collections.abc import Sequence


async def minutes_read(
    monkeypatch: pytest.MonkeyPatch, most: int, stretches: Sequence[tuple[int, int, int]]
) -> float:
    """Return how far back it is read; stretches are minutes ago, messages in one, bytes of each."""
    house = House()
    now = house.clock.now()
    broker = MemoryBroker(house.clock)
    connection = await MemoryTransport(broker).connect()
    await connection.declare(Topology(queues=(Queue(AUDIT, "stream"),)))
    instants = []
    for ago, count, size in sorted(stretches, reverse=True):
        for step in accumulate([MINUTE / count] * count, initial=0):
            if step < MINUTE:
                instants.append(now - ago * MINUTE + step)
                await connection.publish(Message("", AUDIT, b"x" * size))
    # The embedded broker's streams know no times.
    monkeypatch.setattr(audits, "to_datetime", lambda at: bisect_left(instants, at))
    monkeypatch.setattr(audits, "QUIET", 0.02)
    monkeypatch.setattr(audits, "MORE_SOON", 0.01)
    monkeypatch.setattr(audits, "MOST_BYTES", most)
    follower = AuditFollower(house.clock, Breath())
    since = await follower._beginning(connection)  # noqa: SLF001 - what is asked here
    await connection.close()
    return (now - since) / (60 * SECOND)


async def test_an_empty_audit_is_read_from_an_hour_ago(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await minutes_read(monkeypatch, 1_000, []) == 60


async def test_a_burst_in_the_last_minute_does_not_cut_a_small_audit_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    quiet = [(ago, 2, 100) for ago in range(2, 61)]
    assert await minutes_read(monkeypatch, 60_000, [*quiet, (1, 300, 100)]) == 60


async def test_a_pause_in_the_last_minute_does_not_hide_that_much_was_written(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    busy = [(ago, 20, 100) for ago in range(2, 61)]
    assert 8 < await minutes_read(monkeypatch, 20_000, busy) < 14


async def test_a_busy_one_is_read_as_far_as_is_worth_it(monkeypatch: pytest.MonkeyPatch) -> None:
    busy = [(ago, 20, 100) for ago in range(1, 61)]
    assert 19 < await minutes_read(monkeypatch, 40_000, busy) < 21
    assert await minutes_read(monkeypatch, 200_000, busy) == 60
    assert await minutes_read(monkeypatch, 100, busy) == 1, "the last minute in any case"


async def test_who_falls_behind_is_settled_no_more_until_he_has_read_all() -> None:
    house = House()
    follower, now = AuditFollower(house.clock, Breath()), house.clock.now()

    class Reader:
        unread_for = 0.0

    reader, hour = Reader(), Hour()
    hour.latest = now - 9 * SECOND

    def settled(*, is_quiet: bool, unread_for: float) -> bool:
        reader.unread_for = unread_for
        follower._settle(hour, reader, is_quiet=is_quiet)  # type: ignore[arg-type]  # noqa: SLF001
        return follower.is_settled

    assert not settled(is_quiet=False, unread_for=0), "what it reads is of long ago"
    assert follower.behind(now) is None
    assert settled(is_quiet=True, unread_for=0)
    assert settled(is_quiet=False, unread_for=4)
    assert not settled(is_quiet=False, unread_for=8)
    assert follower.behind(now) == 8
    assert settled(is_quiet=True, unread_for=0)
