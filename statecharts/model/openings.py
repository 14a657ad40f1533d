"""Which engine runs a table: the one that opened it last.

An engine repeats the time of its *opening* in the events by which it runs the table. Openings are
compared by that time, and not by their arrival. Otherwise an event that an old engine had buffered
during a broker's outage would take the table back from its successor.
"""

from statecharts.messages.events import Event
from statecharts.messages.payloads import OpeningPayload, Role
from statecharts.model.stored import Stored


class Opening(Stored, frozen=True):
    """One engine's opening of a table. Times are Unix microseconds."""

    engine: str
    opened_us: int
    """The time as the engine sends it, by which the engine recognizes this opening."""
    date: int
    """That time, corrected if the engine's clock is known to be ahead."""
    displaced: tuple[str, int] | None = None
    """The engine and `opened_us` that lost the table to this engine. The correction of a late event
    is too small, so without this, such an event could take the table back."""

    def replaces(self, other: Opening) -> bool:
        """Return whether this opening is the later one."""
        identity = (self.engine, self.opened_us)
        if identity in ((other.engine, other.opened_us), other.displaced):
            return False
        return self.date > other.date

    def after(self, other: Opening | None) -> Opening:
        """Return this opening as it is stored when it replaces another."""
        if other is None:
            return self
        is_same_engine = self.engine == other.engine
        displaced = other.displaced if is_same_engine else (other.engine, other.opened_us)
        return Opening(self.engine, self.opened_us, self.date, displaced)


def read_opening(event: Event, arrival: int) -> Opening | None:
    """Return the opening to which an event belongs, if it names one."""
    data = event.data
    if not isinstance(data, OpeningPayload) or data.opened_us is None:
        return None
    if event.role is not Role.ENGINE:  # A gateway may send a query too.
        return None
    # Without this, an engine whose clock is an hour ahead could not be replaced for an hour.
    ahead = max(0, event.timestamp - arrival)
    return Opening(event.source, data.opened_us, min(data.opened_us - ahead, arrival))
