"""The actor of one seat: it owns the seat's state and takes one message at a time.

Its mailbox is its place in the shard's queue: the shard hands it what concerns it, in that order.

One of which nothing is heard can rest: all that it knows is a string of bytes then, in the form of
the journal, of a fraction of the size.  Whoever asks for its seat or its story wakes it; its
deadline and its player can be asked for without.
"""

from __future__ import annotations

import sys
from typing import Any

import pydantic_core

from actors.shard import history as stories
from actors.shard.history import Story
from actors.shard.storms import Player
from statecharts import machine as kernel
from statecharts.machine import Outcome
from statecharts.messages.events import Event
from statecharts.model import seat as seats
from statecharts.model.context import Surroundings
from statecharts.model.seat import Seat
from statecharts.model.step import Interrupted, WakeUp
from statecharts.policies.policy import Policy

_KNOWN = 2
"""So many fields of a snapshot need not rest: version and table id are known anyway."""


class SeatActor:
    """One seat.  Whatever raises leaves it as it was."""

    __slots__ = (
        "_policy", "_resting", "_table_id", "deadline", "player", "seat", "story", "touched",
    )  # fmt: skip

    seat: Seat
    story: Story | None
    """Of its turn, if stories are told: see `teller`."""

    def __init__(self, seat: Seat, touched: int, story: Story | None = None) -> None:
        """`touched` is the arrival of the last message, in microseconds since 1970."""
        self.seat = seat
        self.touched = touched
        self.story = story
        self.deadline = seat.deadline
        """The one instant at which its seat changes by itself, if any."""
        self.player: Player | None = None
        """As the shard's storms have last seen him."""
        self._table_id = sys.intern(seat.table_id)  # one string for all that is kept under it
        self._resting: bytes | None = None
        self._policy: Policy | None = None
        """Of its turn, while it rests."""

    # -- Rest

    @property
    def rests(self) -> bool:
        """Whether it rests."""
        return self._resting is not None

    def rest(self) -> None:
        """Make all that it knows small, until the next message."""
        if self._resting is None:
            turn, story = self.seat.turn, self.story
            told = [] if story is None else stories.dump(story)
            self._resting = pydantic_core.to_json((*seats.dump(self.seat)[_KNOWN:], told))
            self._policy = turn.policy if turn else None
            del self.seat, self.story

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - asked for what is not there: it rests
        """Wake: `seat` and `story` are there again."""
        if name not in ("seat", "story"):
            raise AttributeError(name)
        self.seat, self.story = self.known()
        self._resting = self._policy = None
        return getattr(self, name)

    def known(self) -> tuple[Seat, Story | None]:
        """Return its seat and its story, without waking it."""
        if self._resting is None:
            return self.seat, self.story
        *rest, told = pydantic_core.from_json(self._resting)
        snapshot = (seats.SNAPSHOT_VERSION, self._table_id, *rest)
        seat = seats.load(snapshot, {self._policy.digest: self._policy} if self._policy else {})
        return seat, stories.load(told) if told else None

    def has_turn(self, turn_id: str) -> bool:
        """Say whether this turn stands in its seat; who rests is woken only if it may."""
        if self._resting is not None and pydantic_core.to_json(turn_id) not in self._resting:
            return False
        return self.seat.turn is not None and self.seat.turn.turn_id == turn_id

    def hears_from(self, gateway: int) -> bool:
        """Say whether it knows a session of a gateway; who rests is woken only if it may."""
        if self._resting is not None and str(gateway).encode() not in self._resting:
            return False
        return any(session.source == gateway for session in self.seat.sessions)

    # -- Steps

    def tell(
        self, event: Event, arrival: int, reference: int, policy: Policy, around: Surroundings
    ) -> Outcome:
        """Take an event; raises Refusal."""
        self.touched = arrival
        return self._kept(kernel.step(self.seat, event, arrival, reference, policy, around))

    def wake(self, wake_up: WakeUp, policy: Policy, around: Surroundings) -> Outcome:
        """Take the deadline that is due; it takes effect at its own instant."""
        due = wake_up.due
        return self._kept(kernel.step(self.seat, wake_up, due, due, policy, around))

    def interrupt(
        self, interrupted: Interrupted, at: int, policy: Policy, around: Surroundings
    ) -> Outcome:
        """Take an interruption: a deadline in it moves to its end."""
        return self._kept(kernel.step(self.seat, interrupted, at, at, policy, around))

    def abandon(self, at: int) -> Outcome | None:
        """Give up an open turn that a fault of ours keeps us from deciding; None if none is."""
        outcome = kernel.abandon(self.seat, at)
        return self._kept(outcome) if outcome else None

    def _kept(self, outcome: Outcome) -> Outcome:
        self.seat = outcome.seat
        self.deadline = outcome.seat.deadline
        return outcome
