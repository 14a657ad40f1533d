"""The answer, the reply and the timeline are true for a turn that was left to the engine."""

from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import pytest

from actors.archive.queries import TurnFilter
from statecharts import machine
from tests.support.audit import archived
from tests.support.recorded import RecordedShard
from tests.support.schemas import strict_validator
from tests.support.stories import (
    combine,
    explain_outcome,
    find_turns,
    format_short_turn,
    merge,
    write_reply,
)
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    NEW_SESSION,
    POLICIES,
    SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
)

GATEWAY = "/gateways/eu-1"
CONNECTED = TimedEvent("player.connected", -10, SESSION, source=GATEWAY)
TOURNAMENT = TimedEvent("turn.started", 0, {**TURN, "format": "tournament"})
DROPPED = TimedEvent("player.disconnected", 3, SESSION, source=GATEWAY)
LEFT = replace(DROPPED, data={**SESSION, "reason": "left"})
PAUSED = TimedEvent("table.paused", 2, {}, subject="t1")
RESUMED = TimedEvent("table.resumed", 8, {}, subject="t1")
EXTENDED = TimedEvent("turn.extended", 9, {"turn_id": "h77-12", "seconds": 4})
TIMED_OUT = TimedEvent("turn.acted", 30, {**DECISION_APPLIED, "by": "fallback", "player_id": "p9"})
FOLDED = TimedEvent("turn.acted", 4, {**DECISION_APPLIED, "by": "player"})
UNSEEN = "the engine may not have seen"


class Page(NamedTuple):
    answer: str
    reply: str
    timeline: str


def read(driver: ShardDriver) -> Page:
    record = merge(combine(driver.records), driver.late_reports)
    strict_validator("turn.timeline").validate(record)
    data = record["data"]
    _, *rows = format_short_turn(data)
    timeline = "\n".join(" ".join(row.text.split()) for row in rows)
    return Page(explain_outcome(data), write_reply(data) or "", timeline)


def explain(*events: TimedEvent) -> Page:
    """Play events in order of arrival, with a failover before each."""
    driver = ShardDriver()
    for event in sorted([CONNECTED, *events], key=lambda event: event.arrival):
        driver.fail_over().send(event)
    return read(driver)


def back(seconds: float, arrives: float | None = None) -> TimedEvent:
    return TimedEvent("player.connected", seconds, NEW_SESSION, arrives, source="/gateways/eu-2")


def choose(card: str | None, source: str = "/engine", **ids: str) -> TimedEvent:
    data = {"hand_id": "h77", "card": card, **ids}
    return TimedEvent("card.chosen", 2, data, id=f"choice-{card}", source=source)


def as_discard(start: TimedEvent) -> TimedEvent:
    return replace(start, data={**DISCARD, **start.data})


@pytest.fixture(params=[{}, {"policy": "misspelt"}], ids=["uncovered", "refused"])
def start(request: pytest.FixtureRequest) -> TimedEvent:
    return replace(TOURNAMENT, data={**TOURNAMENT.data, **request.param})


# -- Pauses, extensions and choices


@pytest.mark.parametrize("shadow", [False, True])
def test_pauses_and_extensions_are_shown_once(start: TimedEvent, shadow: bool) -> None:
    start = replace(start, data={**start.data, "shadow": shadow})
    events = [PAUSED, RESUMED, EXTENDED]
    duplicates = [replace(event, arrives=12) for event in events]
    page = explain(start, *events, *duplicates, TIMED_OUT)
    for row in ("Table paused", "Table resumed", "Turn extended by 4 s"):
        assert page.timeline.count(row) == 1
    assert page.answer.partition(" It is not known whether this failure")[0].endswith(
        "The engine paused the table at 20:15:02.000. The engine resumed the table at 20:15:08.000."
        " The engine extended the turn by 4 s at 20:15:09.000."
    )
    assert "was paused" in page.reply
    assert "was extended" in page.reply


def test_pause_from_before_the_turn(start: TimedEvent) -> None:
    page = explain(replace(PAUSED, seconds=-5), start, RESUMED, TIMED_OUT)
    assert "The engine paused the table at 20:14:55.000" in page.answer
    assert page.timeline.count("Table paused since 20:14:55.000") == 1
    assert "was paused" in page.reply


@pytest.mark.parametrize("seconds", [-5, 2])
def test_pause_of_another_process_is_not_shown_as_applied(start: TimedEvent, seconds: int) -> None:
    page = explain(start, replace(PAUSED, seconds=seconds, source="/admin"), RESUMED, TIMED_OUT)
    assert "The engine paused" not in page.answer
    assert UNSEEN in page.answer
    assert "from another process (/admin)" in page.timeline
    assert "paused" not in page.reply


