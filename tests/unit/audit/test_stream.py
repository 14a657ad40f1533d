"""Audit stream queries and the `explain` command."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

import pytest

from actors.audit.answer import explain_outcome
from actors.audit.formatting import format_decision, format_moved_deadline
from actors.audit.stream import (
    TimeRange,
    TurnFilter,
    most_complete,
    moved_deadlines,
    scan_decisions,
    search,
)
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.streams import StreamMissingError
from actors.broker.topology import AUDIT, OUTPUTS_TYPE
from actors.broker.transport import Message
from actors.cli import explain
from actors.shard.timeline import KIND
from actors.worker.outbox import BATCH_CONTENT_TYPE
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.outputs import DecisionMade
from tests.support.audit import audit_with
from tests.support.cli import invoke
from tests.support.histories import (
    DECISION_APPLIED,
    FOLDED,
    FREE_CHECK,
    START,
    ShardDriver,
    TimedEvent,
    play,
)

call = partial(invoke, "explain")

OTHER = (
    TimedEvent(
        "turn.started", 100, {**FREE_CHECK, "turn_id": "h78-1", "hand_id": "h78"}, subject="t2/5"
    ),
    TimedEvent("hand.ended", 130, {"hand_id": "h78"}, subject="t2"),
)
DEADLINE, LATER = START + 48 * SECOND + SECOND // 4, START + 120 * SECOND


async def decision_lines(time_range: TimeRange, *messages: ShardDriver | Message) -> list[str]:
    scan = await scan_decisions(await audit_with(*messages), time_range)
    return [format_decision(decision) for decision in scan.decisions()]


FOLD = (
    "2026-03-01 20:15:48.250  t1/4  fold (grace-expired)  applied at 20:15:49.300"
    "  turn h77-12, hand h77, player p9, policy adda52, decided 3 ms late"
)
CHECK = (
    "2026-03-01 20:17:00.000  t2/5  check (turn-timeout)  unconfirmed, closed by hand.ended at"
    " 20:17:10.000  turn h78-1, hand h78, player p9, policy adda52, decided 3 ms late"
)


@pytest.mark.parametrize(
    ("time_range", "expected"),
    [
        (TimeRange(START), [FOLD, CHECK]),
        (TimeRange(None, LATER), [FOLD]),
        (TimeRange(DEADLINE, DEADLINE + 1), [FOLD]),
        (TimeRange(DEADLINE + 1, LATER + 1), [CHECK]),
        (TimeRange(LATER + 1), []),
    ],
)
async def test_decisions_are_filtered_and_deduplicated(
    time_range: TimeRange, expected: list[str]
) -> None:
    messages = [play(*OTHER), play(*FOLDED)]
    assert await decision_lines(time_range, *messages, *messages) == expected


@pytest.mark.parametrize(
    ("last", "response"),
    [
        ([], "unconfirmed"),
        ([FOLDED[-1]], "applied at 20:15:49.300"),
        (
            [TimedEvent("turn.acted", 49, {**DECISION_APPLIED, "by": "engine"})],
            "replaced by the engine's action at 20:15:49.000",
        ),
        (
            [TimedEvent("turn.acted", 49, {**DECISION_APPLIED, "action": "call", "by": "player"})],
            "replaced by the player's action at 20:15:49.000",
        ),
    ],
)
async def test_engine_response_is_listed(last: list[TimedEvent], response: str) -> None:
    [line] = await decision_lines(TimeRange(START), play(*FOLDED[:3], *last))
    assert f"  {response}  " in line


async def test_control_characters_are_escaped() -> None:
    turn = {**FREE_CHECK, "player_id": "p\x1b[31m\u202e"}
    [line] = await decision_lines(TimeRange(START), play(TimedEvent("turn.started", 0, turn)))
    assert r"player p\x1b[31m\u202e, " in line


async def test_invalid_messages_are_skipped() -> None:
    bodies = [b"\xff seatwarden.decision.made.v1", b'{"type":"seatwarden.decision.made.v1"}',
               b'[{"type":"seatwarden.decision.made.v1","data":{}},7]']  # fmt: skip
    messages = [Message("", AUDIT, body, BATCH_CONTENT_TYPE, OUTPUTS_TYPE) for body in bodies]
    assert await decision_lines(TimeRange(START), *messages, play(*FOLDED)) == [FOLD]


async def test_scan_stops_an_hour_after_range() -> None:
    messages = [play(*FOLDED), play(*OTHER)]
    scan = await scan_decisions(await audit_with(*messages), TimeRange(None, START - 4000 * SECOND))
    assert scan.latest == DEADLINE
    scan = await scan_decisions(await audit_with(*messages), TimeRange(None, START))
    assert scan.latest == START + 130 * SECOND


async def test_scan_stops_at_limit() -> None:
    messages = [play(*FOLDED), play(*OTHER)]
    scan = await scan_decisions(await audit_with(*messages), TimeRange(START), limit=2)
    assert [format_decision(decision) for decision in scan.decisions()] == [FOLD]


# -- Postponed deadlines


def postponed_turn(turn: str = "h77-12") -> ShardDriver:
    """Simulate a turn whose deadline an outage moves from 20:15:20 to 20:15:40."""
    driver = ShardDriver().send(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": turn}))
    return driver.outage(15, 40, detected=37).finish()


MOVED = (
    "2026-03-01 20:15:37.000  t1/4  deadline moved to 20:15:40.000"
    "  turn h77-12, hand h77, player p9, state acting"
)


@pytest.mark.parametrize(
    ("time_range", "expected"),
    [
        (TimeRange(START), [MOVED]),
        (TimeRange(START, START + 37 * SECOND), []),
        (TimeRange(START + 37 * SECOND, LATER), [MOVED]),
        (TimeRange(START + 38 * SECOND), []),
    ],
)
async def test_moved_deadlines_are_filtered_and_deduplicated(
    time_range: TimeRange, expected: list[str]
) -> None:
    messages = [postponed_turn(), play(*FOLDED)]
    found = await moved_deadlines(await audit_with(*messages, *messages), time_range)
    assert [format_moved_deadline(change) for change in found] == expected


async def test_moved_deadlines_after_range_are_excluded() -> None:
    messages = [play(*FOLDED), postponed_turn()]
    assert not await moved_deadlines(
        await audit_with(*messages), TimeRange(None, START - 4000 * SECOND)
    )


# -- Turn search


@pytest.mark.parametrize(
    ("turns", "expected"),
    [
        (TurnFilter(turn="h77-12"), ["h77-12"]),
        (TurnFilter(table="t1"), ["h77-12", "h77-13"]),
        (TurnFilter(table="t1", hand="h77"), ["h77-12", "h77-13"]),
        (TurnFilter(table="t1", hand="h7"), []),
        (TurnFilter(turn="h77-12", table="t2"), []),
        (TurnFilter(table="t1", since=START + 40 * SECOND), ["h77-12"]),
    ],
)
async def test_search_filters_by_id_and_time(turns: TurnFilter, expected: list[str]) -> None:
    invalid = Message("", AUDIT, b"\xff", kind=KIND)
    checked = play(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": "h77-13"}))
    found = await search(await audit_with(invalid, play(*FOLDED), checked), turns)
    assert [record["data"]["turn_id"] for record in found] == expected


async def test_search_returns_most_complete_record() -> None:
    filler = [Message("", AUDIT, b"{}", kind=KIND)] * 3000
    [record] = await search(await audit_with(*filler, play(*FOLDED)), TurnFilter(turn="h77-12"))
    assert record["data"]["entries"][-1]["to"] == "idle"


async def test_search_fails_without_the_stream() -> None:
    connection = await MemoryTransport(MemoryBroker()).connect()
    with pytest.raises(StreamMissingError):
        await search(connection, TurnFilter(turn="h77-12"))


# -- The command


SINCE = ("--since", to_rfc3339(START))


@pytest.fixture
def audit(monkeypatch: pytest.MonkeyPatch) -> list[DecisionMade]:
    """Give the command an applied and an unconfirmed decision, and return both."""
    fold, check = play(*FOLDED), play(*OTHER)

    async def with_connection(_transport: object, query: Any) -> Any:
        return await query(await audit_with(fold, check))

    monkeypatch.setattr(explain, "with_connection", with_connection)
    return [output for output in fold.outputs + check.outputs if isinstance(output, DecisionMade)]


@pytest.mark.usefixtures("audit")
def test_time_range_lists_decisions() -> None:
    result = call(*SINCE)
    assert result.exit_code == 0
    assert result.stdout.splitlines() == [FOLD, CHECK]
    assert result.stderr == "2 decisions, 1 unconfirmed\n"


def test_json_lists_decisions_as_published(audit: list[DecisionMade]) -> None:
    result = call("--json", *SINCE)
    assert [json.loads(line) for line in result.stdout.splitlines()] == [
        json.loads(decision.encode()) for decision in audit
    ]


def test_unapplied_filter(audit: list[DecisionMade]) -> None:
    result = call("--json", "--unapplied", *SINCE)
    [event] = map(json.loads, result.stdout.splitlines())
    assert event["id"] == audit[1].id()


@pytest.mark.usefixtures("audit")
def test_no_decisions_exits_with_1() -> None:
    result = call("--since", to_rfc3339(LATER + 1))
    assert result.exit_code == 1
    assert "SEATWARDEN_AUDIT_DAYS" in result.stderr
    all_applied = call("--unapplied", *SINCE, "--until", to_rfc3339(LATER))
    assert all_applied.exit_code == 1
    assert "no unapplied decisions" in all_applied.stderr


@pytest.mark.usefixtures("audit")
def test_table_with_time_range() -> None:
    assert "h77-12" in call("--table", "t1", *SINCE, "--until", to_rfc3339(LATER)).stdout
    assert call("--table", "t1", "--until", to_rfc3339(START)).exit_code == 1


def test_moved_flag(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def with_connection(_transport: object, query: Any) -> Any:
        return await query(await audit_with(postponed_turn(), postponed_turn("u")))

    monkeypatch.setattr(explain, "with_connection", with_connection)
    result = call("--moved", *SINCE)
    assert (result.exit_code, result.stdout.splitlines()[0]) == (0, MOVED)
    assert result.stderr == "2 deadlines moved at 1 table\n"
    first = json.loads(call("--moved", "--json", *SINCE).stdout.splitlines()[0])
    assert (first["type"], first["data"]["trigger"]) == (
        "seatwarden.seat.changed.v1",
        "interruption",
    )
    nothing = call("--moved", "--since", to_rfc3339(LATER))
    assert nothing.exit_code == 1
    assert "SEATWARDEN_AUDIT_DAYS" in nothing.stderr


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ([], "--turn ID"),
        (["--turn", "u", "--amqp", "http://x"], "SEATWARDEN_AMQP_URL"),
        (["--turn", "u", "--amqp", "amqp://127.0.0.1:1/"], "127.0.0.1:1"),
        (["--table", "t", "--moved"], "--moved cannot be combined with --turn"),
        ([*SINCE, "--moved", "--unapplied"], "cannot be combined with --moved"),
        (["--hand", "h", *SINCE], "--table ID [--hand ID]"),
        (["--until", "tomorrow"], "RFC 3339"),
        ([*SINCE, "--until", to_rfc3339(START)], "--until: must be later than --since"),
        (["--turn", "u", "--unapplied"], "--unapplied cannot be combined with --turn"),
    ],
)
def test_invalid_input_exits_with_2(arguments: list[str], expected: str) -> None:
    result = call(*arguments)
    assert result.exit_code == 2
    assert expected in result.stderr


@pytest.mark.usefixtures("audit")
def test_turn_is_printed_as_text_or_json() -> None:
    record = play(*FOLDED).records[-1]
    result = call("--turn", "h77-12")
    assert result.exit_code == 0
    assert result.stdout.startswith("Folded at 20:15:48.250")
    assert "g1-884" not in result.stdout
    assert "g1-884" in call("--turn", "h77-12", "--verbose").stdout
    assert json.loads(call("--table", "t1", "--json").stdout) == {
        "answer": explain_outcome(record["data"]),
        "timeline": record,
    }


@pytest.mark.usefixtures("audit")
def test_unknown_turn_exits_with_1() -> None:
    result = call("--table", "t1", "--hand", "h1")
    assert result.exit_code == 1
    assert "table t1, hand h1" in result.stderr


def test_most_complete_ignores_order() -> None:
    first, second = play(*FOLDED).records
    assert most_complete([first, second]) == most_complete([second, first]) == [second]
