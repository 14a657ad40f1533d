"""One table, with the turns that were heard of."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from actors.contract.conformance.hands import Hands
from actors.contract.conformance.turn import Turn
from actors.contract.conformance.verdicts import SETTLE
from actors.contract.conformance.words import Word

IN_TURN = ("betting", "bring_in")
"""Kinds of turns of which a table has one at a time."""


@dataclass(slots=True)
class Early:
    """What was said of a turn before its start, which may be overtaken on its way."""

    words: list[Word] = field(default_factory=list)
    instead_of: list[Turn] = field(default_factory=list)
    """Turns that may have been meant, if no such start comes."""
    is_unknown: bool = False
    """Whether it cannot be a turn that was started before we listened."""


@dataclass(slots=True)
class Table:
    """Its turns by their ids, and what else concerns them."""

    turns: dict[str, Turn] = field(default_factory=dict)
    early: dict[str, Early] = field(default_factory=dict)
    """What was said of turns that were not started yet, by their ids."""
    starts: dict[tuple[int | None, str], int] = field(default_factory=dict)
    """The latest stamp of a start by seat and source."""
    latest: dict[str, Turn] = field(default_factory=dict)
    """The latest turn of each seat."""
    uncovered: dict[str, str | None] = field(default_factory=dict)
    """The hand in which the turns of a seat are the engine's."""
    hands: Hands = field(default_factory=Hands)
    is_paused: bool = False

    def open(self) -> list[Turn]:
        """Return the turns that nothing has ended."""
        return [turn for turn in self.turns.values() if turn.is_open]

    def has_played(self, turn: Turn) -> bool:
        """Say whether the player of a turn has acted before in its hand."""
        before = self.latest.get(turn.place)
        if before is None or (before.hand, before.player) != (turn.hand, turn.player):
            return False
        return before.is_played or not before.sits_out

    def overtake(self, turn: Turn, word: Word) -> None:
        """Note which open turns must be over, since this one begins."""
        for other in self.open():
            if turn.is_before(other):
                continue  # its start has come late
            in_turn = turn.kind in IN_TURN and other.kind in IN_TURN
            if other.overtaken is None and (other.place == turn.place or in_turn):
                other.overtaken, other.overtaken_by = word.arrival, f"turn {turn.turn_id}"

    def end(self, word: Word, concerns: Callable[[Turn], bool] = lambda _: True) -> None:
        """Take what ends open turns without a `turn.acted`."""
        for turn in self.open():
            if concerns(turn):
                turn.off = word.name
                turn.is_doubtful = turn.is_doubtful or word.refusal is not None

    def leave(self, word: Word) -> None:
        """Take a `seat.vacated`, which touches no later turn of the same source."""
        player = word.text("player_id")
        if player is None:
            self.end(word, lambda turn: turn.place == word.place)
            return
        leaving = self.hands.leave(word, player)
        turn = self.latest.get(word.place)
        if turn is None or turn.player != player:
            return
        turn.has_left = True
        if turn.is_open:
            if turn.overtaken is not None and word.arrival - turn.overtaken <= SETTLE:
                turn.overtaken = None  # the next turn has begun after it, and was faster on its way
            if turn.decided is None and turn.overtaken is None:
                turn.left = leaving
            self.end(word, lambda one: one is turn)

    def pause(self, *, is_paused: bool) -> None:
        """Take a pause: how long a turn lasts that was open in one is not known here."""
        self.is_paused = is_paused
        for turn in self.open():
            turn.is_paused = turn.is_paused or is_paused
