"""The integration guide's recipe for a time bank's balance, against a service."""

import asyncio
import re
from typing import Any

import pytest

from seatwarden_client import Engine, OutputEvent, SeatChanged
from seatwarden_client.testing import Seatwarden
from tests.support.clients import CLIENTS, betting_turn, until


@pytest.fixture
def time_banks() -> Any:
    """Provide the guide's class."""
    blocks = re.findall(r"```python\n(.*?)```", (CLIENTS / "README.md").read_text(), re.DOTALL)
    (recipe,) = (block for block in blocks if "class TimeBanks" in block)
    names: dict[str, Any] = {}
    exec(recipe, names)  # noqa: S102 - the project's own guide
    return names["TimeBanks"]


async def test_players_own_action_is_charged(seatwarden: Seatwarden, time_banks: Any) -> None:
    banks = time_banks(100)
    async with Engine(seatwarden.amqp_url, on_event=banks.charge) as engine, asyncio.timeout(120):
        event = betting_turn(turn_seconds=0.1, time_bank_seconds=banks.seconds("t1", "p1"))
        turn = engine.start_turn(event)
        while (await engine.query("t1", timeout_seconds=60)).seats[0].state != "time_bank":  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.1)
        await asyncio.sleep(0.5)
        assert turn.act("call")
        await until(lambda: banks.charges)
    assert 0 < banks.seconds("t1", "p1") <= 99.5


async def test_decision_is_charged_once_and_refunded(
    seatwarden: Seatwarden, time_banks: Any
) -> None:
    """In shadow mode a decided turn stays open, as it does while a client holds the decision."""
    outputs = list[OutputEvent]()
    async with Engine(seatwarden.amqp_url, shadow=True, on_event=outputs.append) as engine:
        turn = engine.start_turn(betting_turn(turn_seconds=0.1, time_bank_seconds=1))
        await until(lambda: sum(bool(getattr(it, "time_bank_used_ms", 0)) for it in outputs) == 2)
        decided = [*outputs]
        turn.cancel()
        await until(lambda: any(isinstance(it, SeatChanged) and it.to == "idle" for it in outputs))
    for received, seconds in ((decided, 29), (outputs, 30), (outputs[::-1], 30)):
        banks = time_banks(30)
        for output in received:
            banks.charge(output)
        assert banks.seconds("t1", "p1") == seconds
