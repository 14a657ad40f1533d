"""What is known of a table as a whole: immutable facts, which its events replace."""

from __future__ import annotations

from typing import NamedTuple

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.messages.events import Event
from statecharts.model import accounts
from statecharts.model.accounts import Accounts

MAX_HANDS = 32
"""When there are so many, the older half is forgotten."""
MAX_SOURCES = 8
MAX_PAUSE_INTERVALS = 16


class PauseEvent(NamedTuple):
    """The latest pause or resumption of a table as told by `source`; `at` is its reference."""

    source: int
    timestamp: int
    at: int
    resumed: bool


class PauseInterval(NamedTuple):
    """A time in which the clocks of a table stand still; `end` None: they do so now."""

    start: int
    end: int | None


class HandWatermarks(NamedTuple):
    """The latest `time` at which a hand has ended by the clock of `source`, of those told so far.

    Of all; of those told until there were half as many hands as are remembered; and of the hands
    that are forgotten by now: one that is not later than this is not counted, since it may have
    been counted before.
    """

    source: int
    latest: int
    halfway: int | None = None
    evicted: int | None = None


class ProtectionResetRecord(NamedTuple):
    """A `protection.reset`, as told by `source`; `player` 0 is everybody."""

    player: int
    source: int
    timestamp: int


class Table(NamedTuple):
    """A table's facts; ids are digests, instants microseconds since 1970."""

    ended_hands: tuple[int, ...] = ()
    """The latest ones, in the order in which they were told."""
    closings: tuple[tuple[int, int], ...] = ()
    """The latest closing by source."""
    pause_events: tuple[PauseEvent, ...] = ()
    """Of each source the latest word on that, in order of arrival: the last one counts."""
    accounts: Accounts = ()
    protection_resets: tuple[ProtectionResetRecord, ...] = ()
    hand_watermarks: tuple[HandWatermarks, ...] = ()
    pause_intervals: tuple[PauseInterval, ...] = ()
    """The latest pauses, of whatever sources, from the first word of it to the last."""

    @property
    def paused_at(self) -> int | None:
        """Since when the table is paused, if it is."""
        return (
            None
            if not self.pause_events or self.pause_events[-1].resumed
            else self.pause_events[-1].at
        )


def apply_table_event(table: Table, event: Event, effective_time: int, at: int) -> Table:
    """Return a table's facts after an event of the table; the same ones if it is known already.

    `at` is when it arrives.
    """
    match event.name:
        case Trigger.HAND_ENDED:
            return _after_hand(table, event, effective_time)
        case Trigger.TABLE_CLOSED:
            return _after_closing(table, event, at)
        case Trigger.TABLE_PAUSED | Trigger.TABLE_RESUMED:
            return _with_stops(_after_pause(table, event, effective_time), at)
        case Trigger.PROTECTION_RESET:
            return _after_reset(table, event, effective_time)
    return table


def _after_hand(table: Table, event: Event, reference: int) -> Table:
    hand, players = digest64(event.data.hand_id), event.data.players
    source, stamp = digest64(event.source), event.timestamp
    ends = {one.source: one for one in table.hand_watermarks}
    its = ends.pop(source, HandWatermarks(source, stamp - 1))
    is_known = hand in table.ended_hands
    if is_known and its.latest >= stamp:
        return table
    counts = not is_known and (its.evicted is None or stamp > its.evicted)
    told = (*ends.values(), its._replace(latest=max(its.latest, stamp)))[-MAX_SOURCES:]
    table = table._replace(hand_watermarks=told)
    if not is_known:
        table = _with_hand(table, hand)
    if not counts:
        return table
    played = None if players is None else frozenset(digest64(player) for player in players)
    return table._replace(accounts=accounts.count_hand(table.accounts, played, reference))


def _with_hand(table: Table, hand: int) -> Table:
    """Return the facts with a hand that has ended, and of each source how far they are known."""
    hands, ends, half = (*table.ended_hands, hand), table.hand_watermarks, MAX_HANDS // 2
    if len(hands) == half or len(hands) >= MAX_HANDS:
        ends = tuple([one._replace(halfway=one.latest, evicted=one.halfway) for one in ends])
    return table._replace(
        ended_hands=hands[-half:] if len(hands) >= MAX_HANDS else hands, hand_watermarks=ends
    )


def _after_closing(table: Table, event: Event, at: int) -> Table:
    source = digest64(event.source)
    last = dict(table.closings)
    if last.pop(source, event.timestamp - 1) >= event.timestamp:
        return table
    closings = (*last.items(), (source, event.timestamp))[-MAX_SOURCES:]
    pauses = tuple(one._replace(resumed=True) for one in table.pause_events)
    return _with_stops(table._replace(closings=closings, pause_events=pauses, accounts=()), at)


def _after_pause(table: Table, event: Event, reference: int) -> Table:
    """Of one source the stamps say which word is the latest (at equal ones the table goes on)."""
    pause = PauseEvent(
        digest64(event.source), event.timestamp, reference, event.name is Trigger.TABLE_RESUMED
    )
    others = []
    for known in table.pause_events:
        if known.source != pause.source:
            others.append(known)
        elif (known.timestamp, known.resumed) >= (pause.timestamp, pause.resumed):
            return table
    return table._replace(pause_events=(*others, pause)[-MAX_SOURCES:])


def _with_stops(table: Table, at: int) -> Table:
    """Return the facts with a stop that begins or ends now, when that is heard at an instant."""
    *stops, last = table.pause_intervals or (PauseInterval(0, 0),)
    if table.paused_at is not None and last.end is not None:
        begun = PauseInterval(max(table.paused_at, last.end), None)
        return table._replace(
            pause_intervals=(*table.pause_intervals, begun)[-MAX_PAUSE_INTERVALS:]
        )
    if table.paused_at is None and last.end is None:
        return table._replace(pause_intervals=(*stops, last._replace(end=max(at, last.start))))
    return table


def _after_reset(table: Table, event: Event, reference: int) -> Table:
    player = 0 if event.data.player_id is None else digest64(event.data.player_id)
    reset = ProtectionResetRecord(player, digest64(event.source), event.timestamp)
    others = []
    for known in table.protection_resets:
        if known[:2] != reset[:2]:
            others.append(known)
        elif known.timestamp >= reset.timestamp:
            return table
    return table._replace(
        protection_resets=(*others, reset)[-MAX_SOURCES:],
        accounts=accounts.reset_protection(table.accounts, player or None, reference),
    )
