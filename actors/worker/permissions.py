"""Authorization of events by the broker user that published them.

RabbitMQ rejects a message whose `user_id` is not the connection's user, so that property can be
trusted. A republished event (rerouted, split from a batch or redriven) names its original publisher
in a header. The header is trusted only from the service's own user and from users with the `relays`
permission, so republishing neither adds nor removes permissions.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import Producer

EXAMPLE = "engine:turns,gateway:sessions,operator:relays"


class Permission(StrEnum):
    """A category of events that a broker user may publish."""

    TURNS = "turns"
    """Turn, hand, seat and table events."""
    SESSIONS = "sessions"
    """Connects, disconnects, and gateway heartbeats and resets."""
    RELAYS = "relays"
    """Other users' events, as republished by `dead-letters redrive` and `reshard`."""


_PERMISSIONS = {Producer.ENGINE: Permission.TURNS, Producer.GATEWAY: Permission.SESSIONS}
"""The permission needed to publish each producer's events."""


@dataclass(frozen=True)
class Publishers:
    """The permissions of each broker user."""

    allowed: Mapping[str, frozenset[Permission]]
    service_user: str
    """The worker's own broker user, which may always relay."""

    def is_relay(self, user: str | None) -> bool:
        """Return whether a user may republish events for others."""
        return user == self.service_user or Permission.RELAYS in self.allowed.get(user or "", ())

    def principal(self, delivery: Delivery) -> str | None:
        """Return the original publisher, or None if the message has no `user_id`."""
        user = delivery.user
        if not self.is_relay(user):
            return user
        original = delivery.headers.get(ORIGINAL_PUBLISHER_HEADER)
        return user if original is None else str(original)

    def is_engine(self, delivery: Delivery) -> bool:
        """Return whether the original publisher has the permission `turns`."""
        return Permission.TURNS in self.allowed.get(self.principal(delivery) or "", ())

    def check(self, event: Event, delivery: Delivery) -> None:
        """Check that the event's original publisher may publish it.

        Raises:
            EventRejectedError: With the code `forbidden-publisher`, if it may not.
        """
        principal = self.principal(delivery)
        needed = {_PERMISSIONS[producer] for producer in event.type.producers}
        if principal is not None and needed & self.allowed.get(principal, frozenset()):
            return
        requirement = f"{event.name} requires the permission {' or '.join(sorted(needed))}"
        if principal is None:
            problem = "the message has no user_id: set it to your broker user name"
        elif principal in self.allowed:
            problem = f"user {principal!r} only has {' and '.join(sorted(self.allowed[principal]))}"
        else:
            problem = f"user {principal!r} is not listed in SEATWARDEN_PUBLISHERS"
        raise EventRejectedError(
            RejectionCode.FORBIDDEN_PUBLISHER, f"{problem}; {requirement}", event.identity
        )

    def __str__(self) -> str:
        """Return the permissions in the format of `SEATWARDEN_PUBLISHERS`."""
        return ",".join(
            f"{user}:{'+'.join(sorted(granted))}" for user, granted in self.allowed.items()
        )


def parse_publishers(text: str, service_user: str) -> Publishers:
    """Parse the `SEATWARDEN_PUBLISHERS` setting.

    >>> str(parse_publishers("engine:turns, backend:turns+sessions", "seatwarden"))
    'engine:turns,backend:sessions+turns'

    Args:
        text: Comma-separated `user:permission` entries. Join several permissions with `+`.
        service_user: The user in the worker's broker URL.

    Raises:
        ValueError: If an entry is malformed or repeated, the service user has a permission other
            than `relays`, or no user has `turns` or no user has `sessions`.
    """
    allowed: dict[str, frozenset[Permission]] = {}
    for entry in text.split(","):
        user, colon, names = entry.strip().rpartition(":")
        user = user.rstrip()
        if not colon or not user:
            raise ValueError(f"{entry.strip()!r} must be user:permission, for example {EXAMPLE}")
        if user in allowed:
            raise ValueError(f"user {user!r} is listed twice: join its permissions with +")
        allowed[user] = frozenset(_parse_permission(user, name) for name in names.split("+"))
    if forbidden := allowed.get(service_user, frozenset()) - {Permission.RELAYS}:
        raise ValueError(
            f"user {service_user!r} is the service's own user (in SEATWARDEN_AMQP_URL) and cannot"
            f" have {' or '.join(sorted(forbidden))}: use separate users for engines and gateways"
        )
    for required in (Permission.TURNS, Permission.SESSIONS):
        if not any(required in granted for granted in allowed.values()):
            raise ValueError(f"no user has the permission {required}: grant it to at least one")
    return Publishers(allowed, service_user)


def _parse_permission(user: str, name: str) -> Permission:
    try:
        return Permission(name.strip())
    except ValueError:
        choices = ", ".join(Permission)
        raise ValueError(
            f"unknown permission {name.strip()!r} for user {user!r}; choose from {choices}"
        ) from None
