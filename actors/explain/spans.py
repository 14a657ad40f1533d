"""Trace the player's presence through a turn's record, as a list of spans.

A timeline lists events in the order of their arrival, but the spans are in the order in which they
happened. After an outage, a disconnect arrives long after it happened, so the arrival times would
show the player as connected meanwhile.

A *leave* is a disconnect with the reason `LEFT`, by which a gateway reports that the player has
left the table. A *pong* is the answer to a gateway's ping. A gateway that has lost the broker
resets itself, and then *restates* its open sessions. The service counts that as a disconnect and a
reconnect, although no socket has closed. The module `ending` defines the other terms.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import pairwise, product
from typing import NamedTuple

from actors.contract.audit import (
    ALREADY_CHOSEN,
    PROTECTED_ENTRIES,
    Event,
    LateDisconnect,
    LateReconnect,
    Outage,
    session_digest,
)
from actors.explain.ending import NOTABLE_DELAY, Ending, How
from actors.explain.record import Timeline, elapsed
from statecharts.admission import Admission
from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.base.time import from_rfc3339, to_rfc3339
from statecharts.model.presence import LEFT, PING_INTERVAL, SERVER_RESTART, Presence

UNOBSERVED = "unobserved"
"""Stands for a `Presence` that the record does not show.

The service was down, or no gateway had reported the player, or a long timeline omits the report.
"""
_MAX_PONG_GAP = 2 * PING_INTERVAL
"""The longest time between two pongs on a working connection: one interval, and one for delays."""


class Span(NamedTuple):
    """The player's presence from a time until the next span, and the report that shows it."""

    since: str
    presence: str
    """A `Presence`, `LEFT` or `UNOBSERVED`."""
    report: Event | LateDisconnect | LateReconnect | None = None

    @property
    def is_absence(self) -> bool:
        """Whether the service had no contact with the player."""
        return self.presence in (Presence.DISCONNECTED, Presence.UNKNOWN, LEFT)

    @property
    def by_operator(self) -> bool:
        """Whether an absence began on the operator's side."""
        if isinstance(self.report, Event):
            return is_by_operator(self.report)
        if isinstance(self.report, LateDisconnect):
            return self.report.by_operator
        return self.presence == Presence.UNKNOWN


class Doubt(NamedTuple):
    """A disconnect that may have followed the turn's end.

    A player who is folded at 48 s closes the app at 48.2 s. The gateway dates that at their last
    pong, at 47.4 s, just as if the connection had failed then.
    """

    span: Span
    last_contact: str
    until: str
    """The latest time at which the connection can have ended."""


class Period(NamedTuple):
    """A time in which the player's presence did not change, as the console draws it."""

    presence: str
    since: str
    until: str


