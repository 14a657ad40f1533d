"""The immutable state that the seats of a poker table share, and the events that change it.

That state includes the table's pauses and its players' accounts (`model.accounts`). An event may
arrive twice or out of order, and must still count only once. So the table also keeps a bounded
history, by which it recognizes a duplicate or outdated event. The history has the ids of recent
hands, and the dates of the latest events from each *source*, the process that published them.
Clocks may disagree, so only a later event from the same source makes an event outdated.

An event's *date* is normally its timestamp, capped at its arrival time. The exception is after the
shard's time has been set back, as by a new owner whose clock is behind. `date_event` then raises
the cap to just after the latest date so far, so that new events do not seem outdated. Only then can
a date be later than the arrival.

Hand and player ids are digests, and times are Unix microseconds.
"""

from msgspec.structs import replace

from statecharts.base.digests import checksum32, digest64
from statecharts.base.states import Trigger
from statecharts.base.time import date_event
from statecharts.messages.events import Event
from statecharts.messages.payloads import HandEnded, ProtectionReset, TurnPayload
from statecharts.model import accounts
from statecharts.model.accounts import Accounts
from statecharts.model.clock import Interval, union
from statecharts.model.openings import Opening
from statecharts.model.stored import Stored

MAX_HANDS = 32
"""When this many ended hands are stored, the older half is evicted."""
MAX_SOURCES = 8
MAX_PAUSES = 16
MAX_FUTURE_EVENTS = 32
EVERYONE = 0
"""The `player` of a `PlayerEvent` that concerns the whole table."""


class PauseEvent(Stored, frozen=True):
    """A source's latest `table.paused` or `table.resumed` event."""

    source: str
    date: int
    resumed: bool


class HandWatermarks(Stored, frozen=True):
    """The dates by which an old duplicate of one source's `hand.ended` is recognized.

    A policy can refill a player's grace budget after a number of hands (`accounts.count_hand`), so
    no hand may count twice. A duplicate is normally recognized by its hand id in
    `Table.ended_hands`. But that list evicts its older half when it is full, and a duplicate for an
    evicted hand would look new. So a hand does not count if its date is no later than `evicted`.
    """

    source: str
    latest: int
    """The latest date of any `hand.ended` from the source."""
    halfway: int | None = None
    """The value of `latest` when `ended_hands` was last exactly half full, as it is after each
    eviction. The hands that the list held then are the next to be evicted. When they are, this date
    is copied to `evicted`."""
    evicted: int | None = None
    """Hands that ended up to this date may be duplicates, so they earn no budget refill."""


class PlayerEvent(Stored, frozen=True):
    """The latest event of some type from one source, about one player or `EVERYONE`."""

    player: int
    source: str
    date: int


def is_newer(known: tuple[PlayerEvent, ...], event: PlayerEvent) -> bool:
    """Return whether an event is later than the entry for its player and source, if any."""
    for other in known:
        if other.player == event.player and other.source == event.source:
            return event.date > other.date
    return True


def add_if_newer(known: tuple[PlayerEvent, ...], event: PlayerEvent) -> tuple[PlayerEvent, ...]:
    """Replace the entry for an event's player and source, if the event is newer than that entry.

    Otherwise return `known` itself, so that the caller can test for a change with `is`.
    """
    if not is_newer(known, event):
        return known
    others = [item for item in known if item.player != event.player or item.source != event.source]
    return (*others, event)[-MAX_SOURCES:]


class Table(Stored, frozen=True):
    """The state of a poker table, apart from its seats."""

    ended_hands: tuple[int, ...] = ()
    """Recently ended hands, in arrival order."""
    hand_watermarks: tuple[HandWatermarks, ...] = ()
    closings: tuple[PlayerEvent, ...] = ()
    accounts: Accounts = ()
    protection_resets: tuple[PlayerEvent, ...] = ()
    pause_events: tuple[PauseEvent, ...] = ()
    pauses: tuple[Interval, ...] = ()
    """The union of the recent pauses that have ended."""
    paused_at: int | None = None
    """When the table was paused, or None if it is running."""
    future_events: tuple[tuple[int, int], ...] = ()
    """The timestamps and checksums of recent events whose timestamp was later than their arrival.
    See `remember`."""
    closed_at: int | None = None
    """The date of the table's closing, or None if it is open or a turn has started since."""
    opening: Opening | None = None
    """The latest opening of the table, if an engine has reported one."""

    def reopen(self) -> Table:
        """Return the table marked as open, because a turn has started after its closing."""
        if self.closed_at is None:
            return self
        return replace(self, closed_at=None)

    def shift(self, offset: int) -> Table:
        """Return the same table for a shard whose time has been moved by `offset`."""
        pauses = tuple((start + offset, end + offset) for start, end in self.pauses)
        paused_at = self.paused_at
        if paused_at:
            paused_at += offset
        opening = self.opening
        if opening:  # If its date stayed in the future, no new engine could take the table.
            opening = replace(opening, date=opening.date + offset)
        return replace(self, pauses=pauses, paused_at=paused_at, opening=opening)

    def has_seen(self, event: Event) -> bool:
        """Return whether an event repeats one that `remember` has stored."""
        return any(
            timestamp == event.timestamp and checksum == _checksum(event)
            for timestamp, checksum in self.future_events
        )

    def remember(self, event: Event, arrival: int) -> Table:
        """Store an event if its duplicates could not be recognized otherwise.

        Duplicates are recognized by their turn id, their hand id or their date. But an event with a
        future timestamp is dated at its arrival, so each copy has a different date. Such an event
        is stored here, unless it has a turn id or is a `hand.ended`.
        """
        if event.timestamp <= arrival or isinstance(event.data, TurnPayload | HandEnded):
            return self
        known = (*self.future_events, (event.timestamp, _checksum(event)))
        return replace(self, future_events=known[-MAX_FUTURE_EVENTS:])


