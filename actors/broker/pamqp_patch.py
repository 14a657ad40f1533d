"""A workaround for messages that pamqp, the frame decoder under aio-pika, cannot decode.

RabbitMQ forwards arbitrary bytes in routing keys and properties. pamqp raises on a string that is
not UTF-8 or a timestamp that is out of range. For a routing key, aiormq then closes the connection,
and the redelivered message would stop its shard permanently. For a property, aiormq discards the
message and closes the channel, which would lose the event and interrupt the shard.
"""

from pamqp import decode
from pamqp.base import BasicProperties
from pamqp.commands import Basic


def patch_pamqp() -> None:
    """Make pamqp tolerate malformed routing keys and properties.

    Invalid UTF-8 in a short string becomes U+FFFD. If the properties still cannot be decoded, the
    message is delivered without any. The body is never altered.

    pamqp has no option for this, so the patch affects every connection in the process. The CLI
    applies it at start-up; importing a module never does. Repeated calls are harmless.
    """
    decode.METHODS["shortstr"] = _decode_short_string
    Basic.Properties.unmarshal = _unmarshal_properties  # type: ignore[method-assign, assignment]


def _decode_short_string(value: bytes) -> tuple[int, str]:
    start, length = decode.octet(value)
    end = start + length
    return end, value[start:end].decode("utf-8", errors="replace")


def _unmarshal_properties(self: Basic.Properties, flags: int, data: bytes) -> None:
    try:
        BasicProperties.unmarshal(self, flags, data)
    except Exception:  # noqa: BLE001 - no decoding error may close the connection
        Basic.Properties.__init__(self)
