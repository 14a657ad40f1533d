"""Who published an event, and whether their role may send it.

Engines and gateways are trusted within their role. Each role has an exchange, and a delivery names
it only if a user with write permission published or dead-lettered the message to it. An exchange
binding or an alternate exchange keeps the name of the first exchange. A publisher can choose its
`source`, its headers and its routing key, so none of them says anything about its role.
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

    Never pass a stream's delivery: it takes its exchange from a header that a publisher can repeat.
    """
    return _ROLES.get(delivery.exchange)


def resolve_publisher(delivery: Delivery, service_user: str) -> Delivery:
    """Return a new delivery with its original publisher as `user`.

    A worker that republishes an event names its publisher in a header. The broker validates
    `user_id`, so the service's headers count only if that is the workers' own user.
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
