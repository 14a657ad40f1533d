"""The outputs of one kind in the audit, as they were published."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

import pydantic_core

from actors.broker.transport import Delivery
from actors.worker.outbox import OUTPUTS
from statecharts.messages.outputs import Output

Event = Mapping[str, Any]


def outputs(delivery: Delivery, kind: type[Output], fields: Collection[str]) -> Iterator[Event]:
    """Yield those of a kind and with these fields in a message of the audit; others have none."""
    type_ = f"seatwarden.{kind.name}.v1"
    if delivery.kind != OUTPUTS or type_.encode() not in delivery.body:
        return
    try:
        batch = pydantic_core.from_json(delivery.body)
    except ValueError:
        return
    for one in batch if isinstance(batch, list) else ():
        if isinstance(one, dict) and one.get("type") == type_ and one["data"].keys() >= set(fields):
            yield one