class Spans:
    """The spans of one turn.

    Attributes:
        end: When the player's time ran out, or else when the turn closed.
        reports: The applied events that state the player's presence, in the order of their arrival.
        restatements: The resets after which a gateway at once reported the player, with those
            reports.
        is_restated: Whether an outage explains those, so that the player's socket stayed open.
            Otherwise the gateway may have restarted, and the player reconnected at once.
        first: The span in which the turn's start arrived.
    """

    def __init__(self, timeline: Timeline, ending: Ending) -> None:
        """Read the spans from a turn's record."""
        self._timeline = timeline
        self._ending = ending
        decision = ending.awaited_decision
        self.end = decision.deadline if decision and not ending.is_delayed else ending.at
        self._own_events = [event for event in timeline.events if self._is_own(event)]
        self.reports = [event for event in self._own_events if event.presence]

        connects = [event for event in self.reports if event.type == Trigger.PLAYER_CONNECTED]
        resets = [event for event in self.reports if event.type == Trigger.GATEWAY_RESET]
        pairs = product(connects, resets)
        self.restatements = [event for pair in pairs if _restates(*pair) for event in pair]
        self.is_restated = bool(self.restatements and timeline.select(Outage))

        self.first = self._find_first()
        self._spans = sorted([self.first, *self._read_later()], key=lambda span: span.since)

    def __iter__(self) -> Iterator[Span]:
        """Yield the spans, oldest first."""
        return iter(self._spans)

    def had_left(self, time: str) -> bool:
        """Return whether, just before a time, the player was absent because they had left."""
        earlier = [span.presence for span in self if span.since < time]
        return earlier[-1:] == [LEFT]

    def is_leave_at(self, time: str) -> bool:
        """Return whether the session that ended at a time did so because the player left."""
        return any(event.is_leave and event.effective_time == time for event in self._own_events)

    def date_disconnect(self, ended_at: str) -> str:
        """Return the gateway's date for a disconnect, given when the service ended its session.

        A gateway that reports its sessions again cannot know yet that a socket has just died. The
        service ends such a session only at that report, although its last pong was earlier.
        """
        connects = (event for event in self.restatements if event.type == Trigger.PLAYER_CONNECTED)
        if all(event.effective_time != ended_at for event in connects):
            return ended_at
        ends = (event for event in self.reports if event.type == Trigger.PLAYER_DISCONNECTED)
        return min(ended_at, max((event.effective_time for event in ends), default=ended_at))

    def find_last_contact(self, date: str) -> str:
        """Return the last contact with a disconnected player, before a return or the turn's end.

        A gateway dates a disconnect at the last pong, but the record may show later contact. If the
        player chose a card 0.8 s after that pong, or acted, they were still connected at that time.

        Args:
            date: The date of the disconnect.
        """
        ending = self._ending
        contacts = [event.effective_time for event in self._timeline.events if _is_choice(event)]
        reports = (span.report for span in self if span.report and span.since == date)
        # Count the player's action as contact only if it came before the disconnect's report
        # arrived. A later action means that the player had returned, although no gateway reported
        # that. Counting such an action would hide the absence before it.
        if ending.how is How.PLAYER and any(ending.at < report.at for report in reports):
            contacts.append(ending.at)

        connects = (span.since for span in self if span.presence == Presence.CONNECTED)
        if returned_at := next((time for time in connects if time > date), None):
            contacts = [time for time in contacts if time < returned_at]
        return max((time for time in contacts if date < time <= self.end), default=date)

    @cached_property
    def doubt(self) -> Doubt | None:
        """The last disconnect, if the record does not show that it preceded the turn's end."""
        decision = self._ending.awaited_decision
        if decision and not decision.connected:
            # The disconnect was reported before the decision, so it certainly happened before the
            # engine applied the decision.
            return None
        span = next((span for span in reversed(self._spans) if span.since < self.end), None)
        if span is None or span.presence != Presence.DISCONNECTED:
            return None
        reported_at = span.report.at if span.report else self._timeline.recorded_from
        until = min(reported_at, to_rfc3339(from_rfc3339(span.since) + _MAX_PONG_GAP))
        return Doubt(span, self.find_last_contact(span.since), until) if until > self.end else None

    # -- Periods

    @cached_property
    def periods(self) -> list[Period]:
        """What is known of the presence at each time, from the turn's start to its record's end."""
        timeline = self._timeline
        spans = sorted(map(self._move_to_last_contact, self), key=lambda span: span.since)
        last_times = [report.at for report in timeline.select(LateReconnect)]
        if timeline.decision:
            last_times.append(timeline.decision.deadline)
        end = max(spans[-1].since, self._ending.at, *last_times)
        outages = [(outage.start, outage.end) for outage in timeline.select(Outage)]
        omitted = list(self._find_omitted(end))
        doubtful = [(self.doubt.last_contact, self.doubt.until)] if self.doubt else []

        edges = {timeline.start, end, *(span.since for span in spans)}
        edges.update(*outages, *omitted, *doubtful)
        edges_in_turn = sorted(edge for edge in edges if timeline.start <= edge <= end)

        periods: list[Period] = []
        for since, until in pairwise(edges_in_turn):
            earlier = (span.presence for span in reversed(spans) if span.since <= since)
            presence = next(earlier, UNOBSERVED)
            # A player who was disconnected before an outage is still shown as disconnected during
            # it. A connected player is shown as unobserved, because nothing shows that their
            # gateway was still running.
            is_unconfirmed = presence == Presence.CONNECTED and _is_within(since, outages)
            is_doubtful = presence == Presence.DISCONNECTED and _is_within(since, doubtful)
            if is_unconfirmed or is_doubtful or _is_within(since, omitted):
                presence = UNOBSERVED

            if periods and periods[-1].presence == presence:
                periods[-1] = periods[-1]._replace(until=until)
            else:
                periods.append(Period(presence, since, until))
        return periods

    def _move_to_last_contact(self, span: Span) -> Span:
        """Move a disconnect to the last contact, unless that came after the gateway's report."""
        if span.presence != Presence.DISCONNECTED or span.report is None:
            return span
        contact = self.find_last_contact(span.since)
        return span if contact > span.report.at else span._replace(since=contact)

    def _find_omitted(self, end: str) -> Iterator[tuple[str, str]]:
        """Yield the periods whose events a long timeline may have dropped, oldest first."""
        timeline = self._timeline
        if not timeline.omitted_entries:
            return
        leading = [item for item in timeline.entries[:PROTECTED_ENTRIES] if isinstance(item, Event)]
        rest = timeline.events[len(leading) :]
        since = max((event.effective_time for event in leading), default="")
        until = next((event.effective_time for event in rest if event.presence), end)
        yield since, until
        if timeline.decision:
            # The entries after the decision come from the turn's second record (see
            # `turns.combine`), which may have dropped entries too.
            yield timeline.decision.deadline, end

    # -- Reading the record

    def _is_own(self, event: Event) -> bool:
        is_players = event.payload.player_id in (None, self._timeline.player_id)
        return is_players and event.verdict == "applied"

    def _find_first(self) -> Span:
        timeline = self._timeline
        sessions = timeline.seat_sessions
        if live := [session.since for session in sessions if session.status == "live"]:
            return Span(min(live), Presence.CONNECTED)

        # One socket may close while the gateway of another is silent. Whether the player then
        # counts as disconnected depends on facts that `sessions` omits, so go by the seat's first
        # transition.
        if timeline.transitions and timeline.transitions[0].presence == Presence.UNKNOWN:
            sessions = [item for item in sessions if item.status == "suspended"] or sessions
        last = max(sessions, key=lambda session: session.since, default=None)
        if last and last.status == "suspended":
            return Span(last.since, Presence.UNKNOWN)
        if last is None and timeline.was_reported_connected is not False:
            is_connected = timeline.was_reported_connected
            return Span(timeline.start, Presence.CONNECTED if is_connected else UNOBSERVED)
        since = last.since if last else timeline.start
        return Span(since, LEFT if self.is_leave_at(since) else Presence.DISCONNECTED)

    def _read_later(self) -> Iterator[Span]:
        latest = self.first.since
        presence = Presence.DISCONNECTED if self.first.presence == LEFT else self.first.presence
        left_at = ""
        for entry in self._timeline.entries:
            if isinstance(entry, LateReconnect):
                yield Span(entry.reconnected_at, Presence.CONNECTED, entry)
            elif isinstance(entry, LateDisconnect):
                yield Span(entry.disconnected_at, _name_absence(entry), entry)
            elif isinstance(entry, Event) and entry.presence and self._is_own(entry):
                is_restated = self.is_restated and entry in self.restatements
                if is_restated and entry.type == Trigger.GATEWAY_RESET:
                    continue
                if entry.is_leave:
                    left_at = max(left_at, entry.effective_time)
                if entry.presence != presence or entry.type == Trigger.PLAYER_CONNECTED:
                    # Never date a span before the previous one. An entry's `presence` is the result
                    # of all the events that arrived before it, even those with later dates.
                    latest = max(latest, entry.effective_time)
                    presence = entry.presence
                    # Suppose that the player's second tab dies, and they then leave the table in
                    # their first tab. The second tab's disconnect may be reported last, but the
                    # absence still begins with the leave.
                    if presence == Presence.DISCONNECTED and left_at >= entry.effective_time:
                        latest = max(latest, left_at)
                        yield Span(latest, LEFT, entry)
                    else:
                        yield Span(latest, presence, entry)
                elif presence == Presence.CONNECTED and self._ends_last_session(entry):
                    yield Span(entry.effective_time, _name_absence(entry), entry)

    def _ends_last_session(self, event: Event) -> bool:
        """Return whether a disconnect left the player with no session until a later reconnect.

        If the reconnect's report arrived first, the recorded presence stayed `connected`
        throughout. So replay the reports in the order of their dates to find the absence.
        """
        timeline = self._timeline
        # The omitted entries may include another session's connect.
        if event.type != Trigger.PLAYER_DISCONNECTED or timeline.omitted_entries:
            return False
        reports = [item for item in timeline.events if item.presence and item.payload.session_id]
        reports.sort(key=lambda report: report.effective_time)

        live = {session.digest for session in timeline.sessions if session.status == "live"}
        for report in reports:
            if report.effective_time <= event.effective_time and self._is_own(report):
                if report.type == Trigger.PLAYER_CONNECTED:
                    live.add(_digest(report))
                else:
                    live.discard(_digest(report))

        later = (report for report in reports if report.effective_time > event.effective_time)
        return not live and any(report.type == Trigger.PLAYER_CONNECTED for report in later)


