"""Who may say what: judged by the name that the broker vouches for, wherever a message has been."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
import structlog

from actors import policy as policies
from actors.admin import resharding
from actors.admin.dead_letters import Filter, fetch_dead_letters, plan_redrive, redrive
from actors.admin.resharding import Resharder
from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY, routing_key
from actors.broker.topology import DEAD_LETTERS, EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery, Message, PublishResult
from actors.shard.shard import Shard
from actors.shard.snapshots import ShardSnapshot
from actors.worker.journal import Record
from actors.worker.messages import REROUTED
from actors.worker.options import Options
from actors.worker.permissions import parse_publishers
from actors.worker.processor import DeliveryProcessor, dedup_key
from actors.worker.telemetry.metrics import Metrics
from statecharts.base.states import Trigger
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import decode
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.telemetry import counts
from tests.support.workers import (
    START,
    WorkerHarness,
    encode_event,
    running_worker,
    settle,
    turn_started,
)

LIST = "engine:turns,gateway:sessions,operator:relays"
OURS = "guest"
"""The user of the worker of a house."""
OPTIONS = Options(publishers=parse_publishers(LIST, OURS))
KEY = routing_key("t1")


LOST = encode_event("player.disconnected", "e-lost", {"player_id": "p1", "session_id": "s1"})


async def say(
    house: WorkerHarness,
    user: str,
    body: bytes,
    key: str = KEY,
    *,
    signed: bool = True,
    moved: bool = False,
) -> None:
    """Publish as one of the broker's users, with his name in `user_id` if `signed`."""
    connection = await MemoryTransport(house.broker, user=user).connect()
    headers = {REROUTED: 1} if moved else {}
    message = Message(EVENTS, key, body, headers=headers, user=user if signed else None)
    assert await connection.publish(message) is PublishResult.CONFIRMED
    await settle()
    await connection.close()


def letters(house: WorkerHarness) -> list[tuple[bytes, object, object]]:
    return [
        (one.body, one.headers["code"], one.headers.get("publisher"))
        for one in house.dead_letters()
    ]


async def decided(house: WorkerHarness) -> set[str]:
    await house.advance(45)
    return {turn for turn, *_ in house.decisions()}


# -- Each his own


async def test_each_says_what_is_his_to_say() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "engine", turn_started(to_call=0))
        await say(house, "gateway", LOST)
        assert house.dead_letters() == []
        await house.advance(20.2)
        assert [(turn, rule) for turn, _, rule, _ in house.decisions()] == [
            ("u1", "check-available")
        ]


async def test_what_is_not_his_to_say_is_a_dead_letter_and_changes_nothing() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "gateway", turn_started())
        assert letters(house) == [(turn_started(), "forbidden-publisher", "gateway")]
        [told] = house.payloads("event.refused")
        assert (told["code"], told["refused_id"]) == ("forbidden-publisher", "u1")
        assert told["detail"] == (
            "user 'gateway' is for sessions alone; turn.started may be said by users for turns"
        )
        await say(house, "engine", turn_started("u2", "t1/2"))
        assert await decided(house) == {"u2"}
        assert counts(house.worker.metrics.rejections) == {"forbidden-publisher": 1}
        assert counts(house.worker.metrics.events)["turn.started", "refused"] == 1


async def test_who_does_not_say_who_he_is_is_refused() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "engine", turn_started(), signed=False)
        assert letters(house) == [(turn_started(), "forbidden-publisher", None)]
        assert "the message has no user_id" in house.payloads("event.refused")[0]["detail"]
        assert await decided(house) == set()


async def test_who_is_not_in_the_list_is_refused() -> None:
    async with running_worker(OPTIONS) as house:
        for user in ("stranger", OURS, "operator"):
            await say(house, user, turn_started())
        assert [publisher for *_, publisher in letters(house)] == ["stranger", OURS, "operator"]
        assert await decided(house) == set()


async def test_without_the_setting_anybody_may_say_anything() -> None:
    async with running_worker(Options()) as house:
        await say(house, "gateway", turn_started())
        await say(house, "stranger", LOST, signed=False)
        assert house.dead_letters() == []
        assert await decided(house) == {"u1"}


async def test_one_bad_event_of_a_batch_does_not_sink_the_others() -> None:
    async with running_worker(OPTIONS) as house:
        whole = b"[" + b",".join([turn_started(), LOST, turn_started("u2", "t1/2")]) + b"]"
        await say(house, "engine", whole)
        assert letters(house) == [(LOST, "forbidden-publisher", "engine")]
        assert await decided(house) == {"u1", "u2"}


