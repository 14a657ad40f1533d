"""The findings about the player's connection, which the answer, the reply and `faults` all read.

Each is worked out once, from the turn's `Spans`. The modules `ending` and `spans` define the terms.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from actors.contract.audit import (
    CLOCK_TOLERANCE,
    Decision,
    Entry,
    Event,
    LateDisconnect,
    LateReconnect,
    Outage,
    Transition,
)
from actors.explain.ending import Ending, How
from actors.explain.record import Timeline, elapsed
from actors.explain.spans import Spans, is_by_operator
from statecharts.admission import Admission
from statecharts.base.states import State, Trigger
from statecharts.model.presence import LEFT, Presence
from statecharts.policies.rules import Rule


class Cause(Enum):
    """Why a player was absent."""

    DISCONNECT = auto()
    """Their connection ended, and nothing shows that the operator ended it."""
    LEAVE = auto()
    OPERATOR = auto()
    """Their gateway stopped or was reset."""
    SILENCE = auto()
    """Their gateway's heartbeats stopped, so they may have stayed connected."""
    NO_SESSION = auto()
    """No gateway had reported them, and the engine reported them as disconnected."""


class Loss(NamedTuple):
    """An absence from which the player did not return. With `NO_SESSION`, it has no times."""

    cause: Cause
    date: str = ""
    """The time that the gateway gave."""
    last_contact: str = ""
    report: Event | None = None


class Comeback(NamedTuple):
    """The event with which the player last came back."""

    event: Event
    after: Cause | None
    """The kind of absence that it ended. None if the player may only have opened a second tab."""


class Interruption(NamedTuple):
    """An absence from which the player returned."""

    since: str
    until: str
    by_operator: bool


class LateChange(NamedTuple):
    """A change of presence that was reported only after the decision or the engine's timeout."""

    trigger: str | None
    """The event's type, or `LEFT`."""
    time: str
    arrival: str
    is_return: bool
    was_in_time: bool
    """Whether it happened by the deadline."""


