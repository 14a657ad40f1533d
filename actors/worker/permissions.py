"""Which event types and sources a broker user may publish. `statecharts.ownership` does the rest.

RabbitMQ rejects a message whose `user_id` is not the connection's user, so that property can be
trusted. A republished event (rerouted, split from a batch or redriven) names its original publisher
in a header. The service's headers are trusted only from its own user and from users with the
`relays` permission, so republishing neither adds nor removes permissions. Workers sign dead
letters, so that a user with `redrives` can republish those but cannot make up an event.
"""

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from msgspec.structs import replace

from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event, Permission
from statecharts.messages.payloads import Producer

EXAMPLE = "engine:turns@/engines/,gateway:sessions@/gateways/,operator:relays"
PERMISSIONS = {Producer.ENGINE: Permission.TURNS, Producer.GATEWAY: Permission.SESSIONS}
"""The permission needed to publish each producer's events."""
SIGNATURE = "seatwarden-signature"
"""Header of a dead letter and its redrive, with `Publishers.sign` of its publisher and body."""
_HEADER_PREFIX = "seatwarden-"


@dataclass(frozen=True)
class Publishers:
    """The permissions and sources of each broker user."""

    allowed: Mapping[str, frozenset[Permission]]
    """By user name, or by a pattern in which `*` matches any text."""
    prefixes: Mapping[str, str]
    """The user that owns the sources with each prefix. No prefix starts with another."""
    service_user: str
    """The worker's own broker user, which may always relay."""
    secret: str = field(repr=False)
    """The key that signs dead letters. Without one, no signature is valid."""

    def permissions_of(self, user: str | None) -> frozenset[Permission]:
        """Return the permissions of a user's own entry, or else of the first matching pattern."""
        if user is None:
            return frozenset()
        if user in self.allowed:
            return self.allowed[user]
        matches = (granted for name, granted in self.allowed.items() if fnmatchcase(user, name))
        return next(matches, frozenset())

    def owner_of(self, source: str) -> str:
        """Return the user that a source belongs to, or an empty string if there is none.

        >>> publishers = parse_publishers(EXAMPLE, "seatwarden")
        >>> [publishers.owner_of(name) for name in ("/engines/1", "/engine-blue/1", "urn:1")]
        ['engine', 'engine-blue', '']
        """
        for prefix, user in self.prefixes.items():
            if source.startswith(prefix):
                return user
        return source.split("/")[1] if source.startswith("/") else ""

    def is_relay(self, user: str | None) -> bool:
        """Return whether a user may republish events for others."""
        return user == self.service_user or Permission.RELAYS in self.permissions_of(user)

    def may_redrive(self, user: str | None) -> bool:
        """Return whether a user may republish dead letters, and have such operations recorded."""
        return self.is_relay(user) or Permission.REDRIVES in self.permissions_of(user)

    def sign(self, user: object, body: bytes) -> str:
        """Return the proof that a worker has received this body from this user."""
        return hmac.new(self.secret.encode(), b"%a%b" % (user, body), "sha256").hexdigest()

    def drop_untrusted_headers(self, delivery: Delivery) -> Delivery:
        """Remove the service's own headers, unless a relay sent them or a signature backs them."""
        if not delivery.headers or self.is_relay(delivery.user):
            return delivery
        if self.secret and self.may_redrive(delivery.user):
            expected = self.sign(delivery.headers.get(ORIGINAL_PUBLISHER_HEADER), delivery.body)
            if hmac.compare_digest(ascii(delivery.headers.get(SIGNATURE)), ascii(expected)):
                return replace(delivery, user=self.service_user)
        headers = delivery.headers.items()
        kept = {name: value for name, value in headers if not name.startswith(_HEADER_PREFIX)}
        return replace(delivery, headers=kept)

    def principal(self, delivery: Delivery) -> str | None:
        """Return the original publisher, or None if the message has no `user_id`."""
        original = delivery.headers.get(ORIGINAL_PUBLISHER_HEADER)
        is_relayed = original is not None and self.is_relay(delivery.user)
        return str(original) if is_relayed else delivery.user

    def authorize(self, event: Event, delivery: Delivery) -> Event:
        """Return an event with the name and the permissions of its original publisher.

        Raises:
            EventRefusedError: With the code `forbidden-publisher`, if that user may not publish
                the event's type, or does not own its source or the gateway that it resets.
        """
        user = self.principal(delivery)
        granted = self.permissions_of(user)
        if problem := self._find_problem(event, user, granted):
            raise EventRefusedError(RefusalCode.FORBIDDEN_PUBLISHER, problem, event.identity)
        return replace(event, user=user, permissions=granted)

    def _find_problem(
        self, event: Event, user: str | None, granted: frozenset[Permission]
    ) -> str | None:
        if user is None:
            return "the message has no user_id: set it to your broker user name"
        if not granted:
            return f"user {user!r} is not listed in SEATWARDEN_PUBLISHERS"
        if granted == {Permission.REDRIVES}:
            return (
                f"user {user!r} can only redrive dead letters that are unchanged and were signed"
                " with the workers' current broker password; the publisher must send it again"
            )
        needed = {PERMISSIONS[producer] for producer in event.type.producers}
        if not needed & granted:
            return (
                f"user {user!r} only has {' and '.join(sorted(granted))};"
                f" {event.name} requires the permission {' or '.join(sorted(needed))}"
            )
        for source in (event.source, event.gateway):
            if self.owner_of(source) != user:
                prefix = self._prefix_of(user) or f"/{user}/"
                return f"user {user!r} does not own the source {source!r}; use {prefix}NAME"
        return None

    def _prefix_of(self, user: str) -> str | None:
        return next((prefix for prefix, owner in self.prefixes.items() if owner == user), None)

    def __str__(self) -> str:
        """Return the permissions in the format of `SEATWARDEN_PUBLISHERS`."""
        entries = []
        for user, granted in self.allowed.items():
            prefix = self._prefix_of(user)
            entries.append(f"{user}:{'+'.join(sorted(granted))}{f'@{prefix}' if prefix else ''}")
        return ",".join(entries)


