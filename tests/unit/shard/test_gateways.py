"""Gateway heartbeats: cost, ordering and limits. See also `heartbeats.yaml`."""

from typing import Any

import pytest

from actors.policy import load_bundled
from actors.policy.scenarios import START, encode_event
from actors.shard.result import Disposition, GatewayExpiry, Result
from actors.shard.shard import Shard
from statecharts.base.states import Impairment
from statecharts.base.time import SECOND, from_seconds
from statecharts.machine import Outcome
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade
from statecharts.model.step import Outage


def apply(shard: Shard, seconds: int, name: str, **data: Any) -> Result:
    at = START + seconds * SECOND
    event = decode(encode_event(f"{name}-{seconds}", at, name, data))
    shard.fire(at)
    return shard.apply(event, at)


def heartbeat(shard: Shard, seconds: int, **data: Any) -> Disposition:
    return apply(shard, seconds, "gateway.heartbeat", ttl_seconds=2.5, **data).disposition


def start_spare_gateway(shard: Shard) -> None:
    """Start a gateway that keeps serving, so that another's failure leads to no hold."""
    apply(shard, 0, "gateway.heartbeat", ttl_seconds=600, source="/spare")


def decided_as_connected(shard: Shard) -> list[bool]:
    outputs = shard.fire(START + 99 * SECOND).outputs
    return [output.connected for output in outputs if isinstance(output, DecisionMade)]


@pytest.fixture
def shard() -> Shard:
    shard = Shard(load_bundled())
    apply(shard, 0, "player.connected")
    apply(shard, 0, "turn.started")
    return shard


