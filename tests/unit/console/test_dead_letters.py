"""Listing and redriving dead letters."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from actors.admin.dead_letters import Filter, fetch_dead_letters, get_cause
from actors.broker.memory import MemoryTransport
from actors.broker.topology import DEAD_LETTERS, EVENTS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.console import dead_letters
from statecharts.messages.errors import RefusalCode
from tests.support.console.client import TOKEN, Client, Response, running_console
from tests.support.dead_letters import NOW, make_dead_letter, make_event, make_turn_started
from tests.support.workers import WorkerHarness, running_worker, settle

REDRIVE_HEADERS = {"authorization": f"Bearer {TOKEN}", "x_seatwarden_console": "redrive"}


@asynccontextmanager
async def console_with_dead_letters(
    letters: Iterable[Message], token: str | None = TOKEN
) -> AsyncIterator[tuple[WorkerHarness, Client]]:
    async with running_worker() as harness, running_console(harness, token=token) as console:
        connection = await MemoryTransport(harness.broker).connect()
        redriven = Topology(queues=(Queue("redriven"),), bindings=(Binding("redriven", EVENTS),))
        await connection.declare(redriven)
        for item in letters:
            await connection.publish(item)
        await connection.close()
        console.headers["authorization"] = f"Bearer {TOKEN}"
        yield harness, console


async def redrive(console: Client, body: object, **headers: str) -> Response:
    if isinstance(body, dict):
        body = {"reason": "ticket 7", **body}
    response = await console.post(
        "/api/dead-letters/redrive", body, **{**REDRIVE_HEADERS, **headers}
    )
    await settle()
    return response


def redriven_ids(harness: WorkerHarness) -> list[str]:
    events = (item for item in harness.broker.messages("redriven") if item.kind is None)
    return [json.loads(item.body)["id"] for item in events]


async def test_messages_are_grouped_by_code() -> None:
    letters = [
        make_dead_letter(make_event(id_="e1")),
        make_dead_letter(make_event(id_="e2"), RefusalCode.STALE, 1),
        make_dead_letter(make_event(id_="e3"), seconds=2, redriven=1),
        make_dead_letter(b"\xff no JSON" + b"x" * 9_000, RefusalCode.MALFORMED, 3),
    ]
    async with console_with_dead_letters(letters) as (harness, console):
        data = (await console.get("/api/dead-letters")).json
        assert (data["total"], data["unread"]) == (4, 0)
        assert [(item["code"], item["count"]) for item in data["groups"]] == [
            ("failed", 2), ("malformed", 1), ("stale", 1),
        ]  # fmt: skip
        failed, malformed, _ = data["groups"]
        assert failed["description"] == get_cause("failed")
        assert failed["examples"][0] == {
            "id": failed["examples"][0]["id"], "received": "2026-03-01T20:15:00.000000Z",
            "source": "/engines/ring-3", "type": "seatwarden.seat.vacated.v1", "event_id": "e1",
            "time": "2026-03-01T20:15:00.000000Z", "expected_refusal": None,
            "table_id": "t1", "detail": "the detail of failed", "redriven": 0,
            "first_refused": "2026-03-01T20:15:00.000000Z",
            "body": make_event(id_="e1").decode(),
        }  # fmt: skip
        assert len(malformed["examples"][0]["body"]) == 4_096
        assert harness.broker.depth(DEAD_LETTERS) == 4
        again = (await console.get("/api/dead-letters")).json
        assert again == data


async def test_repeated_refusal_is_predicted() -> None:
    letters = [
        make_dead_letter(make_turn_started(NOW - 10**12), RefusalCode.STALE),
        make_dead_letter(make_turn_started(NOW - 10**12, "e2"), RefusalCode.STALE, 1, redriven=1),
        make_dead_letter(make_event(id_="e3"), RefusalCode.FAILED),
        make_dead_letter(b"no JSON", RefusalCode.MALFORMED),
    ]
    async with console_with_dead_letters(letters) as (_, console):
        groups = (await console.get("/api/dead-letters")).json["groups"]
        result = {item["code"]: (item["retryable"], item["expected_refusals"]) for item in groups}
        assert result == {"stale": (False, 1), "failed": (True, 0), "malformed": (False, 1)}
        reasons = {item["code"]: item["examples"][0]["expected_refusal"] for item in groups}
        assert reasons == {"stale": "stale", "failed": None, "malformed": "malformed"}


async def test_examples_are_limited() -> None:
    many = [make_dead_letter(make_event(id_=f"e{number}")) for number in range(30)]
    async with console_with_dead_letters(many) as (_, console):
        [group] = (await console.get("/api/dead-letters")).json["groups"]
        assert (group["count"], len(group["examples"])) == (30, 20)


async def test_long_queue_is_not_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dead_letters, "MAX_DEAD_LETTERS", 2)
    async with console_with_dead_letters(
        [make_dead_letter(make_event(id_=f"e{n}")) for n in range(3)]
    ) as (
        harness,
        console,
    ):
        data = (await console.get("/api/dead-letters")).json
        assert (data["total"], data["unread"], data["groups"]) == (3, 3, [])
        assert "`seatwarden dead-letters`" in data["warning"]
        response = await redrive(console, {"code": "failed"})
        assert (response.status, response.json["error"]["code"]) == (409, "queue-too-long")
        assert redriven_ids(harness) == []


async def test_redrive_preserves_order_and_is_logged() -> None:
    letters = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number) for number in range(5)
    ]
    async with console_with_dead_letters(
        [*letters, make_dead_letter(make_event(id_="x"), RefusalCode.STALE)]
    ) as (harness, console):
        response = await redrive(console, {"code": "failed"})
        assert response.status == 200
        assert response.json == {"redriven": 5, "remaining": 1, "notes": []}
        assert redriven_ids(harness) == [f"e{number}" for number in range(5)]
        assert harness.broker.depth(DEAD_LETTERS) == 1
        entry = console.log.entries[-1]
        assert (entry["address"], entry["code"], entry["redriven"]) == ("127.0.0.1", "failed", 5)
        assert (await redrive(console, {"code": "failed"})).json["redriven"] == 0
        assert len(redriven_ids(harness)) == 5


async def test_concurrent_requests_redrive_once() -> None:
    letters = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number) for number in range(5)
    ]
    async with console_with_dead_letters(letters) as (harness, console):
        responses = await asyncio.gather(*(redrive(console, {"code": "failed"}) for _ in range(3)))
        assert sorted(item.json["redriven"] for item in responses) == [0, 0, 5]
        assert len(redriven_ids(harness)) == 5


async def test_redrive_by_id() -> None:
    async with console_with_dead_letters(
        [make_dead_letter(make_event(id_="a")), make_dead_letter(make_event(id_="b"))]
    ) as (harness, console):
        [group] = (await console.get("/api/dead-letters")).json["groups"]
        name = next(item["id"] for item in group["examples"] if item["event_id"] == "b")
        assert (await redrive(console, {"ids": [name]})).json["redriven"] == 1
        assert redriven_ids(harness) == ["b"]


async def test_previously_redriven_message_is_skipped() -> None:
    async with console_with_dead_letters([make_dead_letter(make_event(), redriven=1)]) as (
        harness,
        console,
    ):
        response = (await redrive(console, {"code": "failed"})).json
        assert (response["redriven"], response["remaining"]) == (0, 1)
        assert response["notes"][0].startswith("1 skipped")
        assert redriven_ids(harness) == []


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"authorization": ""}, 401),
        ({"authorization": "Bearer wrong-wrong-wrong"}, 401),
        ({"x_seatwarden_console": ""}, 403),
        ({"x_seatwarden_console": "yes"}, 403),
        ({"origin": "null"}, 403),
        ({"origin": ""}, 403),
        ({"origin": "http://evil.example"}, 403),
        ({"host": "evil.example", "origin": "http://evil.example"}, 421),
        ({"sec_fetch_site": "cross-site"}, 403),
    ],
)
async def test_redrive_needs_token_origin_and_header(headers: dict[str, str], status: int) -> None:
    async with console_with_dead_letters([make_dead_letter(make_event())]) as (harness, console):
        assert (await redrive(console, {"code": "failed"}, **headers)).status == status
        assert (await console.get("/api/dead-letters/redrive", **REDRIVE_HEADERS)).status == 405
        assert redriven_ids(harness) == []
        assert harness.broker.depth(DEAD_LETTERS) == 1


async def test_console_without_a_token_is_read_only() -> None:
    async with console_with_dead_letters([make_dead_letter(make_event())], token=None) as (
        harness,
        console,
    ):
        info = (await console.get("/api/info")).json
        assert info["can_redrive"] is False
        assert (await console.get("/api/dead-letters")).json["total"] == 1
        response = await redrive(console, {"code": "failed"})
        assert (response.status, response.json["error"]["code"]) == (403, "read-only")
        assert "SEATWARDEN_CONSOLE_TOKEN" in response.json["error"]["advice"]
        assert redriven_ids(harness) == []


@pytest.mark.parametrize(
    "body",
    [b"", b"no", [], {}, {"code": ""}, {"code": 1}, {"ids": []}, {"ids": "all"}, {"ids": [1]},
     {"code": "failed", "ids": ["a"]}, {"all": True}, {"code": "x" * 300}],
)  # fmt: skip
async def test_invalid_selection_is_rejected(body: Any) -> None:
    async with console_with_dead_letters([make_dead_letter(make_event())]) as (harness, console):
        response = await redrive(console, body)
        assert (response.status, response.json["error"]["code"]) == (422, "invalid-request")
        assert redriven_ids(harness) == []


async def test_queue_held_by_another_client() -> None:
    async with console_with_dead_letters([make_dead_letter(make_event())]) as (harness, console):
        other = await MemoryTransport(harness.broker).connect()
        async with fetch_dead_letters(other, Filter()):
            response = await console.get("/api/dead-letters")
            assert (response.status, response.json["error"]["code"]) == (409, "queue-busy")
            assert (await redrive(console, {"code": "failed"})).status == 409
        await other.close()
        assert (await console.get("/api/dead-letters")).json["total"] == 1


async def test_broker_unavailable() -> None:
    async with console_with_dead_letters([]) as (harness, console):
        harness.broker.stop()
        assert (await console.get("/api/dead-letters")).status == 503
        assert (await redrive(console, {"code": "failed"})).status == 503
        harness.broker.start()
