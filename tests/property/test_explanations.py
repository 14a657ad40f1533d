"""Every statement of `explain`, and every figure of the report, agrees with what really happened.

A sentence for which `check_sentence` has no case fails the test.
"""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import asdict
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.audit.answer import explain_sentences
from actors.audit.formatting import format_decision, format_turn
from actors.audit.queries import TurnFilter, find_decisions, find_turns
from actors.audit.reply import write_reply
from actors.audit.report import build_report
from tests.property.turns import SCRIPTS, Script, Table, Truth, reconnects, to_time
from tests.support.audit import archived

PAST_TENSES = {"fold": "Folded", "check": "Checked", "all_in": "Treated as all-in"}
DROP = (5000, "drop")
_VALUE = re.compile(
    r"(?P<time>\d\d:\d\d:\d\d\.\d{3})|(?P<amount>[\d.]+) (?P<unit>ms|s|times)\b"
    r"|(?P<gateway>/gateways/\w+)|(?<=Session )(?P<session>[#\w]+)"
    r"|(?<=\()(?P<action>fold|check|call|all_in)(?=\))"
)


def parse(sentence: str) -> tuple[str, list[Any]]:
    """Return a sentence with `_` in place of each value, and the values. Times are in ms."""
    values: list[Any] = []
    for match in _VALUE.finditer(sentence):
        if match["time"]:
            values.append(to_time(f"2026-03-01T{match['time']}Z"))
        elif match["amount"]:
            values.append(round(float(match["amount"]) * (1000 if match["unit"] == "s" else 1)))
        else:
            values.append(match[0])
    return _VALUE.sub("_", sentence).removesuffix("."), values


def is_applied(truth: Truth) -> bool:
    if truth.decision is None or truth.closing is None:
        return False
    return truth.closing[:2] == ("decision", truth.decision["action"])


def end_of_turn(truth: Truth) -> int:
    end = truth.turn_time
    for start, stop in sorted(truth.outages + truth.pauses):
        end += stop - start if start < end else 0
    return end


def check_reason(reason: str, table: Table) -> bool:
    truth, can_check = table.truth, table.script.to_call == 0
    had_grace = truth.has_extra_time and truth.presence != "connected"
    return {
        "the grace period expired": had_grace,
        "the extra time ran out": had_grace,
        "the player did not act in time": True,
        "time ran out, and the player had all-in protection": (
            table.script.policy in {"protection", "both"}
        ),
        "the player timed out while disconnected and had no bet to call": (
            truth.presence == "gone" and can_check
        ),
    }[reason]


def check_outcome(text: str, values: list[Any], table: Table) -> bool | None:
    """Check a sentence about the decision or the closing. Return None for any other."""
    truth = table.truth
    action, ended = (truth.decision or {}).get("action", ""), truth.ended or 0
    by, applied, closed = truth.closing or (None, None, 0)
    head, _, reason = text.replace(" because ", ": ").partition(": ")
    infinitive = action.replace("all_in", "treat the player as all-in")
    origin = {
        "decision": "another action",
        "player": "the player's action",
        "engine": "its own action",
        "fallback": "its fallback",
    }.get(by or "")
    decisions = {
        f"{PAST_TENSES.get(action)} at _": is_applied(truth) and values == [ended],
        f"Decided to {infinitive} at _": by is None and values == [ended],
        "The decision (_) was made at _": values == [action, ended],
    }
    if head in decisions:
        return decisions[head] and check_reason(reason, table)
    is_undecided, is_closing = truth.decision is None, values == [applied, closed]
    return {
        f"The engine applied {origin} (_) instead of the decision": (
            not is_applied(truth) and values == [applied]
        ),
        "Its report arrived at _, _ after the deadline": values == [closed, closed - ended],
        "The turn closed at _ (hand.ended), with no record that the engine applied the decision": (
            by == "hand.ended" and values == [closed]
        ),
        "No engine has confirmed that it applied the decision": by is None,
        "The engine confirmed the decision (_) at _": is_applied(truth) and is_closing,
        "The player acted in time (_) at _, so no decision was needed": (
            is_undecided and by == "player" and is_closing
        ),
        "The engine had received no decision, and applied its fallback (_) at _": (
            is_undecided and by == "fallback" and is_closing
        ),
    }.get(text)


