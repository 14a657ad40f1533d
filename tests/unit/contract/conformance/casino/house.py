"""The whole: gateways, engines with their tables, and players who go from one to another."""

from __future__ import annotations

from functools import partial

from actors.contract.conformance.findings import Finding
from tests.unit.contract.conformance.casino.gateways import Gateway
from tests.unit.contract.conformance.casino.players import Player
from tests.unit.contract.conformance.casino.tables import Table
from tests.unit.contract.conformance.casino.world import Line, World

SEATS = 5


class House:
    """One that keeps the contract, unless it is made with somebody who does not."""

    def __init__(
        self,
        seed: int,
        *,
        gateway: type[Gateway] = Gateway,
        table: type[Table] = Table,
        line: type[Line] = Line,
        listens: float = 0,
        is_single: bool | None = None,
        restarts: bool | None = None,
    ) -> None:
        """`is_single`: each player has one socket at a time; `restarts`: of the gateways."""
        world = self.world = World(seed, listens)
        self.is_single = world.happens(0.3) if is_single is None else is_single
        restarts = world.happens(0.6) if restarts is None else restarts
        many = world.chance.randint
        self.gateways = [
            gateway(world, line(world, f"/gateways/eu-{number}"), restarts=restarts)
            for number in range(many(1, 3))
        ]
        engines = [line(world, f"/engines/ring-{number}") for number in range(many(1, 2))]
        self.tables = [
            table(
                world, world.chance.choice(engines), f"t{number}", is_tournament=world.happens(0.1)
            )
            for number in range(many(2, 4))
        ]
        self.players = [Player(world, self, f"p{number}") for number in range(many(5, 10))]
        for player in self.players:
            for one in world.chance.sample(self.tables, many(1, 2)):
                world.after(world.between(0, 3), partial(self.seat, player, one))
            world.after(world.between(0, 5), player.come)
        for one in self.tables:
            world.after(world.between(5, 12), one.begin)
            if world.happens(0.3):
                world.after(world.between(60, 500), one.fail)
            if world.happens(0.2):
                world.after(world.between(200, 600), one.close_down)
        world.after(world.between(20, 60), self.change)

    def findings(self) -> list[Finding]:
        """Return what is found by now."""
        return self.world.checker.findings(self.world.now)

    def seat(self, player: Player, table: Table) -> None:
        """Have a player sit down where there is room."""
        free = [seat for seat in range(1, SEATS + 1) if seat not in table.seats]
        if free and not table.is_closed and player not in table.seats.values():
            table.sit(self.world.chance.choice(free), player)

    def change(self) -> None:
        """Have somebody leave a table, in a hand or between two, and somebody else come."""
        table = self.world.chance.choice(self.tables)
        hand = table.hand
        idle = [seat for seat in table.seats if hand is None or seat not in hand.left()]
        if idle and not table.is_closed:
            table.leave(self.world.chance.choice(idle))
        self.seat(self.world.chance.choice(self.players), self.world.chance.choice(self.tables))
        self.world.after(self.world.between(10, 60), self.change)
