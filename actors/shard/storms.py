"""Whether many players lose their connection at once: counted per policy, from the seats alone.

What is counted can be counted anew from the seats at any time, so that a restart changes nothing.
Instants are microseconds since 1970, gateways digests of their `source`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import NamedTuple

from actors.shard.snapshots import SeatKey
from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_seconds
from statecharts.messages.events import Event
from statecharts.messages.outputs import ConnectionStorm, PolicyRef
from statecharts.messages.payloads import GatewayReset
from statecharts.model.context import ANY_GATEWAY, Storm
from statecharts.model.presence import is_connected, last_disconnected_session, latest_session
from statecharts.model.seat import Seat
from statecharts.policies.policy import Policy

MAX_STORMS = 64
DISCONNECT_TRIGGERS = (Trigger.PLAYER_DISCONNECTED, Trigger.GATEWAY_RESET)
"""Events after which there may be a storm."""


class Player(NamedTuple):
    """A player on turn: by which gateway he plays or has played, and when he was lost.

    Until the engine closes the turn: when it is decided would hang on interruptions.
    """

    policy: str
    gateway: int
    disconnected_at: int | None


@dataclass(slots=True)
class _Weather:
    """The players of one policy: on turn, and lost of late, by gateway and in all."""

    policy: Policy
    open_turns: Counter[int] = field(default_factory=Counter)
    lost: Counter[int] = field(default_factory=Counter)
    counted: dict[SeatKey, Player] = field(default_factory=dict)
    """Whose loss is counted."""
    losses: list[tuple[int, SeatKey]] = field(default_factory=list)
    """A heap; some of them may no longer be true."""

    def is_storm(self, whose: int) -> bool:
        """Say whether so many of a gateway's players, or of all, are a storm."""
        rule, lost = self.policy.storm, self.lost[whose]
        return lost >= rule.at_least_players and lost > rule.share * self.open_turns[whose]


class StormDetector:
    """The players of a shard, and the storms that have come over them."""

    def __init__(self) -> None:
        """Nobody plays yet."""
        self.recent: tuple[Storm, ...] = ()
        self._weather: dict[str, _Weather] = {}

    def update(self, key: SeatKey, before: Player | None, seat: Seat | None) -> Player | None:
        """Take a seat as it is now; returns who plays there, `before` is who it was last."""
        now = _player(seat)
        if now == before:
            return before
        if before is not None:
            self._count(key, before, -1)
        if now is not None:
            assert seat is not None  # noqa: S101 - a player has one
            assert seat.turn is not None  # noqa: S101 - an open turn
            self._weather.setdefault(now.policy, _Weather(seat.turn.policy))
            self._count(key, now, 1)
        return now

    def is_storm_possible(self, at: int) -> bool:
        """Say whether enough were lost, of any gateway, for a storm to begin at an instant."""
        for weather in self._weather.values():
            self._forget(weather, at - from_seconds(weather.policy.storm.within_seconds))
        return any(
            weather.lost[ANY_GATEWAY] >= weather.policy.storm.at_least_players
            for weather in self._weather.values()
        )

    def detect(self, event: Event, at: int) -> Iterator[ConnectionStorm]:
        """Yield the storms that begin with a loss that arrived at an instant; see `may_come`."""
        gateway = event.data.gateway if isinstance(event.data, GatewayReset) else event.source
        for digest, weather in self._weather.items():
            policy = weather.policy
            for whose in (ANY_GATEWAY, digest64(gateway)):
                if not weather.is_storm(whose):
                    continue
                if any(one.is_active(digest, whose, at) for one in self.recent):
                    continue
                storm = Storm.begin(policy, whose, at)
                self.recent = (*self.recent, storm)[-MAX_STORMS:]
                yield ConnectionStorm(
                    at=at,
                    table_id=None,
                    seat=None,
                    policy=PolicyRef(name=policy.name, digest=digest),
                    gateway=gateway if whose else None,
                    lost=weather.lost[whose],
                    open_turns=weather.open_turns[whose],
                    within_seconds=policy.storm.within_seconds,
                    held_until=storm.held_until if policy.storm.hold_seconds else None,
                    one_of_them="/".join(map(str, min(weather.counted))),
                )

    def _count(self, key: SeatKey, player: Player, by: int) -> None:
        weather = self._weather[player.policy]
        for whose in {ANY_GATEWAY, player.gateway}:
            weather.open_turns[whose] += by
        if by < 0:
            self._forgive(weather, key, player)
        elif player.disconnected_at is not None:
            heappush(weather.losses, (player.disconnected_at, key))
            weather.counted[key] = player
            weather.lost.update({ANY_GATEWAY, player.gateway})
        if not weather.open_turns[ANY_GATEWAY]:
            del self._weather[player.policy]

    def _forget(self, weather: _Weather, before: int) -> None:
        """No longer count the losses until then."""
        while weather.losses and weather.losses[0][0] <= before:
            lost_at, key = heappop(weather.losses)
            player = weather.counted.get(key)
            if player is not None and player.disconnected_at == lost_at:
                self._forgive(weather, key, player)

    @staticmethod
    def _forgive(weather: _Weather, key: SeatKey, player: Player) -> None:
        if key in weather.counted:
            del weather.counted[key]
            weather.lost.subtract({ANY_GATEWAY, player.gateway})


def _player(seat: Seat | None) -> Player | None:
    if seat is None or seat.turn is None:
        return None
    turn, his = seat.turn, digest64(seat.turn.player_id)
    is_lost = not is_connected(seat.sessions, his, turn.engine_connected)
    last = (last_disconnected_session if is_lost else latest_session)(seat.sessions, his)
    if last is None:
        return Player(turn.policy.digest, ANY_GATEWAY, None)
    return Player(turn.policy.digest, last.source, last.since if is_lost else None)
