"""Gateways by who has read the contract in haste."""

from __future__ import annotations

from tests.unit.contract.conformance.casino.gateways import Gateway, Socket


class LostAtOneTable(Gateway):
    def tell_lost(self, socket: Socket, reason: str) -> None:
        for place in self.shown(socket)[:1]:
            self.tell_lost_at(socket, place, reason)


class ToldAtOneTable(Gateway):
    def tell_up(self, socket: Socket, place: str, *, sole: bool = False) -> None:
        if not socket.places or place in socket.places:
            super().tell_up(socket, place, sole=sole)

    def tell_lost_at(self, socket: Socket, place: str, reason: str) -> None:
        if place in socket.places:
            super().tell_lost_at(socket, place, reason)


class AlwaysSole(Gateway):
    def open(self, player: str, shows: str | None, *, sole: bool = False) -> Socket:
        return super().open(player, shows, sole=sole or True)


class WithoutReset(Gateway):
    def tell_reset(self) -> None:
        pass


class LateReset(Gateway):
    def tell_reset(self) -> None:
        self.is_renamed = False
        self.world.after(8, super().tell_reset)


class ResetOfHost(Gateway):
    def tell_reset(self) -> None:
        self.line.say("gateway.reset", None, {"gateway": self.line.source.rpartition("/")[2]})


class OneSessionForEver(Gateway):
    """It is the login's."""

    def name_session(self, player: str) -> str:
        return f"login-{player}"


class NeverLost(Gateway):
    def tell_lost(self, socket: Socket, reason: str) -> None:
        pass


class MissedPingsUntold(Gateway):
    def tell_lost(self, socket: Socket, reason: str) -> None:
        if reason != "ping-timeout":
            super().tell_lost(socket, reason)


class LostWhenNoticed(Gateway):
    def tell_lost(self, socket: Socket, reason: str) -> None:
        socket.heard = self.world.now
        super().tell_lost(socket, reason)


class SeatsUntold(Gateway):
    """Who takes a seat while he is connected is not told there."""

    def seated(self, player: str, place: str) -> None:
        self.seats.setdefault(player, set()).add(place)


class ReturnsUntold(Gateway):
    """A login that is resumed by a new socket is none to him."""

    def tell_up(self, socket: Socket, place: str, *, sole: bool = False) -> None:
        known = self.__dict__.setdefault("known", set())
        if (socket.player, place) not in known:
            super().tell_up(socket, place, sole=sole)
        known.add((socket.player, place))


class OtherNames(Gateway):
    def tell_up(self, socket: Socket, place: str, *, sole: bool = False) -> None:
        socket.player, player = f"login-{socket.player}", socket.player
        super().tell_up(socket, place, sole=sole)
        socket.player = player

    def tell_lost_at(self, socket: Socket, place: str, reason: str) -> None:
        socket.player, player = f"login-{socket.player}", socket.player
        super().tell_lost_at(socket, place, reason)
        socket.player = player


class OtherSessionLost(Gateway):
    def tell_lost_at(self, socket: Socket, place: str, reason: str) -> None:
        socket.session, session = f"conn-{socket.session}", socket.session
        super().tell_lost_at(socket, place, reason)
        socket.session = session
