"""Request validation and the event stream."""

import asyncio
import json
import re

import pytest

from actors.console import api
from statecharts.base.states import State
from tests.support.console.client import ORIGIN, TOKEN, Client


@pytest.mark.parametrize(
    "path",
    ["/api/seats", "/api/seats?state=none", "/api/seats?state=idle&limit=0",
     "/api/seats?state=idle&limit=x", "/api/seats?state=idle&limit=99999", "/api/turns?since=x",
     "/api/report?until=2026-02-30T00:00",
     "/api/report?since=2026-03-02T00:00&until=2026-03-01T00:00",
     "/api/turns?q=u&limit=-1", "/api/turns?q=u&limit=%C2%B2",
     f"/api/turns?q={'x' * 257}", "/api/turn?table=t1", "/api/turn?turn=u1"],
)  # fmt: skip
async def test_invalid_parameters_are_rejected(console: Client, path: str) -> None:
    response = await console.get(path)
    assert response.status == 422
    assert response.json["error"]["code"] == "invalid-request"
    assert response.json["error"]["advice"]


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("GET", "/api/simulate"),
        ("GET", "/api/sign-out"),
        ("POST", "/api/overview"),
    ],
)
async def test_wrong_method_is_rejected(secured: Client, method: str, path: str) -> None:
    headers = {"origin": ORIGIN, "authorization": f"Bearer {TOKEN}"}
    assert (await secured.request(method, path, b"", headers)).status == 405


@pytest.mark.parametrize("before", ["", "1", "-1.0", "1.-1", "1.0.0", "x", "1" * 30 + ".0"])
async def test_invalid_cursor_is_rejected(console: Client, before: str) -> None:
    response = await console.get(f"/api/turns?q=p1&before={before}")
    assert (response.status, response.json["error"]["code"]) == (422, "invalid-request")


async def test_event_stream(console: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(api, "UPDATE_SECONDS", 0.05)
    monkeypatch.setattr(api, "STREAM_SECONDS", 0.3)
    response = await console.get("/api/live")
    assert response.headers["content-type"].startswith("text/event-stream")
    events = dict(re.findall(r"event: (.*)\ndata: (.*)\n\n", response.body.decode()))
    assert events.keys() == {"overview"}
    assert all(json.loads(data)["states"].keys() == set(State) for data in events.values())


async def test_head_request_does_not_open_a_stream(console: Client) -> None:
    response = await console.request("HEAD", "/api/live", b"", {})
    assert (response.status, response.body) == (200, b"")


async def test_number_of_streams_is_limited(
    console: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(api, "MAX_STREAMS", 1)
    first = asyncio.create_task(console.get("/api/live"))
    async with asyncio.timeout(60):
        while not console.monitor.journals:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    response = await console.get("/api/live")
    assert response.status == 503
    assert response.json["error"]["code"] == "too-many-streams"
    first.cancel()
    with pytest.raises(asyncio.CancelledError):
        await first