class Connection:
    """What a turn's record shows of the player's connection."""

    def __init__(self, timeline: Timeline, ending: Ending) -> None:
        """Trace the player's presence."""
        self._timeline = timeline
        self._ending = ending
        self.spans = Spans(timeline, ending)

    # -- Absences

    @cached_property
    def last_loss(self) -> Loss | None:
        """The end of the session that ended last, even if the player came back afterwards."""
        timeline = self._timeline
        facts = timeline.facts
        date = facts.disconnected_at
        if date is None:
            return Loss(Cause.NO_SESSION) if facts.presence != Presence.CONNECTED else None
        contact = self.spans.find_last_contact(date)
        is_own_drop = facts.presence == Presence.DISCONNECTED and not facts.lost_to_gateway
        if is_own_drop and contact == date:
            date = self.spans.date_disconnect(date)
            contact = self.spans.find_last_contact(date)

        entries = timeline.until_decision if self._ending.awaited_decision else timeline.entries
        events = (item for item in entries if isinstance(item, Event) and item.verdict == "applied")
        losses = (event for event in events if event.presence == Presence.DISCONNECTED)
        report = next((event for event in losses if event.effective_time == date), None)
        cause = Cause.DISCONNECT
        if facts.presence == Presence.UNKNOWN:
            cause = Cause.SILENCE
        elif facts.lost_to_gateway and (report is None or is_by_operator(report)):
            # The records of release 2.0 also set that fact if the player had dropped by themselves,
            # a few seconds before their gateway stopped.
            cause = Cause.OPERATOR
        elif self.spans.is_leave_at(date):
            return Loss(Cause.LEAVE, date, date, report)
        return Loss(cause, date, contact, report)

    @property
    def loss(self) -> Loss | None:
        """The absence that the service knew of when the turn ended."""
        loss = self.last_loss
        if loss is None or self._timeline.facts.presence == Presence.CONNECTED:
            return None
        # `facts` cover the time until the closing's report arrived, so they can include a
        # disconnect that happened after the turn had ended at the table.
        return None if self._ending.precedes(loss.date) else loss

    @cached_property
    def comeback(self) -> Comeback | None:
        """The player's last return before the decision, unless a long timeline may omit it."""
        timeline = self._timeline
        event = _find_last_return(timeline.until_decision)
        if event is None or timeline.omitted_entries:
            return None
        events = (entry for entry in timeline.until_decision if isinstance(entry, Event))
        shows_loss = any(item.presence not in (None, Presence.CONNECTED) for item in events)
        if not (shows_loss or timeline.facts.disconnects):
            return Comeback(event, after=None)
        has_had_session = shows_loss or timeline.seat_sessions or timeline.facts.disconnected_at
        if not has_had_session and timeline.was_reported_connected is False:
            return Comeback(event, Cause.NO_SESSION)
        has_left = self.spans.had_left(event.effective_time)
        return Comeback(event, Cause.LEAVE if has_left else Cause.DISCONNECT)

    @cached_property
    def interruptions(self) -> list[Interruption]:
        """In a turn that was left to the engine, the absences from which the player returned.

        The record's `facts` do not count these, because counting stops when the service gives up a
        turn. None begins before the turn's start.
        """
        if not self._ending.uncovered or self._timeline.omitted_entries:
            return []
        start = self._timeline.start
        interruptions = []
        loss = None
        for span in self.spans:
            if span.is_absence:
                loss = loss or span
            elif loss:
                is_join = loss.presence == LEFT or elapsed(start, span.since) <= CLOCK_TOLERANCE
                is_in_turn = loss.since < span.since and not self._ending.precedes(loss.since)
                if is_in_turn and not is_join and not isinstance(span.report, LateReconnect):
                    since = max(start, loss.since)
                    interruptions.append(Interruption(since, span.since, loss.by_operator))
                loss = None
        return interruptions

    # -- The turn as a whole

    @property
    def has_no_session(self) -> bool:
        """Whether no gateway had reported a session for the player by the end of the record."""
        timeline = self._timeline
        if timeline.seat_sessions or timeline.facts.reconnects or timeline.facts.disconnected_at:
            return False
        payloads = (event.payload for event in timeline.events if event.payload.session_id)
        return all(payload.player_id != timeline.player_id for payload in payloads)

    @property
    def shows_disconnect(self) -> bool:
        """Whether more than a restatement shows that the player was away before the turn's end."""
        timeline = self._timeline
        ending = self._ending
        has_acted = ending.how is How.PLAYER and not ending.awaited_decision
        if timeline.omitted_entries or (self.loss and self.loss.date and not has_acted):
            return True
        # The reset can also overtake the turn's start, so that the player seems absent at first.
        may_be_restated = timeline.facts.lost_to_gateway and timeline.select(Outage)
        was_absent = self.spans.first.presence in (Presence.DISCONNECTED, LEFT)
        if was_absent and not (has_acted and may_be_restated):
            return True

        types = Trigger.PLAYER_CONNECTED, Trigger.PLAYER_DISCONNECTED, Trigger.GATEWAY_RESET
        reports = (event for event in self.spans.reports if event.type in types)
        changes = [event for event in reports if event not in self.spans.restatements]
        # Go by the publisher's time, because a reset is dated at the gateway's last heartbeat.
        return any(not ending.precedes(min(event.sent_at, event.at)) for event in changes)

    @cached_property
    def was_cut_off(self) -> bool:
        """Whether the operator is known to have ended a live connection before the turn's end."""
        spans = self.spans
        loss = self.last_loss
        is_operators = loss and loss.cause in (Cause.OPERATOR, Cause.SILENCE)
        if loss and is_operators and not spans.doubt and not self._ending.precedes(loss.date):
            return True
        was_absent = False
        for span in spans:
            is_loss = span.is_absence and not was_absent
            is_doubtful = spans.doubt and span is spans.doubt.span
            is_in_turn = not spans.end or span.since < spans.end
            if is_loss and span.by_operator and is_in_turn and not is_doubtful:
                return True
            was_absent = span.is_absence
        return False

    @property
    def was_only_restated(self) -> bool:
        """Whether a gateway's reset seemed to cut the player off, although no socket had closed."""
        return self.spans.is_restated and not (self.was_cut_off and self.shows_disconnect)

    @property
    def losses_in_turn(self) -> int:
        """How often the service lost contact with the player after the turn had started."""
        first = self.spans.first
        count = self._timeline.facts.disconnects
        return count - 1 if first.is_absence and first.since <= self._timeline.start else count

    # -- Late reports

    @cached_property
    def late_disconnect(self) -> LateDisconnect | None:
        """The late report of a disconnect, dated at the last contact unless it is a leave."""
        late = next(iter(self._timeline.select(LateDisconnect)), None)
        if late is None or late.is_leave:
            return late
        contact = self.spans.find_last_contact(late.disconnected_at)
        return replace(late, disconnected_at=min(contact, late.at))

    @property
    def late_loss(self) -> LateDisconnect | None:
        """`late_disconnect`, unless the turn had already ended at the table by its date."""
        late = self.late_disconnect
        return None if late and self._ending.precedes(late.disconnected_at) else late

    @cached_property
    def late_change(self) -> LateChange | None:
        """The first timely return that was reported after the timeout, or else the first change."""
        changes = list(self._select_late_changes())
        timely = [change for change in changes if change.is_return and change.was_in_time]
        return next(iter(timely or changes), None)

    @property
    def late_reconnect(self) -> LateChange | None:
        """A new session that was unknown to the decision, if any."""
        change = self.late_change
        return change if change and change.trigger == Trigger.PLAYER_CONNECTED else None

    @property
    def unseen_loss(self) -> Loss | None:
        """A loss while the engine kept back a decision that had come too early."""
        change = self.late_change
        if not change or change.is_return or change.time >= self._ending.at:
            return None
        if not (self._ending.is_delayed and self._timeline.is_outdated):
            return None
        if change.trigger == LEFT:
            return Loss(Cause.LEAVE, change.time, change.time)
        return Loss(Cause.DISCONNECT, change.time, self.spans.find_last_contact(change.time))

    def _select_late_changes(self) -> Iterator[LateChange]:
        timeline = self._timeline
        deadline = timeline.decision.deadline if timeline.decision else self._ending.at
        later = timeline.after_decision if timeline.decision else timeline.select(LateReconnect)
        presence = timeline.facts.presence
        unchanged = (None, presence, Presence.UNKNOWN)
        was_lost = presence != Presence.CONNECTED or self.late_disconnect
        for entry in later:
            if isinstance(entry, LateReconnect) and (was_lost or entry.reconnected_at <= deadline):
                trigger: str | None = Trigger.PLAYER_CONNECTED
                time = entry.reconnected_at
            elif isinstance(entry, Event) and entry.presence not in unchanged:
                trigger = LEFT if entry.is_leave else entry.type
                time = entry.effective_time
            else:
                continue
            is_return = isinstance(entry, LateReconnect) or entry.presence == Presence.CONNECTED
            yield LateChange(trigger, time, entry.at, is_return, time <= deadline)


def find_cause(late: LateDisconnect) -> Cause:
    """Return the cause of a disconnect that was reported late."""
    if late.is_leave:
        return Cause.LEAVE
    if late.trigger == Trigger.GATEWAY_EXPIRED:
        return Cause.SILENCE
    return Cause.OPERATOR if late.by_operator else Cause.DISCONNECT


def _find_last_return(entries: Sequence[Entry]) -> Event | None:
    presence = None
    last_change = None
    for entry in entries:
        if isinstance(entry, Transition) and presence is None:
            presence = entry.presence
        elif isinstance(entry, Event) and entry.presence not in (None, presence):
            presence = entry.presence
            last_change = entry
    if last_change and last_change.presence == Presence.CONNECTED:
        return last_change

    # A connect can count as a reconnect although no disconnect was reported, so that the presence
    # never changed. Return such a connect only if it had an effect: the seat entered the state
    # `returned`, or the player got all-in protection.
    connect = None
    for entry in entries:
        match entry:
            case Event(transition_id=Admission.RECONNECTED.id):
                connect = entry
            case Transition(to=State.RETURNED) | Decision(rule=Rule.ALL_IN_PROTECTED):
                return connect
    return None
