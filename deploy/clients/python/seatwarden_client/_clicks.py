"""Players' clicks, which name a *step* of the hand and not a turn.

A turn that starts again after a restart has a new id, but the same step. An app repeats its
last clicks as soon as a new engine is listening, and that engine may still be loading the hand.
If it dropped those clicks, the player would be asked again, and folded if they had lost their
connection meanwhile.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from inspect import isawaitable
from typing import Any, NamedTuple

from seatwarden_client import events
from seatwarden_client._backend import report_failure
from seatwarden_client._log import log
from seatwarden_client._outcome import Outcome

MAX_CLICKS = 128
"""More than an app repeats, so that its old clicks cannot push out the one that counts."""
MAX_PLAYERS = 32

type IsLegal = Callable[[str, Any], bool]


class Click(NamedTuple):
    """What a player has sent."""

    step: str
    action: str
    data: object
    card: str | None


@dataclass
class Step:
    """The point of the hand that a turn plays, and the backend's check of an action there."""

    name: str
    is_legal: IsLegal
    has_logged: bool = False

    def judge(self, click: Click, turn: events.TurnStarted) -> Outcome | None:
        """Return the outcome with which a click ends the turn, or None if it does not count."""
        if click.step != self.name:
            return None
        card = None
        if isinstance(turn, events.DiscardTurn):
            if click.card not in turn.cards:
                return None
            card = click.card
        try:
            is_legal = self._check(click)
        except Exception as error:  # noqa: BLE001 - a player's `data` can cause any error
            report_failure(error)
            if not self.has_logged:  # Otherwise a player could flood the log.
                self.has_logged = True
                log.exception("is_legal failed in turn %s, so a click did not count", turn.turn_id)
            return None
        return Outcome("player", click.action, card, click.data) if is_legal else None

    def _check(self, click: Click) -> bool:
        result: object = self.is_legal(click.action, click.data)
        if isawaitable(result):  # It would count as true, whatever the action.
            raise TypeError("is_legal must not be async")
        return bool(result)


class EarlyClicks:
    """The latest clicks of each player at one table that have named no open turn."""

    def __init__(self) -> None:
        self._by_player: dict[str, deque[Click]] = {}

    def add(self, player_id: str, click: Click) -> None:
        """Keep a click for the player's next turn."""
        clicks = self._by_player.pop(player_id, deque(maxlen=MAX_CLICKS))
        clicks.append(click)
        self._by_player[player_id] = clicks
        if len(self._by_player) > MAX_PLAYERS:
            oldest = next(iter(self._by_player))
            del self._by_player[oldest]

    def take(self, step: Step, turn: events.TurnStarted) -> Outcome | None:
        """Return the first click that counts in a turn, and forget it and the clicks before it."""
        clicks = self._by_player.get(turn.player_id)
        outcome = None
        while clicks and not outcome:
            outcome = step.judge(clicks.popleft(), turn)
        if not clicks:
            self.forget(turn.player_id)
        return outcome

    def forget(self, player_id: str) -> None:
        """Forget all of a player's clicks."""
        self._by_player.pop(player_id, None)
