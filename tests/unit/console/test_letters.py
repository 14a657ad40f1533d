"""Dead letters on the page: shown by code, redriven exactly once, and by nobody without a token."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from typing import Any

import pytest
from structlog import PrintLogger, wrap_logger
from structlog.testing import LogCapture

from actors.admin.dead_letters import Wanted, hold
from actors.broker.memory import MemoryTransport
from actors.broker.topology import DEAD_LETTERS, EVENTS
from actors.broker.transport import Binding, Message, Queue, Topology
from actors.console import letters as shown_letters
from statecharts.messages.errors import Code
from tests.support.dead_letters import NOW, event, letter, start
from tests.support.workers import House, a_house, settle
from tests.unit.console.asking import LOG, TOKEN, Answer, Shown, shown

ALLOWED = {"authorization": f"Bearer {TOKEN}", "x_seatwarden_console": "redrive"}
EVIL = "<img src=x onerror=alert(1)>"


@asynccontextmanager
async def with_letters(
    letters: Iterable[Message], token: str | None = TOKEN, log: Any = LOG
) -> AsyncIterator[tuple[House, Shown]]:
    """A service with dead letters, and a queue that hears all events."""
    async with a_house() as house, shown(house, token=token, log=log) as page:
        connection = await MemoryTransport(house.broker).connect()
        heard = Topology(queues=(Queue("heard"),), bindings=(Binding("heard", EVENTS),))
        await connection.declare(heard)
        for one in letters:
            await connection.publish(one)
        await connection.close()
        page.browser.headers["authorization"] = f"Bearer {TOKEN}"
        yield house, page


async def redrive(page: Shown, body: object, **headers: str) -> Answer:
    answer = await page.browser.post("/api/letters/redrive", body, **{**ALLOWED, **headers})
    await settle()
    return answer


def ids_heard(house: House) -> list[str]:
    return [json.loads(one.body)["id"] for one in house.broker.messages("heard")]


async def test_letters_are_shown_by_code_with_what_to_do() -> None:
    ours = [
        letter(event(id_="e1")),
        letter(event(id_="e2"), Code.STALE, 1),
        letter(event(id_="e3"), seconds=2, redriven=1),
        letter(b"\xff no JSON" + b"x" * 9_000, Code.MALFORMED, 3),
    ]
    async with with_letters(ours) as (house, page):
        told = (await page.browser.get("/api/letters")).json
        assert (told["total"], told["not_looked_at"]) == (4, 0)
        assert [(one["code"], one["count"]) for one in told["codes"]] == [
            ("failed", 2), ("malformed", 1), ("stale", 1),
        ]  # fmt: skip
        failed, malformed, _ = told["codes"]
        assert failed["what"] == "A fault of ours kept us from taking it."
        assert "redrive after the upgrade" in failed["do"]
        assert failed["letters"][0] == {
            "id": failed["letters"][0]["id"], "received": "2026-03-01T20:15:00.000000Z",
            "source": "/engines/ring-3", "type": "seatwarden.seat.vacated.v1", "event_id": "e1",
            "time": "2026-03-01T20:15:00.000000Z", "refused_again": None,
            "table_id": "t1", "detail": "the detail of failed", "redriven": 0,
            "first_refused": "2026-03-01T20:15:00.000000Z",
            "body": event(id_="e1").decode(),
        }  # fmt: skip
        assert len(malformed["letters"][0]["body"]) == 4_096
        assert house.broker.depth(DEAD_LETTERS) == 4
        again = (await page.browser.get("/api/letters")).json
        assert again == told


async def test_what_will_be_refused_again_is_told_before_anybody_redrives_it() -> None:
    ours = [
        letter(start(NOW - 10**12), Code.STALE),
        letter(start(NOW - 10**12, "e2"), Code.STALE, 1, redriven=1),
        letter(event(id_="e3"), Code.FAILED),
        letter(b"no JSON", Code.MALFORMED),
    ]
    async with with_letters(ours) as (_, page):
        codes = (await page.browser.get("/api/letters")).json["codes"]
        found = {one["code"]: (one["gets_better"], one["refused_again"]) for one in codes}
        assert found == {"stale": (False, 1), "failed": (True, 0), "malformed": (False, 1)}
        letters = {one["code"]: one["letters"][0]["refused_again"] for one in codes}
        assert letters == {"stale": "stale", "failed": None, "malformed": "malformed"}


async def test_of_each_code_20_are_named_in_full() -> None:
    many = [letter(event(id_=f"e{number}")) for number in range(30)]
    async with with_letters(many) as (_, page):
        [code] = (await page.browser.get("/api/letters")).json["codes"]
        assert (code["count"], len(code["letters"])) == (30, 20)


async def test_too_many_are_left_to_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shown_letters, "MOST_LETTERS", 2)
    async with with_letters([letter(event(id_=f"e{n}")) for n in range(3)]) as (house, page):
        told = (await page.browser.get("/api/letters")).json
        assert (told["total"], told["not_looked_at"], told["codes"]) == (3, 3, [])
        assert "`seatwarden dead-letters`" in told["why"]
        answer = await redrive(page, {"code": "failed"})
        assert (answer.status, answer.json["error"]["code"]) == (409, "too-many-letters")
        assert ids_heard(house) == []


async def test_those_of_a_code_are_redriven_in_their_order_and_exactly_once() -> None:
    ours = [letter(event(id_=f"e{number}"), seconds=number) for number in range(5)]
    async with with_letters([*ours, letter(event(id_="x"), Code.STALE)]) as (house, page):
        answer = await redrive(page, {"code": "failed"})
        assert answer.status == 200
        assert answer.json == {"redriven": 5, "left": 1, "told": []}
        assert ids_heard(house) == [f"e{number}" for number in range(5)]
        assert house.broker.depth(DEAD_LETTERS) == 1
        again = (await redrive(page, {"code": "failed"})).json
        assert (again["redriven"], again["told"]) == (0, ["There are no letters of that kind."])
        assert len(ids_heard(house)) == 5


async def test_the_log_is_told_who_has_redriven_what() -> None:
    log = LogCapture()
    async with with_letters(
        [letter(event())], log=wrap_logger(PrintLogger(), [log])
    ) as (_, page):  # fmt: skip
        await redrive(page, {"code": "failed"})
        [told] = [one for one in log.entries if "redriven" in one]
        assert told == {
            "event": "dead letters redriven from the console", "log_level": "info",
            "address": "127.0.0.1", "code": "failed", "ids": 0, "redriven": 1, "left": 0,
        }  # fmt: skip


async def test_a_double_click_redrives_once() -> None:
    ours = [letter(event(id_=f"e{number}"), seconds=number) for number in range(5)]
    async with with_letters(ours) as (house, page):
        answers = await asyncio.gather(*(redrive(page, {"code": "failed"}) for _ in range(3)))
        assert sorted(one.json["redriven"] for one in answers) == [0, 0, 5]
        assert len(ids_heard(house)) == 5


async def test_one_letter_is_redriven_by_its_id() -> None:
    async with with_letters([letter(event(id_="a")), letter(event(id_="b"))]) as (house, page):
        [code] = (await page.browser.get("/api/letters")).json["codes"]
        name = next(one["id"] for one in code["letters"] if one["event_id"] == "b")
        assert (await redrive(page, {"ids": [name]})).json["redriven"] == 1
        assert ids_heard(house) == ["b"]


async def test_what_was_redriven_before_is_left_and_that_is_told() -> None:
    async with with_letters([letter(event(), redriven=1)]) as (house, page):
        answer = (await redrive(page, {"code": "failed"})).json
        assert (answer["redriven"], answer["left"]) == (0, 1)
        assert answer["told"][0].startswith("1 left where they lie: redriven once already")
        assert ids_heard(house) == []


async def test_what_will_be_refused_again_is_told() -> None:
    async with with_letters([letter(b"no JSON", Code.MALFORMED)]) as (_, page):
        answer = (await redrive(page, {"code": "malformed"})).json
        assert answer["told"] == ["1 will be refused again: malformed"]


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
async def test_nothing_is_redriven_without_token_and_proof(
    headers: dict[str, str], status: int
) -> None:
    async with with_letters([letter(event())]) as (house, page):
        assert (await redrive(page, {"code": "failed"}, **headers)).status == status
        assert (await page.browser.get("/api/letters/redrive", **ALLOWED)).status == 405
        assert ids_heard(house) == []
        assert house.broker.depth(DEAD_LETTERS) == 1


async def test_on_loopback_without_a_token_letters_are_shown_and_not_redriven() -> None:
    async with with_letters([letter(event())], token=None) as (house, page):
        me = (await page.browser.get("/api/me")).json
        assert me["may_redrive"] is False
        assert "SEATWARDEN_CONSOLE_TOKEN" in me["why_not"]
        assert (await page.browser.get("/api/letters")).json["total"] == 1
        answer = await redrive(page, {"code": "failed"})
        assert (answer.status, answer.json["error"]["code"]) == (403, "no-token")
        assert ids_heard(house) == []


@pytest.mark.parametrize(
    "body",
    [b"", b"no", [], {}, {"code": ""}, {"code": 1}, {"ids": []}, {"ids": "all"}, {"ids": [1]},
     {"code": "failed", "ids": ["a"]}, {"all": True}, {"code": "x" * 300}],
)  # fmt: skip
async def test_what_names_no_letters_redrives_none(body: Any) -> None:
    async with with_letters([letter(event())]) as (house, page):
        answer = await redrive(page, body)
        assert (answer.status, answer.json["error"]["code"]) == (422, "unusable")
        assert ids_heard(house) == []


async def test_while_somebody_else_holds_them_that_is_told() -> None:
    async with with_letters([letter(event())]) as (house, page):
        other = await MemoryTransport(house.broker).connect()
        async with hold(other, Wanted()):
            answer = await page.browser.get("/api/letters")
            assert (answer.status, answer.json["error"]["code"]) == (409, "not-now")
            assert (await redrive(page, {"code": "failed"})).status == 409
        await other.close()
        assert (await page.browser.get("/api/letters")).json["total"] == 1


async def test_while_the_broker_is_away_that_is_told() -> None:
    async with with_letters([]) as (house, page):
        house.broker.stop()
        assert (await page.browser.get("/api/letters")).status == 503
        assert (await redrive(page, {"code": "failed"})).status == 503
        house.broker.start()


async def test_what_is_in_a_letter_stays_text() -> None:
    hostile = event(id_=EVIL, table="t1", player_id=EVIL)
    async with with_letters([letter(hostile), letter(EVIL.encode(), EVIL)]) as (_, page):
        answer = await page.browser.get("/api/letters")
        assert answer.headers["content-type"] == "application/json"
        found = {one["code"]: one for one in answer.json["codes"]}
        assert found["failed"]["letters"][0]["event_id"] == EVIL
        assert found[EVIL]["letters"][0]["body"] == EVIL
