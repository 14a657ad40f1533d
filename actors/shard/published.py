"""What the worker knows about an event besides its content. The statechart reads none of it."""

from typing import Self

from msgspec.structs import astuple, replace

from statecharts.messages.events import Event
from statecharts.messages.payloads import Role


class PublishedEvent(Event, frozen=True, gc=False):
    """An event that came through the broker, unlike those of scenarios and simulations.

    Attributes:
        user: The broker user that published it, or None if the message had no `user_id`.
        stored_after: For a heartbeat, which bypasses the shard's queue, a lower bound for the time
            at which the broker stored it, in microseconds on the worker's clock.
            `gateways._start_of_ttl` uses the bound to date the heartbeat's expiry.
    """

    user: str | None = None
    stored_after: int | None = None

    @classmethod
    def of(cls, event: Event, role: Role, user: str | None) -> Self:
        """Return a decoded event with its publisher's role and user."""
        return replace(cls(*astuple(event)), role=role, user=user)


def user_of(event: Event) -> str | None:
    """Return the broker user that published an event, if it is known."""
    if isinstance(event, PublishedEvent):
        return event.user
    return None
