"""The shadow mode report, from a backend's events through a worker to the CLI and the console."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from decimal import Decimal
from itertools import pairwise, product
from typing import Any, NamedTuple
from urllib.parse import urlencode

import pytest

from actors.admin.findings import CheckContext
from actors.admin.integration import check_integration
from actors.broker.memory import MemoryTransport
from actors.broker.slots import BROADCAST_KEY
from actors.console.archive import read_statistics
from statecharts.base.formatting import format_time_of_day
from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339
from tests.support.cli import invoke
from tests.support.console.client import Client, in_state
from tests.support.telemetry import counts as count_by_label
from tests.support.workers import START, TURN, WorkerHarness

TURN_SECONDS, BUFFER_SECONDS = 10, 3
STAKES: dict[str, tuple[dict[str, Any], int]] = {
    "free check": ({"to_call": 0}, 0),
    "nothing in the pot": ({"contributed": 0}, 0),
    "small pot": ({"pots": [150]}, 15),
    "large pot": ({"pots": [900]}, 25),
}
"""Each situation's amounts, and its grace period in seconds under the published default policy."""


class Bot(NamedTuple):
    """A player who never acts. Times are in seconds after the start of their turn."""

    stakes: str
    lost_at: float | None
    """When they lose their connection. The gateway reports it 2 s later."""
    back_at: float | None
    folded_at: float
    """When the engine's report of its own timeout arrives."""

    def events(self) -> Iterator[tuple[float, float, str, dict[str, Any]]]:
        """Yield the arrival time, date, type and data of each of the backend's events."""
        turn = {**TURN, "turn_id": "u1", "turn_seconds": TURN_SECONDS, "shadow": True}
        session = {"player_id": "p1", "session_id": "s1"}
        folded = {"hand_id": "h1", "turn_id": "u1", "action": "fold", "by": "engine"}
        yield 0, 0, "player.connected", session
        yield 0, 0, "turn.started", {**turn, **STAKES[self.stakes][0]}
        yield self.folded_at, self.folded_at, "turn.acted", folded
        yield self.folded_at, self.folded_at, "hand.ended", {"hand_id": "h1"}
        if self.lost_at is not None:
            yield self.lost_at + 2, self.lost_at, "player.disconnected", session
        if self.back_at is not None:
            yield self.back_at, self.back_at, "player.connected", {**session, "session_id": "s2"}

    def record(self) -> Iterator[str]:
        """Yield the figures of the report that this turn counts towards."""
        yield "timeouts"
        grace = STAKES[self.stakes][1]
        was_away = self.lost_at is not None and (self.back_at or 99) > TURN_SECONDS
        if not (was_away and grace):
            yield "other_action" if self.stakes == "free check" else "same_action"
            return
        yield "cut_off"
        if self.back_at and self.back_at < TURN_SECONDS + BUFFER_SECONDS + grace:
            yield "back_in_time"

    @property
    def pot(self) -> Decimal:
        """The pot in big blinds."""
        turn = {**TURN, **STAKES[self.stakes][0]}
        return Decimal(sum(turn["pots"])) / Decimal(turn["big_blind"])

    @property
    def wait(self) -> float:
        """How much longer the table would have waited under the policy, in seconds."""
        figures, end = set(self.record()), TURN_SECONDS + BUFFER_SECONDS
        if "back_in_time" in figures:
            return (self.back_at or 0) - self.folded_at
        return end + STAKES[self.stakes][1] * ("cut_off" in figures) - self.folded_at


CONNECTIONS = [
    (None, None),
    (2, 6),
    *product([2, 9.5], [None, 12, 20, 27.75, 28.25, 37.75, 38.25]),
]
BOTS = [
    Bot(stakes, lost_at, back_at, folded_at)
    for stakes, (lost_at, back_at), folded_at in product(STAKES, CONNECTIONS, [9.75, 10.25])
]


async def advance_to(harness: WorkerHarness, seconds: float) -> None:
    await harness.advance(seconds - (harness.clock.now() - START) / SECOND)


async def read_report(harness: WorkerHarness, console: Client) -> Any:
    await harness.advance(2)
    await console.update_archive()
    return (await console.get("/api/report")).json