def check_connection(text: str, values: list[Any], table: Table) -> bool | None:
    """Check a sentence about the player's connection. Return None for any other."""
    truth, ended = table.truth, table.truth.ended or 0
    lost_at, cause = truth.loss or (0, None)
    if ", before the turn" in text:
        if lost_at >= 0:
            return False
        text = text.replace(", before the turn", "")
    move, changed = truth.late_changes[0] if truth.late_changes else (None, 0)
    is_late_change = values == [changed, changed - ended]
    gateway, died, reported = truth.late_disconnect or (None, 0, 0)
    is_late = values == [died, pytest.approx(reported - died, abs=50)]
    late = "The player disconnected at _, reported _ later,"
    return {
        "The player counted as connected at the deadline": truth.presence == "connected",
        "The player disconnected at _": (
            (truth.presence, cause, values) == ("gone", "drop", [lost_at])
        ),
        "The player's gateway failed at about _": (
            (truth.presence, cause, values) == ("gone", "crash", [lost_at])
        ),
        "The player's gateway sent no heartbeats after _, so it is not known whether they were"
        " connected": (truth.presence, values) == ("unknown", [lost_at]),
        "The player reconnected at _": (
            truth.presence == "connected" and values[:1] in [[time] for time in truth.connects]
        ),
        "Gateway _ resumed its heartbeats at _": tuple(values) in truth.recoveries,
        "They still counted as connected when the turn ended, so they got no extra time": (
            any((item.ended or ended) > end_of_turn(truth) for item in table.sessions)
            and not truth.has_extra_time
        ),
        "The service lost contact with the player _ in this turn": values == [truth.losses],
        "A reconnect was reported at _, _ after the deadline": move == "connect" and is_late_change,
        "The gateway's recovery was reported at _, _ after the deadline": (
            move == "recover" and is_late_change
        ),
        "A disconnect was reported at _, _ after the deadline": (
            move in {"drop", "crash"} and is_late_change
        ),
        "No later reconnect is recorded for this turn": move is None or truth.closing is None,
        "Session _ disconnected at _, but the player had another session open": any(
            values[1:] == [session.ended] for session in table.sessions
        ),
        "Session _, open since _, had not been reported closed": any(
            values[1:] == [item.opened] and (item.ended or ended) >= end_of_turn(truth)
            for item in table.sessions
        ),
        f"{late} too late for a grace period": is_late and find_missed(table) == "grace",
        f"{late} too late for all-in protection": is_late and find_missed(table) == "protection",
        f"{late} after the turn had timed out": is_late and find_missed(table) is None,
        "The late disconnect (player.disconnected) came from gateway _": values == [gateway],
        "The operator was at fault: a gateway's failure cut the player off": truth.gateway_failed,
    }.get(text)


def check_time(text: str, values: list[Any], table: Table) -> bool | None:
    """Check a sentence about the time allowed. Return None for any other."""
    truth, end = table.truth, end_of_turn(table.truth)
    return {
        "The turn ended at _, and the service waited _ for events in transit": (
            values == [end, truth.reading(truth.ended or 0) - truth.turn_time]
        ),
        "A reconnect shortly before the turn ended gave the player until _ to act": (
            table.script.policy == "minimum"
            and any(time < end for time in truth.connects)
            and set(values) <= set(truth.deadlines)
        ),
        "The deadline moved to _, because a service outage or handover stopped the turn's clock"
        " from _ to _": tuple(values[1:]) in truth.outages and values[0] in truth.deadlines,
        "The table was paused during the turn, which stopped its clock": bool(truth.pauses),
        "The report counts _ of extra time for this turn": values == [truth.extra_time],
    }.get(text)


def check_sentence(sentence: str, table: Table) -> bool:
    checks = (
        check(*parse(sentence), table) for check in (check_outcome, check_connection, check_time)
    )
    return any(checks)


def find_missed(table: Table) -> str | None:
    """Return what a late disconnect cost the player."""
    if table.truth.late_disconnect is None or not table.script.to_call:
        return None
    return "protection" if table.script.policy == "protection" else "grace"


