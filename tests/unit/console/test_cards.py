"""Cards stay secret from gateways, and from staff until the hand has ended."""

import re
from itertools import product
from typing import Any

import pytest

from actors.console.dead_letters import WITHHELD
from actors.explain.record import HIDDEN_CARD
from tests.support.cli import invoke
from tests.support.console.client import Client
from tests.support.publishers import DISCARD, Backend
from tests.support.telemetry import counts
from tests.support.workers import WorkerHarness, running_worker

DECK = ["".join(card) for card in product("23456789TJQKA", "cdhs")]
HAND = ["As", "Kh", "Qs"]


async def probe(cards: list[str], guesses: list[str], *, in_advance: bool) -> list[Any]:
    """Attack a discard, and return everything that a gateway could observe."""
    async with running_worker() as harness:
        gateway = Backend(harness, "gateway")
        engine, start = Backend(harness, "engine"), {**DISCARD, "cards": cards}
        await gateway.connect()
        if not in_advance:
            await engine.send("turn.started", start)
        for card in guesses:
            choice = {"hand_id": "h1", "card": card}
            outdated = gateway.encode("card.chosen", choice | {"card": None})
            await harness.advance(0.001)
            await gateway.send("card.chosen", choice)
            await gateway.send_body(outdated)
        if in_advance:
            await engine.send("turn.started", start)
        await gateway.send("card.chosen", {"hand_id": "h1", "card": "As"}, source="/engine/1")
        await gateway.send("turn.started", {**DISCARD, "cards": HAND}, source="/engine/1")
        await harness.advance(6)
        assert (await engine.query())["data"]["seats"][0]["decision"]["data"]["card"] in cards
        metrics = harness.worker.metrics
        return [
            await gateway.query(),
            [event for event in harness.outputs if "decision.made" not in event["type"]],
            [(letter.body, letter.headers) for letter in harness.dead_letters()],
            [counts(item) for item in (metrics.events, metrics.refusals, metrics.decisions)],
        ]


@pytest.mark.parametrize("guesses", [DECK, ["As"]], ids=["deck", "one card"])
@pytest.mark.parametrize("in_advance", [False, True])
async def test_nothing_observable_depends_on_the_cards(
    guesses: list[str], *, in_advance: bool
) -> None:
    observed = await probe(HAND, guesses, in_advance=in_advance)
    assert observed == await probe(["2c", "7d", "9h"], guesses, in_advance=in_advance)


async def test_gateways_choice_of_a_card_not_held_has_no_effect(harness: WorkerHarness) -> None:
    gateway = Backend(harness, "gateway")
    await gateway.connect()
    await Backend(harness, "engine").send("turn.started", {**DISCARD, "cards": HAND})
    for card in ("Kh", "2c"):
        await gateway.send("card.chosen", {"hand_id": "h1", "card": card})
    await harness.advance(6)
    assert [decision["card"] for decision in harness.payloads("decision.made")] == ["Kh"]


async def staff_views(console: Client) -> list[str]:
    """Return the turn u1 in each form that the console, `explain` and `archive export` show it."""
    await console.update_archive()
    assert console.monitor.archive
    views = [(await console.get("/api/turn?table=t1&turn=u1")).body.decode()]
    for options in (
        "--turn u1 -v",
        "--turn u1 --json",
        "--since 2026-01-01T00:00:00Z",
        "--since 2026-01-01T00:00:00Z --json",
    ):
        result = invoke("explain", *options.split(), "--archive", console.monitor.archive.name)
        assert result.exit_code == 0, result.output
        views.append(result.output)
    for kind in ("turn", "decision"):
        options = f"archive export --turn u1 --kind {kind} --archive {console.monitor.archive.name}"
        views.append(invoke(*options.split()).output)
    return views


@pytest.mark.parametrize(
    ("name", "data", "subject"),
    [
        ("hand.ended", {"hand_id": "h1"}, "t1"),
        ("table.closed", {}, "t1"),
        ("turn.started", {**DISCARD, "hand_id": "h2", "turn_id": "u2", "cards": DECK[:3]}, "t1/2"),
    ],
)
async def test_staff_see_cards_only_after_the_hand(
    harness: WorkerHarness, console: Client, name: str, data: dict[str, Any], subject: str
) -> None:
    engine = Backend(harness, "engine")
    await engine.send("turn.started", {**DISCARD, "cards": HAND, "chosen": "Qs"})
    await engine.send("card.chosen", {"hand_id": "h1", "card": "Kh"})
    await harness.advance(6)
    acted = {"hand_id": "h1", "turn_id": "u1", "by": "decision", "card": "As"}
    await engine.send("turn.acted", acted)
    await engine.send("hand.ended", {"hand_id": "h0"}, "t1")
    await engine.send("hand.ended", {"hand_id": "h1"}, "t2")
    await harness.advance(1)
    views = await staff_views(console)
    assert all(HIDDEN_CARD in view for view in views)
    latest = await console.get("/api/decisions")
    assert len(latest.json["turns"]) == 1
    for view in (*views, latest.body.decode()):
        assert "Kh" not in view
        assert "Qs" not in view
        assert not re.search(r"\bAs\b", view)
    await engine.send(name, data, subject)
    await harness.advance(1)
    for view in await staff_views(console):
        assert HIDDEN_CARD not in view
        assert "Kh" in view


async def test_console_withholds_a_dead_letter_with_cards(
    harness: WorkerHarness, console: Client
) -> None:
    await Backend(harness, "engine").send("turn.started", {"holeCards": HAND})
    await harness.advance(1)
    [group] = (await console.get("/api/dead-letters")).json["groups"]
    assert [example["body"] for example in group["examples"]] == [WITHHELD]


@pytest.mark.parametrize(
    ("data", "is_withheld"),
    [
        ({"player_id": "ricardo", "players": ["cardiff", "picard"]}, False),
        ({"player_id": "ricardo", "holecards": HAND}, True),
        ({"card_id": "As"}, True),
    ],
)
async def test_only_ids_may_mention_cards(harness, console, data, is_withheld) -> None:
    await Backend(harness, "engine").send("turn.started", data)
    await harness.advance(1)
    [group] = (await console.get("/api/dead-letters")).json["groups"]
    assert (group["examples"][0]["body"] == WITHHELD) == is_withheld


async def test_explain_names_the_user_of_an_earlier_session(
    harness: WorkerHarness, console: Client
) -> None:
    await Backend(harness, "gateway").connect()
    await harness.stop()
    harness.restart()
    await harness.advance(1)
    await Backend(harness, "engine").send("turn.started", {**DISCARD, "cards": HAND})
    await harness.advance(7)
    _, verbose, *_ = await staff_views(console)
    assert "reported by user gateway" in verbose
