"""Backends by who has read the contract in haste: each gets one thing wrong, wherever it comes.

The rest of it is the casino's, which is right: so the fault stands among all that goes on there.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from actors.contract.conformance.rules import Rule
from tests.unit.contract.conformance.hasty import gateways, lines, tables
from tests.unit.contract.conformance.hasty.lines import events, shifted
from tests.unit.contract.conformance.hasty.tables import starts


class Hasty(NamedTuple):
    """What is to be told of a house that is made so."""

    rule: Rule
    how: dict[str, Any]
    seed: int = 0


def of_gateway(rule: Rule, gateway: object, seed: int = 0, **more: Any) -> Hasty:
    return Hasty(rule, {"gateway": gateway, **more}, seed)


def of_table(rule: Rule, table: object, seed: int = 0) -> Hasty:
    return Hasty(rule, {"table": table}, seed)


def of_line(rule: Rule, line: object, seed: int = 0, **more: Any) -> Hasty:
    return Hasty(rule, {"line": line, **more}, seed)


HASTY = {
    "a loss is told at one table of two": of_gateway(Rule.LOSS_UNTOLD, gateways.LostAtOneTable),
    "a socket is told at one table of two": of_gateway(Rule.SEAT_UNTOLD, gateways.ToldAtOneTable),
    "sockets are not told at a new seat": of_gateway(Rule.SEAT_UNTOLD, gateways.SeatsUntold),
    "each socket is said to be sole": of_gateway(
        Rule.SOLE_UNTRUE, gateways.AlwaysSole, seed=1, is_single=False
    ),
    "no reset": of_gateway(Rule.SESSION_WITHOUT_END, gateways.WithoutReset, restarts=True),
    "a reset when all are back": of_gateway(Rule.RESET_TOO_LATE, gateways.LateReset, restarts=True),
    "a reset of the host's name": of_gateway(
        Rule.UNKNOWN_GATEWAY, gateways.ResetOfHost, restarts=True
    ),
    "a reset with a key of its own": of_line(Rule.WRONG_SLOT, lines.ResetToTable, restarts=True),
    "one session for a login": of_gateway(Rule.SESSION_REUSED, gateways.OneSessionForEver),
    "losses are not told": of_gateway(Rule.SESSION_WITHOUT_END, gateways.NeverLost),
    "missed pings are not told": of_gateway(
        Rule.SESSION_WITHOUT_END, gateways.MissedPingsUntold, seed=2
    ),
    "losses are stamped when noticed": of_gateway(Rule.LOSS_STAMPED_LATE, gateways.LostWhenNoticed),
    "returns are not told": of_gateway(Rule.UNKNOWN_SESSION, gateways.ReturnsUntold),
    "players have other names": of_gateway(Rule.PLAYERS_DIFFER, gateways.OtherNames),
    "losses have other sessions": of_gateway(Rule.UNKNOWN_SESSION, gateways.OtherSessionLost),
    "a timer of its own": of_table(Rule.DECISION_FORESTALLED, tables.OwnTimer),
    "a timer for who is there": of_table(Rule.DECISION_FORESTALLED, tables.OwnTimerForConnected),
    "a timer for who is away": of_table(
        Rule.DECISION_FORESTALLED, tables.OwnTimerOfTheAbsent, seed=1
    ),
    "pots without the last bet": of_table(
        Rule.IMPOSSIBLE_MONEY, starts(pots=tables.uncalled_left_out)
    ),
    "pots without the street": of_table(Rule.IMPOSSIBLE_MONEY, starts(pots=tables.without_bets)),
    "contributed on the street": of_table(
        Rule.IMPOSSIBLE_MONEY,
        starts(contributed=lambda _, turn: turn.hand.bets.get(turn.seat, 0)),
    ),
    "the price with what is paid": of_table(
        Rule.IMPOSSIBLE_MONEY, starts(to_call=lambda _, turn: turn.hand.price)
    ),
    "floats": of_table(Rule.FLOAT_MONEY, starts(to_call=lambda data, _: data["to_call"] / 100)),
    "pots in major units": of_table(
        Rule.BAD_MONEY, starts(pots=lambda data, _: [sum(data["pots"]) // 100])
    ),
    "milliseconds": of_table(Rule.INVALID_DATA, starts(turn_seconds=lambda *_: 15000)),
    "ids that are numbers": of_table(
        Rule.INVALID_DATA, starts(player_id=lambda data, _: int(data["player_id"][1:]))
    ),
    "turns counted in each hand": of_table(Rule.TURN_ID_REUSED, tables.TurnsOfHand),
    "hands counted anew": of_table(Rule.HAND_ID_REUSED, tables.HandsAgain),
    "decisions are not read": of_table(Rule.DECISION_IGNORED, tables.Deaf),
    "decisions are played twice": of_table(Rule.DECISION_TWICE, tables.PlaysTwice),
    "decisions are not marked": of_table(Rule.DECISION_UNMARKED, tables.Unmarked),
    "players' acts are not told": of_table(Rule.TURN_NEVER_CLOSED, tables.OnlyDecisionsClose),
    "played decisions are not told": of_table(Rule.TURN_NEVER_CLOSED, tables.OnlyPlayersClose),
    "turns that count down": of_table(Rule.TURN_NEVER_CLOSED, tables.Countdown),
    "who is lost has left": of_table(Rule.VACATED_BUT_PLAYING, tables.VacatesTheLost),
    "who is lost is folded": of_table(Rule.DECISION_FORESTALLED, tables.FoldsTheLost),
    "stacks without the call": of_table(
        Rule.IMPOSSIBLE_MONEY, starts(stack=lambda data, _: data["stack"] - data["to_call"])
    ),
    "who is all in is asked": of_table(Rule.NO_DECISION_TO_MAKE, tables.AsksTheBroke, seed=1),
    "acts at the next seat": of_table(Rule.UNKNOWN_TURN, tables.ActsElsewhere),
    "messages that are not kept": of_line(Rule.NOT_PERSISTENT, lines.Transient),
    "another hash for the slot": of_line(Rule.WRONG_SLOT, lines.OtherSlot),
    "repetitions with new ids": of_line(Rule.REPEATED_ANEW, lines.NewIds),
    "two engines for a table": of_line(Rule.REPEATED_ANEW, lines.TwoSpeak),
    "local time, east": of_line(Rule.SKEWED_CLOCK, events(time=shifted(3600))),
    "local time, west": of_line(Rule.SKEWED_CLOCK, events(time=shifted(-3600))),
    "time without an offset": of_line(
        Rule.NAIVE_TIME, events(time=lambda event: event["time"][:-1])
    ),
    "an id for each type": of_line(Rule.ID_REUSED, events(id=lambda event: event["type"])),
    "a source for each event": of_line(
        Rule.SESSION_OF_TWO_SOURCES, events(source=lambda event: f"/{event['id']}")
    ),
    "subjects without a slash": of_line(
        Rule.BAD_SUBJECT,
        events(subject=lambda event: event.get("subject", "").replace("/", "-")),
    ),
}
