"""Who may say what, by the name under which the broker let a publisher in.

What publishers and operators are told of it: (deploy/clients/README.md, "Who may say what").

The broker takes the property `user_id` only if it is the name of the connection's own user, so it
can be believed.  What we publish again for somebody (an event of another slot, or of a batch that
is taken apart, a dead letter that is redriven) comes with our own name, and with his in a header:
that is believed of those alone who may pass on, so nothing gains or loses authority on the way.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import Producer

LIKE = "like engine:turns,gateway:sessions,operator:relays"


class Permission(StrEnum):
    """What a user may be allowed."""

    TURNS = "turns"
    """Everything about turns, hands, seats and tables."""
    SESSIONS = "sessions"
    """Which connections live and which are dead."""
    RELAYS = "relays"
    """To pass on what others have said, as `dead-letters redrive` and `reshard` do."""


_PERMISSIONS = {Producer.ENGINE: Permission.TURNS, Producer.GATEWAY: Permission.SESSIONS}
"""The permission needed to publish each producer's events."""


@dataclass(frozen=True)
class Publishers:
    """The list: each user with what he may say."""

    allowed: Mapping[str, frozenset[Permission]]
    service_user: str
    """The user of this worker's own connection, which passes on too."""

    def principal(self, delivery: Delivery) -> str | None:
        """Return who has said it first, by the broker's word; None if nobody vouches for it."""
        user = delivery.user
        if user is None or not (
            user == self.service_user or Permission.RELAYS in self.allowed.get(user, ())
        ):
            return user
        said = delivery.headers.get(ORIGINAL_PUBLISHER_HEADER)
        return user if said is None else str(said)

    def check(self, event: Event, delivery: Delivery) -> None:
        """Raise Refusal for an event that its publisher may not say."""
        speaker = self.principal(delivery)
        needed = {_PERMISSIONS[producer] for producer in event.type.producers}
        if speaker is not None and needed & self.allowed.get(speaker, frozenset()):
            return
        what = f"{event.name} may be said by users for {' or '.join(sorted(needed))}"
        if speaker is None:
            told = "the message has no user_id: publish it with the name of your broker user there"
        elif speaker in self.allowed:
            told = f"user {speaker!r} is for {' and '.join(sorted(self.allowed[speaker]))} alone"
        else:
            told = f"user {speaker!r} is not among them"
        raise EventRejectedError(
            RejectionCode.FORBIDDEN_PUBLISHER, f"{told}; {what}", event.identity
        )

    def __str__(self) -> str:
        """Return the list as it is written in the setting."""
        return ",".join(f"{user}:{'+'.join(sorted(may))}" for user, may in self.allowed.items())


def parse_publishers(text: str, service_user: str) -> Publishers:
    """Read the setting; `own` is the user of the broker's address.  Raises ValueError.

    >>> str(publishers_in("engine:turns, gateway:sessions, backend:turns+sessions", "seatwarden"))
    'engine:turns,gateway:sessions,backend:sessions+turns'
    """
    allowed: dict[str, frozenset[Permission]] = {}
    for entry in text.split(","):
        user, colon, words = entry.strip().rpartition(":")
        user = user.rstrip()
        if not colon or not user:
            raise ValueError(f"{entry.strip()!r} is no user with what he may say, {LIKE}")
        if user in allowed:
            raise ValueError(f"user {user!r} stands there twice: write {user}:turns+sessions")
        allowed[user] = frozenset(_say(user, word) for word in words.split("+"))
    if said := allowed.get(service_user, frozenset()) - {Permission.RELAYS}:
        raise ValueError(
            f"user {service_user!r} is the service's own (it stands in SEATWARDEN_AMQP_URL), and passes on"
            f" what others have said: it cannot be for {' and '.join(sorted(said))} too. Give"
            " engines and gateways users of their own"
        )
    for say in (Permission.TURNS, Permission.SESSIONS):
        if not any(say in may for may in allowed.values()):
            raise ValueError(f"nobody may say anything of {say}: all of that would be refused")
    return Publishers(allowed, service_user)


def _say(user: str, word: str) -> Permission:
    try:
        return Permission(word.strip())
    except ValueError:
        known = ", ".join(Permission)
        raise ValueError(f"user {user!r} is for {word.strip()!r}; there are: {known}") from None
