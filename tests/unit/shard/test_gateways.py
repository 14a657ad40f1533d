"""Gateway heartbeats: cost, ordering, limits and resharding. See also `heartbeats.yaml`."""

from __future__ import annotations

from typing import Any

import pytest

from actors.admin.resharding import repartition
from actors.broker.topology import Layout
from actors.policy import load_bundled
from actors.policy.scenarios import START, encode_event
from actors.shard.shard import EventResult, Shard, Verdict
from actors.worker.journal import Record
from statecharts.base.time import SECOND
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade
from statecharts.model.step import Outage


def apply(shard: Shard, seconds: int, name: str, **data: Any) -> EventResult:
    at = START + seconds * SECOND
    event = decode(encode_event(f"{name}-{seconds}", at, name, data))
    shard.fire(at)
    return shard.apply(event, at)


def heartbeat(shard: Shard, seconds: int, **data: Any) -> Verdict:
    return apply(shard, seconds, "gateway.heartbeat", ttl_seconds=2.5, **data).verdict


def decided_as_connected(shard: Shard) -> list[bool]:
    outputs = shard.fire(START + 99 * SECOND)
    return [output.connected for output in outputs if isinstance(output, DecisionMade)]


@pytest.fixture
def shard() -> Shard:
    shard = Shard(load_bundled(), timelines="all")
    apply(shard, 0, "player.connected")
    apply(shard, 0, "turn.started")
    return shard


def test_heartbeat_does_not_visit_seats(shard: Shard, monkeypatch: pytest.MonkeyPatch) -> None:
    shard.drain_changes()
    monkeypatch.delattr("actors.shard.store.SeatStore.affected_actors")
    assert {heartbeat(shard, seconds) for seconds in range(9)} == {Verdict.APPLIED}
    assert not shard.drain_changes().seats


@pytest.mark.parametrize(("seconds", "connected"), [(20, False), (21, True)])
def test_tick_fires_expiry_and_deadline_in_order(
    shard: Shard, seconds: int, connected: bool
) -> None:
    heartbeat(shard, seconds)
    assert decided_as_connected(shard) == [connected]


def test_ttl_continues_after_overlapping_outages(shard: Shard) -> None:
    heartbeat(shard, 0)
    for end in (5, 5, 7):
        shard.apply_outage(Outage(START + SECOND, START + end * SECOND), START + 2 * SECOND)
    assert shard.gateways.next_expiry() == (START + 8_500_000, "/scenario")


def test_backlog_does_not_delay_an_expiry(shard: Shard) -> None:
    event = decode(encode_event("h", START + 5 * SECOND, "gateway.heartbeat", {"ttl_seconds": 2}))
    shard.fire(START + 4 * SECOND)
    shard.apply(event, START + 60 * SECOND)
    assert shard.gateways.next_expiry() == (START + 7 * SECOND, "/scenario")


@pytest.mark.parametrize(("last_heartbeat", "decided"), [(19, 47), (29, 32)])
def test_outage_does_not_hide_a_crash_from_an_ended_turn(last_heartbeat: int, decided: int) -> None:
    shard = Shard(load_bundled())
    apply(shard, 0, "player.connected")
    apply(shard, 0, "turn.started", to_call=100, contributed=50, pots=[450])
    heartbeat(shard, 19)
    shard.fire(START + 21 * SECOND)
    shard.apply_outage(Outage(START + 21 * SECOND, START + 30 * SECOND), START + 27 * SECOND)
    heartbeat(shard, last_heartbeat)
    [decision] = (out for out in shard.fire(START + 99 * SECOND) if isinstance(out, DecisionMade))
    assert decision.at == START + decided * SECOND


def test_only_dead_gateways_are_forgotten(shard: Shard, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.shard.gateways.MAX_GATEWAYS", 2)
    heartbeat(shard, 0, source="/a")
    heartbeat(shard, 1, source="/b")
    assert heartbeat(shard, 2, source="/c") is Verdict.REFUSED
    assert heartbeat(shard, 3, source="/c") is Verdict.APPLIED
    assert [gateway.source for gateway in shard.gateways.snapshot()] == ["/b", "/c"]


@pytest.mark.parametrize("recovers", [False, True])
def test_resharding_merges_shards_that_disagree(shard: Shard, recovers: bool) -> None:
    other = Shard(shard.policies)
    heartbeat(shard, 16)
    heartbeat(other, 16)
    (shard if recovers else other).fire(START + 19 * SECOND)
    [merged] = repartition([Record(shard.snapshot()), Record(other.snapshot())], Layout(2, 1))
    shard.restore(merged.changes)
    if recovers:
        apply(shard, 19, "gateway.heartbeat", ttl_seconds=60)
    assert decided_as_connected(shard) == [recovers]
