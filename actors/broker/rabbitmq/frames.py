"""The frames of AMQP 0-9-1 that do not go through the library (sections 2.3.5, 4.2.1 to 4.2.6)."""

from collections.abc import Mapping
from struct import Struct

from actors.broker.transport import PASSED_ON_FOR, Message

FRAME = Struct(">BHI")
CONTENT = Struct(">HHQH")
TAG = Struct(">QB")
METHOD, HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
KINDS = {METHOD, HEADER, BODY, HEARTBEAT}
FRAME_END = 0xCE
DELIVER = b"\x00\x3c\x00\x3c"
RETURN = b"\x00\x3c\x00\x32"
ACK = b"\x00\x3c\x00\x50"
NACK = b"\x00\x3c\x00\x78"
PERSISTENT = 2

_PUBLISH = b"\x00\x3c\x00\x28\x00\x00"
_BASIC = 60
_MANDATORY = b"\x01"
_END = bytes([FRAME_END])
_OVERHEAD = FRAME.size + len(_END)
_LONG, _LONG_LONG = Struct(">I"), Struct(">q")
# The flags of the properties, in the order in which they stand.
_CONTENT_TYPE, _HEADERS, _DELIVERY_MODE, _EXPIRATION = 0x8000, 0x2000, 0x1000, 0x0100
_MESSAGE_ID, _TYPE, _USER_ID = 0x0080, 0x0020, 0x0010


def published(
    message: Message, channel: int, *, name: str, own: str, largest: int
) -> list[bytes | memoryview]:
    """Return the frames by which a message is published, persistent and mandatory.

    In pieces: who joins all that leaves together copies a large body once.  `name` is its message
    id, `own` the connection's user, `largest` the bytes of the largest frame.  Raises ValueError
    for what AMQP has no room for.
    """
    target = _short(message.exchange) + _short(message.routing_key)
    body, room = memoryview(message.body), largest - _OVERHEAD
    pieces: list[bytes | memoryview] = [
        _frame(METHOD, channel, _PUBLISH + target + _MANDATORY),
        _frame(HEADER, channel, _header(message, len(body), name, own)),
    ]
    for begin in range(0, len(body), room):
        piece = body[begin : begin + room]
        pieces += FRAME.pack(BODY, channel, len(piece)), piece, _END
    return pieces


def returned(payload: bytes) -> tuple[str, str]:
    """Return exchange and routing key of a `basic.return`, behind its code and text."""
    place = len(RETURN) + 2
    names = []
    for _ in range(3):
        begin = place + 1
        place = begin + payload[place]
        names.append(payload[begin:place].decode("utf-8", "replace"))
    return names[1], names[2]


def _header(message: Message, size: int, name: str, own: str) -> bytes:
    flags = _CONTENT_TYPE | _HEADERS | _DELIVERY_MODE | _MESSAGE_ID
    parts = [_short(message.content_type), _table(message.headers), bytes([PERSISTENT])]
    if message.expires is not None:
        flags |= _EXPIRATION
        parts.append(_short(str(round(message.expires * 1_000))))
    parts.append(_short(name))
    if message.kind is not None:
        flags |= _TYPE
        parts.append(_short(message.kind))
    user = own if PASSED_ON_FOR in message.headers else message.user
    if user is not None:
        flags |= _USER_ID
        parts.append(_short(user))
    return CONTENT.pack(_BASIC, 0, size, flags) + b"".join(parts)


def _table(headers: Mapping[str, str | int]) -> bytes:
    parts = list[bytes]()
    for name, value in headers.items():
        parts.append(_short(name))
        if isinstance(value, str):
            text = value.encode()
            parts += b"S", _LONG.pack(len(text)), text
        else:
            parts += b"l", _LONG_LONG.pack(value)
    whole = b"".join(parts)
    return _LONG.pack(len(whole)) + whole


def _short(text: str) -> bytes:
    encoded = text.encode()
    return bytes([len(encoded)]) + encoded


def _frame(kind: int, channel: int, payload: bytes) -> bytes:
    return FRAME.pack(kind, channel, len(payload)) + payload + _END
