"""The answer says why a grace period had its length."""

from typing import Any

import pytest

from tests.support.stories import explain_sentences
from tests.support.timelines import (
    DECISION_APPLIED,
    FOLDED,
    NEW_SESSION,
    SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    play,
    play_with_policy,
)

CONNECT = FOLDED[0]
DROP = TimedEvent("player.disconnected", 7, SESSION)
TIERS = [
    {"pot_below_big_blinds": 5, "seconds": 15},
    {"pot_at_most_big_blinds": 10.5, "seconds": 20},
    {"seconds": 25},
]
SAME = "The policy gives the same time for any pot, so the"
NORMAL = f"{SAME} normal grace period was 25 s."
BUDGET = {"budget": {"seconds": 35, "per": "hand"}}
TWO_TURNS = (
    CONNECT,
    TimedEvent("turn.started", 0, TURN),
    DROP,
    TimedEvent("turn.acted", 49, DECISION_APPLIED),
    TimedEvent("turn.started", 50, {**TURN, "turn_id": "h77-13"}),
)


def reasons(driver: ShardDriver) -> list[str]:
    """Return the sentences about the length of the last turn's grace period."""
    sentences = explain_sentences(driver.records[-1]["data"])
    words = ("grace period was", "shortened it", "lengthened it")
    return [sentence for sentence in sentences if any(word in sentence for word in words)]


def dropped_turn(**changes: Any) -> tuple[TimedEvent, ...]:
    return CONNECT, TimedEvent("turn.started", 0, {**TURN, **changes}), DROP


def decimals(big_blind: str, *pots: str) -> dict[str, Any]:
    return {"to_call": "1", "contributed": "1", "big_blind": big_blind, "pots": list(pots)}


@pytest.mark.parametrize(
    ("changes", "cause", "seconds"),
    [
        (decimals("2.00", "8.20"), "The pot was 8.20, under 5 big blinds", 15),
        (decimals("2", "1E+1"), "The pot was 10, at least 5 big blinds and at most 10.5", 20),
        (
            decimals("2", "9", f"0.{'9' * 35}"),
            f"The pot was 9.{'9' * 35} with side pots, under",
            15,
        ),
        ({"pots": [1000, 50]}, "The pot was 1050 with side pots, at least 5 big blinds and", 20),
        ({"pots": [1051]}, "The pot was 1051, over 10.5 big blinds,", 25),
        ({"big_blind": 0}, "A game without a big blind", 25),
    ],
)
def test_tier(changes: dict[str, Any], cause: str, seconds: int) -> None:
    driver = play_with_policy({"grace": TIERS}, *dropped_turn(**changes))
    [sentence] = reasons(driver)
    assert sentence.startswith(cause)
    assert sentence.endswith(f", so the grace period was {seconds} s.")
    assert driver.records[-1]["data"]["facts"]["extra_time_ms"] == (3 + seconds) * 1000


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({}, f"{SAME} grace period was 25 s."),
        (
            {"grace": TIERS, "grace_pot_basis": "main"},
            "The main pot was 450, under 5 big blinds, so the grace period was 15 s.",
        ),
        (
            {"grace": [{"turn_time_factor": 2}]},
            f"{SAME} grace period was 40 s (2 x the turn time).",
        ),
        (
            {"grace_starts_at": "disconnect", "buffer_seconds": 0},
            f"{SAME} grace period was 25 s, counted from the disconnect.",
        ),
        (BUDGET, f"{SAME} grace period was 25 s."),
    ],
)
def test_policy(keys: dict[str, Any], expected: str) -> None:
    assert reasons(play_with_policy(keys, *dropped_turn())) == [expected]


@pytest.mark.parametrize(
    ("keys", "limit"),
    [
        (BUDGET, "The player's grace budget had 10 s left, which shortened it."),
        (
            {**BUDGET, "consecutive_grace_seconds": [25, 5]},
            "The limit for consecutive absences shortened it to 5 s.",
        ),
    ],
)
def test_limit(keys: dict[str, Any], limit: str) -> None:
    assert reasons(play_with_policy(keys, *TWO_TURNS)) == [NORMAL, limit]
    # A reconnect restarts the count of consecutive turns, but this period is already running.
    reconnect = TimedEvent("player.connected", 75, NEW_SESSION)
    assert reasons(play_with_policy(keys, *TWO_TURNS, reconnect)) == [NORMAL, limit]


def test_impairment_lifts_a_limit_that_had_applied() -> None:
    reconnect = TimedEvent("player.connected", 74, NEW_SESSION)
    restart = TimedEvent("player.disconnected", 75, {**NEW_SESSION, "reason": "server-restart"})
    driver = play_with_policy(BUDGET, *TWO_TURNS, reconnect, restart)
    assert driver.records[-1]["data"]["facts"]["impairment"]
    assert reasons(driver) == [f"{SAME} grace period was 25 s."]


def test_budget_that_ends_with_the_period_does_not_shorten_it() -> None:
    keys = {
        "grace": [{"seconds": 90}],
        "grace_starts_at": "disconnect",
        "buffer_seconds": 0,
        "budget": {"seconds": 90, "per": "hand"},
    }
    checked = TimedEvent("turn.acted", 21, {**DECISION_APPLIED, "action": "check"})
    driver = play_with_policy(keys, *dropped_turn(), checked, TWO_TURNS[-1])
    assert reasons(driver) == [f"{SAME} grace period was 90 s, counted from the disconnect."]


@pytest.mark.parametrize(
    ("at", "change"),
    [(21, "shortened it by 17 s"), (28, "shortened it by 10 s"), (45, "lengthened it by 7 s")],
)
def test_reconnect_moves_the_end(at: int, change: str) -> None:
    keys = {"min_seconds_after_return": 10, "max_seconds_after_return": 10}
    events = (
        TimedEvent("player.connected", at, NEW_SESSION),
        TimedEvent("turn.extended", at + 1, {"turn_id": TURN["turn_id"], "seconds": 4}),
    )
    assert reasons(play_with_policy(keys, *dropped_turn(), *events)) == [
        NORMAL,
        f"The policy's time to act after a reconnect {change}.",
    ]


def test_reason_survives_a_failover() -> None:
    driver = ShardDriver().send(*dropped_turn()).advance_to(30).fail_over().finish()
    assert len(reasons(driver)) == 1


def test_no_reason_without_a_grace_period_at_the_table() -> None:
    assert reasons(play(*dropped_turn(to_call=0))) == []
    assert reasons(play(*dropped_turn(shadow=True))) == []
    acted = TimedEvent("turn.acted", 19, {**DECISION_APPLIED, "by": "player"}, arrives=30)
    assert reasons(play(*dropped_turn(), acted)) == []

    reconnect = TimedEvent("player.connected", 19, NEW_SESSION)
    keys = {"min_seconds_after_return": 10}
    assert reasons(play_with_policy(keys, *dropped_turn(), reconnect)) == []