async def test_a_whole_gateway_is_reset_by_gateways_alone() -> None:
    async with running_worker(OPTIONS) as house:
        reset = encode_event("gateway.reset", "r", {"gateway": "/engine"}, "-")
        session = {"player_id": "p1", "session_id": "s1"}
        await say(house, "gateway", encode_event("player.connected", "c", session))
        await say(house, "engine", turn_started())
        await say(house, "engine", reset, BROADCAST_KEY)
        assert [code for _, code, _ in letters(house)] == ["forbidden-publisher"]
        await say(house, "gateway", reset.replace(b'"r"', b'"r2"'), BROADCAST_KEY)
        assert len(letters(house)) == 1


# -- What we pass on


async def test_an_event_of_another_slot_keeps_its_publisher() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "engine", turn_started(), routing_key("another"))
        await say(house, "gateway", turn_started("u2", "t1/2"), routing_key("another"))
        assert house.worker.counts["rerouted"] == 1
        assert letters(house) == [(turn_started("u2", "t1/2"), "forbidden-publisher", "gateway")]
        assert await decided(house) == {"u1"}


@pytest.mark.parametrize("user", ["gateway", "stranger"])
async def test_who_may_not_pass_on_says_it_himself_whatever_the_header_says(user: str) -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, user, turn_started(), moved=True)
        connection = await MemoryTransport(house.broker, user=user).connect()
        forged = Message(
            EVENTS, KEY, turn_started("u2", "t1/2"), headers={ORIGINAL_PUBLISHER_HEADER: "engine"}
        )
        assert await connection.publish(forged) is PublishResult.CONFIRMED
        await settle()
        assert [publisher for *_, publisher in letters(house)] == [user, user]
        assert await decided(house) == set()


async def redriven(house: WorkerHarness, user: str = "operator") -> int:
    connection = await MemoryTransport(house.broker, user=user).connect()
    wanted = Filter(codes=tuple(RejectionCode))
    async with fetch_dead_letters(connection, wanted) as held:
        plan = plan_redrive(held.letters, wanted, house.clock.now(), include_redriven=True)
        done = await redrive(connection, held.consumer, plan.to_send)
    await connection.close()
    await settle()
    return done


async def test_a_letter_that_is_redriven_gains_no_authority() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "gateway", turn_started())
        await say(house, "engine", LOST, signed=False)
        for _ in range(2):
            assert await redriven(house) == 2
            assert [publisher for *_, publisher in letters(house)] == ["gateway", None]
        assert await decided(house) == set()


async def test_a_letter_that_is_redriven_loses_no_authority(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with running_worker(OPTIONS) as house:
        with monkeypatch.context() as broken:
            broken.setattr(Shard, "apply", lambda *_: 1 / 0)
            await say(house, "engine", turn_started())
            await say(house, "engine", turn_started("u2", "t1/2"), routing_key("another"))
        assert [one[1:] for one in letters(house)] == [("failed", "engine"), ("failed", "engine")]
        assert await redriven(house) == 2
        assert house.broker.depth(DEAD_LETTERS) == 0
        assert await decided(house) == {"u1", "u2"}


async def test_who_may_by_now_is_let_through_when_his_letter_is_redriven() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "backend", turn_started())
        await house.stop()
        more = parse_publishers(f"{LIST},backend:turns+sessions", OURS)
        house.options = replace(house.options, publishers=more)
        house.restart()
        await house.worker.ready.wait()
        assert await redriven(house) == 1
        assert await decided(house) == {"u1"}


async def test_what_an_operator_redrives_who_may_not_is_refused() -> None:
    async with running_worker(OPTIONS) as house:
        await say(house, "gateway", turn_started())
        assert await redriven(house, "stranger") == 1
        assert [publisher for *_, publisher in letters(house)] == ["stranger"]
        assert await decided(house) == set()


async def test_resharding_keeps_each_publisher(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resharding, "WATCH_SECONDS", 0.1)
    forbidden = turn_started("u3", "t3/1")
    work_off = Resharder._work_off  # noqa: SLF001 - the moment after it is what is tested

    async def then_more_comes(self: Resharder, *arguments: Any) -> None:
        await work_off(self, *arguments)
        await say(house, "engine", turn_started("u2", "t2/5"), routing_key("t2"))
        await say(house, "gateway", forbidden, routing_key("t3"))

    monkeypatch.setattr(Resharder, "_work_off", then_more_comes)
    async with running_worker(OPTIONS) as house:
        await say(house, "engine", turn_started())
        await house.advance(1)
        await house.stop()
        change = Resharder(
            MemoryTransport(house.broker, user="operator"), policies.load_bundled(), house.clock,
            house.options, house.log,
        )  # fmt: skip
        await change.run(3)
        house.restart()
        await house.worker.ready.wait()
        await settle()
        assert letters(house) == [(forbidden, "forbidden-publisher", "gateway")]
        assert await decided(house) == {"u1", "u2"}


