"""Detect disconnect storms, in which many players lose their connection within a short time.

Players are counted per policy, both per gateway and in total. The counts are derived from the
seats, so they can be rebuilt after a restart. Times are microseconds since the Unix epoch.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush

from msgspec import Struct
from msgspec.structs import replace

from actors.shard.snapshots import SeatKey
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.messages.events import Event
from statecharts.messages.outputs import ConnectionStorm, PolicyRef
from statecharts.model.context import ANY_GATEWAY, Storm
from statecharts.model.presence import Presence, last_ended_session
from statecharts.model.seat import Seat
from statecharts.model.turn import Turn
from statecharts.policies.policy import Policy

MAX_STORMS = 64
DISCONNECT_TRIGGERS = (Trigger.PLAYER_DISCONNECTED, Trigger.GATEWAY_RESET, Trigger.GATEWAY_EXPIRED)
"""The events that can start a storm."""


class Player(Struct, frozen=True, gc=False):
    """A player whose turn it is: their policy's digest, latest gateway and disconnect time.

    The player counts until the turn closes. Stopping at the decision instead would make the counts
    depend on outages, which postpone decisions.
    """

    policy: str
    gateway: str
    disconnected_at: int | None


@dataclass(slots=True)
class _PolicyCounts:
    """Open turns and recent disconnects under one policy, by gateway. `ANY_GATEWAY` has totals."""

    policy: Policy
    open_turns: defaultdict[str, int] = field(default_factory=lambda: defaultdict(int))
    disconnected: Counter[str] = field(default_factory=Counter)
    counted: dict[SeatKey, Player] = field(default_factory=dict)
    """The players included in `disconnected`."""
    expiry_heap: list[tuple[int, SeatKey]] = field(default_factory=list)
    """Disconnect times, earliest first. Stale entries are skipped when popped."""

    def is_storm(self, gateway: str) -> bool:
        """Return whether a gateway's disconnects meet both of the policy's thresholds."""
        rule, disconnected = self.policy.storm, self.disconnected[gateway]
        return (
            disconnected >= rule.at_least_players
            and disconnected > rule.share * self.open_turns[gateway]
        )


class StormDetector:
    """Counts a shard's disconnected players and remembers recent storms."""

    def __init__(self) -> None:
        self.recent: tuple[Storm, ...] = ()
        self._counts: dict[str, _PolicyCounts] = {}

    def update(self, key: SeatKey, before: Player | None, seat: Seat | None) -> Player | None:
        """Update the counts after a seat has changed.

        Args:
            key: The seat's key.
            before: The result of the previous call for this seat.
            seat: The seat's new value, or None if it was evicted.

        Returns:
            The player now counted for the seat, or None if it has no turn.
        """
        turn = seat.turn if seat else None
        after = _player(seat, turn) if seat and turn else None
        if before is not None:
            if after is not None and after == before:
                return before
            self._count(key, before, -1)
        if turn and after:
            if after.policy not in self._counts:
                self._counts[after.policy] = _PolicyCounts(turn.policy)
            self._count(key, after, 1)
        return after

    def shift(self, offset: int) -> None:
        """Move the recent storms along with the shard's time."""
        self.recent = tuple(
            replace(storm, held_until=storm.held_until + offset, ends_at=storm.ends_at + offset)
            for storm in self.recent
        )

    def detect(self, event: Event, at: int) -> Iterator[ConnectionStorm]:
        """Record and yield the storms that an event starts. `at` is its arrival time."""
        for digest, counts in self._counts.items():
            policy = counts.policy
            self._expire(counts, at - from_seconds(policy.storm.within_seconds))
            for gateway in (ANY_GATEWAY, event.gateway):
                if not counts.is_storm(gateway):
                    continue
                if any(storm.is_active(digest, gateway, at) for storm in self.recent):
                    continue
                storm = Storm.begin(policy, gateway, at)
                self.recent = (*self.recent, storm)[-MAX_STORMS:]
                yield ConnectionStorm(
                    at=at,
                    table_id=None,
                    seat=None,
                    policy=PolicyRef(name=policy.name, digest=digest),
                    gateway=gateway or None,
                    lost=counts.disconnected[gateway],
                    open_turns=counts.open_turns[gateway],
                    within_seconds=policy.storm.within_seconds,
                    held_until=storm.held_until if policy.storm.hold_seconds else None,
                    one_of_them="/".join(map(str, min(counts.counted))),
                )

    def _count(self, key: SeatKey, player: Player, delta: int) -> None:
        counts = self._counts[player.policy]
        counts.open_turns[ANY_GATEWAY] += delta
        if player.gateway != ANY_GATEWAY:
            counts.open_turns[player.gateway] += delta
        if player.disconnected_at is not None and delta < 0:
            self._remove_disconnect(counts, key, player)
        elif player.disconnected_at is not None:
            heappush(counts.expiry_heap, (player.disconnected_at, key))
            counts.counted[key] = player
            for gateway in {ANY_GATEWAY, player.gateway}:
                counts.disconnected[gateway] += 1
        if not counts.open_turns[ANY_GATEWAY]:
            del self._counts[player.policy]

    def _expire(self, counts: _PolicyCounts, cutoff: int) -> None:
        """Stop counting the disconnects at or before `cutoff`."""
        while counts.expiry_heap and counts.expiry_heap[0][0] <= cutoff:
            disconnected_at, key = heappop(counts.expiry_heap)
            player = counts.counted.get(key)
            if player is not None and player.disconnected_at == disconnected_at:
                self._remove_disconnect(counts, key, player)

    @staticmethod
    def _remove_disconnect(counts: _PolicyCounts, key: SeatKey, player: Player) -> None:
        if key in counts.counted:
            del counts.counted[key]
            for gateway in {ANY_GATEWAY, player.gateway}:
                counts.disconnected[gateway] -= 1


def _player(seat: Seat, turn: Turn) -> Player:
    policy = turn.policy
    if seat.presence() is Presence.CONNECTED:
        live = [item for item in seat.sessions if item.player == seat.player and item.is_live]
        latest = max(live, key=lambda session: session.opened, default=None)
        return Player(policy.digest, latest.source if latest else ANY_GATEWAY, None)
    session = last_ended_session(seat.sessions, seat.player)
    if session is None or session.end is None:
        return Player(policy.digest, ANY_GATEWAY, None)
    return Player(policy.digest, session.source, session.end.counts_from(policy.report_wait))
