"""The actor that owns one seat. The shard's queue is its mailbox."""

from msgspec import Struct

from actors.shard.late_disconnects import Timeout
from actors.shard.shadow import Shadow
from actors.shard.timeline import SessionUsers, Timeline
from statecharts.model.seat import Seat


class SeatActor(Struct, gc=False):
    """Holds a seat, which the shard replaces after each successful step, and its records."""

    seat: Seat
    last_arrival: int
    """Arrival time of the last event, in microseconds since the Unix epoch."""
    timeline: Timeline | None = None
    """History of the current turn, if the shard records timelines."""
    timeouts: tuple[Timeout, ...] = ()
    """Recent timeouts for which a disconnect may still be reported."""
    shadows: tuple[Shadow, ...] = ()
    """Recent turns that the engine timed out, and that would still be open under the policy."""
    users: SessionUsers = ()
