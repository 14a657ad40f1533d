"""Who may look, from where, and what every answer carries."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlencode

import pytest
from structlog import PrintLogger, wrap_logger
from structlog.testing import LogCapture

from actors.console.access import (
    EVERYWHERE,
    MAX_ADDRESSES,
    SESSION_SECONDS,
    TRIES_SECONDS,
    Access,
)
from actors.console.answers import HEADERS
from actors.console.guard import COOKIE
from tests.support.workers import House, a_house
from tests.unit.console.asking import HOST, OURS, TOKEN, Answer, Browser, shown

API = [
    "/api/me", "/api/now", "/api/seats?state=acting", "/api/chart", "/api/turns?q=u1",
    "/api/turn?table=t1&turn=u1", "/api/policies", "/api/letters", "/api/contract",
]  # fmt: skip
PAGES = [
    "/", "/now", "/chart", "/turn", "/try", "/letters", "/contract", "/chart.svg", "/nowhere",
    "/asyncapi.json", "/schemas/turn.started.v1.json",
]  # fmt: skip
OTHERS = ["/sign-in", "/static/console.css", "/static/../now.html", "/static/none.css"]


@pytest.fixture
def web(tmp_path: Path) -> Path:
    folder = tmp_path / "web"
    folder.mkdir()
    for name in ("now", "chart", "turn", "try", "letters", "contract", "sign-in"):
        (folder / f"{name}.html").write_text(f"<p>{name}")
    (folder / "console.css").write_text("p { color: red }")
    (tmp_path / "secret.css").write_text("not for all")
    return folder


def check_headers(answer: Answer) -> None:
    assert {name: answer.headers.get(name) for name in HEADERS} == {
        **HEADERS,
        "referrer-policy": answer.headers["referrer-policy"],
    }
    assert answer.headers["referrer-policy"] in ("no-referrer", "same-origin")
    assert not [name for name in answer.headers if name.startswith("access-control")]


# -- What the rules say


@pytest.mark.parametrize(
    ("listens", "host", "is_ours"),
    [
        ("127.0.0.1", "127.0.0.1:8642", True),
        ("127.0.0.1", "localhost:8642", True),
        ("127.0.0.1", "LOCALHOST:1", True),  # the end of a tunnel
        ("127.0.0.1", "[::1]:8642", True),
        ("127.0.0.1", "evil.example:8642", False),
        ("127.0.0.1", "127.0.0.1.evil.example", False),
        ("127.0.0.1", "localhost.evil.example:8642", False),
        ("127.0.0.1", "evil.example@127.0.0.1", False),
        ("127.0.0.1", "127.0.0.1/x", False),
        ("127.0.0.1", "127.0.0.1:x", False),
        ("127.0.0.1", "10.0.0.1:8642", False),
        ("127.0.0.1", "", False),
        ("127.0.0.1", "[::1", False),
        ("127.0.0.1", "console.example.org", True),  # the configured one
        ("127.0.0.1", "console.example.org:8642", False),
        (EVERYWHERE[0], "10.0.0.1:8642", True),
        (EVERYWHERE[0], "[2001:db8::1]:8642", True),
        (EVERYWHERE[0], "localhost:8642", True),
        (EVERYWHERE[0], "evil.example:8642", False),
        ("::", "10.0.0.1", True),
        ("10.0.0.1", "10.0.0.1:8642", True),
        ("10.0.0.1", "10.0.0.2:8642", False),
        ("10.0.0.1", "localhost", False),
        ("worker-1", "worker-1:8642", True),
        ("worker-1", "worker-2:8642", False),
    ],
)
def test_a_host_is_ours_or_it_is_not(listens: str, host: str, is_ours: bool) -> None:
    access = Access(listens, TOKEN, ("https://console.example.org",))
    assert access.is_host(host) is is_ours


@pytest.mark.parametrize(
    ("origin", "is_ours"),
    [
        (OURS, True),
        ("https://console.example.org", True),
        (None, False),
        ("null", False),
        ("", False),
        (f"https://{HOST}", False),
        ("http://127.0.0.1:3000", False),
        ("http://evil.example", False),
        ("https://console.example.org.evil.example", False),
    ],
)
def test_an_origin_is_ours_or_it_is_not(origin: str | None, is_ours: bool) -> None:
    access = Access("127.0.0.1", TOKEN, ("https://console.example.org",))
    assert access.is_origin(origin, HOST) is is_ours


def test_ten_wrong_tokens_a_minute_are_looked_at_and_others_are_not_kept_out() -> None:
    now = [0.0]
    access = Access("127.0.0.1", TOKEN, time=lambda: now[0])
    for number in range(10):
        assert not access.locked_for("10.0.0.9")
        assert access.note_wrong("10.0.0.9") is (number == 9)
        now[0] += 1
    assert access.locked_for("10.0.0.9") == TRIES_SECONDS - 10
    assert not access.locked_for("10.0.0.8")
    now[0] = TRIES_SECONDS + 0.5
    assert not access.locked_for("10.0.0.9")


def test_so_many_addresses_are_kept_and_no_more() -> None:
    access = Access("127.0.0.1", TOKEN)
    for _ in range(10):
        access.note_wrong("10.9.9.9")
    for number in range(MAX_ADDRESSES):
        assert access.locked_for("10.9.9.9")
        access.note_wrong(f"10.0.{number // 256}.{number % 256}")
    assert not access.locked_for("10.9.9.9"), "forgotten for those who came later"


def test_a_session_runs_out() -> None:
    now = [1_700_000_000.0]
    access = Access("127.0.0.1", TOKEN, today=lambda: now[0])
    id_ = access.begin_session()
    assert access.is_session(id_)
    now[0] += SESSION_SECONDS
    assert access.is_session(id_)
    now[0] += 1
    assert not access.is_session(id_)


def test_a_session_outlives_a_restart_and_counts_at_each_worker_with_the_token() -> None:
    id_ = Access("127.0.0.1", TOKEN).begin_session()
    assert Access("10.0.0.7", TOKEN).is_session(id_)
    assert not Access("127.0.0.1", TOKEN + "x").is_session(id_), "another token ends it"
    assert not Access("127.0.0.1", None).is_session(id_)


def test_a_session_that_was_changed_is_none() -> None:
    now = [1_700_000_000.0]
    access = Access("127.0.0.1", TOKEN, today=lambda: now[0])
    id_ = access.begin_session()
    assert id_ != access.begin_session()
    until, number, signature = id_.split(".")
    for forged in (
        f"{int(until) + 1}.{number}.{signature}", f"{until}.{number}x.{signature}",
        f"{until}.{number}.{signature[:-1]}", f"{until}.{number}", f"{until}.{number}.", id_ + "x",
        f"x.{number}.{signature}", "", ".", "..", "\u00e9.x.y", "9" * 5_000,
    ):  # fmt: skip
        assert not access.is_session(forged), forged
    assert TOKEN not in id_
    # Signed by a worker whose clock is a day ahead: it would last longer than it may.
    now[0] += 86_400
    ahead = access.begin_session()
    now[0] -= 86_400
    assert not access.is_session(ahead)


# -- What is answered


@pytest.mark.parametrize("path", [*API, *PAGES, *OTHERS])
async def test_every_answer_carries_the_headers(path: str, web: Path) -> None:
    async with a_house() as house, shown(house, web=web) as page:
        for answer in (
            await page.browser.get(path),
            await page.browser.get(path, host="evil.example"),
            await page.browser.post(path, {}),
            await page.browser.post(path, {}, origin="null"),
            await page.browser.ask("DELETE", path, b"", {}),
        ):
            check_headers(answer)
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        check_headers(await page.browser.get(path))


@pytest.mark.parametrize("path", API)
async def test_the_api_asks_for_the_token_where_there_is_one(path: str, web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        for headers in (
            {},
            {"authorization": "Bearer wrong-wrong-wrong"},
            {"authorization": TOKEN},
            {"cookie": f"{COOKIE}={TOKEN}"},
            {"cookie": "; ;==;"},
        ):
            answer = await page.browser.get(path, **headers)
            assert answer.status == 401, headers
            assert answer.json["error"]["code"] == "sign-in"
        answer = await page.browser.get(path, authorization=f"Bearer {TOKEN}")
        assert answer.status in (200, 404)
    async with a_house() as house, shown(house, web=web) as page:
        assert (await page.browser.get(path)).status in (200, 404)


@pytest.mark.parametrize("path", PAGES)
async def test_pages_lead_to_signing_in(path: str, web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        answer = await page.browser.get(path)
        is_one = path in ("/chart", "/turn", "/try", "/letters", "/contract")
        back = f"?next=%2F{path[1:]}" if is_one else ""
        assert (answer.status, answer.headers["location"]) == (303, f"/sign-in{back}")
        assert b"<p>" not in answer.body


async def test_who_signs_in_comes_to_the_page_that_he_asked_for(web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        answer = await page.browser.get("/turn?table=t1&turn=u%201")
        wanted = "next=%2Fturn%3Ftable%3Dt1%26turn%3Du%25201"
        assert answer.headers["location"] == f"/sign-in?{wanted}"
        wrong = await page.browser.post("/sign-in", f"token=wrong&{wanted}".encode())
        assert wrong.headers["location"] == f"/sign-in?wrong=1&{wanted}"
        right = await page.browser.post("/sign-in", f"token={TOKEN}&{wanted}".encode())
        assert right.headers["location"] == "/turn?table=t1&turn=u%201"


@pytest.mark.parametrize(
    "wanted",
    ["https://evil.example/", "//evil.example/now", "/\\evil.example", "/static/x.js", "now", "",
     "/api/me", "/now/../x", "javascript:alert(1)", "/sign-in", "/now\r\nx: y"],
)  # fmt: skip
async def test_signing_in_leads_to_no_other_place(wanted: str, web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        body = urlencode({"token": TOKEN, "next": wanted}).encode()
        answer = await page.browser.post("/sign-in", body)
        assert (answer.status, answer.headers["location"]) == (303, "/now")


async def test_who_signs_in_gets_a_session_without_the_token(web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        form = await page.browser.get("/sign-in")
        assert form.body == b"<p>sign-in"
        assert form.headers["referrer-policy"] == "same-origin"
        answer = await page.browser.post("/sign-in", f"token={TOKEN}".encode())
        assert (answer.status, answer.headers["location"]) == (303, "/now")
        cookie = answer.headers["set-cookie"]
        assert TOKEN not in cookie
        assert {"HttpOnly", "SameSite=strict", "Path=/"} <= set(cookie.split("; "))
        assert "Secure" not in cookie
        session = cookie.partition(";")[0]
        assert (await page.browser.get("/now", cookie=session)).body == b"<p>now"
        me = (await page.browser.get("/api/me", cookie=session)).json
        assert (me["signed_in"], me["may_redrive"], me["why_not"]) == (True, True, None)


async def test_behind_a_proxy_with_https_the_cookie_is_secure(web: Path) -> None:
    origin = "https://console.example.org"
    async with a_house() as house, shown(house, token=TOKEN, web=web, origins=(origin,)) as page:
        body = f"token={TOKEN}".encode()
        for host in ("console.example.org", HOST):  # whether the proxy passes it on or not
            answer = await page.browser.post("/sign-in", body, host=host, origin=origin)
            assert answer.status == 303
            assert "Secure" in answer.headers["set-cookie"].split("; ")


async def test_after_ten_wrong_tokens_further_ones_are_refused_and_the_right_one_is_not(
    web: Path,
) -> None:
    log = LogCapture()
    async with (
        a_house() as house,
        shown(house, token=TOKEN, web=web, log=wrap_logger(PrintLogger(), [log])) as page,
    ):
        for _ in range(10):
            answer = await page.browser.post("/sign-in", b"token=wrong")
            assert answer.headers["location"] == "/sign-in?wrong=1"
            assert "set-cookie" not in answer.headers
        wrong = await page.browser.post("/sign-in", b"token=wrong")
        assert wrong.status == 429
        assert 50 < int(wrong.headers["retry-after"]) <= 61
        bearer = await page.browser.get("/api/me", authorization="Bearer wrong")
        assert (bearer.status, bearer.json["error"]["code"]) == (429, "too-often")
        assert (await page.browser.get("/api/me", authorization=f"Bearer {TOKEN}")).status == 200
        right = f"token={TOKEN}".encode()
        assert (await page.browser.post("/sign-in", right)).headers["location"] == "/now"
        elsewhere = Browser(page.browser.app, address="10.0.0.7")
        assert (await elsewhere.post("/sign-in", b"token=wrong")).status == 303
        told = [(one["event"], one["address"]) for one in log.entries if "address" in one]
        assert told == [
            ("a wrong token for the console", "127.0.0.1"),
            ("too many wrong tokens: none from there is answered for a while", "127.0.0.1"),
            ("somebody has signed in to the console", "127.0.0.1"),
            ("a wrong token for the console", "10.0.0.7"),
        ]
        assert TOKEN not in str(log.entries)


async def test_a_page_over_http_does_not_sign_in_where_https_is_named(web: Path) -> None:
    origin = "https://console.example.org"
    async with a_house() as house, shown(house, token=TOKEN, web=web, origins=(origin,)) as page:
        host, body = "console.example.org", f"token={TOKEN}".encode()
        answer = await page.browser.post("/sign-in", body, host=host, origin=f"http://{host}")
        assert (answer.status, answer.json["error"]["code"]) == (403, "wrong-origin")
        assert (await page.browser.post("/sign-in", body, host=host, origin=origin)).status == 303
        assert (await page.browser.post("/sign-in", body)).status == 303, "past the proxy"


@pytest.mark.parametrize("body", [b"", b"token=", b"\xff\xfe", b"token=%ff", b"a=1&" * 9])
async def test_what_is_no_form_signs_nobody_in(body: bytes, web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        answer = await page.browser.post("/sign-in", body)
        assert answer.headers["location"] == "/sign-in?wrong=1"
        assert (await page.browser.post("/sign-in", b"x" * 5_000)).status == 413


@pytest.mark.parametrize("host", ["evil.example", "127.0.0.1.evil.example", "10.0.0.1", ""])
@pytest.mark.parametrize("path", ["/api/now", "/now", "/sign-in", "/static/console.css"])
async def test_a_forged_host_is_refused(host: str, path: str, web: Path) -> None:
    async with a_house() as house:
        for token in (None, TOKEN):
            async with shown(house, token=token, web=web) as page:
                answer = await page.browser.get(path, host=host, authorization=f"Bearer {TOKEN}")
                assert answer.status == 421
                assert answer.json["error"]["code"] == "wrong-host"


@pytest.mark.parametrize("origin", ["null", "http://evil.example", f"https://{HOST}", ""])
@pytest.mark.parametrize(
    "path", ["/api/try", "/api/letters/redrive", "/sign-in", "/api/sign-out", "/api/now"]
)
async def test_a_forged_origin_is_refused_on_every_post(origin: str, path: str, web: Path) -> None:
    async with a_house() as house, shown(house, token=TOKEN, web=web) as page:
        answer = await page.browser.post(path, {}, origin=origin, authorization=f"Bearer {TOKEN}")
        assert answer.status == 403
        assert answer.json["error"]["code"] == "wrong-origin"


async def test_a_browser_that_says_that_it_comes_from_elsewhere_is_believed() -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.post("/api/try", {}, sec_fetch_site="same-site")
        assert answer.status == 403


async def test_files_are_those_of_the_pages_alone(web: Path) -> None:
    async with a_house() as house, shown(house, web=web) as page:
        css = await page.browser.get("/static/console.css")
        assert css.headers["content-type"] == "text/css; charset=utf-8"
        for path in (
            "/static/../secret.css", "/static//etc/passwd", "/static/a\0.css", "/static/.",
            "/static/", "/static/../../pages.py",
        ):  # fmt: skip
            assert (await page.browser.get(path)).status == 404, path
        assert (await page.browser.get("/now")).headers["content-type"].startswith("text/html")
        root = await page.browser.get("/")
        assert root.headers["location"] == "/now"


async def test_a_page_that_is_not_there_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.get("/now")
        assert answer.status == 404
        assert answer.json["error"]["do"]


async def test_a_fault_of_ours_is_answered_without_its_words() -> None:
    house = House()
    async with shown(house) as page:
        page.watch.known = lambda: 1 / 0  # type: ignore[assignment,return-value]
        with pytest.raises(ZeroDivisionError):  # which the server logs
            await page.browser.get("/api/me")
        answer = page.browser.last
        assert answer is not None
        check_headers(answer)
        assert answer.status == 500
        assert answer.json["error"]["detail"] == "a fault of ours (ZeroDivisionError)"


@pytest.mark.parametrize(
    "path",
    ["/api/seats", "/api/seats?state=none", "/api/seats?state=idle&limit=0",
     "/api/seats?state=idle&limit=x", "/api/seats?state=idle&limit=99999", "/api/turns",
     "/api/turns?q=", "/api/turns?q=u&limit=-1", "/api/turns?q=u&limit=%C2%B2",
     f"/api/turns?q={'x' * 257}", "/api/turn?table=t1", "/api/turn?turn=u1"],
)  # fmt: skip
async def test_unusable_questions_are_answered_with_what_to_do(path: str) -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.get(path)
        assert answer.status == 422
        assert answer.json["error"]["code"] == "unusable"
        assert answer.json["error"]["do"]


@pytest.mark.parametrize(("method", "path"), [("GET", "/api/try"), ("POST", "/api/now"),
                                              ("GET", "/api/letters/redrive")])  # fmt: skip
async def test_each_is_asked_in_its_own_way(method: str, path: str) -> None:
    async with a_house() as house, shown(house, token=TOKEN) as page:
        headers = {"origin": OURS, "authorization": f"Bearer {TOKEN}"}
        assert (await page.browser.ask(method, path, b"", headers)).status == 405