@pytest.mark.extended
@pytest.mark.parametrize("restart_at", [None, 11], ids=["steady", "restarted"])
async def test_counts_equal_the_bots_record(
    harness: WorkerHarness, console: Client, restart_at: float | None
) -> None:
    events = [(f"t{number}", event) for number, bot in enumerate(BOTS) for event in bot.events()]
    for table, (arrival, date, name, data) in sorted(events, key=lambda item: item[1][0]):
        if restart_at and arrival > restart_at:
            await advance_to(harness, restart_at)
            await harness.kill()
            harness.start()
            restart_at = None
        await advance_to(harness, arrival)
        subject = table if name == "hand.ended" else f"{table}/1"
        await harness.publish(name, data, subject=subject, seconds=date)

    await harness.start_turn("in-time", hand_id="h2", shadow=True)
    await harness.publish("turn.acted", {"hand_id": "h2", "turn_id": "in-time", "by": "player"})

    report = await read_report(harness, console)
    shadow = report.pop("shadow")
    assert not any(value for name, value in report.items() if name != "coverage"), "live figures"
    assert shadow["turns"] == len(BOTS) + 1
    expected = Counter(figure for bot in BOTS for figure in bot.record())
    assert len(expected) == 5
    assert {figure: shadow[figure] for figure in expected} == expected
    assert sum(row["count"] for row in shadow["actions"]) == len(BOTS)
    pots = sorted((bot.pot for bot in BOTS if "back_in_time" in bot.record()), reverse=True)
    assert (Decimal(shadow["pots"]), Decimal(shadow["largest_pot"])) == (sum(pots), pots[0])
    assert [Decimal(row["pot"]) for row in shadow["examples"]] == pots[:10]
    for row in shadow["examples"]:
        bot, start = BOTS[int(row["table_id"][1:])], from_rfc3339(row["started_at"])
        assert row["wait_ms"] == 1000 * bot.wait
        times = [row[name] for name in ("disconnected_at", "cut_off_at", "returned_at")]
        seconds = [(from_rfc3339(time) - start) / SECOND for time in times]
        assert seconds == pytest.approx([bot.lost_at, bot.folded_at, bot.back_at])
        query = urlencode({"table": row["table_id"], "turn": "u1", "at": row["cut_off_at"]})
        page = (await console.get(f"/api/turn?{query}")).json
        assert all(format_time_of_day(time) in " ".join(page["explanation"]) for time in times)
        ending = page["ending"]
        assert (ending["how"], ending["shadow"], ending["action"]) == ("engine", True, "fold")

    assert console.monitor.archive
    command = "archive", "report", "--archive", console.monitor.archive.name
    assert json.loads(invoke(*command, "--json").stdout)["shadow"] == shadow
    lines = invoke(*command).stdout.splitlines()
    assert [line.removeprefix("- ") for line in lines[1:7]] == shadow["summary"]
    assert any(all(format_time_of_day(time) in line for time in times) for line in lines)
    figures = (re.findall(r"(\d+) \(\d+%\) of (\d+)", line)[0] for line in lines[1:4])
    counts = [str(shadow[name]) for name in ("turns", "timeouts", "cut_off", "back_in_time")]
    assert [(whole, part) for part, whole in figures] == [*pairwise(counts)]


@pytest.mark.parametrize(("by", "figure"), [("engine", "other_action"), ("player", "acted_late")])
async def test_engine_with_a_longer_timer_raises_no_alarm(
    harness: WorkerHarness, console: Client, by: str, figure: str
) -> None:
    async def problems() -> set[str]:
        context = CheckContext(harness.options, harness.policies, harness.clock)
        findings = await check_integration(await MemoryTransport(harness.broker).connect(), context)
        return {finding.check for finding in findings if finding.is_problem}

    await harness.publish("player.connected", {"player_id": "p1", "session_id": "s1"})
    await harness.publish("gateway.heartbeat", {"ttl_seconds": 600}, subject="", key=BROADCAST_KEY)
    await harness.start_turn("u0", shadow=True)
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u0", "by": "engine"})
    await harness.start_turn(to_call=0, turn_seconds=1, shadow=True)
    await harness.advance(40)
    assert len(harness.decisions()) == 1
    assert not await problems()
    assert not harness.worker.counts["unapplied_decisions"]
    await harness.publish(
        "turn.acted", {"hand_id": "h1", "turn_id": "u1", "action": "fold", "by": by}
    )
    assert (await read_report(harness, console))["shadow"][figure] == 1
    assert not await problems()


async def test_shadow_decision_is_not_listed_as_unapplied(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(turn_seconds=1, shadow=True)
    await harness.advance(40)
    await console.update_archive()
    assert console.monitor.archive
    command = "explain", "--since", to_rfc3339(START), "--archive", console.monitor.archive.name
    assert "1 decision, 0 unapplied" in invoke(*command).stderr
    assert invoke(*command, "--unapplied").exit_code == 1


@pytest.mark.parametrize("shadow", [True, False], ids=["shadow", "live"])
async def test_only_live_turns_are_in_the_live_figures(
    harness: WorkerHarness, console: Client, shadow: bool
) -> None:
    session = {"player_id": "p1", "session_id": "s1"}
    await harness.publish("player.connected", session)
    await harness.start_turn(turn_seconds=5, shadow=shadow)
    await harness.start_turn("u2", "t2/1", connected=False, shadow=shadow)
    await harness.advance(9)
    await harness.publish("player.disconnected", session, seconds=4)
    overview = await console.wait_for(in_state("auto_action"))
    [seat] = (await console.get("/api/turns?turn=u2")).json["turns"]
    assert seat["shadow"] == shadow
    metrics = harness.worker.metrics
    figures = [len(overview["seats"])]
    figures += (
        count_by_label(each).total() for each in (metrics.decisions, metrics.late_disconnects)
    )

    await harness.kill()
    await harness.advance(10)
    harness.start()
    await harness.advance(60)
    await console.update_archive()
    assert console.monitor.archive
    with console.monitor.archive.read() as db:
        statistics = read_statistics(db, harness.clock.now())
    assert statistics.error is None
    figures += [len(statistics.decisions), len(statistics.moved)]
    figures.append(count_by_label(harness.worker.metrics.impaired).total())
    assert [*map(bool, figures)] == [not shadow] * 6


async def test_turns_left_to_the_engine_are_not_counted_as_compared(
    harness: WorkerHarness, console: Client
) -> None:
    await harness.start_turn(format="tournament", shadow=True)
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1", "by": "engine"})
    shadow = (await read_report(harness, console))["shadow"]
    assert (shadow["turns"], shadow["uncovered"], len(shadow["summary"])) == (0, 1, 1)


async def test_fallback_is_not_compared(harness: WorkerHarness, console: Client) -> None:
    await harness.start_turn()
    await harness.advance(5)
    data = {"hand_id": "h1", "turn_id": "u1", "action": "fold", "by": "fallback"}
    await harness.publish("turn.acted", data, seconds=2)
    report = await read_report(harness, console)
    assert (report["fallbacks"], report["shadow"]) == (1, None)
    headline = (await console.get("/api/turn?table=t1&turn=u1")).json["explanation"][0]
    assert "fallback (fold) at 12:00:02.000" in headline
