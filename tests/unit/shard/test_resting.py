"""Seats of which nothing is heard rest: smaller, and the same."""

from __future__ import annotations

from collections.abc import Iterator
from unittest import mock

import pytest

from actors import policy as policies
from actors.shard import store as holdings
from actors.shard.shard import Shard
from statecharts.base.time import SECOND
from statecharts.messages.events import decode
from tests.bench.memory import START, connected, started

SEATS = [("t", number) for number in range(1, 6)]


@pytest.fixture
def two_awake() -> Iterator[None]:
    with mock.patch.object(holdings, "AWAKE", 2):
        yield


def played() -> Shard:
    """Five seats of whom each has had his turn begun, one after the other."""
    shard = Shard(policies.bundled(), timelines=True)
    for table_id, number in SEATS:
        for event in (connected, started):
            shard.apply(decode(event(table_id, number)), START)
    return shard


def resting(shard: Shard) -> list[bool]:
    return [actor.rests for actor in shard._held.tables["t"].seats.values()]  # noqa: SLF001


@pytest.mark.usefixtures("two_awake")
def test_the_latest_stay_awake_and_the_others_rest() -> None:
    shard = played()
    assert resting(shard) == [False] * 5, "what has changed is to be written first"
    shard.take_changes()
    assert resting(shard) == [True, True, True, False, False]


@pytest.mark.usefixtures("two_awake")
def test_who_is_looked_at_goes_on_resting_and_is_what_he_was() -> None:
    shard, other = played(), played()
    shard.take_changes()
    assert shard.picture() == other.picture()
    assert shard.entries(SEATS) == other.entries(SEATS)
    assert resting(shard) == [True, True, True, False, False]


@pytest.mark.usefixtures("two_awake")
def test_a_deadline_wakes_and_the_story_goes_on() -> None:
    shard, other = played(), played()
    shard.take_changes()
    end = START + 21 * SECOND
    assert shard.fire(end) == other.fire(end)
    assert resting(shard) == [False] * 5
    assert shard.picture() == other.picture()


@pytest.mark.usefixtures("two_awake")
def test_a_start_wakes_nobody_else_at_its_table_but_is_refused_where_its_turn_stands() -> None:
    shard = played()
    shard.take_changes()
    shard.apply(decode(started("t", 9)), START)
    assert resting(shard)[:3] == [True, True, True]
    again = started("t", 1).replace(b'"t/1"', b'"t/9"')
    refusal = shard.apply(decode(again), START).refusal
    assert refusal is not None
    assert "stands in seat 1" in refusal.detail


@pytest.mark.usefixtures("two_awake")
def test_a_reset_finds_its_players_among_who_rests_and_wakes_no_others() -> None:
    shard, other = played(), played()
    shard.take_changes()
    stranger = decode(reset("/gateways/2"))
    assert shard.apply(stranger, START).outputs == other.apply(stranger, START).outputs
    assert resting(shard) == [True, True, True, False, False]
    theirs = decode(reset("/engines/ring-3"))
    for one in (shard, other):
        one.apply(theirs, START)
    assert shard.picture() == other.picture()
    assert resting(shard) == [False] * 5


def reset(gateway: str) -> bytes:
    return (
        b'{"specversion":"1.0","id":"r","source":"/gateways/1","type":"seatwarden.gateway.reset.v1",'
        b'"time":"2026-01-01T00:00:00Z","data":{"gateway":"' + gateway.encode() + b'"}}'
    )
