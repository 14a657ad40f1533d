"""Listing dead letters."""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from actors.admin.dead_letters import get_cause, scan_dead_letters
from actors.broker.memory import MemoryTransport
from actors.broker.streams import subscribe
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Message
from actors.console import dead_letters
from actors.console.dead_letters import _describe_body
from statecharts.messages.errors import RefusalCode
from tests.support.console.client import TOKEN, Client, running_console
from tests.support.dead_letters import make_dead_letter, make_event
from tests.support.workers import WorkerHarness, running_worker, settle


@asynccontextmanager
async def console_with_dead_letters(
    letters: Iterable[Message],
) -> AsyncIterator[tuple[WorkerHarness, Client]]:
    async with running_worker() as harness, running_console(harness, token=TOKEN) as console:
        connection = await MemoryTransport(harness.broker).connect()
        for item in letters:
            await connection.publish(item)
        await connection.close()
        console.headers["authorization"] = f"Bearer {TOKEN}"
        yield harness, console


async def test_messages_are_grouped_by_code() -> None:
    letters = [
        make_dead_letter(make_event(id_="e1")),
        make_dead_letter(make_event(id_="e2"), RefusalCode.STALE, 1),
        make_dead_letter(make_event(id_="e3"), seconds=2),
        make_dead_letter(b"\xff no JSON" + b"x" * 9_000, RefusalCode.MALFORMED, 3),
    ]
    async with console_with_dead_letters(letters) as (harness, console):
        data = (await console.get("/api/dead-letters")).json
        assert (data["total"], data["unread"]) == (4, 0)
        assert [(item["code"], item["count"]) for item in data["groups"]] == [
            ("malformed", 1), ("failed", 2), ("stale", 1),
        ]  # fmt: skip
        malformed, failed, _ = data["groups"]
        assert failed["description"] == get_cause("failed")
        assert failed["examples"][1] == {
            "id": failed["examples"][1]["id"], "received": "2026-03-01T20:15:00.000000Z",
            "source": "/engines/ring-3", "type": "seatwarden.seat.vacated.v1", "event_id": "e1",
            "time": "2026-03-01T20:15:00.000000Z",
            "table_id": "t1", "detail": "the detail of failed", "omitted_problems": [],
            "body": make_event(id_="e1").decode(),
        }  # fmt: skip
        assert len(malformed["examples"][0]["body"]) == 4_096
        assert harness.broker.depth(DEAD_LETTERS) == 4
        again = (await console.get("/api/dead-letters")).json
        assert again == data


async def test_examples_are_limited() -> None:
    many = [make_dead_letter(make_event(id_=f"e{number}")) for number in range(30)]
    async with console_with_dead_letters(many) as (_, console):
        [group] = (await console.get("/api/dead-letters")).json["groups"]
        assert (group["count"], len(group["examples"])) == (30, 20)


async def test_pages_reach_every_dead_letter_newest_first() -> None:
    letters = [make_dead_letter(make_event(id_=str(n)), seconds=n) for n in range(250)]
    other = make_dead_letter(make_event(), RefusalCode.STALE, 100)
    async with console_with_dead_letters([*letters, other]) as (_, console):
        ids = []
        path = first = "/api/dead-letters?code=failed"
        for _page in range(3):
            [group] = (await console.get(path)).json["groups"]
            ids += [int(example["event_id"]) for example in group["examples"]]
            path = f"{first}&before={group['next_cursor']}"
    assert ids == list(reversed(range(250)))
    assert (group["count"], group["next_cursor"]) == (250, None)


async def test_queue_is_read_again_only_when_it_has_changed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fetch = AsyncMock(wraps=scan_dead_letters)
    monkeypatch.setattr(dead_letters, "scan_dead_letters", fetch)
    monkeypatch.setattr(dead_letters, "REST_FACTOR", 0)
    older = make_dead_letter(make_event(), seconds=-86_400)
    async with console_with_dead_letters([older]) as (harness, console):
        for _ in range(3):
            await console.get("/api/dead-letters")
        assert fetch.await_count == 1
        await harness.publish("turn.started", {})
        await harness.advance(1)
        newest, _older = (await console.get("/api/dead-letters")).json["groups"]
    [example] = newest["examples"]
    assert example["detail"].endswith(f"and {len(example['omitted_problems'])} more")


@pytest.mark.parametrize(("read_seconds", "is_reused"), [(0.01, False), (5, True)])
def test_queue_of_the_same_length_is_read_again_unless_that_is_slow(
    read_seconds: float, is_reused: bool
) -> None:
    page = dead_letters.CachedPage({"total": 1}, read_at=0, duration=read_seconds)
    assert page.is_usable(now=60, queue_length=1) == is_reused


async def test_queue_held_by_another_client() -> None:
    async with console_with_dead_letters([make_dead_letter(make_event())]) as (harness, console):
        other = await MemoryTransport(harness.broker).connect()
        async with subscribe(other, DEAD_LETTERS, 1):
            response = await console.get("/api/dead-letters")
            assert (response.status, response.json["error"]["code"]) == (409, "queue-busy")
        await other.close()
        assert (await console.get("/api/dead-letters")).json["total"] == 1


async def test_broker_unavailable() -> None:
    async with console_with_dead_letters([]) as (harness, console):
        harness.broker.stop()
        await settle()
        assert (await console.get("/api/dead-letters")).status == 503
        harness.broker.start()


@pytest.mark.parametrize(
    ("body", "is_shown"),
    [
        ('{"player_id": "user:ricardo", "seat": 99}', True),
        ('{"player_id": "user:ricardo", "cards": ["As"]}', False),
        ('{"player_id": "p9, card: As", "seat": 99}', False),
    ],
)
def test_id_with_a_colon_is_not_taken_for_a_card(body, is_shown):
    assert (_describe_body(body) == body) == is_shown