def authorize(event: Event, delivery: Delivery, publishers: Publishers | None) -> Event:
    """Return `Publishers.authorize` or, if anyone may publish, the event with its user's name."""
    if publishers is not None:
        return publishers.authorize(event, delivery)
    return replace(event, user=delivery.user) if delivery.user else event


def parse_publishers(text: str, service_user: str, secret: str = "") -> Publishers:
    """Parse the `SEATWARDEN_PUBLISHERS` setting.

    >>> str(parse_publishers("engine:turns@/engines/, backend-*:turns+sessions", "seatwarden"))
    'engine:turns@/engines/,backend-*:sessions+turns'

    Args:
        text: Comma-separated `user:permission` entries. Join several permissions with `+`. A user
            owns the sources under `/<user>/`, and those with a prefix that is appended after `@`.
        service_user: The user in the worker's broker URL.
        secret: That user's password, which all workers share and no other user knows.

    Raises:
        ValueError: If an entry is malformed or repeated, prefixes overlap, the service user has a
            permission other than `relays`, or no user has `turns` or no user has `sessions`.
    """
    allowed: dict[str, frozenset[Permission]] = {}
    prefixes: dict[str, str] = {}
    for entry in text.split(","):
        grant, at, path = entry.strip().partition("@/")
        user, colon, names = grant.rpartition(":")
        user = user.rstrip()
        if not colon or not user:
            raise ValueError(f"{entry.strip()!r} must be user:permission, for example {EXAMPLE}")
        if user in allowed:
            raise ValueError(f"user {user!r} is listed twice: join its permissions with +")
        allowed[user] = frozenset(_parse_permission(user, name) for name in names.split("+"))
        if at:
            _check_prefix(user, f"/{path}", prefixes)
            prefixes[f"/{path}"] = user
    publishers = Publishers(allowed, prefixes, service_user, secret)
    if forbidden := publishers.permissions_of(service_user) - {Permission.RELAYS}:
        raise ValueError(
            f"user {service_user!r} is the service's own user (in SEATWARDEN_AMQP_URL) and cannot"
            f" have {' or '.join(sorted(forbidden))}: use separate users for engines and gateways"
        )
    for required in PERMISSIONS.values():
        if not any(required in granted for granted in allowed.values()):
            raise ValueError(f"no user has the permission {required}: grant it to at least one")
    return publishers


def _check_prefix(user: str, prefix: str, others: Mapping[str, str]) -> None:
    if "*" in user:
        raise ValueError(f"the pattern {user!r} cannot own {prefix}: a source has one user")
    for other, owner in others.items():
        if prefix.startswith(other) or other.startswith(prefix):
            raise ValueError(f"the sources of {owner!r} and {user!r} overlap: change a prefix")


def _parse_permission(user: str, name: str) -> Permission:
    try:
        return Permission(name.strip())
    except ValueError:
        choices = ", ".join(Permission)
        raise ValueError(
            f"unknown permission {name.strip()!r} for user {user!r}; choose from {choices}"
        ) from None
