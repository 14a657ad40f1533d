"""Engines by who has read the contract in haste: what is wrong at each of their tables."""

from __future__ import annotations

from typing import Any

from tests.unit.contract.conformance.casino.tables import Hand, Table, Turn


class OwnTimer(Table):
    """Its old timer still folds who is silent when his turn time is over."""

    def ask(self, hand: Hand, seat: int) -> None:
        super().ask(hand, seat)
        turn = self.turn
        assert turn is not None
        self.world.after(self.seconds, lambda: self.time_out(turn))

    def time_out(self, turn: Turn) -> None:
        self.close(turn, self.default(turn), "engine")


class OwnTimerForConnected(OwnTimer):
    def time_out(self, turn: Turn) -> None:
        if turn.player.can_act(self.name):
            super().time_out(turn)


class OwnTimerOfTheAbsent(OwnTimer):
    def time_out(self, turn: Turn) -> None:
        if not turn.player.can_act(self.name):
            super().time_out(turn)


def starts(**changed: Any) -> type[Table]:
    """Return one whose starts have other data, by functions of what is right."""

    class Changed(Table):
        def started(self, turn: Turn) -> dict[str, Any]:
            data = super().started(turn)
            return {**data, **{name: change(data, turn) for name, change in changed.items()}}

    return Changed


def uncalled_left_out(_: object, turn: Turn) -> list[int]:
    puts = sorted(turn.hand.put.values())
    return [sum(puts) - (puts[-1] - puts[-2])]


def without_bets(data: dict[str, Any], turn: Turn) -> list[int]:
    return [max(sum(data["pots"]) - sum(turn.hand.bets.values()), data["contributed"])]


class TurnsOfHand(Table):
    """Turns are counted in each hand, from 1."""

    def name_turn(self, hand: Hand) -> str:
        if self.__dict__.get("of") != hand.id:
            self.__dict__.update(of=hand.id, number=0)
        self.__dict__["number"] += 1
        return f"{self.__dict__['number']}"


class Deaf(Table):
    """Decisions are not read: its own timer is slower."""

    def decided(self, data: dict[str, Any]) -> None:
        turn = self.turn
        if turn is not None and turn.id == data["turn_id"]:
            self.world.after(5, lambda: self.close(turn, data["action"], "engine"))


class PlaysTwice(Table):
    def decided(self, data: dict[str, Any]) -> None:
        turn = self.turn
        if turn is not None and turn.id == data["turn_id"] and not turn.is_open:
            self.tell_act(turn, data["action"], "decision")
        super().decided(data)


class Unmarked(Table):
    def tell_act(self, turn: Turn, action: str, by: str) -> None:
        super().tell_act(turn, action, "engine" if by == "decision" else by)


class OnlyDecisionsClose(Table):
    def tell_act(self, turn: Turn, action: str, by: str) -> None:
        if by == "decision":
            super().tell_act(turn, action, by)


class OnlyPlayersClose(Table):
    def tell_act(self, turn: Turn, action: str, by: str) -> None:
        if by != "decision":
            super().tell_act(turn, action, by)


class Countdown(Table):
    """Every five seconds the turn is told anew, as another."""

    def tell_start(self, turn: Turn, data: dict[str, Any]) -> None:
        super().tell_start(turn, data)
        self.world.after(5, lambda: self.tell_again(turn, data))

    def tell_again(self, turn: Turn, data: dict[str, Any]) -> None:
        left = data["turn_seconds"] - 5
        if turn.is_open and left > 0:
            turn.id = self.name_turn(turn.hand)
            self.tell_start(turn, {**data, "turn_id": turn.id, "turn_seconds": left})


class VacatesTheLost(Table):
    """Who cannot be seen when his turn begins has left, it thinks."""

    def ask(self, hand: Hand, seat: int) -> None:
        super().ask(hand, seat)
        player = hand.players[seat]
        if not player.can_act(self.name):
            self.line.say("seat.vacated", f"{self.name}/{seat}", {"player_id": player.name})


class FoldsTheLost(Table):
    """Who cannot be seen when his turn begins is folded at once."""

    def ask(self, hand: Hand, seat: int) -> None:
        super().ask(hand, seat)
        turn = self.turn
        assert turn is not None
        if not turn.player.can_act(self.name):
            self.world.after(1.5, lambda: self.close(turn, "fold", "engine"))


class AsksTheBroke(Table):
    """Who is all in is asked, too."""

    def ask(self, hand: Hand, seat: int) -> None:
        for one in hand.left():
            if not hand.stacks[one]:
                turn = Turn(self.name_turn(hand), one, hand.players[one], hand)
                self.tell_start(turn, self.started(turn))
                self.tell_act(turn, "check", "engine")
        super().ask(hand, seat)


class ActsElsewhere(Table):
    """Seats are counted from 0 in one of two places."""

    def tell_act(self, turn: Turn, action: str, by: str) -> None:
        seat = turn.seat
        turn.seat = seat % 5 + 1
        super().tell_act(turn, action, by)
        turn.seat = seat


class HandsAgain(Table):
    """Hands have the number of the dealer's button."""

    def name_hand(self) -> str:
        return f"hand-{next(self.world.ids) % 5}"
