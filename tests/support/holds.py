"""A turn during which the only gateway fails."""

from dataclasses import replace

from actors.shard.gateways import Gateway
from actors.shard.shard import Shard
from tests.support.timelines import SESSION, TURN, ShardDriver, TimedEvent, play

GATEWAY = "/gateways/a"
BACK_AT = 60
CONNECTED = TimedEvent("player.connected", -10, SESSION, source=GATEWAY)
STARTED = TimedEvent("turn.started", 0, TURN)
CRASH = TimedEvent("gateway.heartbeat", 2.5, {"ttl_seconds": 2.5}, source=GATEWAY)
"""The gateway's last heartbeat. It expires at 5 s, and the hold begins at 10 s."""
SPARE = TimedEvent("gateway.heartbeat", -60, {"ttl_seconds": 600}, source="/gateways/spare")
"""A heartbeat of another gateway that keeps serving, so that no failure leads to a hold."""
LATE_HOLD = (
    TimedEvent("player.disconnected", 5, SESSION, source=GATEWAY),
    replace(CRASH, seconds=47, arrives=47),
    TimedEvent("gateway.heartbeat", BACK_AT, {"ttl_seconds": 600}, source="/gateways/b"),
)
"""The player drops, and their grace period ends a second after the gateway's last heartbeat."""


def add_spare_gateway(shard: Shard) -> None:
    """Give a new shard a gateway that never expires, so that no failure leads to a hold."""
    spare = Gateway("/spare", "e", timestamp=0, seen_at=0, ttl=1, expires_at=3 << 61)
    shard.restore(replace(shard.snapshot(), gateways=(spare,)))


def gateway_back(seconds: float = BACK_AT) -> TimedEvent:
    """Return a heartbeat of another gateway, which stays valid for 10 minutes."""
    return TimedEvent("gateway.heartbeat", seconds, {"ttl_seconds": 600}, source="/gateways/b")


def held_turn(back_at: float | None = BACK_AT) -> ShardDriver:
    """Play a turn whose player never returns. Another gateway starts at `back_at`, if given."""
    events = [CONNECTED, STARTED, CRASH]
    if back_at is not None:
        events.append(gateway_back(back_at))
    return play(*events)
