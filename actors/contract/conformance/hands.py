"""The hands of a table: what has ended, what each player has put in, and who has left."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from actors.contract.conformance.rules import Rule
from actors.contract.conformance.single import Fault, is_less
from actors.contract.conformance.turn import Leaving
from actors.contract.conformance.words import Word
from statecharts.base import money
from statecharts.base.digests import short
from statecharts.base.states import Trigger
from statecharts.messages.payloads import BettingTurn
from statecharts.model.table import Table, learned

MOST = 256
"""So many players in hands are remembered of a table, and so many who have left."""


@dataclass(frozen=True, slots=True)
class _Put:
    """What a player had put in at the start of a turn."""

    amount: int | str
    first: int | str
    """The same at his first turn that was heard of: forced bets, which may not count as called."""
    stamp: int
    said: str


@dataclass(slots=True)
class Hands:
    """One table's."""

    _facts: Table = field(default_factory=Table)
    """As the service keeps them."""
    _ends: dict[str, Word] = field(default_factory=dict)
    """The first `hand.ended` of each hand that it remembers."""
    _puts: OrderedDict[tuple[str, str], _Put] = field(default_factory=OrderedDict)
    """By hand and player."""
    _left: OrderedDict[tuple[str, str], tuple[str | None, Leaving]] = field(
        default_factory=OrderedDict
    )
    """By place and player: in which hand, and how."""
    _hand: str | None = None
    """That of the latest turn."""

    def end(self, word: Word) -> None:
        """Take a `hand.ended`."""
        if word.event is None:
            return
        reference = min(word.event.stamp, word.arrival)
        self._facts = learned(self._facts, word.event, reference, word.arrival)
        hand = word.event.data.hand_id
        self._ends.setdefault(hand, word)
        for forgotten in [one for one in self._ends if not self.is_over(one)]:
            del self._ends[forgotten]
        for key in [key for key in self._puts if key[0] == hand]:
            del self._puts[key]

    def is_over(self, hand: str | None) -> bool:
        """Say whether a turn of that hand is not opened any more."""
        return hand is not None and short(hand) in self._facts.ended_hands

    def leave(self, word: Word, player: str) -> Leaving:
        """Take a `seat.vacated`."""
        leaving = Leaving(str(word), word.source or "", word.arrival)
        _keep(self._left, (word.place, player), (self._hand, leaving))
        return leaving

    def begin(self, word: Word) -> Iterator[Fault]:
        """Take the start of a turn that is new; yields what is wrong with it."""
        event = word.event
        if event is None or event.name is not Trigger.TURN_STARTED:
            return
        hand = self._hand = event.data.hand_id
        ended = self._ends.get(hand)
        if ended is not None and ended.source == event.source and ended.stamp is not None:
            if event.stamp > ended.stamp:
                yield Rule.HAND_ID_REUSED, f"{word}: hand {hand} was over, by {ended}"
        elif isinstance(event.data, BettingTurn):
            yield from self._put(word, event.data, event.stamp)

    def left(self, word: Word) -> Leaving | None:
        """Return how the player of a start has left his seat before, in the same hand."""
        key = (word.place, word.text("player_id") or "")
        hand, leaving = self._left.get(key, (None, None))
        if leaving is None:
            return None
        if hand is not None and hand == word.text("hand_id"):
            return leaving
        del self._left[key]  # he has come back
        return None

    def _put(self, word: Word, data: BettingTurn, stamp: int) -> Iterator[Fault]:
        key, now = (data.hand_id, data.player_id), data.contributed
        before = self._puts.get(key)
        if before is not None and before.stamp >= stamp:
            return
        first = now if before is None else before.first
        _keep(self._puts, key, _Put(now, first, stamp, str(word)))
        if before is not None and is_less(now, before.amount):
            told = (
                f"{word}: contributed of {data.player_id} is {now} in hand {data.hand_id}, and was"
                f" {before.amount} at {before.said}"
            )
            yield Rule.IMPOSSIBLE_MONEY, told
            return
        yield from self._together(word, data, first, stamp)

    def _together(
        self, word: Word, data: BettingTurn, first: int | str, stamp: int
    ) -> Iterator[Fault]:
        """Tell of pots that are less than what the players of the hand had put in before.

        What was told in the other unit is left out, and what was stamped no earlier.  A price above
        the big blind is a bet that one of the others has put in; up to it a blind may be short.
        """
        before = {
            player: one.amount
            for (hand, player), one in self._puts.items()
            if hand == data.hand_id
            and player != data.player_id
            and one.stamp < stamp
            and type(one.amount) is type(data.big_blind)
        }
        put = {**before, data.player_id: data.contributed}
        scale = money.scale_of([*put.values(), *data.pots, data.to_call, data.big_blind, first])
        total = sum(money.scaled(amount, scale) for amount in data.pots)
        least = sum(money.scaled(amount, scale) for amount in put.values())
        told = f"{word}: pots are {_sum(data.pots)}"
        parts = f"{', '.join(put)} had put in {_sum(put.values())}"
        if total < least:
            yield Rule.IMPOSSIBLE_MONEY, f"{told}, and {parts} by then"
            return
        price = money.scaled(data.to_call, scale)
        called = money.scaled(data.contributed, scale) - money.scaled(first, scale)
        most = max((money.scaled(amount, scale) for amount in before.values()), default=0)
        if price > money.scaled(data.big_blind, scale) and total < least - most + called + price:
            told = (
                f"{told}, and {data.to_call} is to call: more than anybody has bet ({parts} before)"
            )
            yield Rule.IMPOSSIBLE_MONEY, told


def _sum(amounts: Iterable[int | str]) -> str:
    return " + ".join(map(str, amounts))


def _keep(known: OrderedDict[tuple[str, str], Any], key: tuple[str, str], value: object) -> None:
    known[key] = value
    known.move_to_end(key)
    if len(known) > MOST:
        known.popitem(last=False)
