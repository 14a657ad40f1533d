"""Virtual time, the way to the broker, and the service's machine at its end."""

from __future__ import annotations

import heapq
import itertools
import json
import random
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from actors import policy as policies
from actors.broker.slots import TO_ALL, routing_key
from actors.contract.conformance.checker import Checker
from actors.contract.conformance.roles import Role
from actors.contract.conformance.words import Caught
from actors.shard.shard import Shard
from actors.worker.messages import is_told
from statecharts.base.time import SECOND, from_rfc3339, from_seconds, to_rfc3339
from statecharts.messages.errors import Refusal
from statecharts.messages.events import decode
from statecharts.messages.outputs import DecisionMade, Output

START = from_rfc3339("2026-03-01T20:15:00Z")
KNOWN = policies.bundled()
Act = Callable[[], None]


class World:
    """What happens, in its order.  Instants are microseconds since 1970."""

    def __init__(self, seed: int, listens: float = 0) -> None:
        """`listens`: after so many seconds the checker begins to hear."""
        self.chance = random.Random(seed)
        self.now = START
        self.checker = Checker(Role.BOTH)
        self.shard = Shard(KNOWN, max_clock_lag=2 * SECOND)
        self.ids = itertools.count(1)
        self.hear_decision: dict[str, Callable[[dict[str, Any]], None]] = {}
        """By table who plays its decisions."""
        self._listens = START + from_seconds(listens)
        self._agenda: list[tuple[int, int, Act]] = []

    def after(self, seconds: float, act: Act) -> None:
        """Do something later."""
        self.at(self.now + from_seconds(seconds), act)

    def at(self, instant: int, act: Act) -> None:
        """Do something at an instant."""
        heapq.heappush(self._agenda, (instant, next(self.ids), act))

    def between(self, least: float, most: float) -> float:
        """Return so many seconds, by chance."""
        return self.chance.uniform(least, most)

    def happens(self, likely: float) -> bool:
        """Return whether something happens that is so likely."""
        return self.chance.random() < likely

    def run(self, seconds: float) -> None:
        """Live through some time."""
        until = self.now + from_seconds(seconds)
        while True:
            due = self.shard.deadlines.next()
            if due is not None and due[0] < min(self._agenda[0][0], until):
                self.now = due[0] + 1
                self._tell(self.shard.fire(self.now, self.now))
            elif self._agenda[0][0] > until:
                self.now = until
                return
            else:
                self.now, _, act = heapq.heappop(self._agenda)
                act()

    def arrive(self, body: bytes, key: str, *, persistent: bool = True) -> None:
        """Have a message reach the broker, and all who read there."""
        if self.now >= self._listens:
            self.checker.event(Caught(body, key, self.now, persistent))
        try:
            event = decode(body)
        except Refusal:
            return
        self._tell(self.shard.apply(event, self.now, self.now).outputs)

    def _tell(self, outputs: list[Output]) -> None:
        for output in outputs:
            if not is_told(output, all_changes=False):
                continue
            if self.now >= self._listens:
                self.checker.output(output.encoded(), self.now)
            if isinstance(output, DecisionMade) and output.table_id in self.hear_decision:
                data = output.data()
                for _ in range(1 + self.happens(0.1)):  # some come twice
                    play = self.hear_decision[output.table_id]
                    self.after(self.between(0.001, 0.05), partial(play, data))


class Line:
    """A publisher's connection to the broker: in order, and down now and then."""

    def __init__(self, world: World, source: str) -> None:
        self.world, self.source = world, source
        self._free = 0
        self._clock = world.between(-0.2, 0.2)
        """Seconds by which its clock is ahead."""
        if world.happens(0.5):
            world.after(world.between(20, 600), self.down)

    def down(self) -> None:
        """Have an outage: what is said meanwhile comes afterwards."""
        self._free = self.world.now + from_seconds(self.world.between(0.1, 8))

    def stamp(self, at: int | None = None) -> int:
        """Return what its clock shows now, or showed at an instant."""
        return (self.world.now if at is None else at) + from_seconds(self._clock)

    def say(
        self, name: str, subject: str | None, data: Mapping[str, Any], at: int | None = None
    ) -> None:
        """Publish an event; `at`: when it happened, if not now."""
        event: dict[str, Any] = {
            "specversion": "1.0",
            "id": f"{next(self.world.ids)}",
            "source": self.source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(self.stamp(at)),
            "data": dict(data),
        }
        key = TO_ALL
        if subject is not None:
            event["subject"] = subject
            key = routing_key(subject.partition("/")[0])
        self.publish(event, key)

    def publish(self, event: dict[str, Any], key: str) -> None:
        """Send it, and again if its confirm is lost."""
        body = json.dumps(event).encode()
        self.send(body, key)
        if self.world.happens(0.03):
            self.world.after(self.world.between(0.01, 5), lambda: self.send(body, key))

    def send(self, body: bytes, key: str, *, persistent: bool = True) -> None:
        """Have it arrive, behind what was sent before."""
        world = self.world
        self._free = max(self._free, world.now + from_seconds(world.between(0.0005, 0.02)))
        world.at(self._free, lambda: world.arrive(body, key, persistent=persistent))