def an_intake(options: Options = OPTIONS) -> DeliveryProcessor:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    shard, record = Shard(policies.load_bundled()), Record(ShardSnapshot({}, {}))
    return DeliveryProcessor(shard, options, log, Metrics(), record, START)


def test_a_batch_that_is_taken_apart_keeps_its_publisher() -> None:
    whole = Delivery(1, EVENTS, KEY, b"[1, 2]", user="gateway")
    assert [one.headers for one in an_intake().split_poison_batch(whole, START)] == [
        {ORIGINAL_PUBLISHER_HEADER: "gateway"}
    ] * 2
    ours = replace(whole, user=OURS, headers={ORIGINAL_PUBLISHER_HEADER: "engine"})
    assert [one.headers for one in an_intake().split_poison_batch(ours, START)] == [
        {ORIGINAL_PUBLISHER_HEADER: "engine"}
    ] * 2
    assert all(one.headers == {} for one in an_intake(Options()).split_poison_batch(whole, START))


def test_a_parked_message_keeps_its_publisher() -> None:
    *_, letter = an_intake().dead_letter_poison(
        Delivery(1, EVENTS, KEY, b"{}", user="gateway"), START
    )
    assert (letter.headers["code"], letter.headers["publisher"]) == ("failed", "gateway")


# -- Replay


async def test_a_verdict_that_is_in_the_journal_stays() -> None:
    """Whoever takes over with another list: what was judged is not judged again."""
    async with running_worker(OPTIONS) as house:
        await say(house, "gateway", turn_started())
        await house.kill()
        anybody = parse_publishers("engine:turns,gateway:turns+sessions", OURS)
        house.options = replace(house.options, publishers=anybody)
        house.restart()
        await house.worker.ready.wait()
        assert letters(house)[0] == (turn_started(), "forbidden-publisher", "gateway")
        assert await decided(house) == set()


def test_a_copy_of_what_somebody_was_forbidden_is_not_known() -> None:
    """His copy came first; when the right one is delivered again, it must not pass for done."""
    options = OPTIONS
    forbidden = Delivery(1, EVENTS, KEY, turn_started(), user="gateway")
    allowed = replace(forbidden, tag=2, user="engine", redelivered=True)
    publishers = options.publishers
    assert publishers is not None
    assert dedup_key(forbidden, publishers.principal(forbidden)) != dedup_key(
        allowed, publishers.principal(allowed)
    )
    assert dedup_key(forbidden) == dedup_key(allowed)


# -- The list


OF_PLAYERS = {"player.away", "player.back", "card.chosen"}
OF_SESSIONS = {"player.connected", "player.disconnected", "gateway.reset"}


@pytest.mark.parametrize("name", EVENT_TYPES)
def test_every_type_is_somebodys(name: Trigger) -> None:
    told = replace(decode(turn_started()), name=name)
    publishers = parse_publishers(LIST, OURS)
    may = set()
    for user in ("engine", "gateway", "operator", OURS):
        with suppress(EventRejectedError):
            publishers.check(told, Delivery(1, EVENTS, KEY, b"", user=user))
            may.add(user)
    both, sessions = {"engine", "gateway"}, {"gateway"}
    expected = both if name in OF_PLAYERS else sessions if name in OF_SESSIONS else {"engine"}
    assert may == expected


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("engine", "'engine' is no user with what he may say, like engine:turns,"),
        ("engine:", "user 'engine' is for ''; there are: turns, sessions, relays"),
        (":turns", "is no user"),
        ("engine:turns,,gateway:sessions", "'' is no user"),
        ("engine:turn,gateway:sessions", "user 'engine' is for 'turn'; there are: turns, "),
        ("engine:turns,engine:sessions", "user 'engine' stands there twice: write "),
        ("engine:turns", "nobody may say anything of sessions"),
        ("gateway:sessions,operator:relays", "nobody may say anything of turns"),
        ("seatwarden:turns,gateway:sessions", "user 'seatwarden' is the service's own"),
    ],
)
def test_a_list_that_cannot_be_meant_is_refused(text: str, told: str) -> None:
    with pytest.raises(ValueError, match=r".") as caught:
        parse_publishers(text, "seatwarden")
    assert told in str(caught.value)


def test_names_may_have_colons_and_spaces_may_stand_around() -> None:
    known = parse_publishers(" a:b:turns , gw : sessions,seatwarden:relays", "seatwarden")
    assert set(known.allowed) == {"a:b", "gw", "seatwarden"}
