"""The publisher: confirmed, in order, with bytes that stay the same, and a bound."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any

import pytest

from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.topology import EVENTS
from actors.broker.transport import Binding, Delivery, Exchange, Queue, Topology
from actors.client import connecting
from seatwarden.client import (
    BettingTurn,
    BringInTurn,
    BufferFull,
    CardChosen,
    DiscardTurn,
    DrawTurn,
    GatewayReset,
    HandEnded,
    InvalidEvent,
    NotSent,
    PlayerAway,
    PlayerBack,
    PlayerConnected,
    PlayerDisconnected,
    ProtectionReset,
    Publisher,
    SeatVacated,
    TurnActed,
    TurnCancelled,
    TurnExtended,
    TurnStarted,
)
from statecharts.base.states import Trigger
from statecharts.messages import batches, events
from statecharts.messages.payloads import PAYLOADS
from tests.integration.clients.turns_of_the_loop import until

TURN = BettingTurn(
    hand_id="h1", turn_id="u1", player_id="p1", turn_seconds=20, format="cash",
    to_call=100, contributed=50, pots=(450,), big_blind=100,
)  # fmt: skip


WHOSE: dict[str, Any] = {
    "hand_id": "h1",
    "turn_id": "u1",
    "player_id": "p1",
    "turn_seconds": 20,
    "format": "cash",
}


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connecting, "FIRST_PAUSE", 0.0)


class Site:
    """A broker in memory, with a queue that gets all events while it is bound."""

    def __init__(self) -> None:
        self.broker = MemoryBroker()
        self.transport = MemoryTransport(self.broker)
        self.got: list[Delivery] = []

    async def listen(self, *, queue: Queue | None = None) -> None:
        """Bind the queue."""
        connection = await self.transport.connect()
        queue = queue or Queue("all")
        topology = Topology(
            exchanges=(Exchange(EVENTS),), queues=(queue,), bindings=(Binding(queue.name, EVENTS),)
        )
        await connection.declare(topology)
        if queue.max_length is None:
            await connection.consume(queue.name, self.got.append, prefetch=10_000)

    def publisher(self, **options: Any) -> Publisher:
        return Publisher(self.transport, "/engines/ring-3", **options)

    def events(self) -> list[dict[str, Any]]:
        """Return what has come, one by one."""
        return [
            json.loads(element)
            for one in self.got
            for element in (batches.split(one.body) if batches.is_batch(one.body) else [one.body])
        ]


@asynccontextmanager
async def site(**options: Any) -> AsyncIterator[tuple[Site, Publisher]]:
    one = Site()
    await one.listen()
    async with one.publisher(**options) as publisher:
        yield one, publisher


def acted(number: int) -> TurnActed:
    return TurnActed(hand_id="h1", turn_id=f"u{number}", by="decision")


async def test_an_event_has_come_when_its_call_is_done() -> None:
    async with site() as (one, publisher):
        event_id = await publisher.turn_started("t1", 4, TURN)
        (delivery,) = one.got
        assert delivery.routing_key == "55.t1"
        event = json.loads(delivery.body)
        assert event["id"] == event_id
        assert event["subject"] == "t1/4"
        assert event["data"] == TURN.model_dump(mode="json", exclude_unset=True)
        assert events.decode(delivery.body).data == TURN
        assert publisher.waiting == 0
        assert publisher.fault is None


async def test_there_is_a_method_for_each_event_of_the_contract() -> None:
    discard = DiscardTurn(
        kind="discard", hand_id="h", turn_id="d", player_id="p", turn_seconds=8, format="cash",
        cards=("As", "Kd"),
    )  # fmt: skip
    bring_in = BringInTurn(
        kind="bring_in", hand_id="h", turn_id="b", player_id="p", turn_seconds=8, format="cash"
    )
    at = datetime(2026, 3, 1, 20, 15, tzinfo=UTC)
    async with site() as (one, say):
        said = [
            say.turn_started("t1", 1, TURN),
            say.turn_started("t1", 2, discard),
            say.turn_started("t1", 3, bring_in),
            say.turn_acted("t1", 1, acted(1)),
            say.turn_cancelled("t1", 2, TurnCancelled(turn_id="d")),
            say.turn_extended("t1", 3, TurnExtended(turn_id="b", seconds=5)),
            say.card_chosen("t1", 2, CardChosen(hand_id="h", card=None)),
            say.player_connected("t1", 1, PlayerConnected(player_id="p", session_id="s")),
            say.player_disconnected(
                "t1", 1, PlayerDisconnected(player_id="p", session_id="s"), at=at, event_id="mine"
            ),
            say.player_away("t1", 1, PlayerAway(player_id="p")),
            say.player_back("t1", 1, PlayerBack(player_id="p")),
            say.seat_vacated("t1", 1, SeatVacated(player_id="p")),
            say.hand_ended("t1", HandEnded(hand_id="h")),
            say.table_paused("t1"),
            say.table_resumed("t1"),
            say.protection_reset("t1", ProtectionReset()),
            say.table_closed("t1"),
            say.gateway_reset(),
            say.gateway_reset(GatewayReset(gateway="/gateways/other")),
        ]
        ids = await asyncio.gather(*said)
    read = {delivery.body: events.decode(delivery.body) for delivery in one.got}
    assert {event.name for event in read.values()} == {Trigger.TURN_STARTED, *PAYLOADS}
    assert sorted(ids) == sorted(event.id for event in read.values())
    of_table = [event["id"] for event in one.events() if "subject" in event]
    assert of_table == ids[:-2]
    (lost,) = [event for event in one.events() if event["id"] == "mine"]
    assert lost["time"] == "2026-03-01T20:15:00.000000Z"
    to_all = [delivery for delivery in one.got if delivery.routing_key == "all"]
    resets = [json.loads(delivery.body)["data"]["gateway"] for delivery in to_all]
    assert resets == ["/engines/ring-3", "/gateways/other"]


async def test_what_waits_for_the_broker_is_as_it_was_said_and_in_its_order() -> None:
    one = Site()
    await one.listen()
    one.broker.stop()
    times = iter(range(1_000, 100_000, 1_000))
    async with one.publisher(clock=lambda: next(times)) as publisher:
        said = [publisher.turn_acted(f"t{n % 3}", 1, acted(n)) for n in range(30)]
        for _ in range(20):
            await asyncio.sleep(0)
        assert publisher.waiting == 30
        assert publisher.fault == "connection refused: the broker in memory is stopped"
        one.broker.start()
        await one.listen()
        ids = await asyncio.gather(*said)
    found = one.events()
    assert {event["id"] for event in found} == set(ids)
    for table in range(3):
        of_table = [event for event in found if event["subject"] == f"t{table}/1"]
        assert [event["id"] for event in of_table] == ids[table::3]
        assert [event["time"] for event in of_table] == sorted(
            f"1970-01-01T00:00:00.{n + 1:06}Z" for n in range(table, 30, 3)
        )


async def test_the_order_of_a_table_survives_lost_confirms_and_connections() -> None:
    async with site() as (one, publisher):
        said = []
        for number in range(40):
            said.append(publisher.turn_acted("t1", 1, acted(number)))
            if number % 10 == 5:
                one.broker.lose_confirms()
                for _ in range(10):
                    await asyncio.sleep(0)
                one.broker.cut(one.broker.connections[-1], "pulled")
                one.broker.release_confirms()
        ids = await asyncio.gather(*said)
    came = [event["id"] for event in one.events()]
    assert list(dict.fromkeys(came)) == ids
    assert len(came) > len(ids), "what was not confirmed has come twice"
    bodies = {delivery.body for delivery in one.got}
    assert len(bodies) == len(ids), "with the same bytes"


async def test_a_table_that_is_kept_waiting_keeps_no_other_waiting() -> None:
    one = Site()
    connection = await one.transport.connect()
    binding = Binding("one", EVENTS, "55.#")
    await connection.declare(
        Topology(exchanges=(Exchange(EVENTS),), queues=(Queue("one"),), bindings=(binding,))
    )
    async with one.publisher() as publisher:
        nobodys = publisher.table_closed("table-7")
        await publisher.table_closed("t1")
        assert not nobodys.done()
        await one.listen()
        await nobodys


async def test_a_full_queue_is_tried_again(caplog: pytest.LogCaptureFixture) -> None:
    one = Site()
    await one.listen(queue=Queue("full", max_length=1))
    async with one.publisher() as publisher:
        await publisher.table_closed("t1")
        second = publisher.table_closed("t1")
        await until(lambda: "a queue is full" in caplog.text)
        connection = await one.transport.connect()
        await connection.consume("full", one.got.append, prefetch=10)
        assert await second
    assert caplog.text.count("a queue is full") == 1


async def test_there_is_room_for_so_many_and_no_more() -> None:
    one = Site()
    one.broker.stop()
    publisher = one.publisher(room=3)
    await publisher.__aenter__()
    said = [publisher.table_closed(f"t{number}") for number in range(3)]
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    with pytest.raises(BufferFull, match=r"3 events wait .* \(connection refused"):
        publisher.table_closed("t9")
    assert await publisher.close(0) == 3
    for one_said in said:
        with pytest.raises(NotSent):
            await one_said
    assert await publisher.close() == 0


async def test_who_stops_waiting_does_not_take_his_event_back() -> None:
    one = Site()
    await one.listen()
    one.broker.block()
    async with one.publisher() as publisher:
        said = publisher.turn_acted("t1", 1, acted(1))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(said, 0)
        after = publisher.turn_acted("t1", 1, acted(2))
        one.broker.unblock()
        await after
    assert [event["data"]["turn_id"] for event in one.events()] == ["u1", "u2"]


async def test_what_waits_together_may_go_as_a_batch() -> None:
    async with site(batches=True, key="engine") as (one, publisher):
        ids = await asyncio.gather(
            *(publisher.turn_acted("t1", 1, acted(number)) for number in range(600)),
            publisher.table_closed("table-7"),
        )
    keys = [delivery.routing_key for delivery in one.got]
    assert keys.count("55.engine") == 3, "256, 256 and 88"
    assert keys.count("4.engine") == 1
    of_table = [event["id"] for event in one.events() if event["subject"] == "t1/1"]
    assert of_table == ids[:-1]


async def test_a_batch_is_not_too_large() -> None:
    async with site(batches=True) as (one, publisher):
        players = tuple("p" * 250 + str(number) for number in range(100))
        hand = HandEnded(hand_id="h", players=players)
        await asyncio.gather(*(publisher.hand_ended("t1", hand) for _ in range(60)))
    assert len(one.events()) == 60
    assert len(one.got) == 2
    assert all(len(delivery.body) <= batches.MAX_BYTES for delivery in one.got)


async def test_stamps_rise_even_where_the_clock_is_put_back() -> None:
    times = iter([5_000_000, 1_000_000, 1_000_000])
    async with site(clock=lambda: next(times)) as (one, publisher):
        for number in range(3):
            await publisher.turn_acted("t1", 1, acted(number))
    assert [event["time"][-8:-1] for event in one.events()] == [".005000"[:7], ".005001", ".005002"]


@pytest.mark.parametrize(
    ("table", "seat", "at", "match"),
    [
        ("no such table", 1, None, "subject"),
        ("t1", 11, None, "subject"),
        ("t1", 1, datetime(2026, 3, 1), "must have an offset"),  # noqa: DTZ001 - that is it
    ],
)
async def test_what_the_service_would_refuse_is_not_sent(
    table: str, seat: int, at: datetime | None, match: str
) -> None:
    async with site() as (one, publisher):
        with pytest.raises(InvalidEvent, match=match):
            publisher.turn_started(table, seat, TURN, at=at)
    assert one.got == []


@pytest.mark.parametrize(
    "turn",
    [
        DiscardTurn(cards=("As", "Kd"), **WHOSE),
        BringInTurn(**WHOSE),
        DrawTurn(**WHOSE),
    ],
    ids=["discard", "bring_in", "draw"],
)
async def test_a_turn_is_of_the_kind_of_its_class(
    turn: TurnStarted, request: pytest.FixtureRequest
) -> None:
    async with site() as (one, publisher):
        await publisher.turn_started("t1", 1, turn)
        (delivery,) = one.got
        read = events.decode(delivery.body).data
        assert (type(read), read) == (type(turn), turn)
        assert read.kind == request.node.callspec.id


@pytest.mark.parametrize("wrong", [{"to_call": 1.5}, {"to_call": -1}, {"turn_id": 7}])
def test_a_payload_that_is_wrong_by_itself_is_a_value_error(wrong: dict[str, Any]) -> None:
    money = {"to_call": 100, "contributed": 50, "pots": (450,), "big_blind": 100}
    with pytest.raises(ValueError, match=next(iter(wrong))):
        BettingTurn(**{**WHOSE, **money, **wrong})


async def test_a_missing_exchange_is_told_as_that(caplog: pytest.LogCaptureFixture) -> None:
    one = Site()
    async with one.publisher() as publisher:
        sent = publisher.turn_started("t1", 1, TURN)
        await until(lambda: "start the service, or seatwarden conform --play" in caplog.text)
        assert "the exchange seatwarden.events is not there" in caplog.text
        assert "no connection" not in caplog.text
        await one.listen()
        await sent


async def test_what_cannot_be_is_said_at_once() -> None:
    with pytest.raises(ValueError, match="does not begin with amqp"):
        Publisher("http://broker/", "/e")
    publisher = Publisher(MemoryTransport(MemoryBroker()), "/e")
    with pytest.raises(RuntimeError, match="async with"):
        publisher.table_closed("t1")
