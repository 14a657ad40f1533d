"""The immutable state that the seats of a poker table share.

Ids are stored as digests, and times are microseconds since the Unix epoch. Timestamps are compared
only within one source, except for claims.
"""

from typing import NamedTuple

from statecharts.base.digests import digest64
from statecharts.base.states import Trigger
from statecharts.messages.events import Event
from statecharts.messages.payloads import HandEnded, ProtectionReset
from statecharts.model import accounts
from statecharts.model.accounts import Accounts
from statecharts.model.clocks import Corrections

MAX_HANDS = 32
"""When this many ended hands are stored, the older half is evicted."""
MAX_SOURCES = 8
MAX_PAUSE_INTERVALS = 16


class PauseEvent(NamedTuple):
    """A `table.paused` or `table.resumed` event. `at` is its effective time."""

    source: int
    timestamp: int
    at: int
    resumed: bool


class PauseInterval(NamedTuple):
    """A period in which the table was paused. `end` is None until it resumes."""

    start: int
    end: int | None


class HandWatermarks(NamedTuple):
    """Timestamps that detect a source's duplicate `hand.ended` after the hand id is evicted."""

    source: int
    latest: int
    """The latest timestamp received."""
    halfway: int | None = None
    """The value of `latest` when the list of ended hands was last half full."""
    evicted: int | None = None
    """Hands that ended up to this timestamp may be duplicates, so they earn no budget refill."""


class ProtectionResetRecord(NamedTuple):
    """A `protection.reset` event, stored to detect duplicates. Player 0 means all players."""

    player: int
    source: int
    timestamp: int


class Claim(NamedTuple):
    """A `table.claimed` event."""

    engine: str
    timestamp: int


class Table(NamedTuple):
    """The state of a poker table, apart from its seats."""

    ended_hands: tuple[int, ...] = ()
    """Recently ended hands, in arrival order."""
    closings: tuple[tuple[int, int], ...] = ()
    """Pairs of a source and the timestamp of its latest `table.closed`."""
    pause_events: tuple[PauseEvent, ...] = ()
    """Each source's latest pause or resume event, in arrival order. The last one applies."""
    accounts: Accounts = ()
    protection_resets: tuple[ProtectionResetRecord, ...] = ()
    hand_watermarks: tuple[HandWatermarks, ...] = ()
    pause_intervals: tuple[PauseInterval, ...] = ()
    """Recent pauses, merged across sources."""
    corrections: Corrections = ()
    """The timestamps given to recent future-dated events."""
    claim: Claim | None = None
    """The latest takeover. Arrival order cannot identify a delayed claim, so its time does."""

    def recipient(self, engine: str, started: int) -> str:
        """Return the recipient for a turn of `engine`, given the timestamp of its start."""
        return self.claim.engine if self.claim and self.claim.timestamp >= started else engine

    @property
    def paused_at(self) -> int | None:
        """When the table was paused, or None if it is running."""
        if not self.pause_events or self.pause_events[-1].resumed:
            return None
        return self.pause_events[-1].at


def apply_table_event(table: Table, event: Event, effective_time: int, at: int) -> Table:
    """Apply a table-level event, such as `hand.ended` or `table.paused`.

    Args:
        table: The state before the event.
        event: The event.
        effective_time: The event's timestamp, capped at its arrival time.
        at: The arrival time.

    Returns:
        The new state, or `table` itself if the event is a duplicate, outdated or of another type.
    """
    match event.name:
        case Trigger.HAND_ENDED:
            return _apply_hand_ended(table, event, effective_time)
        case Trigger.TABLE_CLOSED:
            return _apply_table_closed(table, event, at)
        case Trigger.TABLE_PAUSED | Trigger.TABLE_RESUMED:
            return _update_pause_intervals(_apply_pause_event(table, event, effective_time), at)
        case Trigger.TABLE_CLAIMED if not table.claim or event.timestamp > table.claim.timestamp:
            return table._replace(claim=Claim(event.source, event.timestamp))
        case Trigger.PROTECTION_RESET:
            return _apply_protection_reset(table, event, effective_time)
    return table


