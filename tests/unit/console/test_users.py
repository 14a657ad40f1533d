"""Named users from an authenticating proxy, and the log of their lookups."""

from collections.abc import AsyncIterator
from unittest.mock import Mock

import pytest
from starlette.requests import Request

from actors.console.access import Access, Proxy
from actors.console.errors import ApiError
from actors.console.security import Authenticator
from tests.support.console.client import TOKEN, Client, running_console
from tests.support.workers import WorkerHarness

PROXY = Proxy("X-Forwarded-User", frozenset({"ann", "zoë", "bob"}))


@pytest.fixture
async def proxied(harness: WorkerHarness) -> AsyncIterator[Client]:
    async with running_console(harness, token=TOKEN, proxy=PROXY) as client:
        client.headers["authorization"] = f"Bearer {TOKEN}"
        yield client


@pytest.mark.parametrize("user", ["ann", "zoë"])
async def test_the_proxy_names_the_user(proxied: Client, user: str) -> None:
    assert (await proxied.get("/api/info", x_forwarded_user=user)).json["user"] == user


def test_everyone_can_be_a_viewer() -> None:
    assert PROXY._replace(viewers=frozenset("*")).allows("eve")
    assert not PROXY.allows("*")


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
    for path in ("/overview", "/api/turns", "/api/decisions", "/api/live"):
        response = await proxied.get(path, **headers)
        assert (response.status, response.json["error"]["code"]) == (403, code)


def test_a_user_header_that_the_proxy_has_not_replaced_is_refused() -> None:
    headers = [(b"authorization", f"Bearer {TOKEN}".encode()), (b"x-forwarded-user", b"ann")]
    authenticator = Authenticator(Access("127.0.0.1", TOKEN, proxy=PROXY), Mock())
    assert authenticator.identify(Request({"type": "http", "headers": headers})) == "ann"
    headers.append((b"x-forwarded-user", b"eve"))
    with pytest.raises(ApiError) as caught:
        authenticator.identify(Request({"type": "http", "headers": headers}))
    assert caught.value.code == "proxy-required"


async def test_the_token_gives_no_session(proxied: Client) -> None:
    response = await proxied.post("/sign-in", f"token={TOKEN}".encode())
    assert (response.status, "set-cookie" in response.headers) == (403, False)


@pytest.mark.parametrize(
    "path", ["decisions", "turns", "turn", "report", "seats", "dead-letters", "overview"]
)
async def test_lookups_are_logged(proxied: Client, path: str) -> None:
    await proxied.get(f"/api/{path}?player=p9", x_forwarded_user="ann")
    [entry] = (item for item in proxied.log.entries if item["event"] == "console_lookup")
    assert (entry["user"], entry["path"], entry["query"]) == (
        "ann",
        f"/api/{path}",
        {"player": "p9"},
    )


async def test_a_repeated_lookup_is_logged_once_a_minute_for_each_user(
    proxied: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    for user, player in (("ann", "p9"), ("ann", "p9"), ("zoë", "p9"), ("ann", "p1")):
        await proxied.get(f"/api/report?player={player}", x_forwarded_user=user)
    monkeypatch.setattr("actors.console.api.LOG_SECONDS", 0)
    await proxied.get("/api/report?player=p9", x_forwarded_user="ann")
    lookups = [item for item in proxied.log.entries if item["event"] == "console_lookup"]
    assert [(item["user"], item["query"]["player"]) for item in lookups] == [
        ("ann", "p9"), ("zoë", "p9"), ("ann", "p1"), ("ann", "p9"),
    ]  # fmt: skip