@pytest.mark.parametrize(
    "events",
    [
        [replace(PAUSED, seconds=-5), replace(RESUMED, seconds=-1)],
        [replace(PAUSED, seconds=31)],
        [replace(EXTENDED, data={**EXTENDED.data, "turn_id": "other"})],
    ],
)
def test_events_outside_the_turn_do_not_explain_it(events: list[TimedEvent]) -> None:
    page = explain(TOURNAMENT, *events, replace(TIMED_OUT, arrives=32))
    plain = explain(TOURNAMENT, TIMED_OUT)
    assert (page.answer, page.reply) == (plain.answer, plain.reply)


@pytest.mark.parametrize("source", ["/engine", GATEWAY])
@pytest.mark.parametrize("ids", [{}, {"turn_id": "h77-12"}])
@pytest.mark.parametrize(
    ("card", "text"),
    [("Kd", "Kd"), (None, "choice withdrawn"), ("2h", "not a card of this discard")],
)
def test_choice(start: TimedEvent, source: str, ids: Any, card: str | None, text: str) -> None:
    choice = choose(card, source, **ids)
    page = explain(as_discard(start), choice, replace(choice, arrives=3), TIMED_OUT)
    assert page.timeline.count(f"Card chosen {text}") == 1
    assert (UNSEEN in page.answer) == (source == GATEWAY)


def test_choice_during_a_betting_turn_is_not_called_invalid() -> None:
    page = explain(TOURNAMENT, choose("Kd", GATEWAY), TIMED_OUT)
    assert "Card chosen in advance" in page.timeline
    assert UNSEEN not in page.answer


def test_choices_reveal_nothing_during_the_hand(tmp_path: Path) -> None:
    def look_up(*cards: str) -> Any:
        choices = [replace(choose(card, GATEWAY, turn_id="h77-12"), id="") for card in cards]
        driver = play(as_discard(TOURNAMENT), *choices, TIMED_OUT)
        assert "'As'" not in str(driver.records)
        with archived(tmp_path / f"{cards[0]}.db", driver) as db:
            return find_turns(db, TurnFilter(player="p9"), 1).turns[0]

    assert look_up("Kd", "7c") == look_up("2h", "3h")


# -- The player's connection


@pytest.mark.parametrize("start_arrives", [0, 3.5])
@pytest.mark.parametrize(
    "closing", [FOLDED, TimedEvent("turn.cancelled", 4, {"turn_id": "h77-12"})]
)
def test_leave_is_no_disconnect(
    start: TimedEvent, closing: TimedEvent, start_arrives: float
) -> None:
    page = explain(replace(start, arrives=start_arrives), LEFT, closing)
    assert "disconnected" not in str(page)


def test_timeout_after_a_leave(start: TimedEvent) -> None:
    page = explain(start, LEFT, TIMED_OUT)
    assert "disconnected" not in str(page)
    assert "left the table at 20:15:03" in page.answer
    assert "left the table at 20:15:03" in page.reply


def test_vacating_the_seat_does_not_hide_a_disconnect() -> None:
    page = explain(TOURNAMENT, DROPPED, TimedEvent("seat.vacated", 9, {"player_id": "p9"}))
    assert "disconnected after the last contact at 20:15:03" in page.answer


@pytest.mark.parametrize("seconds", [-0.01, 0.05])
def test_join_that_races_the_start_is_no_return(start: TimedEvent, seconds: float) -> None:
    earlier = replace(DROPPED, seconds=-5, arrives=0.1)
    page = explain(start, earlier, back(seconds, 0.2), TIMED_OUT)
    plain = explain(start, TIMED_OUT)
    assert (page.answer, page.reply) == (plain.answer, plain.reply)


@pytest.mark.parametrize(
    "drop", [DROPPED, replace(DROPPED, arrives=12), replace(DROPPED, seconds=-5)]
)
def test_return_in_time(start: TimedEvent, drop: TimedEvent) -> None:
    page = explain(start, drop, back(9), TIMED_OUT)
    assert "resumed at 20:15:09.000." in page.answer
    assert "resumed at 20:15:09. The game acted" in page.reply


