"""Who published an event, and whether their role may send it.

Engines and gateways are trusted within their role. The role is read from the routing key, which the
broker's topic permissions limit for each user, and never from `source`, which anyone can claim.
"""

from msgspec import structs

from actors.broker.slots import BROADCAST_KEY, HEARTBEAT_KEY
from actors.broker.topology import EVENTS
from actors.broker.transport import ORIGINAL_PUBLISHER_HEADER, Delivery
from actors.shard.published import PublishedEvent
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import Event
from statecharts.messages.payloads import Role

_HEADER_PREFIX = "seatwarden-"
_ROLES = {role.value: role for role in Role}


def role_of(routing_key: str) -> Role | None:
    """Return the role that a routing key names, if any.

    >>> [role_of(key) for key in ("55.engine.t1", "heartbeat", "55.t1")]
    [<Role.ENGINE: 'engine'>, <Role.GATEWAY: 'gateway'>, None]
    """
    # The `$` in a topic permission also matches before a final newline, so a gateway can add one.
    key = routing_key.removesuffix("\n")
    if key in (BROADCAST_KEY, HEARTBEAT_KEY):
        return Role.GATEWAY
    return _ROLES.get(key.partition(".")[2].partition(".")[0])


def is_key_checked(delivery: Delivery) -> bool:
    """Return whether the broker has checked that a delivery's user may use its routing key.

    It does so only for the exchange that a message is published to. A user who may declare a queue
    can reach the service with any key through an exchange binding, an alternate exchange or
    dead-lettering.
    """
    return delivery.exchange == EVENTS and not delivery.dead_lettered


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
        EventRefusedError: With the code `forbidden-publisher`, unless the routing key proves a role
            that may send the event's type.
    """
    role = role_of(delivery.routing_key)
    if not is_key_checked(delivery):
        detail = f"publish directly to {EVENTS}, not through another exchange or by dead-lettering"
    elif role is None:
        detail = "routing key: it has no role; use <slot>.engine or <slot>.gateway"
    elif role not in event.type.roles:
        [required] = event.type.roles
        detail = f"routing key: {event.name} needs the role {required.value}, not {role.value}"
    else:
        return PublishedEvent.of(event, role, delivery.user)
    raise EventRefusedError(RefusalCode.FORBIDDEN_PUBLISHER, detail, event.identity)
