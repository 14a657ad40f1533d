"""What follows from another fault, and is not told beside it.

Whose fault it was does not matter: players go from one gateway to another, and take it along.
"""

from __future__ import annotations

from collections.abc import Mapping

from actors.contract.conformance.rules import Rule

FOLLOWS_FROM: Mapping[Rule, frozenset[Rule]] = {
    Rule.IMPOSSIBLE_MONEY: frozenset({Rule.BAD_MONEY, Rule.FLOAT_MONEY}),
    Rule.NO_DECISION_TO_MAKE: frozenset({Rule.IMPOSSIBLE_MONEY}),
    Rule.TURN_ID_REUSED: frozenset({Rule.REPEATED_ANEW}),
    Rule.TURN_CLOSED_TWICE: frozenset({Rule.REPEATED_ANEW}),
    Rule.DECISION_TWICE: frozenset({Rule.REPEATED_ANEW}),
    Rule.DECISION_IGNORED: frozenset({Rule.TURN_ID_REUSED}),
    Rule.DECISION_UNMARKED: frozenset({Rule.DECISION_FORESTALLED, Rule.DECISION_IGNORED}),
    Rule.SESSION_WITHOUT_END: frozenset(
        {
            Rule.PLAYERS_DIFFER,
            Rule.UNKNOWN_SESSION,
            Rule.SEAT_UNTOLD,
            Rule.LOSS_UNTOLD,
            Rule.UNKNOWN_GATEWAY,
        }
    ),
    Rule.SEAT_UNTOLD: frozenset({Rule.PLAYERS_DIFFER}),
    Rule.LOSS_UNTOLD: frozenset(
        {Rule.PLAYERS_DIFFER, Rule.UNKNOWN_SESSION, Rule.SEAT_UNTOLD, Rule.UNKNOWN_GATEWAY}
    ),
    Rule.SESSION_UNTOLD: frozenset(
        {
            Rule.UNKNOWN_SESSION,
            Rule.SEAT_UNTOLD,
            Rule.SOLE_UNTRUE,
            Rule.SESSION_REUSED,
            Rule.SESSION_OF_TWO_SOURCES,
        }
    ),
    Rule.SOLE_UNTRUE: frozenset({Rule.UNKNOWN_SESSION, Rule.SEAT_UNTOLD}),
    Rule.SESSION_OF_TWO_SOURCES: frozenset({Rule.SESSION_REUSED}),
    Rule.DISCONNECT_NOT_LATER: frozenset({Rule.SESSION_REUSED, Rule.REPEATED_ANEW}),
}
"""By rule the others, of which any explains it."""
