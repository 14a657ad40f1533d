"""Named users from an authenticating proxy, their rights, and the record of what they do."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from actors.broker.topology import AUDIT, DEAD_LETTERS
from actors.console.access import Proxy
from tests.support.audit import audit_records
from tests.support.console.client import TOKEN, Client, Response, running_console
from tests.support.workers import WorkerHarness

PROXY = Proxy("X-Forwarded-User", frozenset({"ann", "zoë"}), frozenset({"bob"}))


@pytest.fixture
async def proxied(harness: WorkerHarness) -> AsyncIterator[Client]:
    async with running_console(harness, token=TOKEN, proxy=PROXY) as client:
        client.headers["authorization"] = f"Bearer {TOKEN}"
        yield client


async def redrive(client: Client, user: str, **body: str) -> Response:
    headers = {"x-forwarded-user": user, "x-seatwarden-console": "redrive"}
    return await client.post("/api/dead-letters/redrive", {"code": "malformed", **body}, **headers)


@pytest.mark.parametrize(("user", "can_redrive"), [("ann", False), ("zoë", False), ("bob", True)])
async def test_rights_follow_the_user(proxied: Client, user: str, can_redrive: bool) -> None:
    info = (await proxied.get("/api/info", x_forwarded_user=user)).json
    assert (info["user"], info["can_redrive"]) == (user, can_redrive)


def test_everyone_can_be_given_a_right() -> None:
    assert PROXY._replace(viewers=frozenset("*")).user("eve") == ("eve", True, False)
    assert PROXY.user("*") == ("*", False, False)


@pytest.mark.parametrize(
    ("headers", "code"),
    [
        ({"x-forwarded-user": "eve"}, "forbidden"),
        ({}, "proxy-required"),
        ({"x-forwarded-user": "bob", "authorization": ""}, "proxy-required"),
        ({"x-forwarded-user": "bob", "authorization": "Bearer wrong"}, "proxy-required"),
    ],
)
async def test_others_see_nothing(proxied: Client, headers: dict[str, str], code: str) -> None:
    for path in ("/overview", "/api/turns", "/api/live"):
        response = await proxied.get(path, **headers)
        assert (response.status, response.json["error"]["code"]) == (403, code)


async def test_the_token_gives_no_session(proxied: Client) -> None:
    response = await proxied.post("/sign-in", f"token={TOKEN}".encode())
    assert (response.status, "set-cookie" in response.headers) == (403, False)


async def test_a_redrive_needs_the_right_and_is_recorded(
    harness: WorkerHarness, proxied: Client
) -> None:
    await harness.publish_raw(b"not JSON", "0.x")
    await harness.advance(2)
    [group] = (await proxied.get("/api/dead-letters", x_forwarded_user="ann")).json["groups"]
    assert (await redrive(proxied, "ann", reason="ticket 7")).status == 403
    assert (await redrive(proxied, "bob")).status == 422
    assert (await redrive(proxied, "bob", reason=" ")).status == 422
    assert harness.broker.depth(DEAD_LETTERS) == 1
    assert (await redrive(proxied, "bob", reason="ticket 7")).json["redriven"] == 1
    await harness.advance(2)
    [record] = audit_records(harness.broker.messages(AUDIT), "redrive")
    [letter] = record["data"].pop("dead_letters")
    assert record["data"] == {"user": "bob", "reason": "ticket 7", "login": "guest"}
    assert (letter["dead_letter_id"], letter["code"]) == (group["examples"][0]["id"], "malformed")


@pytest.mark.parametrize("path", ["turns", "turn", "report", "seats", "dead-letters", "overview"])
async def test_lookups_are_logged(proxied: Client, path: str) -> None:
    await proxied.get(f"/api/{path}?player=p9", x_forwarded_user="ann")
    [entry] = (item for item in proxied.log.entries if item["event"] == "console_lookup")
    assert (entry["user"], entry["path"], entry["query"]) == (
        "ann",
        f"/api/{path}",
        {"player": "p9"},
    )
