"""Publishers by who has read the contract in haste: envelopes, clocks, keys, repetitions."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from actors.broker.slots import TO_ALL
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from tests.unit.contract.conformance.casino.world import Line


def events(**changed: Any) -> type[Line]:
    """Return a publisher whose events are changed, attribute by attribute."""

    class Changed(Line):
        def publish(self, event: dict[str, Any], key: str) -> None:
            told = {name: change(event) for name, change in changed.items()}
            super().publish({**event, **told}, key)

    return Changed


class Transient(Line):
    def send(self, body: bytes, key: str, *, persistent: bool = True) -> None:
        super().send(body, key, persistent=not persistent)


class OtherSlot(Line):
    def publish(self, event: dict[str, Any], key: str) -> None:
        table = event.get("subject", "").partition("/")[0]
        super().publish(event, f"{sum(table.encode()) % 256}.{table}" if table else key)


class ResetToTable(Line):
    """The key of a reset is its type, as elsewhere."""

    def publish(self, event: dict[str, Any], key: str) -> None:
        super().publish(event, "gateway.reset" if key == TO_ALL else key)


class TwoSpeak(Line):
    """A second engine stands by for each table, and says the same."""

    def publish(self, event: dict[str, Any], key: str) -> None:
        super().publish(event, key)
        if event["source"].startswith("/engines"):
            time = to_rfc3339(self.stamp() + SECOND // 20)
            super().publish({**event, "source": f"{event['source']}-b", "time": time}, key)


class NewIds(Line):
    """What is published again has another id, and time."""

    def publish(self, event: dict[str, Any], key: str) -> None:
        self.send(json.dumps(event).encode(), key)
        if self.world.happens(0.2):
            self.world.after(1, lambda: self.again(event, key))

    def again(self, event: dict[str, Any], key: str) -> None:
        event = {**event, "id": f"{next(self.world.ids)}", "time": to_rfc3339(self.stamp())}
        self.send(json.dumps(event).encode(), key)


def shifted(seconds: float) -> Callable[[dict[str, Any]], str]:
    return lambda event: to_rfc3339(from_rfc3339(event["time"]) + round(seconds * SECOND))