def _apply_hand_ended(table: Table, event: Event, effective_time: int) -> Table:
    payload = event.payload(HandEnded)
    hand, players = digest64(payload.hand_id), payload.players
    source, timestamp = digest64(event.source), event.timestamp
    watermarks = {item.source: item for item in table.hand_watermarks}
    current = watermarks.pop(source, HandWatermarks(source, timestamp - 1))
    is_duplicate = hand in table.ended_hands
    if is_duplicate and current.latest >= timestamp:
        return table
    earns_refill = not is_duplicate and (current.evicted is None or timestamp > current.evicted)
    current = current._replace(latest=max(current.latest, timestamp))
    table = table._replace(hand_watermarks=(*watermarks.values(), current)[-MAX_SOURCES:])
    if not is_duplicate:
        table = _add_ended_hand(table, hand)
    if not earns_refill:
        return table
    dealt_in = None if players is None else frozenset(digest64(player) for player in players)
    return table._replace(accounts=accounts.count_hand(table.accounts, dealt_in, effective_time))


def _add_ended_hand(table: Table, hand: int) -> Table:
    """Store an ended hand, advancing the watermarks and evicting old hands when due."""
    hands, watermarks, half = (*table.ended_hands, hand), table.hand_watermarks, MAX_HANDS // 2
    if len(hands) == half or len(hands) >= MAX_HANDS:
        watermarks = tuple(
            [item._replace(halfway=item.latest, evicted=item.halfway) for item in watermarks]
        )
    return table._replace(
        ended_hands=hands[-half:] if len(hands) >= MAX_HANDS else hands, hand_watermarks=watermarks
    )


def _apply_table_closed(table: Table, event: Event, at: int) -> Table:
    source = digest64(event.source)
    closed_at = dict(table.closings)
    if closed_at.pop(source, event.timestamp - 1) >= event.timestamp:
        return table
    closings = (*closed_at.items(), (source, event.timestamp))[-MAX_SOURCES:]
    pauses = tuple(pause._replace(resumed=True) for pause in table.pause_events)
    return _update_pause_intervals(
        table._replace(closings=closings, pause_events=pauses, accounts=()), at
    )


def _apply_pause_event(table: Table, event: Event, effective_time: int) -> Table:
    """Store a pause or resume unless its source has sent a later one. A resume wins a tie."""
    pause = PauseEvent(
        digest64(event.source), event.timestamp, effective_time, event.name is Trigger.TABLE_RESUMED
    )
    others = []
    for previous in table.pause_events:
        if previous.source != pause.source:
            others.append(previous)
        elif (previous.timestamp, previous.resumed) >= (pause.timestamp, pause.resumed):
            return table
    return table._replace(pause_events=(*others, pause)[-MAX_SOURCES:])


def _update_pause_intervals(table: Table, at: int) -> Table:
    """Open or close a pause interval after an event that arrived at `at`."""
    *earlier, last = table.pause_intervals or (PauseInterval(0, 0),)
    if table.paused_at is not None and last.end is not None:
        interval = PauseInterval(max(table.paused_at, last.end), None)
        return table._replace(
            pause_intervals=(*table.pause_intervals, interval)[-MAX_PAUSE_INTERVALS:]
        )
    if table.paused_at is None and last.end is None:
        return table._replace(pause_intervals=(*earlier, last._replace(end=max(at, last.start))))
    return table


def _apply_protection_reset(table: Table, event: Event, effective_time: int) -> Table:
    player_id = event.payload(ProtectionReset).player_id
    player = 0 if player_id is None else digest64(player_id)
    reset = ProtectionResetRecord(player, digest64(event.source), event.timestamp)
    others = []
    for previous in table.protection_resets:
        if previous[:2] != reset[:2]:
            others.append(previous)
        elif previous.timestamp >= reset.timestamp:
            return table
    return table._replace(
        protection_resets=(*others, reset)[-MAX_SOURCES:],
        accounts=accounts.reset_protection(table.accounts, player or None, effective_time),
    )
