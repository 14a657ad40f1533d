"""What the players of a random room meant to do, and what really happened.

Times are seconds since the room opened.
"""

import math
from dataclasses import dataclass, field
from enum import Enum, IntEnum, auto
from typing import NamedTuple

TURN_SECONDS = 20
BUFFER_SECONDS = 3
BIG_BLIND = 10
POLL_SECONDS = 0.37
"""How often an app looks at its socket and its table."""
RETURN_SECONDS = 3
"""The longest that an app needs to connect again once its network is back."""
REACTION_SECONDS = 1.5
"""How long a player needs to click after their app has connected."""
PING_SECONDS = 1.4
"""How much earlier than a player's loss their last answer to a ping can be."""
LINK_DELAY_SECONDS = 0.6
"""The delay on a slow link. It can make a report late."""


class Incident(Enum):
    """What the operator does to a room. `incidents` has a function for each."""

    NONE = auto()
    NIGHT = auto()
    DEPLOYS = auto()
    GATEWAY_CRASH = auto()
    PROXY_FAILURE = auto()
    PROXY_FAILURE_WITH_VISITOR = auto()
    ONE_PROXY_FAILURE = auto()
    ENGINE_CRASH = auto()
    ENGINE_LOSS = auto()
    SERVICE_OUTAGE = auto()
    BROKEN_LINK = auto()
    SLOW_LINK = auto()
    FAILING_LOOP = auto()
    UNDOS = auto()


class Status(IntEnum):
    """The state of a player's own network and app. The greatest one that is planned applies."""

    UP = auto()
    SILENT = auto()
    CLOSED = auto()
    LEFT = auto()


@dataclass
class Span:
    start: float
    end: float = math.inf


def overlaps(spans, start, end):
    return any(span.start <= end and start <= span.end for span in spans)


def track(spans, now, is_on):
    """Open or close the last of some spans."""
    is_open = bool(spans) and spans[-1].end == math.inf
    if is_on and not is_open:
        spans.append(Span(now))
    elif is_open and not is_on:
        spans[-1].end = now


class Absence(NamedTuple):
    start: float
    end: float
    status: Status


@dataclass(eq=False)
class Player:
    name: str
    table: str
    seat: int
    absences: list[Absence]
    """The plan, which nothing that the operator does can change."""
    online: list[Span] = field(default_factory=list)
    """When the player could see the table and click."""
    in_contact: list[Span] = field(default_factory=list)
    """When they were online through a gateway that could reach the broker."""
    left_at: float | None = None

    def planned_status(self, time):
        current = (item.status for item in self.absences if item.start <= time < item.end)
        return max(current, default=Status.UP)

    def is_up_throughout(self, start, end):
        return not overlaps(self.absences, start, end)


@dataclass
class Turn:
    """One attempt of an engine to play a step."""

    id: str
    start: float
    end: float | None = None
    by: str | None = None
    action: str | None = None


@dataclass(eq=False)
class Step:
    """A player's choice in the game. After an engine has failed, it takes more than one turn."""

    name: str
    player: Player
    thinking_seconds: float
    """Infinite if the player has walked away from their screen."""
    choice: str
    to_call: int
    contributed: int
    pot: int
    street: str
    is_cash: bool
    turns: list[Turn] = field(default_factory=list)
    clicked_at: float | None = None
    saved: Turn | None = None
    """The turn whose action stood, unless the room's staff have undone it since."""
    undoes: Step | None = None
    """The step that the staff have undone, so that the player has the same choice again."""
    redone_in: Step | None = None

    @property
    def earlier_turns(self):
        """The turns of this step, after those of the steps that it undoes."""
        return [*self.undoes.earlier_turns, *self.turns] if self.undoes else self.turns

    @property
    def last_turn(self):
        """The last turn of this step, or of those that redo it."""
        return self.redone_in.last_turn if self.redone_in else self.turns[-1]

    @property
    def has_lost_click(self):
        """Whether an engine took the player's action, and they got another one in the end."""
        was_taken = any(turn.by == "player" for turn in self.turns)
        return was_taken and self.saved is not None and not self.got_choice

    @property
    def got_choice(self):
        """Whether the player clicked, and got that action, if only as the automatic one."""
        return bool(self.clicked_at and self.saved and self.saved.action == self.choice)

    @property
    def start(self):
        return self.turns[0].start

    @property
    def is_played(self):
        """Whether the player's own action stood."""
        return self.saved is not None and self.saved.by == "player"

    @property
    def published_seconds(self):
        """The lengths that the published policy gives this turn, by the player's plan.

        There are two if the player comes or goes near the end of the turn timer.
        """
        when_present = TURN_SECONDS + BUFFER_SECONDS
        when_absent = TURN_SECONDS
        if self.is_cash and self.to_call and self.contributed:
            when_absent = when_present + (15 if self.pot < 5 * BIG_BLIND else 25)

        timer_end = self.start + TURN_SECONDS
        near = [timer_end + offset / 2 for offset in range(-12, 8)]
        statuses = {self.player.planned_status(time) for time in near}
        if statuses == {Status.UP}:
            return {when_present}
        if Status.UP in statuses or Status.LEFT in statuses:
            return {when_present, when_absent}
        return {when_absent}

    @property
    def would_act_in_time(self):
        """Whether the player's plan alone lets them act within the published time."""
        seen_at = math.inf
        for quarter in range(4 * min(self.published_seconds) - 1):
            time = self.start + quarter / 4
            if self.player.is_up_throughout(time - RETURN_SECONDS, time + POLL_SECONDS):
                seen_at = min(seen_at, time)
            is_ready = self.player.is_up_throughout(time - RETURN_SECONDS - REACTION_SECONDS, time)
            if is_ready and time >= seen_at + self.thinking_seconds + 2 * POLL_SECONDS:
                return True
        return False

    @property
    def is_victim(self):
        """Whether the player would have acted in time, had the operator done nothing."""
        return not self.is_played and self.would_act_in_time


@dataclass
class History:
    seed: int
    incident: Incident
    opened_at: float
    """The Unix time at which the room opened."""
    sends_steps: bool
    """Whether the service learns each turn's step."""
    players: list[Player] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    disruptions: list[Span] = field(default_factory=list)
    """The operator's failures and deploys."""
    restarts: list[Span] = field(default_factory=list)
    """When no engine ran."""
    outages: list[Span] = field(default_factory=list)
    """When no worker ran."""
    late_heartbeats: list[float] = field(default_factory=list)
    """When a gateway sent a heartbeat that a slow link delivered after the last had expired."""
    proxy_failure: Span | None = None
    most_behind_proxy: int = 0
    """The most players who were online at one gateway when its proxy failed."""
    records: list[dict] = field(default_factory=list)
    """The audit stream. It is no part of the ground truth."""

    @property
    def hides_repeats(self):
        """Whether turns are played again, with neither a step nor a restart to show that."""
        return self.incident is Incident.FAILING_LOOP and not self.sends_steps

    @property
    def silences(self):
        """The periods without any player, each until the service can know that it has ended."""
        spans = [span for player in self.players for span in player.in_contact]
        silences = []
        for end in {span.end for span in spans}:
            if not any(span.start < end < span.end for span in spans):
                later = [span.start for span in spans if span.start >= end]
                known_at = min(later, default=math.inf) + PING_SECONDS + LINK_DELAY_SECONDS
                silences.append(Span(end, known_at))
        return silences
