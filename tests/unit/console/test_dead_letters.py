"""Listing and redriving dead letters."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any

import pytest

from actors.admin.dead_letters import Filter, fetch_dead_letters
from actors.broker.memory import MemoryTransport
from actors.broker.topology import DEAD_LETTERS, EVENTS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.console import dead_letters
from statecharts.messages.errors import RejectionCode
from tests.support.console.client import TOKEN, Client, Response, running_console
from tests.support.dead_letters import NOW, make_dead_letter, make_event, make_turn_started
from tests.support.workers import WorkerHarness, running_worker, settle

ALLOWED = {"authorization": f"Bearer {TOKEN}", "x_seatwarden_console": "redrive"}


@asynccontextmanager
async def with_letters(
    letters: Iterable[Message], token: str | None = TOKEN
) -> AsyncIterator[tuple[WorkerHarness, Client]]:
    async with running_worker() as house, running_console(house, token=token) as console:
        connection = await MemoryTransport(house.broker).connect()
        redriven = Topology(queues=(Queue("redriven"),), bindings=(Binding("redriven", EVENTS),))
        await connection.declare(redriven)
        for item in letters:
            await connection.publish(item)
        await connection.close()
        console.headers["authorization"] = f"Bearer {TOKEN}"
        yield house, console


async def redrive(console: Client, body: object, **headers: str) -> Response:
    response = await console.post("/api/letters/redrive", body, **{**ALLOWED, **headers})
    await settle()
    return response


def redriven_ids(house: WorkerHarness) -> list[str]:
    return [json.loads(item.body)["id"] for item in house.broker.messages("redriven")]


async def test_letters_are_grouped_by_code() -> None:
    letters = [
        make_dead_letter(make_event(id_="e1")),
        make_dead_letter(make_event(id_="e2"), RejectionCode.STALE, 1),
        make_dead_letter(make_event(id_="e3"), seconds=2, redriven=1),
        make_dead_letter(b"\xff no JSON" + b"x" * 9_000, RejectionCode.MALFORMED, 3),
    ]
    async with with_letters(letters) as (house, console):
        data = (await console.get("/api/letters")).json
        assert (data["total"], data["not_looked_at"]) == (4, 0)
        assert [(item["code"], item["count"]) for item in data["codes"]] == [
            ("failed", 2), ("malformed", 1), ("stale", 1),
        ]  # fmt: skip
        failed, malformed, _ = data["codes"]
        assert failed["what"] == dead_letters.DESCRIPTIONS["failed"]
        assert failed["letters"][0] == {
            "id": failed["letters"][0]["id"], "received": "2026-03-01T20:15:00.000000Z",
            "source": "/engines/ring-3", "type": "seatwarden.seat.vacated.v1", "event_id": "e1",
            "time": "2026-03-01T20:15:00.000000Z", "refused_again": None,
            "table_id": "t1", "detail": "the detail of failed", "redriven": 0,
            "first_refused": "2026-03-01T20:15:00.000000Z",
            "body": make_event(id_="e1").decode(),
        }  # fmt: skip
        assert len(malformed["letters"][0]["body"]) == 4_096
        assert house.broker.depth(DEAD_LETTERS) == 4
        again = (await console.get("/api/letters")).json
        assert again == data


async def test_repeated_rejection_is_predicted() -> None:
    letters = [
        make_dead_letter(make_turn_started(NOW - 10**12), RejectionCode.STALE),
        make_dead_letter(make_turn_started(NOW - 10**12, "e2"), RejectionCode.STALE, 1, redriven=1),
        make_dead_letter(make_event(id_="e3"), RejectionCode.FAILED),
        make_dead_letter(b"no JSON", RejectionCode.MALFORMED),
    ]
    async with with_letters(letters) as (_, console):
        codes = (await console.get("/api/letters")).json["codes"]
        result = {item["code"]: (item["gets_better"], item["refused_again"]) for item in codes}
        assert result == {"stale": (False, 1), "failed": (True, 0), "malformed": (False, 1)}
        reasons = {item["code"]: item["letters"][0]["refused_again"] for item in codes}
        assert reasons == {"stale": "stale", "failed": None, "malformed": "malformed"}


async def test_examples_are_limited() -> None:
    many = [make_dead_letter(make_event(id_=f"e{number}")) for number in range(30)]
    async with with_letters(many) as (_, console):
        [code] = (await console.get("/api/letters")).json["codes"]
        assert (code["count"], len(code["letters"])) == (30, 20)


async def test_long_queue_is_not_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dead_letters, "MAX_DEAD_LETTERS", 2)
    async with with_letters([make_dead_letter(make_event(id_=f"e{n}")) for n in range(3)]) as (
        house,
        console,
    ):
        data = (await console.get("/api/letters")).json
        assert (data["total"], data["not_looked_at"], data["codes"]) == (3, 3, [])
        assert "`seatwarden dead-letters`" in data["why"]
        response = await redrive(console, {"code": "failed"})
        assert (response.status, response.json["error"]["code"]) == (409, "too-many-letters")
        assert redriven_ids(house) == []


async def test_redrive_preserves_order_and_is_logged() -> None:
    letters = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number) for number in range(5)
    ]
    async with with_letters(
        [*letters, make_dead_letter(make_event(id_="x"), RejectionCode.STALE)]
    ) as (house, console):
        response = await redrive(console, {"code": "failed"})
        assert response.status == 200
        assert response.json == {"redriven": 5, "left": 1, "told": []}
        assert redriven_ids(house) == [f"e{number}" for number in range(5)]
        assert house.broker.depth(DEAD_LETTERS) == 1
        entry = console.log.entries[-1]
        assert (entry["address"], entry["code"], entry["redriven"]) == ("127.0.0.1", "failed", 5)
        assert (await redrive(console, {"code": "failed"})).json["redriven"] == 0
        assert len(redriven_ids(house)) == 5


async def test_concurrent_requests_redrive_once() -> None:
    letters = [
        make_dead_letter(make_event(id_=f"e{number}"), seconds=number) for number in range(5)
    ]
    async with with_letters(letters) as (house, console):
        answers = await asyncio.gather(*(redrive(console, {"code": "failed"}) for _ in range(3)))
        assert sorted(item.json["redriven"] for item in answers) == [0, 0, 5]
        assert len(redriven_ids(house)) == 5


async def test_redrive_by_id() -> None:
    async with with_letters(
        [make_dead_letter(make_event(id_="a")), make_dead_letter(make_event(id_="b"))]
    ) as (house, console):
        [code] = (await console.get("/api/letters")).json["codes"]
        name = next(item["id"] for item in code["letters"] if item["event_id"] == "b")
        assert (await redrive(console, {"ids": [name]})).json["redriven"] == 1
        assert redriven_ids(house) == ["b"]


async def test_previously_redriven_letter_is_skipped() -> None:
    async with with_letters([make_dead_letter(make_event(), redriven=1)]) as (house, console):
        response = (await redrive(console, {"code": "failed"})).json
        assert (response["redriven"], response["left"]) == (0, 1)
        assert response["told"][0].startswith("1 skipped")
        assert redriven_ids(house) == []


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
    async with with_letters([make_dead_letter(make_event())]) as (house, console):
        assert (await redrive(console, {"code": "failed"}, **headers)).status == status
        assert (await console.get("/api/letters/redrive", **ALLOWED)).status == 405
        assert redriven_ids(house) == []
        assert house.broker.depth(DEAD_LETTERS) == 1


async def test_console_without_a_token_is_read_only() -> None:
    async with with_letters([make_dead_letter(make_event())], token=None) as (house, console):
        me = (await console.get("/api/me")).json
        assert me["may_redrive"] is False
        assert "SEATWARDEN_CONSOLE_TOKEN" in me["why_not"]
        assert (await console.get("/api/letters")).json["total"] == 1
        response = await redrive(console, {"code": "failed"})
        assert (response.status, response.json["error"]["code"]) == (403, "no-token")
        assert redriven_ids(house) == []


@pytest.mark.parametrize(
    "body",
    [b"", b"no", [], {}, {"code": ""}, {"code": 1}, {"ids": []}, {"ids": "all"}, {"ids": [1]},
     {"code": "failed", "ids": ["a"]}, {"all": True}, {"code": "x" * 300}],
)  # fmt: skip
async def test_invalid_selection_is_rejected(body: Any) -> None:
    async with with_letters([make_dead_letter(make_event())]) as (house, console):
        response = await redrive(console, body)
        assert (response.status, response.json["error"]["code"]) == (422, "unusable")
        assert redriven_ids(house) == []


async def test_queue_held_by_another_client() -> None:
    async with with_letters([make_dead_letter(make_event())]) as (house, console):
        other = await MemoryTransport(house.broker).connect()
        async with fetch_dead_letters(other, Filter()):
            response = await console.get("/api/letters")
            assert (response.status, response.json["error"]["code"]) == (409, "not-now")
            assert (await redrive(console, {"code": "failed"})).status == 409
        await other.close()
        assert (await console.get("/api/letters")).json["total"] == 1


async def test_broker_unavailable() -> None:
    async with with_letters([]) as (house, console):
        house.broker.stop()
        assert (await console.get("/api/letters")).status == 503
        assert (await redrive(console, {"code": "failed"})).status == 503
        house.broker.start()
