"""Tables, at which hands are played: no-limit, with the money as it is told."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from statecharts.base.money import pots
from tests.unit.contract.conformance.casino.players import Player
from tests.unit.contract.conformance.casino.world import Line, World

BIG_BLIND = 100
STREETS = ("preflop", "flop", "turn", "river")


@dataclass
class Hand:
    """One hand.  Amounts are in the minor unit, by seat."""

    id: str
    players: dict[int, Player]
    stacks: dict[int, int]
    put: dict[int, int] = field(default_factory=dict)
    street: int = 0
    bets: dict[int, int] = field(default_factory=dict)
    """What each has bet on this street."""
    price: int = BIG_BLIND
    folded: set[int] = field(default_factory=set)
    to_act: list[int] = field(default_factory=list)

    def pay(self, seat: int, amount: int) -> None:
        """Have a player put something in, at most what he has."""
        amount = min(amount, self.stacks[seat])
        self.stacks[seat] -= amount
        self.put[seat] = self.put.get(seat, 0) + amount
        self.bets[seat] = self.bets.get(seat, 0) + amount

    def to_call(self, seat: int) -> int:
        """Return what a call would cost him."""
        return min(self.price - self.bets.get(seat, 0), self.stacks[seat])

    def pots(self) -> list[int]:
        """Return all that everybody has put in, main pot first."""
        found, uncalled = pots(list(self.put.values()))
        return [*found, uncalled] if uncalled else list(found) or [0]

    def left(self) -> list[int]:
        """Return the seats that have not folded, from the left of the button."""
        return [seat for seat in self.players if seat not in self.folded]


@dataclass
class Turn:
    """One turn, open until somebody closes it."""

    id: str
    seat: int
    player: Player
    hand: Hand
    is_open: bool = True


class Table:
    """One table of an engine."""

    def __init__(self, world: World, line: Line, name: str, *, is_tournament: bool) -> None:
        self.world, self.line, self.name = world, line, name
        self.is_tournament = is_tournament
        self.seats: dict[int, Player] = {}
        self.hand: Hand | None = None
        self.turn: Turn | None = None
        self.played: set[str] = set()
        """Ids of decisions that were played."""
        self.is_closed = False
        world.hear_decision[name] = self.decided

    # -- Seats

    def sit(self, seat: int, player: Player) -> None:
        """Have a player take a seat."""
        self.seats[seat] = player
        player.sit(f"{self.name}/{seat}")

    def leave(self, seat: int) -> None:
        """Have him leave it."""
        player = self.seats.pop(seat)
        player.leave(f"{self.name}/{seat}")
        self.line.say("seat.vacated", f"{self.name}/{seat}", {"player_id": player.name})

    # -- Hands

    def begin(self) -> None:
        """Begin a hand, if there are players for one."""
        if self.is_closed:
            return
        if len(self.seats) < 2:
            self.world.after(5, self.begin)
            return
        seats = self.world.chance.sample(sorted(self.seats), len(self.seats))
        stacks = {seat: self.world.chance.choice([1500, 5000, 20000]) for seat in seats}
        players = {seat: self.seats[seat] for seat in seats}
        hand = self.hand = Hand(self.name_hand(), players, stacks)
        hand.pay(seats[0], BIG_BLIND // 2)
        hand.pay(seats[1], BIG_BLIND)
        hand.to_act = [*seats[2:], *seats[:2]]
        self.go_on()

    def name_hand(self) -> str:
        """Return a new hand_id."""
        return f"h{next(self.world.ids)}"

    def name_turn(self, hand: Hand) -> str:  # noqa: ARG002 - others go by it
        """Return a new turn_id."""
        return f"u{next(self.world.ids)}"

    def go_on(self) -> None:
        """Ask the next player, deal the next street, or end the hand."""
        hand = self.hand
        if hand is None or self.is_closed:
            return
        left = hand.left()
        able = [seat for seat in left if hand.stacks[seat]]
        hand.to_act = [seat for seat in hand.to_act if seat in able]
        is_done = len(able) < 2 and all(hand.bets.get(seat, 0) >= hand.price for seat in able)
        if len(left) < 2 or (not hand.to_act and hand.street == 3) or is_done:
            self.end()
        elif hand.to_act:
            self.ask(hand, hand.to_act.pop(0))
        else:
            hand.street, hand.bets, hand.price, hand.to_act = hand.street + 1, {}, 0, able
            self.world.after(self.world.between(0, 2), self.go_on)

    def end(self) -> None:
        """End the hand; some leave after it, and others come."""
        if self.hand is not None:
            self.line.say("hand.ended", self.name, {"hand_id": self.hand.id})
        self.hand = None
        self.world.after(self.world.between(1, 5), self.begin)

    # -- Turns

    def ask(self, hand: Hand, seat: int) -> None:
        """Open a turn, which the player closes, or a decision."""
        player = hand.players[seat]
        turn = self.turn = Turn(self.name_turn(hand), seat, player, hand)
        self.tell_start(turn, self.started(turn))
        seconds = self.seconds
        if self.world.happens(0.85):  # else he is silent
            for delay in (self.world.between(0.3, seconds), self.world.between(seconds, 40)):
                self.world.after(delay, lambda: self.act(turn))
        if self.is_tournament:  # which is the engine's affair
            self.world.after(seconds, lambda: self.close(turn, self.default(turn), "engine"))

    seconds = 15
    """For a turn."""

    def started(self, turn: Turn) -> dict[str, Any]:
        """Return the data of a start."""
        hand, seat = turn.hand, turn.seat
        return {
            "hand_id": hand.id,
            "turn_id": turn.id,
            "player_id": turn.player.name,
            "turn_seconds": self.seconds,
            "format": "tournament" if self.is_tournament else "cash",
            "street": STREETS[hand.street],
            "to_call": hand.to_call(seat),
            "contributed": hand.put.get(seat, 0),
            "pots": hand.pots(),
            "big_blind": BIG_BLIND,
            "stack": hand.stacks[seat],
        }

    def tell_start(self, turn: Turn, data: dict[str, Any]) -> None:
        """Say that a turn begins."""
        self.line.say("turn.started", f"{self.name}/{turn.seat}", data)

    def default(self, turn: Turn) -> str:
        """Return what is done for who does not act."""
        return "fold" if turn.hand.to_call(turn.seat) else "check"

    def act(self, turn: Turn) -> None:
        """Have the player act, if he sees the table."""
        if not turn.is_open or not turn.player.can_act(self.name):
            return
        if self.world.happens(0.01):
            self.walk_out(turn)
            return
        price = turn.hand.to_call(turn.seat)
        likely = {"fold": 3 if price else 0, "call" if price else "check": 6, "raise": 2}
        (action,) = self.world.chance.choices(list(likely), list(likely.values()))
        self.close(turn, action, "player")

    def walk_out(self, turn: Turn) -> None:
        """Have the player leave on his turn, which that ends."""
        turn.is_open = False
        turn.hand.folded.add(turn.seat)
        self.leave(turn.seat)
        self.world.after(0.5, self.go_on)

    def decided(self, data: dict[str, Any]) -> None:
        """Play a decision, unless the turn is closed."""
        turn = self.turn
        if turn is not None and turn.id == data["turn_id"]:
            self.close(turn, data["action"], "decision")

    def close(self, turn: Turn, action: str, by: str) -> None:
        """Close a turn, once."""
        if not turn.is_open:
            return
        turn.is_open = False
        self.tell_act(turn, action, by)
        hand, seat = turn.hand, turn.seat
        if action == "fold":
            hand.folded.add(seat)
        elif action == "call":
            hand.pay(seat, hand.to_call(seat))
        elif action == "raise":
            hand.pay(seat, hand.to_call(seat) + self.world.chance.choice([200, 700, 3000]))
            if hand.bets[seat] > hand.price:
                hand.price = hand.bets[seat]
                order = list(hand.players)
                place = order.index(seat)
                hand.to_act = [*order[place + 1 :], *order[:place]]
                hand.to_act = [one for one in hand.to_act if one not in hand.folded]
        self.world.after(self.world.between(0, 0.5), self.go_on)

    def tell_act(self, turn: Turn, action: str, by: str) -> None:
        """Say that a turn is closed."""
        data = {"hand_id": turn.hand.id, "turn_id": turn.id, "action": action, "by": by}
        if by == "player" and self.world.happens(0.3):
            del data["by"]
        self.line.say("turn.acted", f"{self.name}/{turn.seat}", data)

    # -- What happens to a table

    def fail(self) -> None:
        """Lose the hand, as an engine does that begins anew."""
        hand, self.hand = self.hand, None
        if self.turn is not None:
            self.turn.is_open = False
        if hand is not None and not self.is_closed:
            self.world.after(self.world.between(1, 20), lambda: self.give_up(hand))

    def give_up(self, hand: Hand) -> None:
        """End a hand that was lost, and go on with another."""
        self.line.say("hand.ended", self.name, {"hand_id": hand.id})
        self.world.after(1, self.begin)

    def close_down(self) -> None:
        """Close the table."""
        self.is_closed = True
        if self.turn is not None:
            self.turn.is_open = False
        for seat in list(self.seats):
            self.seats.pop(seat).leave(f"{self.name}/{seat}")
        self.line.say("table.closed", self.name, {})
