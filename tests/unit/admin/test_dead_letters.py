"""Reading dead letters on the in-memory broker."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from actors.admin import dead_letters
from actors.admin.dead_letters import (
    DeadLetter,
    Filter,
    QueueUnavailableError,
    fetch_dead_letters,
)
from actors.broker.memory import MemoryConnection
from actors.broker.streams import subscribe
from actors.broker.topology import DEAD_LETTER_DAYS, DEAD_LETTERS
from actors.broker.transport import Message
from statecharts.base.time import SECOND
from statecharts.messages.errors import RefusalCode
from tests.support.broker import FaultyBroker
from tests.support.dead_letters import (
    NOW,
    make_dead_letter,
    make_event,
    populate_broker,
)
from tests.support.workers import running_worker, settle


async def read_letters(
    connection: MemoryConnection, selection: Filter | None = None
) -> list[DeadLetter]:
    return list((await fetch_dead_letters(connection, selection or Filter())).letters)


def dead_letter_bodies(broker: FaultyBroker) -> list[bytes]:
    return [letter.body for letter in broker.messages(DEAD_LETTERS)]


async def test_reading_preserves_queue_order(
    broker: FaultyBroker, connection: MemoryConnection
) -> None:
    sent = [make_event(id_=f"e{number}") for number in range(20)]
    await populate_broker(connection, [make_dead_letter(body) for body in sent])
    for _ in range(3):
        assert [letter.body for letter in await read_letters(connection)] == sent
        assert dead_letter_bodies(broker) == sent
    assert await read_letters(connection, Filter(ids=("e7",)))
    assert dead_letter_bodies(broker) == sent


async def test_filters_are_combined(connection: MemoryConnection) -> None:
    await populate_broker(
        connection,
        [
            make_dead_letter(make_event(id_="e1"), RefusalCode.FAILED, 0),
            make_dead_letter(make_event(id_="e2", table="t2"), RefusalCode.FAILED, 10),
            make_dead_letter(make_event("turn.acted", id_="e3"), RefusalCode.STALE, 20),
            make_dead_letter(b"not json", RefusalCode.MALFORMED, 30),
        ],
    )
    by_event_id = {letter.attributes.get("id"): letter for letter in await read_letters(connection)}

    async def matching_ids(**conditions: Any) -> list[str | None]:
        selection = Filter()._replace(**conditions)
        return [letter.attributes.get("id") for letter in await read_letters(connection, selection)]

    assert await matching_ids(codes=("failed",)) == ["e1", "e2"]
    assert await matching_ids(codes=("stale", "malformed")) == ["e3", None]
    assert await matching_ids(table="t1") == ["e1", "e3"]
    assert await matching_ids(table="t1", codes=("failed",)) == ["e1"]
    assert await matching_ids(source="/engines/ring-3") == ["e1", "e2", "e3"]
    assert await matching_ids(type="turn.acted") == ["e3"]
    assert await matching_ids(since=NOW + 10 * SECOND) == ["e2", "e3", None]
    assert await matching_ids(until=NOW + 10 * SECOND) == ["e1"]
    assert await matching_ids(ids=(by_event_id[None].id,)) == [None]
    assert await matching_ids(ids=("e2", "e9")) == ["e2"]


async def test_sources_are_named_without_their_random_suffix(connection: MemoryConnection) -> None:
    sources = ["/engines/ring-3@0123456789ab", "/engines/ring-3@ba9876543210"]
    bodies = (make_event().replace(b"/engines/ring-3", source.encode()) for source in sources)
    await populate_broker(connection, map(make_dead_letter, bodies))
    letters = await read_letters(connection, Filter(source="/engines/ring-3"))
    assert [letter.attributes["source"] for letter in letters] == sources
    assert await read_letters(connection, Filter(source=sources[0])) == letters[:1]
    [group] = dead_letters.summarize_by_code(letters)
    assert group["sources"] == {"/engines/ring-3": 2}


async def test_arbitrary_messages_are_tolerated(
    connection: MemoryConnection,
) -> None:
    malformed = [b"", b"\xff\x00", b"[1, 2]", b'{"id": 7, "subject": "' + b"x" * 900 + b'/1"}']
    await populate_broker(connection, [])
    for body in malformed:
        await connection.publish(Message("", DEAD_LETTERS, body, headers={"received": "when?"}))
    letters = await read_letters(connection)
    assert [letter.body for letter in letters] == malformed
    assert {(letter.code, letter.refused_at, letter.table) for letter in letters} == {
        ("", None, None)
    }


async def test_concurrent_reader_is_rejected(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "TIMEOUT_SECONDS", 0.01)
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with subscribe(connection, DEAD_LETTERS, 1):
        with pytest.raises(QueueUnavailableError, match="another consumer"):
            await read_letters(connection)
    assert len(await read_letters(connection)) == 1


async def test_reader_waits_for_the_previous_one(connection: MemoryConnection) -> None:
    await populate_broker(connection, [make_dead_letter(make_event())])
    async with subscribe(connection, DEAD_LETTERS, 1):
        second = asyncio.create_task(read_letters(connection))
        await settle()
        assert not second.done()
    assert len(await second) == 1


async def test_messages_beyond_the_prefetch_are_counted(
    connection: MemoryConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dead_letters, "PREFETCH", 3)
    await populate_broker(
        connection, [make_dead_letter(make_event(id_=f"e{number}")) for number in range(5)]
    )
    for _ in range(2):
        letters, unread = await fetch_dead_letters(connection, Filter())
        assert ([letter.attributes["id"] for letter in letters], unread) == (["e0", "e1", "e2"], 2)


async def test_dead_letters_expire() -> None:
    async with running_worker() as harness:
        await harness.publish_raw(b"not json", "55")
        await harness.stop()
        harness.clock.advance((DEAD_LETTER_DAYS * 86_400 - 1) * SECOND)
        assert harness.broker.depth(DEAD_LETTERS) == 1
        harness.clock.advance(2 * SECOND)
        assert harness.broker.depth(DEAD_LETTERS) == 0


async def test_missing_queue_suggests_topology_apply(
    connection: MemoryConnection,
) -> None:
    with pytest.raises(QueueUnavailableError, match="seatwarden topology apply"):
        await read_letters(connection)


@pytest.mark.parametrize("lookup", [dead_letters.get_cause, dead_letters.get_remedy])
def test_every_code_has_its_own_text(lookup: Callable[[str], str]) -> None:
    assert len({*map(lookup, [*RefusalCode, "future-code"])}) == len(RefusalCode) + 1
