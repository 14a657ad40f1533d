"""A mistake fails at the call, and changes nothing."""

import asyncio
import socket
from collections.abc import Callable
from typing import Any

import pytest

from seatwarden_client import DiscardTurn, Engine, Gateway, TablePaused, events
from tests.support.clients import betting_turn, watch

TURN = betting_turn()
IDS = TURN.model_dump(include={"table_id", "seat", "player_id"})
ENGINE_MISTAKES: list[Callable[[Any], object]] = [
    lambda engine: engine.start_turn(TURN.model_copy(update={"turn_seconds": 20_000})),
    lambda engine: engine.start_turn(TURN.model_copy(update={"time_bank_seconds": 30_000})),
    lambda engine: engine.start_turn(TURN.model_copy(update={"turn_id": 7})),
    lambda engine: engine.start_turn(TURN.model_dump()),
    lambda engine: engine.start_turn(TURN, on_deadline="show"),
    lambda engine: engine.start_turn(TURN, traceparent="1234"),
    lambda engine: engine.publish(TURN),
    lambda engine: engine.publish(events.TurnCancelled(table_id="t1", seat=1, turn_id="u1")),
    lambda engine: engine.publish(events.GatewayReset(gateway="/gateways/1")),
    lambda engine: engine.publish(events.PlayerConnected(**IDS, session_id="s1")),
    lambda engine: engine.open_table(7).send(None),
]
GATEWAY_MISTAKES: list[Callable[[Any], object]] = [
    lambda gateway: gateway.watch("p1", socket.socket.__new__(socket.socket)),
    lambda gateway: gateway.watch("p1", None),
    lambda gateway: gateway.watch(print, "p1"),
    lambda gateway: gateway.watch(7, print),
    lambda gateway: watch(gateway, "p1").join("t1", "1"),
    lambda gateway: gateway.publish(TablePaused(table_id="t1")),
]


async def test_invalid_calls_publish_nothing(virtual_seatwarden) -> None:
    async with (
        Engine(virtual_seatwarden.amqp_url) as engine,
        Gateway(virtual_seatwarden.amqp_url) as gateway,
    ):
        for client, mistakes in ((engine, ENGINE_MISTAKES), (gateway, GATEWAY_MISTAKES)):
            for mistake in mistakes:
                with pytest.raises((TypeError, ValueError)):
                    mistake(client)
            assert (await client.query("t1")).seats == []
        fields = TURN.model_dump(include=set(events.TurnStarted.model_fields))
        turn = engine.start_turn(DiscardTurn(**fields, cards=["As", "Kd"]))
        with pytest.raises(ValueError, match="cards"):
            turn.choose("2c")
        with pytest.raises(ValueError, match="seconds"):
            turn.extend(20_000)
        act: Any = turn.act
        for action, by in [(None, "player"), ("", "player"), ("discard", "decision")]:
            with pytest.raises(ValueError, match="action"):
                act(action, by=by)
        assert turn.act("discard")


async def test_failing_deadline_callback_does_not_end_the_countdown(virtual_seatwarden) -> None:
    shown = asyncio.Queue[object]()

    def show(deadline: object) -> None:
        shown.put_nowait(deadline)
        raise OSError

    async with Engine(virtual_seatwarden.amqp_url) as engine, asyncio.timeout(30):
        turn = engine.start_turn(TURN, on_deadline=show)
        assert turn.deadline == await shown.get() is not None
        engine.publish(TablePaused(table_id="t1"))
        assert await shown.get() is None
