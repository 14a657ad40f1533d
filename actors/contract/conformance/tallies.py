"""What is counted of the turns of each source, so that chance is told from a fault.

Messages cross on their way, and now and then overtake each other: that is right, however often in a
long watch.  Where it is most of a source's turns it is no chance any more.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace

from actors.contract.conformance.findings import Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.turn import Turn
from actors.contract.conformance.verdicts import Verdict, is_at_bell, is_forestalled, is_timed_out
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

CROSSED, LATE, FORESTALLED = 5, 3, 3
"""From so many on it is told that decisions were crossed, that turns began late, and that decisions
were forestalled, if it is also more than half of them."""
TIMED_OUT = 2
"""An engine that acts so often when a turn's own time is over has a timer."""


@dataclass(slots=True)
class Tally:
    """Numbers of one source's turns."""

    turns: int = 0
    closes: Counter[str] = field(default_factory=Counter)
    """By whom they were closed, or by what they were called off."""
    decided: int = 0
    late: int = 0
    """Those that began after they were acted."""
    late_such_as: str = ""
    unsaid: str = ""
    """Words of one that was decided, and ended by the end of its hand or table alone."""
    absent: int = 0
    """Those that were decided for a player who was away."""
    forestalled: int = 0
    """Those in which the engine has acted for one before that."""
    forestalled_such_as: str = ""
    unmarked: int = 0
    """The same without by: these are the player's, if this engine ever says by."""
    unmarked_such_as: str = ""
    timed_out: int = 0
    """Those that the engine has closed when their own time was over, and the service's was not."""
    timed_out_such_as: str = ""
    at_bell: int = 0
    """These, and those in which it has just met the decision, or come before it."""

    @property
    def has_timer(self) -> bool:
        """Whether the engine does not leave it to the service whose time is over."""
        return self.timed_out > 0 and self.at_bell >= TIMED_OUT

    def count(self, turn: Turn) -> None:
        """Count a turn."""
        self.turns += 1
        self.closes.update(closing.by for closing in turn.closings)
        if turn.off in {Trigger.TURN_CANCELLED, Trigger.SEAT_VACATED}:
            self.closes[turn.off] += 1
        self.decided += turn.decided is not None
        if turn.acted_before and not turn.is_doubtful:
            self.late += 1
            self.late_such_as = self.late_such_as or f"{turn}: {turn.acted_before}"
        if turn.is_unsaid and not turn.is_doubtful:
            ended = f"{turn.off} has ended the turn, which it may"
            self.unsaid = self.unsaid or f"{turn}: {turn.action} was decided, and {ended}"
        self.absent += turn.decided is not None and turn.is_absent
        if not turn.is_doubtful and is_forestalled(turn):
            self._count_forestalled(turn)
        self.at_bell += not turn.is_doubtful and is_at_bell(turn)
        if not turn.is_doubtful and is_timed_out(turn):
            self.timed_out += 1
            self.timed_out_such_as = self.timed_out_such_as or _too_soon(turn)

    def _count_forestalled(self, turn: Turn) -> None:
        closing = turn.closings[0]
        is_at_once = closing.at - turn.at < SECOND
        is_sure = closing.by == "engine" and not (turn.sits_out and is_at_once)
        if not closing.is_by_given:
            self.unmarked += 1
            self.unmarked_such_as = self.unmarked_such_as or _too_soon(turn)
        elif (is_sure and not self.forestalled) or not self.forestalled_such_as:
            self.forestalled_such_as = _too_soon(turn)
        self.forestalled += is_sure

    def copy(self) -> Tally:
        """Return another, to be added to without changing this one."""
        return replace(self, closes=Counter(self.closes))

    def is_chance(self, verdict: Verdict) -> bool:
        """Say whether the act may have crossed the decision, which no such act does by itself.

        One that names the decision's action is the player's or the engine's own only if this source
        marks what it plays, or is known to act for players.
        """
        knows = self.closes["decision"] + self.forestalled > 0
        return verdict.is_race and (verdict.rule is Rule.DECISION_IGNORED or knows)


def _too_soon(turn: Turn) -> str:
    closing = turn.closings[0]
    left = (turn.end - closing.at) / SECOND
    was = "away" if turn.is_absent else "silent"
    return (
        f"{turn}: {turn.player} was {was}, and {closing.said} said {closing.action} by"
        f" {closing.by} {left:.1f} s before his time was over"
    )


def tell_crossed(findings: Findings, source: str, crossed: int, tally: Tally) -> None:
    """Tell of acts at once after decisions, if they are too many to have been on their way."""
    if crossed < CROSSED or 2 * crossed <= tally.decided:
        return
    told = (
        f"{crossed} of {tally.decided} decided turns were acted upon within 0.1 s after their"
        " decisions, and not by them: too many to have been on their way"
    )
    findings.add(Rule.DECISION_IGNORED, source, told, Role.ENGINE)


def tell_late(findings: Findings, source: str, tally: Tally) -> None:
    """Tell of turns that began after they were acted: a hint, or a fault if most of them do."""
    if not tally.late:
        return
    began = "it was" if tally.late == 1 else "they were"
    turns = "turn" if tally.turns == 1 else "turns"
    told = (
        f"{tally.late} of {tally.turns} {turns} of {source} began after {began} acted, such as"
        f" {tally.late_such_as}"
    )
    if tally.late >= LATE and 2 * tally.late > tally.turns:
        findings.add(Rule.ACTED_BEFORE_STARTED, source, told, Role.ENGINE)
        return
    told += (
        "; such a turn is never opened, so nothing is decided for it: publish both from one"
        " channel, in their order"
    )
    findings.hint(told, source, Role.ENGINE)


def tell_unsaid(findings: Findings, source: str, tally: Tally) -> None:
    """Give a hint that nobody knows whether decisions are played, if it is never said."""
    if tally.unsaid and not tally.closes["decision"]:
        told = (
            f"{tally.unsaid}; a turn.acted of {source} with by: decision was never heard, so nobody"
            " knows whether decisions are played"
        )
        findings.hint(told, source, Role.ENGINE)


def tell_forestalled(findings: Findings, source: str, crossed: int, tally: Tally) -> None:
    """Tell of an engine that acts for players before the service does, or just when it does.

    `crossed`: how many of its own acts have crossed decisions.  Now and then it may have its
    reasons: then it is a hint.
    """
    told, count = tally.forestalled_such_as, tally.forestalled
    at_end, of = count + crossed, count + tally.decided
    if tally.has_timer:
        told = (
            f"{tally.at_bell} turns were acted by the engine just when their own time was over,"
            f" which the service may extend, such as {tally.timed_out_such_as}"
        )
    elif count >= FORESTALLED and count > tally.absent:
        of = count + tally.absent
        told = f"{count} of {of} turns that ended while their players were away, such as {told}"
    elif at_end >= CROSSED and 2 * at_end > of:
        told = (
            f"{at_end} of {of} turns whose time was over, or whose players were away, were acted by"
            f" the engine before their decisions or just with them{told and f', such as {told}'}"
        )
    else:
        says_by = tally.closes["decision"] + tally.closes["engine"] > 0
        if tally.unmarked >= FORESTALLED and not says_by:
            told = told or tally.unmarked_such_as
        if told:
            told += (
                "; if the engine did that, it leaves such turns to the decision, and opens none for"
                " who sits out"
            )
            findings.hint(told, source, Role.ENGINE, Rule.DECISION_FORESTALLED)
        return
    findings.add(Rule.DECISION_FORESTALLED, source, told, Role.ENGINE)
