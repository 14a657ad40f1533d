"""The layout and content of `explain`'s output for a turn."""

import re
from dataclasses import replace
from io import StringIO

import pytest
from rich.console import Console

from statecharts.chart import TRANSITIONS
from statecharts.policies.rules import Action, Rule, explain_to_player
from tests.support.readme import render_documents
from tests.support.stories import format_turn, print_turns
from tests.support.timelines import (
    DECISION_APPLIED,
    DISCARD,
    FOLDED,
    FREE_CHECK,
    NEW_SESSION,
    TURN,
    ShardDriver,
    TimedEvent,
    entries_of,
    play,
    play_with_policy,
)

# References to a poker room's published rules, such as "I.ii.B", or to assumptions about them.
CITATION = re.compile(r"\bI\.i|\b[TD]\d|\bassumption")


def render(driver: ShardDriver, *, verbose: bool = False) -> str:
    return "\n".join(line.text for line in format_turn(driver.records[-1], verbose=verbose))


def print_on_terminal(driver: ShardDriver, width: int) -> str:
    output = StringIO()
    console = Console(file=output, force_terminal=True, color_system=None, width=width, height=25)
    print_turns(driver.records[-1:], console)
    return output.getvalue()


def test_answer_precedes_timeline() -> None:
    answer, _, timeline = render(play(*FOLDED)).split("\n\n")
    assert answer.startswith("Folded at 20:15:48.250")
    assert [re.split(r" {2,}", row)[:3] for row in timeline.splitlines()[1:]] == [
        ["20:15:00.262", "0.0 s", "Turn started"],
        ["20:15:00.262", "0.0 s", "Turn timer"],
        ["20:15:07.040", "6.8 s", "Player disconnected"],
        ["20:15:20.250", "20.0 s", "Buffer"],
        ["20:15:23.250", "23.0 s", "Grace period"],
        ["20:15:48.250", "48.0 s", "Decision"],
        ["20:15:49.100", "48.9 s", "Player connected"],
        ["20:15:49.300", "49.0 s", "Action reported"],
    ]


def test_names_the_gateway_that_expired_and_recovered() -> None:
    gateway = FOLDED[0].source
    first, second = (
        TimedEvent("gateway.heartbeat", at, {"ttl_seconds": ttl}, source=gateway, subject="")
        for at, ttl in [(19, 2.5), (30, 60)]
    )
    rows = render(play(*FOLDED[:2], first, second)).split("\n\n")[-1].splitlines()
    assert [re.split(r" {2,}", row) for row in rows if "Gateway" in row] == [
        ["20:15:21.500", "21.2 s", "Gateway expired", gateway],
        ["20:15:30.000", "29.8 s", "Gateway recovered", gateway],
    ]


def test_documented_examples_are_current() -> None:
    for path, text in render_documents().items():
        assert path.read_text("utf-8") == text, "run `make readme`"


@pytest.mark.parametrize("width", [60, 80])
def test_wraps_to_terminal_width(width: int) -> None:
    text = print_on_terminal(play(*FOLDED), width)
    assert max(map(len, text.splitlines())) <= width
    assert text.split() == render(play(*FOLDED)).split()


@pytest.mark.parametrize("detail", ["g1-884", "/gateways/eu-1", "buffer-begins", "20:14:50.000"])
def test_raw_detail_requires_verbose(detail: str) -> None:
    driver = play(*FOLDED)
    assert detail not in render(driver)
    assert detail in render(driver, verbose=True)


def test_ignored_events_require_verbose() -> None:
    driver = play(*FOLDED[:3], replace(FOLDED[2], arrives=9))
    assert "1 ignored event hidden" in render(driver)
    assert "20:15:09.000" not in render(driver)
    assert entries_of(driver.entries, "event")[-1]["reason"] in render(driver, verbose=True)


def test_dropped_entries_are_counted() -> None:
    duplicates = [replace(FOLDED[2], arrives=8 + index / 20) for index in range(200)]
    assert "dropped: 146" in render(play(*FOLDED[:3], *duplicates, *FOLDED[3:]))


def test_clauses_are_cited_only_for_the_published_policy() -> None:
    assert "clause I.ii.B" in render(play(*FOLDED))
    assert not CITATION.search(render(play_with_policy({}, *FOLDED), verbose=True))
    assert not [item.id for item in TRANSITIONS if CITATION.search(item.branches[-1].description)]


def test_modified_default_policy_cites_no_clause() -> None:
    assert not CITATION.search(render(play_with_policy({"name": "adda52"}, *FOLDED), verbose=True))


