"""Signing out: the browser forgets its session, at the word of a page of the console's own."""

from __future__ import annotations

import pytest
from structlog import PrintLogger, wrap_logger
from structlog.testing import LogCapture

from tests.support.workers import a_house
from tests.unit.console.asking import TOKEN, Shown, shown

PROOF = {"x-seatwarden-console": "sign-out"}


async def session_of(page: Shown, **headers: str) -> str:
    """Sign in; returns the cookie as a browser sends it."""
    answer = await page.browser.post("/sign-in", f"token={TOKEN}".encode(), **headers)
    return answer.headers["set-cookie"].partition(";")[0]


async def test_the_cookie_is_cleared_and_the_log_is_told() -> None:
    log = LogCapture()
    logger = wrap_logger(PrintLogger(), [log])
    async with a_house() as house, shown(house, token=TOKEN, log=logger) as page:
        session = await session_of(page)
        answer = await page.browser.post("/api/sign-out", {}, cookie=session, **PROOF)
        assert (answer.status, answer.json) == (200, {"signed_out": True})
        name, _, rest = answer.headers["set-cookie"].partition("=")
        assert (name, rest.split("; ")[0]) == (session.partition("=")[0], '""')
        assert {"Max-Age=0", "Path=/", "HttpOnly", "SameSite=strict"} <= set(rest.split("; "))
        told = [(one["event"], one["address"]) for one in log.entries if "address" in one]
        assert told[-1] == ("somebody has signed out of the console", "127.0.0.1")
        assert (await page.browser.get("/api/me")).status == 401


async def test_behind_a_proxy_with_https_the_secure_cookie_is_cleared() -> None:
    origin = "https://console.example.org"
    async with a_house() as house, shown(house, token=TOKEN, origins=(origin,)) as page:
        session = await session_of(page, origin=origin)
        answer = await page.browser.post(
            "/api/sign-out", {}, cookie=session, origin=origin, **PROOF
        )
        assert "Secure" in answer.headers["set-cookie"].split("; ")


@pytest.mark.parametrize(
    ("headers", "status", "code"),
    [
        ({"origin": "http://evil.example"}, 403, "wrong-origin"),
        ({"origin": "null"}, 403, "wrong-origin"),
        ({"origin": ""}, 403, "wrong-origin"),
        ({"sec-fetch-site": "cross-site"}, 403, "wrong-origin"),
        ({"x-seatwarden-console": ""}, 403, "no-proof"),
        ({"x-seatwarden-console": "redrive"}, 403, "no-proof"),
        ({"cookie": ""}, 401, "sign-in"),
    ],
)
async def test_nobody_is_signed_out_by_somebody_else(
    headers: dict[str, str], status: int, code: str
) -> None:
    async with a_house() as house, shown(house, token=TOKEN) as page:
        given = {"cookie": await session_of(page), **PROOF, **headers}
        answer = await page.browser.post("/api/sign-out", {}, **given)
        assert (answer.status, answer.json["error"]["code"]) == (status, code)
        assert "set-cookie" not in answer.headers


async def test_looking_at_the_address_signs_nobody_out() -> None:
    async with a_house() as house, shown(house, token=TOKEN) as page:
        answer = await page.browser.get("/api/sign-out", cookie=await session_of(page), **PROOF)
        assert answer.status == 405
        assert "set-cookie" not in answer.headers