def test_heartbeat_does_not_visit_seats(shard: Shard, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("actors.shard.store.SeatStore.affected_actors")
    assert {heartbeat(shard, seconds) for seconds in range(9)} == {Disposition.APPLIED}
    assert not apply(shard, 9, "gateway.heartbeat", ttl_seconds=2.5).changed


@pytest.mark.parametrize(("seconds", "connected"), [(20, False), (21, True)])
def test_tick_fires_expiry_and_deadline_in_order(
    shard: Shard, seconds: int, connected: bool
) -> None:
    start_spare_gateway(shard)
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


@pytest.mark.parametrize(("last_heartbeat", "decided"), [(19, 62), (29, 32)])
def test_outage_does_not_hide_a_crash_from_an_ended_turn(last_heartbeat: int, decided: int) -> None:
    shard = Shard(load_bundled())
    start_spare_gateway(shard)
    apply(shard, 0, "player.connected")
    apply(shard, 0, "turn.started", to_call=100, contributed=50, pots=[450])
    heartbeat(shard, 19)
    shard.fire(START + 21 * SECOND)
    shard.apply_outage(Outage(START + 21 * SECOND, START + 30 * SECOND), START + 27 * SECOND)
    heartbeat(shard, last_heartbeat)
    [decision] = (
        out for out in shard.fire(START + 99 * SECOND).outputs if isinstance(out, DecisionMade)
    )
    assert decision.at == START + decided * SECOND


def test_only_dead_gateways_are_forgotten(shard: Shard, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.shard.gateways.MAX_GATEWAYS", 2)
    heartbeat(shard, 0, source="/a")
    heartbeat(shard, 1, source="/b")
    assert heartbeat(shard, 2, source="/c") is Disposition.REFUSED
    assert heartbeat(shard, 3, source="/c") is Disposition.APPLIED
    assert [gateway.source for gateway in shard.gateways.snapshot()] == ["/b", "/c"]


@pytest.mark.parametrize("restarts", [False, True])
def test_gateway_is_forgotten_and_only_a_crash_is_reported(shard: Shard, restarts: bool) -> None:
    heartbeat(shard, 0)
    apply(shard, 1, "gateway.reset", gateway="/scenario")
    if restarts:  # It crashes before its next heartbeat.
        apply(shard, 2, "player.connected", session_id="s2")
    steps = shard.fire(START + 300 * SECOND).steps
    assert sum(isinstance(step, GatewayExpiry) for step in steps) == restarts
    assert (shard.gateways.silent if restarts else shard.gateways.stopped) == {"/scenario"}
    assert not shard.gateways.silent & shard.gateways.stopped

    steps = shard.fire(START + 305 * SECOND).steps
    assert not any(isinstance(step, GatewayExpiry) for step in steps)
    assert (shard.snapshot().gateways, shard.snapshot().resets) == ((), ())


@pytest.mark.parametrize("reconnects", [False, True])
def test_turn_keeps_its_first_impairment(shard: Shard, reconnects: bool) -> None:
    lost = Outage(START + SECOND, START + 2 * SECOND, Impairment.HANDOVER)
    steps = shard.apply_outage(lost, lost.end).steps
    if reconnects:
        steps += apply(shard, 3, "player.connected", session_id="s2").steps
    steps += apply(shard, 4, "gateway.reset", gateway="/scenario").steps
    steps += shard.fire(START + 99 * SECOND).steps
    causes = [step.impairment for step in steps if isinstance(step, Outcome) and step.impairment]
    assert causes == [Impairment.HANDOVER if reconnects else Impairment.GATEWAY_RESET]


@pytest.mark.parametrize("is_overtaken", [False, True])
@pytest.mark.parametrize(
    ("outage", "lost_at"), [((1, 4), 5), ((6, 30), 12), ((6, 11), 11), ((13, 30), 5)]
)
def test_reset_is_not_backdated_across_an_outage(
    shard: Shard, outage: tuple[int, int], lost_at: int, is_overtaken: bool
) -> None:
    apply(shard, 5, "gateway.heartbeat", ttl_seconds=10)
    start, end = (START + seconds * SECOND for seconds in outage)
    shard.apply_outage(Outage(start, end), START + 30 * SECOND)
    if is_overtaken:
        heartbeat(shard, 13)
    reset = encode_event("r", START + 12 * SECOND, "gateway.reset", {"gateway": "/scenario"})
    shard.apply(decode(reset), START + 30 * SECOND)
    assert [item.end.date for item in shard.snapshot().resets] == [START + lost_at * SECOND]


@pytest.mark.parametrize(
    ("policy", "rule"), [("adda52", "grace-expired"), ("partypoker-classic", "all-in-protected")]
)
def test_later_date_of_a_reset_costs_the_player_nothing(policy: str, rule: str) -> None:
    """The gateway may have crashed at 19 s, before the end of the turn."""
    shard = Shard(load_bundled())
    start_spare_gateway(shard)
    apply(shard, 0, "player.connected")
    apply(shard, 0, "turn.started", to_call=100, contributed=50, pots=[450], policy=policy)
    heartbeat(shard, 19)
    shard.fire(START + 21 * SECOND)
    shard.apply_outage(Outage(START + 21 * SECOND, START + 30 * SECOND), START + 27 * SECOND)
    apply(shard, 28, "gateway.reset", gateway="/scenario")
    outputs = shard.fire(START + 200 * SECOND).outputs
    assert [output.rule for output in outputs if isinstance(output, DecisionMade)] == [rule]


def late_heartbeat(shard: Shard, sent: float, arrives: float) -> Result:
    """Apply a heartbeat with no tick before it."""
    at = START + from_seconds(sent)
    event = decode(encode_event(f"h-{sent}", at, "gateway.heartbeat", {"ttl_seconds": 2.5}))
    return shard.apply(event, START + from_seconds(arrives))


def test_socket_that_dies_in_a_stall_gets_grace_although_no_tick_saw_the_stall(
    shard: Shard,
) -> None:
    """The buffer would end at 23 s, before the gateway has missed a pong."""
    late_heartbeat(shard, 19.6, 19.6)
    shard.fire(START + 22 * SECOND)
    result = late_heartbeat(shard, 22.9, 22.9)
    impairments = [step.impairment for step in result.steps if isinstance(step, Outcome)]
    assert Impairment.GATEWAY_SILENT in impairments
    assert shard.gateways.silent == set()
    assert shard.deadlines.next() == (START + 38 * SECOND, ("t1", 1))


@pytest.mark.parametrize(("sent", "arrives"), [(1, 10), (10, 2)], ids=["backlog", "clock step"])
def test_heartbeat_that_only_seems_late_causes_no_expiry(
    shard: Shard, sent: int, arrives: int
) -> None:
    heartbeat(shard, 0)
    assert late_heartbeat(shard, sent, arrives).steps == []


def test_heartbeat_that_waited_for_an_outage_causes_no_expiry(shard: Shard) -> None:
    heartbeat(shard, 0)
    shard.apply_outage(Outage(START + SECOND, START + 7 * SECOND), START + 4 * SECOND)
    assert late_heartbeat(shard, 4, 4).steps == []


def test_crash_just_after_a_restatement_is_noticed(shard: Shard) -> None:
    start_spare_gateway(shard)
    heartbeat(shard, 0)
    apply(shard, 1, "gateway.reset", gateway="/scenario")
    apply(shard, 2, "player.connected", session_id="restated")
    assert decided_as_connected(shard) == [False]


def test_stall_does_not_use_up_the_grace_period_of_a_later_turn() -> None:
    """The policy counts the time from the disconnect, which the stall has backdated by 4 s."""

    def find_deadline(last_pong: float) -> int:
        shard = Shard(load_bundled())
        heartbeat(shard, 0)
        apply(shard, 0, "player.connected")
        apply(shard, 4, "gateway.heartbeat", ttl_seconds=60)
        apply(shard, 5, "turn.started", policy="ggpoker", to_call=100, contributed=50, pots=[450])
        dated = START + from_seconds(last_pong)
        shard.apply(decode(encode_event("d", dated, "player.disconnected", {})), START + 6 * SECOND)
        shard.fire(START + 30 * SECOND)
        grace = shard.deadlines.next()
        assert grace
        return grace[0]

    assert find_deadline(last_pong=0) == find_deadline(last_pong=4)