def test_rules_without_a_source_are_not_called_published() -> None:
    timer_only = play(TimedEvent("turn.started", 0, {**TURN, "policy": "timer-only"}))
    assert "published" not in render(timer_only, verbose=True)
    assert "published" not in render(play_with_policy({}, *FOLDED))


def test_assumption_is_marked() -> None:
    assert "expired (an assumption" in render(play_with_policy({"assumed": ["grace"]}, *FOLDED))
    assert "turn-timeout (an assumption" in render(play(TimedEvent("turn.started", 0, TURN)))


@pytest.mark.parametrize(("to_call", "action"), [(100, Action.FOLD), (0, Action.CHECK)])
def test_reply_names_the_action_taken(to_call: int, action: Action) -> None:
    events = [TimedEvent("turn.started", 0, {**TURN, "to_call": to_call})]
    events.append(TimedEvent("turn.acted", 30, {**DECISION_APPLIED, "action": action}))
    reply = explain_to_player(Rule.TURN_TIMEOUT, action)
    assert reply in render(play_with_policy({}, *events))
    assert ("fold" in reply) == (action is Action.FOLD)


def test_no_reply_for_replaced_decision() -> None:
    raised = TimedEvent("turn.acted", 49, {**DECISION_APPLIED, "action": "raise", "by": "player"})
    reply = explain_to_player(Rule.GRACE_EXPIRED, Action.FOLD, is_loss_stated=True)
    assert reply in render(play(*FOLDED[:3], FOLDED[-1]))
    assert reply not in render(play(*FOLDED[:3], raised), verbose=True)


def test_voluntary_contribution() -> None:
    started = TimedEvent("turn.started", 0, {**TURN, "contributed_voluntarily": 0})
    assert "50 (0 voluntarily)" in render(play(started))


def test_outage() -> None:
    driver = ShardDriver().send(TimedEvent("turn.started", 0, FREE_CHECK))
    answer, _, timeline = render(driver.outage(15, 40, detected=37).finish()).split("\n\n")
    assert re.search(r"20:15:45.000.*outage.*20:15:15.000 to 20:15:40.000", answer)
    assert re.search(r"20:15:37.000.*outage.*20:15:15.000.*20:15:45.000", timeline)


def test_digest_hint_only_for_unnamed_sessions() -> None:
    unnamed = TimedEvent("player.connected", -20, NEW_SESSION)
    assert "b2sum -l 64" in render(play(unnamed, *FOLDED[:3]), verbose=True)
    assert "b2sum" not in render(play(*FOLDED[:3]), verbose=True)


def test_unknown_entry_kind() -> None:
    record = play(*FOLDED).records[-1]
    record["data"]["entries"].insert(2, {"kind": "from-the-future"})
    assert any("from-the-future" in line.text for line in format_turn(record))


@pytest.mark.parametrize("verbose", [False, True])
def test_only_chosen_cards_are_shown(verbose: bool) -> None:
    choices = [
        TimedEvent("card.chosen", at, {"hand_id": "h77", "card": card})
        for at, card in ((3, "As"), (4, "Kd"), (5, "Qh"))
    ]
    text = render(play(TimedEvent("turn.started", 0, DISCARD), *choices), verbose=verbose)
    assert text.startswith("Decided to discard Kd at 20:15:13.000")
    assert set(re.findall(r"\b(?:As|Kd|7c|Qh)\b", text)) == {"As", "Kd"}


@pytest.mark.parametrize("verbose", [False, True])
def test_untrusted_text_is_escaped(verbose: bool) -> None:
    hostile = "[red]x[/nosuch] \x1b[31m\u202e"
    player = {"player_id": hostile, "session_id": hostile}
    driver = play(
        TimedEvent("turn.started", 0, {**TURN, **player, "turn_id": hostile, "variant": hostile}),
        TimedEvent(
            "player.disconnected", 3, {**player, "reason": hostile}, id=hostile, source=hostile
        ),
        TimedEvent("turn.started", 4, {**TURN, "policy": hostile, "turn_id": "other"}),
        TimedEvent("turn.acted", 70, {"hand_id": "h77", "turn_id": hostile, "action": hostile}),
    )
    output = StringIO()
    print_turns(driver.records, Console(file=output, highlight=False), verbose=verbose)
    assert "[red]x[/nosuch]" in output.getvalue()
    assert "\x1b" not in output.getvalue()
    assert "\u202e" not in output.getvalue()