def is_by_operator(report: Event) -> bool:
    """Return whether a report ends all of a gateway's sessions, or one because of a restart."""
    return report.payload.session_id is None or report.payload.reason == SERVER_RESTART


def _digest(event: Event) -> str:
    return session_digest(digest64(event.payload.session_id or ""))


def _restates(connect: Event, reset: Event) -> bool:
    """Return whether a connect only reports a session again, right after its gateway's reset."""
    delay = elapsed(reset.sent_at, connect.sent_at)
    return connect.source == reset.source and 0 <= delay < NOTABLE_DELAY


def _is_choice(event: Event) -> bool:
    # A choice from before the turn shows no contact, because a restarted engine publishes the
    # stored choice again, even if the player is away.
    is_new = event.transition_id not in (None, Admission.DUPLICATE.id, ALREADY_CHOSEN)
    return event.type == Trigger.CARD_CHOSEN and is_new


def _is_within(time: str, intervals: Sequence[tuple[str, str]]) -> bool:
    return any(start <= time < end for start, end in intervals)


def _name_absence(report: Event | LateDisconnect) -> str:
    if isinstance(report, LateDisconnect) and report.trigger == Trigger.GATEWAY_EXPIRED:
        return Presence.UNKNOWN
    return LEFT if report.is_leave else Presence.DISCONNECTED
