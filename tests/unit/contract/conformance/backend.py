"""A backend that has it right, as a list of messages: tests change one thing, and look."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Mapping
from typing import Any

from actors.broker.slots import routing_key
from actors.contract.conformance.checker import Checker, Found
from actors.contract.conformance.findings import Finding
from actors.contract.conformance.roles import Role
from actors.contract.conformance.words import Caught
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339

START = from_rfc3339("2026-03-01T20:15:00Z")
ENGINE, GATEWAY = "/engines/ring-3", "/gateways/eu-1"
BETTING = {
    "turn_seconds": 20,
    "format": "cash",
    "to_call": 100,
    "contributed": 50,
    "pots": [450],
    "big_blind": 100,
}


class Backend:
    """Says things at instants (seconds since the start) to a checker."""

    def __init__(self, role: Role = Role.BOTH, table: str = "t1", judged: str = "") -> None:
        self.checker = Checker(role, judged)
        self.table = table
        self.ids = itertools.count(1)

    def say(
        self,
        at: float,
        name: str,
        seat: int | None = None,
        *,
        source: str = ENGINE,
        key: str | None = None,
        persistent: bool = True,
        without: tuple[str, ...] = (),
        envelope: dict[str, Any] | None = None,
        stamp: float | None = None,
        **data: Any,
    ) -> dict[str, Any]:
        """Publish an event, and return it.  `stamp` where it differs from `at`."""
        event: dict[str, Any] = {
            "specversion": "1.0",
            "id": f"e{next(self.ids)}",
            "source": source,
            "type": f"seatwarden.{name}.v1",
            "time": to_rfc3339(START + round((at if stamp is None else stamp) * SECOND)),
            "subject": self.table if seat is None else f"{self.table}/{seat}",
            "data": data,
        }
        event.update(envelope or {})
        for attribute in without:
            del event[attribute]
        self.publish(at, event, key=key, persistent=persistent)
        return event

    def publish(
        self,
        at: float,
        event: object,
        *,
        key: str | None = None,
        persistent: bool = True,
        headers: Mapping[str, str | int] | None = None,
        is_moved: bool = False,
    ) -> None:
        """Publish something."""
        body = event if isinstance(event, bytes) else json.dumps(event).encode()
        arrival = START + round(at * SECOND)
        self.checker.event(
            Caught(
                body,
                key or routing_key(self.table),
                arrival,
                persistent,
                headers or {},
                is_moved=is_moved,
            )
        )

    def start(self, at: float, turn: str = "u1", seat: int = 1, **more: Any) -> dict[str, Any]:
        """Start a betting turn."""
        data = {"hand_id": "h1", "turn_id": turn, "player_id": f"p{seat}", **BETTING, **more}
        return self.say(at, "turn.started", seat, **data)

    def acted(self, at: float, turn: str = "u1", seat: int = 1, **more: Any) -> dict[str, Any]:
        """Close a turn."""
        return self.say(at, "turn.acted", seat, **{"hand_id": "h1", "turn_id": turn, **more})

    def connected(self, at: float, session: str, seat: int = 1, **more: Any) -> dict[str, Any]:
        """Have a socket open."""
        data = {"player_id": f"p{seat}", "session_id": session, "source": GATEWAY, **more}
        return self.say(at, "player.connected", seat, **data)

    def disconnected(self, at: float, session: str, seat: int = 1, **more: Any) -> dict[str, Any]:
        """Have a socket lost."""
        data = {"player_id": f"p{seat}", "session_id": session, "source": GATEWAY, **more}
        return self.say(at, "player.disconnected", seat, **data)

    def told(self, at: float, name: str, **data: Any) -> None:
        """Have the service say something."""
        output = {"type": f"seatwarden.{name}.v1", "data": {"table_id": self.table, **data}}
        self.checker.output(json.dumps(output).encode(), START + round(at * SECOND))

    def decided(self, at: float, turn: str = "u1", action: str = "fold") -> None:
        """Have the service decide a turn."""
        self.told(at, "decision.made", turn_id=turn, action=action)

    def findings(self, at: float) -> list[Finding]:
        """Return what is found at an instant."""
        return self.checker.findings(START + round(at * SECOND))

    def found(self, at: float) -> Found:
        """Return all that is told at an instant."""
        return self.checker.found(START + round(at * SECOND))

    def rules(self, at: float) -> list[str]:
        """Return the names of the rules that are broken by then."""
        return [finding.rule.value for finding in self.findings(at)]


Play = Callable[[Backend], None]


def right(one: Backend, at: float = 0, hand: str = "h1") -> None:
    """Play a hand of two turns, one acted and one decided, with a loss of connection."""
    for seat in (1, 2):
        one.connected(at, f"{hand}-s{seat}", seat)
    one.start(at + 1, f"{hand}-1", 1, hand_id=hand)
    one.acted(at + 5, f"{hand}-1", 1, hand_id=hand, action="call")
    one.start(at + 6, f"{hand}-2", 2, hand_id=hand)
    one.disconnected(at + 12, f"{hand}-s2", 2, stamp=at + 8)
    one.decided(at + 44, f"{hand}-2")
    one.acted(at + 44.1, f"{hand}-2", 2, hand_id=hand, action="fold", by="decision")
    one.say(at + 45, "hand.ended", hand_id=hand)
    one.connected(at + 50, f"{hand}-s3", 2)
    one.disconnected(at + 51, f"{hand}-s1", 1)
    one.disconnected(at + 51, f"{hand}-s3", 2)
