"""The contract as the console serves it: the files of the package, and their fields in words."""

from __future__ import annotations

import json

import pytest

from actors.contract import files
from actors.contract.messages import NAMES
from tests.support.workers import a_house
from tests.unit.console.asking import TOKEN, shown

FILES = [files.DOCUMENT, *(f"schemas/{files.file_of(name)}" for name in NAMES)]


@pytest.mark.parametrize("path", FILES)
async def test_the_files_are_served_as_they_are(path: str) -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.get(f"/{path}")
        assert (answer.status, answer.headers["content-type"]) == (200, "application/json")
        assert answer.body == files.read(path.removeprefix("schemas/"))


@pytest.mark.parametrize(
    "path",
    [
        "nothing.json",
        "turn.started",
        "../command.py",
        "..%2fcommand.py",
        "%2e%2e/cli.py",
        "a\0.json",
    ],
)
async def test_nothing_else_is(path: str) -> None:
    async with a_house() as house, shown(house) as page:
        answer = await page.browser.get(f"/schemas/{path}")
        assert answer.status == 404


async def test_with_a_token_they_are_behind_it() -> None:
    async with a_house() as house, shown(house, token=TOKEN) as page:
        for path in (*FILES, "api/contract"):
            assert (await page.browser.get(f"/{path}")).status in (303, 401)
            answer = await page.browser.get(f"/{path}", authorization=f"Bearer {TOKEN}")
            assert answer.status == 200


async def test_every_field_of_every_message_is_told() -> None:
    async with a_house() as house, shown(house) as page:
        told = (await page.browser.get("/api/contract")).json
    assert [one["name"] for one in told["messages"]] == [*NAMES]
    assert len(told["not_said"]) > 3
    for one in told["messages"]:
        file = one["schema"].removeprefix("/schemas/")
        schema = json.loads(files.read(file))
        assert one["examples"] == schema["examples"]
        for part in one["parts"]:
            for field in part["fields"]:
                assert field["description"].endswith("."), (one["name"], field)
                assert field["value"], (one["name"], field)
    by_name = {one["name"]: one for one in told["messages"]}
    kinds = [part["title"] for part in by_name["turn.started"]["parts"]]
    assert kinds == ["kind: betting", "kind: discard", "kind: bring_in", "kind: draw"]
    [decision] = by_name["decision.made"]["parts"]
    values = {field["name"]: field["value"] for field in decision["fields"]}
    assert values["seat"] == "integer from 1 to 10"
    assert values["deadline"] == "stamp (RFC 3339)"
    assert values["to_call"] == "amount, or null"
    assert values["policy.digest"] == "text"
    [extended] = by_name["turn.extended"]["parts"]
    assert {
        "name": "seconds",
        "is_required": True,
        "value": "number above 0, up to 600",
        "description": "How much longer it lasts, in seconds.",
    } in extended["fields"]
