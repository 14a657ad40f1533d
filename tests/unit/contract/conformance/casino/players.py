"""Players, who lose their connections and come back, some at several tables."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from tests.unit.contract.conformance.casino.gateways import Socket
from tests.unit.contract.conformance.casino.world import World

if TYPE_CHECKING:
    from tests.unit.contract.conformance.casino.house import House


class Player:
    """One, with his devices."""

    def __init__(self, world: World, house: House, name: str) -> None:
        self.world, self.house, self.name = world, house, name
        self.places: set[str] = set()
        self.sockets: list[Socket] = []
        self.has_tabs = not house.is_single and world.happens(0.2)
        self.is_split = not house.is_single and world.happens(0.3)
        """Whether he has a socket for each table."""
        self.is_steady = world.happens(0.3)
        self.is_there = False

    def come(self) -> None:
        """Connect, for what he plays; clients try again while no gateway is up."""
        if self.is_there:
            return
        up = [one for one in self.house.gateways if one.is_up]
        if not up:
            self.world.after(1, self.come)
            return
        self.is_there = True
        shown = sorted({one.partition("/")[0] for one in self.places}) if self.is_split else [None]
        for shows in shown * (1 + self.has_tabs):
            self.open(shows)
        if not self.is_steady:
            self.world.after(self.world.between(3, 200), self.lose)
        self.world.after(2, self.look)
        if self.has_tabs:
            self.world.after(self.world.between(5, 60), self.close_tab)

    def close_tab(self) -> None:
        """Close one of several."""
        if self.is_there and len(self.sockets) > 1 and self.sockets[0].is_alive:
            socket = self.sockets.pop(0)
            socket.gateway.close(socket, "closed")

    def open(self, shows: str | None) -> None:
        """Open a socket; where only one is allowed the others are closed."""
        up = [one for one in self.house.gateways if one.is_up]
        if not up or not self.is_there:
            return
        gateway = self.world.chance.choice(up)
        before = list(self.sockets)
        self.sockets.append(gateway.open(self.name, shows, sole=self.house.is_single))
        if self.house.is_single:
            for socket in before:
                socket.gateway.close(socket, "kicked")
                self.sockets.remove(socket)

    def look(self) -> None:
        """Notice that a socket is dead, and come back."""
        self.sockets = [one for one in self.sockets if one.is_alive]
        if not self.is_there:
            return
        if self.sockets:
            self.world.after(2, self.look)
        else:
            self.is_there = False
            self.world.after(self.world.between(0.1, 10), self.come)

    def lose(self) -> None:
        """Lose every connection, or close them."""
        if not self.is_there:
            return
        self.is_there = False
        is_closed = self.world.happens(0.4)
        for socket in self.sockets:
            if socket.is_alive and is_closed:
                socket.gateway.close(socket, "closed")
            elif socket.is_alive:
                socket.gateway.die(socket)
        if not self.house.is_single:
            self.sockets = []
        self.world.after(self.world.chance.choice([0.3, 3, 12, 30, 60]), self.come)

    def sit(self, place: str) -> None:
        """Take a seat; who has a socket for each table opens one more."""
        self.places.add(place)
        for gateway in self.house.gateways:
            self.world.after(gateway.behind, partial(gateway.seated, self.name, place))
        table = place.partition("/")[0]
        if self.is_split and not self.can_act(table):
            self.world.after(1, partial(self.open, table))

    def leave(self, place: str) -> None:
        """Leave it."""
        self.places.discard(place)
        for gateway in self.house.gateways:
            self.world.after(gateway.behind, partial(gateway.left, self.name, place))

    def can_act(self, table: str) -> bool:
        """Say whether he sees a table."""
        return any(one.is_alive and one.shows in {None, table} for one in self.sockets)
