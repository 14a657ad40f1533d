"""Players who act though all their sessions are lost: they are back, and nobody has said so."""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from actors.contract.conformance.attendance import Attendance
from actors.contract.conformance.findings import NO_SOURCE, Findings
from actors.contract.conformance.roles import Role
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.verdicts import is_ours
from actors.contract.conformance.words import Word
from statecharts.base.states import Trigger
from statecharts.base.time import SECOND

ACTS = 3
"""One may overtake the word of the return; so many turns in a row do not."""
PLAYERS = 3
"""So many have no tabs that were open before we listened, if most who are lost are like them."""
SETTLED = 2 * SECOND
"""What crosses on its way is there after so long; clocks differ by less."""
MOST, MOST_UNTOLD = 200_000, 10_000
"""So many players are remembered who are away, and so many returns that were not told."""


@dataclass(slots=True)
class _Away:
    """A player in a seat with no session left.  Instants are microseconds since 1970."""

    place: str
    player: str
    source: str
    """The gateway that has told the last loss."""
    said: str
    since: int
    is_by_sole: bool
    """Whether one was not lost, but ended by another that was said to be sole."""
    acts: list[int] = field(default_factory=list)
    """When he has acted since, the first times."""
    latest: str = ""

    def is_back(self, by: int) -> bool:
        """Say whether he must have been back some time before an instant."""
        return len(self.acts) == ACTS and by - self.acts[-1] > SETTLED

    def __str__(self) -> str:
        """Tell of it."""
        if self.is_by_sole:
            return (
                f"{self.place}: another session of {self.player} was said to be sole and is lost by"
                f" {self.said}, and he has acted in {ACTS} turns ({self.latest}) by an older one"
            )
        return (
            f"{self.place}: {self.player} had no session left after {self.said}, and has acted in"
            f" {ACTS} turns ({self.latest}) without a player.connected"
        )


class Returns:
    """Who is away from each seat, and what he does there."""

    def __init__(self) -> None:
        self._attendance = Attendance()
        """Without resets: a session that one has ended may be there, which is told elsewhere."""
        self._away: OrderedDict[tuple[str, str], _Away] = OrderedDict()
        """By seat and player."""
        self._on_turn: dict[str, tuple[str | None, str]] = {}
        """By seat the latest turn, and whose it is."""
        self._untold = deque[_Away](maxlen=MOST_UNTOLD)
        self._told: Counter[str] = Counter()
        """How many returns were told after losses of each gateway."""
        self._is_muddled = False
        """Whether something was refused that may have been the word of a return."""

    def hear(self, word: Word) -> None:
        """Take an event that has not come before, of whatever source."""
        if word.refusal is not None:
            self._is_muddled = self._is_muddled or word.role is not Role.ENGINE
            return
        if word.name is not Trigger.GATEWAY_RESET:
            self._attendance.hear(word)
        key = (word.place, word.text("player_id") or "")
        match word.name:
            case Trigger.TURN_STARTED:
                self._on_turn[word.place] = (word.text("turn_id"), key[1])
            case Trigger.TURN_ACTED:
                self._act(word)
            case Trigger.PLAYER_DISCONNECTED:
                self._lose(word, key)
            case Trigger.PLAYER_CONNECTED | Trigger.SEAT_VACATED:
                self._end(key, _instant(word))
            case Trigger.TABLE_CLOSED:
                for one in [one for one in self._away if one[0].startswith(f"{word.table}/")]:
                    self._end(one, _instant(word))
            case _:
                pass

    def _lose(self, word: Word, key: tuple[str, str]) -> None:
        if not self._attendance.is_lost(*key):
            return
        is_by_sole = self._attendance.is_ended_by_another(*key)
        away = _Away(*key, word.source or NO_SOURCE, str(word), word.arrival, is_by_sole)
        self._away.setdefault(key, away)
        if len(self._away) > MOST:
            self._away.popitem(last=False)

    def _act(self, word: Word) -> None:
        turn, player = self._on_turn.get(word.place, (None, ""))
        away = self._away.get((word.place, player))
        if away is None or turn != word.text("turn_id") or len(away.acts) == ACTS:
            return
        by = word.text("by")
        is_his = by == "player" or (by is None and not is_ours(word.text("action")))
        at = _instant(word)
        if is_his and at > away.since:  # else it was kept by an outage
            del self._on_turn[word.place]
            away.acts.append(at)
            away.latest = str(word)

    def _end(self, key: tuple[str, str], at: int) -> None:
        """Take that a player is back since an instant, or has left."""
        away = self._away.pop(key, None)
        if away is None:
            return
        if away.is_back(at):
            self._untold.append(away)
        else:
            self._told[away.source] += 1

    def tell(
        self,
        findings: Findings,
        now: int,
        is_whole: Callable[[str, str, int], bool],
        wrong_clocks: Collection[str],
    ) -> None:
        """Add what is wrong, as of now.

        `is_whole`: whether all sessions were heard of that a player had in a seat at an instant.
        Else he may have a tab that was open before we listened.
        """
        if self._is_muddled:
            return
        back: dict[str, list[_Away]] = defaultdict(list)
        still = (away for away in self._away.values() if away.is_back(now))
        for away in (*self._untold, *still):
            back[away.source].append(away)
        for source, those in back.items():
            if source in wrong_clocks:
                continue
            are_most = len(those) >= PLAYERS and len(those) > self._told[source]
            for away in those:
                if are_most or is_whole(away.place, away.player, away.since):
                    rule = Rule.SOLE_UNTRUE if away.is_by_sole else Rule.SESSION_UNTOLD
                    findings.add(rule, source, str(away), Role.GATEWAY)


def _instant(word: Word) -> int:
    """Return when it was said, by the earlier of stamp and arrival."""
    return word.arrival if word.stamp is None else min(word.stamp, word.arrival)
