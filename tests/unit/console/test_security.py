"""Authentication, CSRF protection and security headers over HTTP."""

import asyncio
from urllib.parse import urlencode, urlsplit

import pytest

from actors.console import api
from actors.console.access import Access
from actors.console.security import COOKIE, PAGES, SECURITY_HEADERS
from tests.support.console.client import HOST, TOKEN, Client, Response, running_console
from tests.support.workers import WorkerHarness, settle

PROXY = "https://console.example.org"
SIGN_OUT = {"x-seatwarden-console": "sign-out"}


def assert_security_headers(response: Response) -> None:
    assert SECURITY_HEADERS.items() <= response.headers.items()
    assert not any(name.startswith("access-control") for name in response.headers)


async def sign_in(client: Client) -> str:
    response = await client.post("/sign-in", f"token={TOKEN}".encode())
    return response.headers["set-cookie"].partition(";")[0]


@pytest.mark.parametrize(
    "path", ["/", "/overview", "/api/info", "/api/diagram", "/static/overview.js", "/none"]
)
async def test_every_response_has_security_headers(
    console: Client, secured: Client, path: str
) -> None:
    for response in (
        await console.get(path),
        await console.get(path, host="evil.example"),
        await console.post(path, {}),
        await console.post(path, {}, origin="null"),
        await console.request("DELETE", path, b"", {}),
        await secured.get(path),
    ):
        assert_security_headers(response)


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"authorization": "Bearer wrong"},
        {"authorization": TOKEN},
        {"cookie": f"{COOKIE}={TOKEN}"},
        {"cookie": "; ;==;"},
    ],
)
async def test_every_api_route_needs_the_token(secured: Client, headers: dict[str, str]) -> None:
    routes = api.Api(secured.monitor, Access("127.0.0.1", TOKEN)).routes()
    for number, route in enumerate(routes):
        secured.address = f"10.0.0.{number}"  # Stay below the rate limit.
        assert (await secured.get(route.path, **headers)).status == 401
        assert (await secured.post(route.path, {}, **headers)).status == 401


@pytest.mark.parametrize("path", [*PAGES, "/", "/none"])
async def test_pages_redirect_to_sign_in(secured: Client, path: str) -> None:
    response = await secured.get(path)
    assert (response.status, urlsplit(response.headers["location"]).path) == (303, "/sign-in")


async def test_sign_in_returns_to_the_requested_page(secured: Client) -> None:
    response = await secured.get("/turn?table=t1&turn=u%201")
    target = "next=%2Fturn%3Ftable%3Dt1%26turn%3Du%25201"
    assert response.headers["location"] == f"/sign-in?{target}"
    wrong = await secured.post("/sign-in", f"token=wrong&{target}".encode())
    assert wrong.headers["location"] == f"/sign-in?invalid=1&{target}"
    right = await secured.post("/sign-in", f"token={TOKEN}&{target}".encode())
    assert right.headers["location"] == "/turn?table=t1&turn=u%201"


@pytest.mark.parametrize(
    "target",
    ["https://evil.example/", "//evil.example/overview", "/\\evil.example", "/static/x.js",
     "overview", "", "/api/info", "/overview/../x", "javascript:alert(1)", "/sign-in",
     "/overview\r\nx: y"],
)  # fmt: skip
async def test_sign_in_is_not_an_open_redirect(secured: Client, target: str) -> None:
    body = urlencode({"token": TOKEN, "next": target}).encode()
    response = await secured.post("/sign-in", body)
    assert (response.status, response.headers["location"]) == (303, "/overview")


async def test_sign_in_sets_a_session_cookie(secured: Client) -> None:
    form = await secured.get("/sign-in")
    assert form.status == 200
    assert form.headers["referrer-policy"] == "same-origin"
    response = await secured.post("/sign-in", f"token={TOKEN}".encode())
    assert (response.status, response.headers["location"]) == (303, "/overview")
    cookie = response.headers["set-cookie"]
    assert TOKEN not in cookie
    assert {"HttpOnly", "SameSite=strict", "Path=/"} <= set(cookie.split("; "))
    assert "Secure" not in cookie
    session = cookie.partition(";")[0]
    assert (await secured.get("/overview", cookie=session)).status == 200
    info = (await secured.get("/api/info", cookie=session)).json
    assert info["requires_token"]


async def test_cookie_is_secure_behind_an_https_proxy(secured: Client) -> None:
    for host in ("console.example.org", HOST):
        response = await secured.post(
            "/sign-in", f"token={TOKEN}".encode(), host=host, origin=PROXY
        )
        cookie, *attributes = response.headers["set-cookie"].split("; ")
        assert "Secure" in attributes
        response = await secured.post("/api/sign-out", {}, cookie=cookie, origin=PROXY, **SIGN_OUT)
        assert "Secure" in response.headers["set-cookie"].split("; ")


async def test_http_origin_is_rejected_for_an_https_host(secured: Client) -> None:
    host, body = "console.example.org", f"token={TOKEN}".encode()
    response = await secured.post("/sign-in", body, host=host, origin=f"http://{host}")
    assert (response.status, response.json["error"]["code"]) == (403, "origin-not-allowed")
    assert (await secured.post("/sign-in", body, host=host, origin=PROXY)).status == 303
    assert (await secured.post("/sign-in", body)).status == 303


