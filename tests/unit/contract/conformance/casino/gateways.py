"""Gateways, which hold the players' sockets, and tell which are up and which are lost."""

from __future__ import annotations

from dataclasses import dataclass, field

from statecharts.base.time import MILLISECOND, from_seconds
from tests.unit.contract.conformance.casino.world import Line, World


@dataclass(eq=False)
class Socket:
    """One of a player's, as its gateway knows it.  Instants are microseconds since 1970."""

    session: str
    player: str
    gateway: Gateway
    shows: str | None
    """The one table that it shows; None: all of its player's."""
    heard: int
    """The last sign of life."""
    told: int = 0
    """The latest stamp of a word that it is up."""
    places: list[str] = field(default_factory=list)
    """The seats at which it was told."""
    is_alive: bool = True

    @property
    def names(self) -> dict[str, str]:
        """Whose it is, and which."""
        return {"player_id": self.player, "session_id": self.session}


class Gateway:
    """One process, under one source for ever."""

    def __init__(self, world: World, line: Line, *, restarts: bool) -> None:
        self.world, self.line = world, line
        self.sockets: list[Socket] = []
        self.seats: dict[str, set[str]] = {}
        """By player where he sits, which the engines tell."""
        self.is_up = True
        self.ping = world.between(1, 5)
        self.behind = world.chance.choice([0.01, 0.1, 0.7])
        """Seconds after which it hears who has taken a seat, or left it."""
        self.is_renamed = world.happens(0.2)
        if restarts:
            world.after(world.between(30, 300), self.stop)

    # -- Sockets

    def open(self, player: str, shows: str | None, *, sole: bool = False) -> Socket:
        """Take a new socket."""
        socket = Socket(self.name_session(player), player, self, shows, self.world.now)
        self.sockets.append(socket)
        for place in self.shown(socket):
            self.tell_up(socket, place, sole=sole)
        return socket

    def name_session(self, player: str) -> str:  # noqa: ARG002 - others go by it
        """Return a new session_id."""
        return f"s{next(self.world.ids)}"

    def shown(self, socket: Socket) -> list[str]:
        """Return the seats of its player that a socket shows."""
        seats = sorted(self.seats.get(socket.player, ()))
        return [one for one in seats if socket.shows in {None, one.partition("/")[0]}]

    def tell_up(self, socket: Socket, place: str, *, sole: bool = False) -> None:
        """Say that a socket is up, for one seat."""
        socket.told = self.world.now
        if place not in socket.places:
            socket.places.append(place)
        data = {**socket.names, "sole": True} if sole else socket.names
        self.line.say("player.connected", place, data)

    def close(self, socket: Socket, reason: str) -> None:
        """Take the end of a socket, when it is noticed."""
        if socket not in self.sockets:
            return
        self.sockets.remove(socket)
        if socket.is_alive:
            socket.heard, socket.is_alive = self.world.now, False
        self.tell_lost(socket, reason)

    def tell_lost(self, socket: Socket, reason: str) -> None:
        """Say that a socket is lost, for each seat."""
        for place in self.shown(socket):
            self.tell_lost_at(socket, place, reason)

    def tell_lost_at(self, socket: Socket, place: str, reason: str) -> None:
        """Say it for one seat, with the last sign of life."""
        at = max(socket.heard, socket.told + MILLISECOND)
        self.line.say("player.disconnected", place, {**socket.names, "reason": reason}, at)

    def die(self, socket: Socket) -> None:
        """Have a socket go silent, which its pings show later."""
        now, ago = self.world.now, from_seconds(self.world.between(0, self.ping))
        socket.heard, socket.is_alive = max(socket.heard, now - ago), False
        unanswered = self.world.between(self.ping, 2 * self.ping)
        self.world.after(unanswered, lambda: self.close(socket, "ping-timeout"))

    # -- Seats

    def seated(self, player: str, place: str) -> None:
        """Hear that a player has taken a seat."""
        self.seats.setdefault(player, set()).add(place)
        for socket in self.sockets:
            if socket.player == player and place in self.shown(socket):
                self.tell_up(socket, place)

    def left(self, player: str, place: str) -> None:
        """Hear that he has left it."""
        self.seats.get(player, set()).discard(place)

    # -- Restarts

    def stop(self) -> None:
        """End: in good order, or without a word."""
        if self.world.happens(0.3):
            for socket in list(self.sockets):
                self.close(socket, "closed")
        for socket in self.sockets:
            socket.is_alive = False
        self.sockets.clear()
        self.is_up = False
        self.world.after(self.world.between(0.5, 20), self.begin)

    def begin(self) -> None:
        """Begin anew."""
        self.tell_reset()
        self.is_up = True
        self.world.after(self.world.between(30, 300), self.stop)

    def tell_reset(self) -> None:
        """Say that all sockets of before are dead; some have a new name after each start."""
        before = self.line.source
        if self.is_renamed:
            self.line.source = f"{before.partition('@')[0]}@{next(self.world.ids)}"
        self.line.say("gateway.reset", None, {"gateway": before})
