"""Audit stream queries and the `explain` command."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

import pytest

from actors.audit.answer import explain_outcome
from actors.audit.formatting import format_decision, format_moved_deadline
from actors.audit.stream import TimeRange, TurnFilter, moved_deadlines, scan_decisions, search
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.broker.streams import StreamMissingError
from actors.broker.topology import AUDIT, OUTPUTS_TYPE
from actors.broker.transport import Message
from actors.cli import explain
from actors.shard.timeline import KIND
from actors.worker.outbox import BATCH_CONTENT_TYPE
from statecharts.base.time import SECOND, to_rfc3339
from statecharts.messages.outputs import DecisionMade
from statecharts.model.context import Outage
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


async def lines(span: TimeRange, *messages: ShardDriver | Message) -> list[str]:
    come = await scan_decisions(await audit_with(*messages), span)
    return [format_decision(one) for one in come.decisions()]


FOLD = (
    "2026-03-01 20:15:48.250  t1/4  fold  grace-expired  turn h77-12 of hand h77, player p9,"
    " policy adda52; made 3 ms late; played, said at 20:15:49.300"
)
CHECK = (
    "2026-03-01 20:17:00.000  t2/5  check  turn-timeout  turn h78-1 of hand h78, player p9,"
    " policy adda52; made 3 ms late; no word that it was played; the turn closed at 20:17:10.000"
    " by hand.ended"
)


@pytest.mark.parametrize(
    ("span", "expected"),
    [
        (TimeRange(START), [FOLD, CHECK]),
        (TimeRange(None, LATER), [FOLD]),
        (TimeRange(DEADLINE, DEADLINE + 1), [FOLD]),
        (TimeRange(DEADLINE + 1, LATER + 1), [CHECK]),
        (TimeRange(LATER + 1), []),
    ],
)
async def test_all_decisions_of_a_time_are_listed_each_once(
    span: TimeRange, expected: list[str]
) -> None:
    messages = [play(*OTHER), play(*FOLDED)]
    assert await lines(span, *messages, *messages) == expected


@pytest.mark.parametrize(
    ("last", "became"),
    [
        ([], "no word that it was played"),
        ([FOLDED[-1]], "played, said at 20:15:49.300"),
        (
            [TimedEvent("turn.acted", 49, {**DECISION_APPLIED, "by": "engine"})],
            "not played: the engine closed the turn by itself, said at 20:15:49.000",
        ),
        (
            [TimedEvent("turn.acted", 49, {**DECISION_APPLIED, "action": "call", "by": "player"})],
            "not played: the engine closed the turn with his own action, said at 20:15:49.000",
        ),
    ],
)
async def test_what_became_of_a_decision_is_told(last: list[TimedEvent], became: str) -> None:
    [told] = await lines(TimeRange(START), play(*FOLDED[:3], *last))
    assert told.endswith(f"; {became}")


async def test_what_others_have_named_cannot_act_on_the_terminal() -> None:
    turn = {**FREE_CHECK, "player_id": "p\x1b[31m\u202e"}
    [told] = await lines(TimeRange(START), play(TimedEvent("turn.started", 0, turn)))
    assert r"player p\x1b[31m\u202e, " in told


async def test_a_strange_message_of_the_audit_is_passed_over() -> None:
    strange = [b"\xff seatwarden.decision.made.v1", b'{"type":"seatwarden.decision.made.v1"}',
               b'[{"type":"seatwarden.decision.made.v1","data":{}},7]']  # fmt: skip
    messages = [Message("", AUDIT, one, BATCH_CONTENT_TYPE, OUTPUTS_TYPE) for one in strange]
    assert await lines(TimeRange(START), *messages, play(*FOLDED)) == [FOLD]


async def test_reading_ends_an_hour_behind_the_time_asked_for() -> None:
    messages = [play(*FOLDED), play(*OTHER)]
    come = await scan_decisions(await audit_with(*messages), TimeRange(None, START - 4000 * SECOND))
    assert come.latest == DEADLINE
    come = await scan_decisions(await audit_with(*messages), TimeRange(None, START))
    assert come.latest == START + 130 * SECOND


async def test_no_more_is_read_than_is_wanted() -> None:
    messages = [play(*FOLDED), play(*OTHER)]
    come = await scan_decisions(await audit_with(*messages), TimeRange(START), limit=2)
    assert [format_decision(one) for one in come.decisions()] == [FOLD]


# -- Deadlines that moved


def interrupted(turn: str = "h77-12") -> ShardDriver:
    """Play a turn whose deadline, at 20:15:20, an interruption moves to 20:15:40."""
    played = ShardDriver().send(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": turn}))
    for shard in (played.shard, played.control):
        came = shard.apply_outage(
            Outage(START + 15 * SECOND, START + 40 * SECOND), START + 37 * SECOND
        )
    played.outputs += came
    return played.finish()


MOVED = (
    "2026-03-01 20:15:37.000  t1/4  acting  turn h77-12 of hand h77, player p9: moved to"
    " 20:15:40.000"
)


@pytest.mark.parametrize(
    ("span", "expected"),
    [
        (TimeRange(START), [MOVED]),
        (TimeRange(START, START + 37 * SECOND), []),
        (TimeRange(START + 37 * SECOND, LATER), [MOVED]),
        (TimeRange(START + 38 * SECOND), []),
    ],
)
async def test_the_deadlines_that_interruptions_moved_are_listed_each_once(
    span: TimeRange, expected: list[str]
) -> None:
    messages = [interrupted(), play(*FOLDED)]
    found = await moved_deadlines(await audit_with(*messages, *messages), span)
    assert [format_moved_deadline(one) for one in found] == expected


async def test_moved_deadlines_are_read_to_an_hour_behind_the_time_asked_for() -> None:
    messages = [play(*FOLDED), interrupted()]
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


async def test_search_returns_the_most_complete_record_from_a_long_stream() -> None:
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
    """Have the command find two decisions, one of them played, and return these."""
    fold, check = play(*FOLDED), play(*OTHER)

    async def connected_(_transport: object, act: Any) -> Any:
        return await act(await audit_with(fold, check))

    monkeypatch.setattr(explain, "with_connection", connected_)
    return [one for one in fold.outputs + check.outputs if isinstance(one, DecisionMade)]


@pytest.mark.usefixtures("audit")
def test_a_time_alone_lists_its_decisions() -> None:
    result = call(*SINCE)
    assert result.exit_code == 0
    assert result.stdout.splitlines() == [FOLD, CHECK]
    assert result.stderr == (
        "2 decisions, of which 1 without a word of the engine on what became of it\n"
    )


def test_json_has_each_as_it_was_published(audit: list[DecisionMade]) -> None:
    result = call("--json", *SINCE)
    assert [json.loads(one) for one in result.stdout.splitlines()] == [
        json.loads(one.encode()) for one in audit
    ]


def test_those_that_were_not_played_can_be_had_alone(audit: list[DecisionMade]) -> None:
    result = call("--json", "--unapplied", *SINCE)
    [told] = map(json.loads, result.stdout.splitlines())
    assert told["id"] == audit[1].id()


@pytest.mark.usefixtures("audit")
def test_a_time_without_decisions_is_status_1_with_what_to_check() -> None:
    result = call("--since", to_rfc3339(LATER + 1))
    assert result.exit_code == 1
    assert "no decisions of that time; to check: that the times have their offset" in result.stderr
    played = call("--unapplied", *SINCE, "--until", to_rfc3339(LATER))
    assert played.exit_code == 1
    assert "no decisions of that time, and all 1 were played" in played.stderr


@pytest.mark.usefixtures("audit")
def test_turns_of_a_table_can_be_bounded_on_both_sides() -> None:
    assert "h77-12" in call("--table", "t1", *SINCE, "--until", to_rfc3339(LATER)).stdout
    assert call("--table", "t1", "--until", to_rfc3339(START)).exit_code == 1


def test_moved_deadlines_are_told_with_the_number_of_tables(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def connected_(_transport: object, act: Any) -> Any:
        return await act(await audit_with(interrupted(), interrupted("u")))

    monkeypatch.setattr(explain, "with_connection", connected_)
    result = call("--moved", *SINCE)
    assert (result.exit_code, result.stdout.splitlines()[0]) == (0, MOVED)
    assert result.stderr == "2 deadlines moved, at 1 table\n"
    first = json.loads(call("--moved", "--json", *SINCE).stdout.splitlines()[0])
    assert (first["type"], first["data"]["trigger"]) == (
        "seatwarden.seat.changed.v1",
        "interruption",
    )
    nothing = call("--moved", "--since", to_rfc3339(LATER))
    assert nothing.exit_code == 1
    assert "no deadline was moved by an interruption in that time; to check" in nothing.stderr


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ([], "--turn ID, or --table T"),
        (["--turn", "u", "--amqp", "http://x"], "SEATWARDEN_AMQP_URL"),
        (["--turn", "u", "--amqp", "amqp://127.0.0.1:1/"], "127.0.0.1:1"),
        (["--table", "t", "--moved"], "--moved lists all of a time: leave out --turn"),
        ([*SINCE, "--moved", "--unapplied"], "one of the two"),
        (["--hand", "h", *SINCE], "--table T with or without --hand H"),
        (["--until", "tomorrow"], "--until: must be an RFC 3339 stamp"),
        ([*SINCE, "--until", to_rfc3339(START)], "--until: must be later than --since"),
        (["--turn", "u", "--unapplied"], "leave out --turn and --table"),
    ],
)
def test_unusable_input_is_status_2(arguments: list[str], expected: str) -> None:
    result = call(*arguments)
    assert result.exit_code == 2
    assert expected in result.stderr


@pytest.mark.usefixtures("audit")
def test_turn_is_printed_as_text_or_json() -> None:
    record = play(*FOLDED).records[-1]
    result = call("--turn", "h77-12")
    assert result.exit_code == 0
    assert explain_outcome(record["data"]) in result.stdout
    assert json.loads(call("--table", "t1", "--json").stdout)["timeline"] == record


@pytest.mark.usefixtures("audit")
def test_unknown_turn_exits_with_1() -> None:
    result = call("--table", "t1", "--hand", "h1")
    assert result.exit_code == 1
    assert "table t1, hand h1" in result.stderr