def apply_table_event(table: Table, event: Event, arrival: int, latest_date: int = 0) -> Table:
    """Apply a table-level event, such as `hand.ended` or `table.paused`.

    Args:
        table: The state before the event.
        event: The event.
        arrival: Its arrival time.
        latest_date: The latest date of any earlier event in the shard. `date_event` needs it only
            after the shard's time has been set back, as the module's docstring explains. A caller
            whose arrival times never decrease can omit it.

    Returns:
        The new state, or `table` itself if the event changes nothing, as with most duplicates.
    """
    date = date_event(event.timestamp, arrival, latest_date)
    match event.name:
        case Trigger.HAND_ENDED:
            return _end_hand(table, event, date)
        case Trigger.TABLE_PAUSED | Trigger.TABLE_RESUMED:
            updated = _pause_or_resume(table, event, arrival, date)
            return table if updated == table else updated
        case Trigger.TABLE_CLOSED:
            return _close(table, event, arrival, date)
        case Trigger.PROTECTION_RESET:
            return _reset_protection(table, event, date)
    return table


def _close(table: Table, event: Event, arrival: int, date: int) -> Table:
    closings = add_if_newer(table.closings, PlayerEvent(EVERYONE, event.source, date))
    if closings is table.closings:
        return table
    resumed = _resume(table, arrival)
    return replace(resumed, closings=closings, accounts=(), closed_at=date)


def _reset_protection(table: Table, event: Event, date: int) -> Table:
    player_id = event.payload(ProtectionReset).player_id
    player = None if player_id is None else digest64(player_id)
    reset = PlayerEvent(player or EVERYONE, event.source, date)
    resets = add_if_newer(table.protection_resets, reset)
    if resets is table.protection_resets:
        return table
    cleared = accounts.reset_protection(table.accounts, player, date)
    return replace(table, protection_resets=resets, accounts=cleared)


def _checksum(event: Event) -> int:
    return checksum32(event.source, event.name, event.seat, event.data)


def _end_hand(table: Table, event: Event, date: int) -> Table:
    payload = event.payload(HandEnded)
    hand = digest64(payload.hand_id)
    watermarks = {item.source: item for item in table.hand_watermarks}
    current = watermarks.pop(event.source, HandWatermarks(event.source, date - 1))
    is_duplicate = hand in table.ended_hands
    if is_duplicate and (current.latest >= date or event.timestamp > date):
        return table

    current = replace(current, latest=max(current.latest, date))
    table = replace(table, hand_watermarks=(*watermarks.values(), current)[-MAX_SOURCES:])
    if is_duplicate:
        return table

    table = _add_ended_hand(table, hand)
    if current.evicted is not None and date <= current.evicted:
        return table  # It may repeat a hand whose id has been evicted, so it must not count.

    dealt_in = None
    if payload.players is not None:
        dealt_in = {digest64(player) for player in payload.players}
    return replace(table, accounts=accounts.count_hand(table.accounts, dealt_in, date))


def _add_ended_hand(table: Table, hand: int) -> Table:
    """Store an ended hand, advancing the watermarks and evicting old hands when due."""
    hands = (*table.ended_hands, hand)
    watermarks = table.hand_watermarks
    half = MAX_HANDS // 2
    if len(hands) == half or len(hands) >= MAX_HANDS:
        watermarks = tuple(
            replace(item, halfway=item.latest, evicted=item.halfway) for item in watermarks
        )
    if len(hands) >= MAX_HANDS:
        hands = hands[-half:]
    return replace(table, ended_hands=hands, hand_watermarks=watermarks)


def _pause_or_resume(table: Table, event: Event, arrival: int, date: int) -> Table:
    """Apply a pause or resume. A source's latest event counts, and a resume wins a tie."""
    source = event.source
    resumed = event.name is Trigger.TABLE_RESUMED
    is_future = event.timestamp > date
    start = min(date, arrival)  # The date can be later if the shard's time has been set back.

    known = {item.source: item for item in table.pause_events}
    last = known.pop(source, PauseEvent(source, -1, resumed=True))
    if not is_future and (last.date, last.resumed) >= (date, resumed):
        if resumed:
            return table
        return _insert_pause(table, start)

    # An event with a future timestamp is dated at its arrival, which could make the source's next
    # resume look outdated. So store it as only just newer than the source's previous event.
    if is_future:
        date = last.date + 1
    latest = PauseEvent(source, date, resumed)
    table = replace(table, pause_events=(*known.values(), latest)[-MAX_SOURCES:])
    if resumed:
        return _resume(table, arrival)
    return _pause(table, start)


def _pause(table: Table, date: int) -> Table:
    if table.paused_at is not None:
        date = min(table.paused_at, date)
    return replace(table, paused_at=date)


def _insert_pause(table: Table, date: int) -> Table:
    """Apply a pause that is dated before its source's latest pause or resume.

    Such a pause is taken to have lasted until the next resume, so it can only move the start of a
    known pause earlier. It may be a duplicate, so it never pauses a table that is running.
    """
    for _, end in table.pauses:
        if end >= date:
            return replace(table, pauses=union([*table.pauses, (date, end)]))
    if table.paused_at is None:
        return table
    return _pause(table, date)


def _resume(table: Table, arrival: int) -> Table:
    """End the pause when the event arrives, whatever its date."""
    start = arrival
    if table.paused_at is not None:
        start = min(table.paused_at, arrival)
    pauses = union([*table.pauses, (start, arrival)])[-MAX_PAUSES:]
    return replace(table, pauses=pauses, paused_at=None)
