"""Who published an event, and whether their role may send it.

Engines and gateways are trusted within their role. Each role has an exchange, and the exchange that
a delivery names determines its role. A delivery names an exchange only if a user with permission to
write to that exchange published or dead-lettered the message to it. A message that is forwarded by
an exchange binding or an alternate exchange keeps the name of its first exchange, so forwarding
cannot give it a role.

A publisher can choose its `source`, its headers and its routing key, so none of those is evidence
of its role.
"""

from msgspec import structs

from actors.broker.topology import ENGINE_EVENTS, GATEWAY_EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery
from actors.shard.published import PublishedEvent
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import Role

EXCHANGES = {Role.ENGINE: ENGINE_EVENTS, Role.GATEWAY: GATEWAY_EVENTS}
_ROLES = {exchange: role for role, exchange in EXCHANGES.items()}
_HEADER_PREFIX = "seatwarden-"


def role_of(delivery: Delivery) -> Role | None:
    """Return the role of a delivery from a queue, or None if it came through another exchange.

    Never pass a delivery from a stream. A stream reads the exchange's name from a header, which a
    publisher can forge by sending a header of the same name.
    """
    return _ROLES.get(delivery.exchange)


def resolve_publisher(delivery: Delivery, service_user: str) -> Delivery:
    """Return a new delivery with its original publisher as `user`.

    A worker that republishes an event names the original publisher in a header. Anyone could send
    such a header, but the broker validates `user_id`. So the service's headers are trusted only if
    the message comes from the workers' own broker user, and are otherwise removed.
    """
    if not delivery.headers:
        return delivery
    original = delivery.headers.get(ORIGINAL_PUBLISHER_HEADER)
    if original is not None and delivery.user == service_user:
        return structs.replace(delivery, user=str(original) or None)
    headers = delivery.headers.items()
    kept = {name: value for name, value in headers if not name.startswith(_HEADER_PREFIX)}
    return structs.replace(delivery, headers=kept)


def authorize(event: Event, delivery: Delivery) -> PublishedEvent:
    """Return an event with the role and the user of its publisher.

    Raises:
        EventRefusedError: With the code `forbidden-publisher`, unless the delivery came through the
            exchange of a role that may send the event's type.
    """
    role = role_of(delivery)
    if role is None or role not in event.type.roles:
        allowed = " or ".join(name for name, each in _ROLES.items() if each in event.type.roles)
        detail = f"exchange: publish {event.name} directly to {allowed}"
        raise EventRefusedError(RefusalCode.FORBIDDEN_PUBLISHER, detail, event.identity)
    return PublishedEvent.of(event, role, delivery.user)