def expect_reply(table: Table) -> list[tuple[str, list[Any]]]:
    """Return the sentences of the reply, except for those that state the rule."""
    truth, ended = table.truth, table.truth.ended or 0
    by, applied, closed = truth.closing or (None, None, 0)
    reply: list[tuple[str, list[Any]]] = [
        ("Your turn in hand h77 started at _ UTC on 2026-03-01", [0])
    ]
    if truth.decision is None:
        reply.append(("You had _ to act", [truth.turn_time]))
    elif wait := truth.reading(ended) - truth.turn_time:
        reply.append(
            ("You had _ to act, and we waited another _, until _", [truth.turn_time, wait, ended])
        )
    else:
        reply.append(("You had _ to act, and your turn ended at _", [truth.turn_time, ended]))
    if truth.presence != "connected" and truth.loss:
        how = "ended at" if truth.loss[1] == "drop" else "failed on our side at about"
        reply.append((f"Your connection {how} _", [truth.loss[0]]))
    if applied and not is_applied(truth):
        reply.append(("The game acted for you (_) at _", [applied, closed]))
    elif truth.decision and not applied:
        action = truth.decision["action"].replace("_", " ")
        text = f"The automatic action was {action}, but we have no record that the game applied it"
        reply.append((text, []))
    faults = {
        "A server that you were connected to failed": truth.gateway_failed,
        "An outage on our side stopped your clock, so that time did not count": truth.outages,
        "Our disconnection rules could not be applied, because of a fault on our side": (
            by == "fallback"
        ),
    }
    reply += [(text, []) for text, applies in faults.items() if applies]
    if truth.late_disconnect:
        noticed = {
            "grace": "too late for a grace period",
            "protection": "too late for all-in protection",
            None: "after the turn had timed out",
        }[find_missed(table)]
        reply.append((f"We had lost contact with you at _, but noticed it {noticed}", [15_000]))
    return reply


def check_reply(reply: str | None, table: Table, *, is_shortened: bool) -> None:
    truth, expected = table.truth, expect_reply(table)
    if truth.closing and truth.closing[0] == "player":
        assert reply is None
        return
    assert reply is not None
    fault = " That was our fault, not yours."
    assert (fault in reply) == (truth.gateway_failed or find_missed(table) is not None)
    pause = " The table was paused, and that time did not count."
    assert (pause in reply) == bool(truth.pauses) or (is_shortened and pause not in reply)
    sentences = [parse(item) for item in reply.replace(fault, "").replace(pause, "").split(". ")]
    assert [sentence for sentence in sentences if sentence in expected] == expected
    rule = " ".join(sentence[0] for sentence in sentences if sentence not in expected)
    action = truth.decision["action"] if truth.decision and is_applied(truth) else None
    assert bool(rule) == bool(action)
    words = {"fold": "was folded", "check": "you checked", "all_in": "All-in protection"}
    assert [name for name, text in words.items() if text in rule] == ([action] if action else [])
    assert "You were disconnected" not in rule
    if "lost contact" in rule and action != "all_in":
        assert truth.presence != "connected"


def check_explanation(record: Any, table: Table) -> None:
    truth, sentences = table.truth, explain_sentences(record["data"])
    assert [sentence for sentence in sentences if not check_sentence(sentence, table)] == []
    text = " ".join(sentences)
    assert sentences[0].startswith(tuple(PAST_TENSES.values())) == is_applied(truth)
    assert ("operator was at fault" in text) == truth.gateway_failed
    assert text.count("outage") == len(truth.outages)
    assert ("of extra time" in text) == bool(truth.extra_time)
    if table.script.policy != "adda52":
        assert not any("clause" in line.text for line in format_turn(record))
    check_reply(
        write_reply(record["data"]), table, is_shortened=record["data"]["omitted_entries"] > 0
    )


def expect_report(tables: list[Table]) -> dict[str, Any]:
    totals, actions = Counter[str](), Counter[tuple[str, str]]()
    late, protection = Counter[str](), Counter[str]()
    extra_time: dict[str, Counter[str]] = {}
    for table in tables:
        truth, player = table.truth, table.script.player
        by, applied, _ = truth.closing or (None, None, 0)
        decided = (truth.decision or {}).get("action")
        is_protected = (
            decided == "all_in"
            and truth.excused_from is None
            and (is_applied(truth) or applied is None)
        )
        is_counted = truth.was_disconnected or truth.extra_time > 0 or is_protected
        is_back = truth.presence == "connected" or (by == "player" and not decided)
        totals.update(
            disconnects=is_counted, returned=is_counted and is_back, fallbacks=by == "fallback"
        )
        if truth.decision:
            actions[truth.decision["rule"], truth.decision["action"]] += 1
        if truth.late_disconnect and find_missed(table) and by != "player":
            late[truth.late_disconnect[0]] += 1
        if truth.extra_time:
            row = extra_time.setdefault(player, Counter())
            row.update(turns=1, returned=is_back, extra_ms=truth.extra_time)
        protection.update([player] * is_protected)

    def rank(counts: Counter[Any]) -> list[tuple[Any, int]]:
        return sorted(counts.items(), key=lambda item: (-item[1], item[0]))

    day = {"turns": len(tables), **{name: totals[name] for name in ("disconnects", "returned")}}
    by_time = rank(Counter({player: row["extra_ms"] for player, row in extra_time.items()}))
    return {
        **day,
        "days": [{"day": "2026-03-01", **day}],
        "fallbacks": totals["fallbacks"],
        "actions": [{"rule": key[0], "action": key[1], "count": n} for key, n in rank(actions)],
        "late_disconnects": [{"gateway": gateway, "count": n} for gateway, n in rank(late)],
        "extra_time": [{"player_id": player, **extra_time[player]} for player, _ in by_time],
        "protection": [{"player_id": player, "count": n} for player, n in rank(protection)],
        "shadow": None,
    }


