"""What it comes from that turns are not closed, told of each source."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from actors.contract.conformance.explained import EXPLAINED
from actors.contract.conformance.findings import Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.turn import Turn

_RULE = Rule.TURN_NEVER_CLOSED
_PLAY = (
    "When a decision comes for a turn that you have not closed, play it and publish turn.acted with"
    " by: decision."
)


def tell_unclosed(
    findings: Findings, source: str, turns: Sequence[tuple[Turn, str]], closes: Counter[str]
) -> None:
    """Tell of turns that are over and not closed, each with the words for it.

    `closes`: how often the source has closed turns, by whom.
    """
    ended = [turn for turn, _ in turns if _is_ended_beside(turn)]
    if ended and not closes.total():
        _tell_ended(findings, source, ended)
    for turn, told in turns:
        if turn not in ended:
            todo = EXPLAINED[_RULE].todo if turn.decided is None else _PLAY
            findings.add(_RULE, source, told, Role.ENGINE, todo=todo)


def _tell_ended(findings: Findings, source: str, ended: Sequence[Turn]) -> None:
    """Tell of turns that the end of a hand or table has ended, where nothing else ever does.

    Once that may be; who always leaves it to that does not say what his players do.
    """
    first = f"{ended[0]}: {ended[0].off} has ended it, which it may"
    if len(ended) == 1:
        findings.hint(f"{first}; a turn.acted of {source} was never heard", source, Role.ENGINE)
        return
    many = f"the same of {len(ended)} turns, and no turn.acted or turn.cancelled of any"
    findings.add(_RULE, source, f"{first}; {many}", Role.ENGINE)


def _is_ended_beside(turn: Turn) -> bool:
    """Say whether the end of its hand or table has ended it, before a decision."""
    return turn.off is not None and turn.decided is None and not turn.overtaken