@pytest.mark.parametrize("drop_arrives", [3, 32, 41])
@pytest.mark.parametrize("fold_arrives", [30, 40])
def test_return_after_the_end(start: TimedEvent, drop_arrives: int, fold_arrives: int) -> None:
    drop = replace(DROPPED, arrives=drop_arrives)
    fold = replace(TIMED_OUT, arrives=fold_arrives)
    page = explain(start, drop, fold, back(37, 42 if fold_arrives < 37 else 37))
    assert "20:15:03.000" in page.answer
    assert "20:15:37.000, after the turn had ended" in page.answer
    assert page.reply.index("(fold)") < page.reply.index("20:15:37, after the deadline")


def test_return_after_the_fallback_of_a_covered_turn() -> None:
    page = explain(replace(TOURNAMENT, data=TURN), DROPPED, TIMED_OUT, back(37))
    assert "We recorded a connection from you at 20:15:37, after the deadline." in page.reply


def test_duplicate_of_a_disconnect_is_no_late_report() -> None:
    events = [TOURNAMENT, DROPPED, back(37), replace(TIMED_OUT, arrives=40)]
    assert explain(*events, replace(DROPPED, arrives=41)) == explain(*events)


@pytest.mark.parametrize("returns", [9, 37])
@pytest.mark.parametrize(
    "failure",
    [
        replace(DROPPED, data={**SESSION, "reason": "server-restart"}),
        TimedEvent("gateway.reset", 3, {"gateway": GATEWAY}, source=GATEWAY, subject=""),
        TimedEvent("gateway.heartbeat", 3, {"ttl_seconds": 3}, source=GATEWAY, subject=""),
    ],
)
def test_gateway_failure_is_stated_and_not_called_free(failure: TimedEvent, returns: int) -> None:
    page = explain(TOURNAMENT, failure, back(returns), TIMED_OUT)
    assert "gateway" in page.answer
    assert "on our side" in page.reply
    for claim in ("uncharged", "not count", "clock"):
        assert claim not in str(page)


# -- Endings


@pytest.mark.parametrize(
    ("name", "data"),
    [
        ("turn.acted", {"hand_id": "h76", "turn_id": "h76-9", "by": "player", "action": "call"}),
        ("turn.cancelled", {"turn_id": "h76-9"}),
        ("turn.extended", {"turn_id": "h76-9", "seconds": 4}),
        ("hand.ended", {"hand_id": "h76"}),
        ("seat.vacated", {"player_id": "p8"}),
        ("player.disconnected", {"player_id": "p8", "session_id": "s-8"}),
        ("player.connected", {"player_id": "p8", "session_id": "s-8"}),
    ],
)
@pytest.mark.parametrize("other_start", [-1, -60], ids=["open", "decided"])
def test_event_of_the_seats_turn_does_not_explain_a_refused_turn(
    name: str, data: Any, other_start: int
) -> None:
    other = {**TURN, "hand_id": "h76", "turn_id": "h76-9", "player_id": "p8"}
    refused = TimedEvent("turn.started", 0, {**TURN, "policy": "misspelt"})
    event = TimedEvent(name, 1, data)
    if name == "hand.ended":
        event = replace(event, subject="t1")
    driver = ShardDriver().send(TimedEvent("turn.started", other_start, other))
    driver.send(refused, event, TIMED_OUT)
    [record] = (each for each in driver.records if each["data"]["turn_id"] == TURN["turn_id"])
    [plain] = ShardDriver().send(refused, TIMED_OUT).records
    assert explain_outcome(record["data"]) == explain_outcome(plain["data"])
    assert write_reply(record["data"]) == write_reply(plain["data"])


def test_ordinary_timeout_is_no_fallback() -> None:
    assert "fallback" not in str(explain(TOURNAMENT, TIMED_OUT))


def test_disconnect_is_not_dated_before_a_start_that_was_lost() -> None:
    assert "last contact at 20:15:03.000." in explain(DROPPED, TIMED_OUT).answer


def test_turn_goes_on_after_the_service_gives_up() -> None:
    driver = ShardDriver(RecordedShard(POLICIES, contain_errors=True))
    driver.send(CONNECTED, replace(TOURNAMENT, data=TURN), DROPPED, EXTENDED).advance_to(30)
    with patch.object(machine, "step", side_effect=RuntimeError("injected error")):
        driver.send(replace(choose("Kd"), seconds=30))
    page = read(driver.send(replace(EXTENDED, seconds=31), back(40), replace(FOLDED, seconds=45)))
    assert page.answer.count("extended the turn") == 2
    assert "extra time" not in page.answer  # The service stopped counting it.
    assert "Turn closed" not in page.timeline