def check_archive(url: str | Path, scripts: list[Script]) -> tuple[list[str], dict[str, Any]]:
    """Play and archive turns, check every statement about them, and return the text and report."""
    tables, texts = [Table(script, f"t{index}") for index, script in enumerate(scripts)], []
    with archived(url, *(table.driver for table in tables)) as db:
        for table in tables:
            [record] = find_turns(db, TurnFilter(table=table.id), 2).turns
            check_explanation(record, table)
            texts.append("\n".join(line.text for line in format_turn(record)))
            for decision in find_decisions(db, TurnFilter(table=table.id), 2):
                assert ("applied at" in format_decision(decision)) == is_applied(table.truth)
        report = asdict(build_report(db))
    figures = {k: v for k, v in report.items() if k not in {"since", "until", "coverage"}}
    assert figures == expect_report(tables)
    return texts, report


@given(st.lists(SCRIPTS, min_size=3, max_size=6))
@example([Script([(1000, "drop"), *reconnects(40), (15_000, "outage"), *reconnects(40)])])
@example([Script([(1000, "drop"), (24_000, "connect"), *reconnects(40), (9000, "crash")])])
@example([Script([(100, "connect"), (21_000, "switch")], before="crash")])
@example([Script([(24_000, "silence"), (100, "connect")])])
@example([Script([(18_000, "silence"), (2000, "drop")], before="connect")])
@example([Script([(21_000, "pause")]), Script([(21_000, "extend")], time_bank=8000)])
def test_explanations_and_report_are_true(scripts: list[Script]) -> None:
    with TemporaryDirectory() as directory:
        check_archive(Path(directory, "archive.db"), scripts)


# -- Disputes and cheats that were once reported wrongly


@pytest.mark.parametrize(
    ("script", "expected", "unexpected"),
    [
        (Script([*reconnects(27), DROP]), "disconnected at 20:15:10.410", "at 20:15:05.410."),
        (Script([DROP], "other"), "applied another action (check)", "olded"),
        (Script([DROP], "none"), "no record that the game applied it", "olded"),
        (Script([DROP], "end"), "no record that the game applied it", "olded"),
        (Script([(5000, "crash")], to_call=0), "our fault", "were disconnected"),
        (Script([(5000, "crash"), *reconnects(40)]), "our fault", "were disconnected"),
        (Script([DROP], policy="edited"), "grace-expired", "I.ii.B"),
        (Script([DROP]), "20 s to act, and we waited another 28 s, until 20:15:48.000", "fault"),
    ],
)
def test_dispute(tmp_path: Path, script: Script, expected: str, unexpected: str) -> None:
    [text], _ = check_archive(tmp_path / "archive.db", [script])
    assert expected in text
    assert unexpected not in text


def test_report_names_cheats_and_not_victims(archive_url: str) -> None:
    flapping = [(19_000, "drop"), (4000, "connect"), *reconnects(32), (17_600, "act")]
    scripts = [
        Script([(19_000, "drop"), (27_000, "connect"), (1000, "act")], player="cable"),
        Script([(21_000, "connect"), (26_000, "act")], player="second-tab"),
        Script(flapping, player="flapping"),
        Script([(19_000, "connect"), (9000, "act")], policy="minimum", player="minimum"),
        Script([DROP], policy="protection", player="protected"),
        Script([(21_000, "connect")], policy="protection", player="protected"),
        Script([(19_000, "crash"), (27_000, "connect"), (1000, "act")], player="victim"),
        Script([(18_000, "crash"), (900, "connect")], policy="minimum", player="victim"),
        Script([(18_000, "switch")], policy="minimum", player="victim"),
        Script([(5000, "crash")], policy="protection", player="victim"),
        Script([DROP, (900, "outage")], player="victim"),
        Script([], late_disconnect=True),
        Script([], late_disconnect=True, to_call=0),
        Script([], "player", late_disconnect=True),
    ]
    _, report = check_archive(archive_url, scripts)
    assert [tuple(row.values()) for row in report["extra_time"]] == [
        *((player, 1, 1, 27_010) for player in ("cable", "flapping", "second-tab")),
        ("minimum", 1, 1, 8010),
    ]
    assert report["protection"] == [{"player_id": "protected", "count": 2}]
    assert report["late_disconnects"] == [{"gateway": "/gateways/s0", "count": 1}]
