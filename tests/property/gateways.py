"""Turn a player's sockets into the events that gateways publish. Times are in milliseconds."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from tests.property.model import ModelEvent

PING_INTERVAL = 1000
TIMEOUT = 2500
"""The silence after which a socket or a gateway is considered dead."""
NEVER = 10**9


class Socket(NamedTuple):
    opened: int
    died: int
    cause: str
    sole: bool


class Network(NamedTuple):
    heartbeats: bool
    resolution: int
    """The gateways round their timestamps down to a multiple of this."""
    ping_phase: int
    restart_time: int
    delays: list[tuple[int, ...]]
    """The delay of each copy of a report. Successive reports use these in rotation."""


@dataclass
class Gateway:
    """One run of a gateway process."""

    source: str
    started: int
    is_restart: bool = False
    crashed: int = NEVER
    sockets: list[Socket] = field(default_factory=list)


def assign_gateways(sockets: list[Socket], network: Network) -> list[Gateway]:
    """Connect each socket to a running gateway, which crashes if that is how the socket dies."""
    gateways: list[Gateway] = []
    for socket in sockets:
        gateway = next((up for up in gateways if up.started <= socket.opened < up.crashed), None)
        if gateway is None:
            gateway = Gateway(f"/gw{len(gateways)}", socket.opened - 2 * PING_INTERVAL)
            gateways.append(gateway)
        gateway.sockets.append(socket)
        if socket.cause not in ("crash", "restart"):
            continue
        gateway.crashed = socket.died
        if not network.heartbeats:
            # Only the reset reveals this crash, so it is covered only if the restart is immediate.
            gateways.append(Gateway(gateway.source, socket.died, is_restart=True))
            if socket.died - socket.opened < network.resolution:
                # A reset must be dated after the connects that it ends: close the socket instead.
                gateways.pop()
                gateway.crashed, gateway.sockets[-1] = NEVER, socket._replace(cause="closed")
        elif socket.cause == "restart":
            restart = socket.died + network.restart_time
            gateways.append(Gateway(gateway.source, restart, is_restart=True))
    return gateways


def gateway_reports(
    gateway: Gateway, network: Network, until: int
) -> Iterator[tuple[int, ModelEvent]]:
    """Yield a gateway's events with the times at which they are due to be sent."""

    def report(name: str, time: int, **data: Any) -> ModelEvent:
        return ModelEvent(
            name, time - time % network.resolution, data, seat=1, source=gateway.source
        )

    if gateway.is_restart:
        yield gateway.started, report("gateway.reset", gateway.started, gateway=gateway.source)
    if network.heartbeats:
        for time in range(gateway.started, min(gateway.crashed, until), PING_INTERVAL):
            yield time, report("gateway.heartbeat", time, ttl_seconds=TIMEOUT / 1000)
    for opened, died, cause, sole in gateway.sockets:
        ids = {"player_id": "p1", "session_id": f"s{opened}"}
        yield opened, report("player.connected", opened, sole=sole, **ids)
        if cause == "closed":
            yield died, report("player.disconnected", died, reason=cause, **ids)
        elif cause == "ping-timeout":
            # This can precede the connect, as when a session is announced on taking a seat.
            pong = died - (died - network.ping_phase) % PING_INTERVAL
            yield pong + TIMEOUT, report("player.disconnected", pong, reason=cause, **ids)
