"""The port's messages as AMQP has them."""

from dataclasses import replace

from aiormq.abc import DeliveredMessage
from pamqp.commands import Basic

from actors.broker.transport import PASSED_ON_FOR, Delivery, Message

_PERSISTENT = 2
_OFFSET = "x-stream-offset"
_LONGEST = 255
"""Bytes of a short string (AMQP 0-9-1, section 4.2.5.3)."""


def id_of(message: Message) -> str | None:
    """Return the id that a message has in AMQP: one that is longer stands in its body alone."""
    return message.id if len((message.id or "").encode()) <= _LONGEST else None


def properties(message: Message, own: str) -> Basic.Properties:
    """Return the properties to publish a message with; `own` is the connection's user.

    The id is the library's: by that it knows answers, and ours may be on their way twice.
    """
    return Basic.Properties(
        content_type=message.content_type,
        delivery_mode=_PERSISTENT,
        expiration=None if message.expires is None else str(round(message.expires * 1_000)),
        headers=dict(message.headers),
        message_type=message.kind,
        user_id=own if PASSED_ON_FOR in message.headers else message.user,
    )


def delivery(received: DeliveredMessage) -> Delivery:
    """Return what was received by way of the library."""
    found = delivered(
        received.delivery_tag or 0,
        bool(received.redelivered),
        received.exchange or "",
        received.routing_key or "",
        received.body,
        received.header.properties,
    )
    return replace(found, persistent=received.header.properties.delivery_mode == _PERSISTENT)


def delivered(
    tag: int,
    redelivered: bool,
    exchange: str,
    routing_key: str,
    body: bytes,
    sent_with: Basic.Properties,
) -> Delivery:
    """Return what was received; headers that are neither text nor numbers are left out."""
    headers = dict(sent_with.headers or {})
    offset = headers.pop(_OFFSET, None)
    return Delivery(
        tag=tag,
        exchange=exchange,
        routing_key=routing_key,
        body=body,
        redelivered=redelivered,
        kind=sent_with.message_type,
        headers={name: value for name, value in headers.items() if isinstance(value, str | int)},
        offset=offset if isinstance(offset, int) else None,
        user=sent_with.user_id or None,
    )