async def test_rate_limit_applies_only_to_wrong_tokens(secured: Client) -> None:
    for _ in range(10):
        response = await secured.post("/sign-in", b"token=wrong")
        assert response.headers["location"] == "/sign-in?invalid=1"
        assert "set-cookie" not in response.headers
    wrong = await secured.post("/sign-in", b"token=wrong")
    assert wrong.status == 429
    assert 0 < int(wrong.headers["retry-after"]) <= 61
    bearer = await secured.get("/api/info", authorization="Bearer wrong")
    assert (bearer.status, bearer.json["error"]["code"]) == (429, "rate-limited")
    assert (await secured.get("/api/info", authorization=f"Bearer {TOKEN}")).status == 200
    right = f"token={TOKEN}".encode()
    assert (await secured.post("/sign-in", right)).headers["location"] == "/overview"
    secured.address = "10.0.0.7"
    assert (await secured.post("/sign-in", b"token=wrong")).status == 303
    data = [(item["event"], item["address"]) for item in secured.log.entries if "address" in item]
    assert data == [
        ("console_token_rejected", "127.0.0.1"),
        ("console_rate_limited", "127.0.0.1"),
        ("console_signed_in", "127.0.0.1"),
        ("console_token_rejected", "10.0.0.7"),
    ]
    assert TOKEN not in str(secured.log.entries)


@pytest.mark.parametrize("body", [b"", b"token=", b"\xff\xfe", b"token=%ff", b"a=1&" * 9])
async def test_malformed_sign_in_form_is_rejected(secured: Client, body: bytes) -> None:
    response = await secured.post("/sign-in", body)
    assert response.headers["location"] == "/sign-in?invalid=1"
    assert (await secured.post("/sign-in", b"x" * 5_000)).status == 413


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example", "10.0.0.1", ""])
@pytest.mark.parametrize("path", ["/api/overview", "/overview", "/sign-in", "/static/console.css"])
async def test_forged_host_is_rejected(harness: WorkerHarness, host: str, path: str) -> None:
    for token in (None, TOKEN):
        async with running_console(harness, token=token) as console:
            response = await console.get(path, host=host, authorization=f"Bearer {TOKEN}")
            assert response.status == 421
            assert response.json["error"]["code"] == "host-not-allowed"


@pytest.mark.parametrize("origin", ["null", "http://evil.example", f"https://{HOST}", ""])
@pytest.mark.parametrize(
    "path",
    ["/api/simulate", "/sign-in", "/api/sign-out", "/api/overview"],
)
async def test_forged_origin_is_rejected(secured: Client, origin: str, path: str) -> None:
    response = await secured.post(path, {}, origin=origin, authorization=f"Bearer {TOKEN}")
    assert response.status == 403
    assert response.json["error"]["code"] == "origin-not-allowed"


async def test_sign_out_ends_the_session_and_its_event_stream(secured: Client) -> None:
    cookie, other = await sign_in(secured), await sign_in(secured)
    stream = asyncio.create_task(secured.get("/api/live", cookie=cookie))
    await settle()
    assert not stream.done()
    await secured.post("/api/sign-out", {}, cookie=cookie, **SIGN_OUT)
    assert (await stream).status == 200
    assert (await secured.get("/api/info", cookie=cookie)).status == 401
    assert (await secured.get("/api/info", cookie=other)).status == 200


async def test_sign_out_clears_the_cookie(secured: Client) -> None:
    response = await secured.post("/api/sign-out", {}, cookie=await sign_in(secured), **SIGN_OUT)
    assert {f'{COOKIE}=""', "Max-Age=0", "Path=/"} <= set(
        response.headers["set-cookie"].split("; ")
    )
    assert secured.log.entries[-1]["event"] == "console_signed_out"


@pytest.mark.parametrize(
    ("headers", "status", "code"),
    [
        ({"origin": "http://evil.example"}, 403, "origin-not-allowed"),
        ({"origin": "null"}, 403, "origin-not-allowed"),
        ({"origin": ""}, 403, "origin-not-allowed"),
        ({"sec-fetch-site": "cross-site"}, 403, "origin-not-allowed"),
        ({"x-seatwarden-console": ""}, 403, "missing-header"),
        ({"x-seatwarden-console": "other"}, 403, "missing-header"),
        ({"cookie": ""}, 401, "unauthenticated"),
    ],
)
async def test_sign_out_cannot_be_forged(
    secured: Client, headers: dict[str, str], status: int, code: str
) -> None:
    merged = {"cookie": await sign_in(secured), **SIGN_OUT, **headers}
    response = await secured.post("/api/sign-out", {}, **merged)
    assert (response.status, response.json["error"]["code"]) == (status, code)
    assert "set-cookie" not in response.headers


@pytest.mark.parametrize("name", ["../app.py", "../api/info", "/etc/passwd", "a\0.css", ".", ""])
async def test_static_files_are_confined_to_their_directory(secured: Client, name: str) -> None:
    assert (await secured.get("/static/console.css")).status == 200
    assert (await secured.get(f"/static/{name}")).status == 404


async def test_internal_error_hides_its_message(console: Client) -> None:
    del console.monitor.policies
    with pytest.raises(AttributeError, match="policies"):
        await console.get("/api/info")
    assert console.last is not None
    assert console.last.status == 500
    assert b"policies" not in console.last.body
    assert_security_headers(console.last)
