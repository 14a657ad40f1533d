"""Just enough AMQP 1.0 to send one message or management request, and see the broker's answer."""

import asyncio
from collections.abc import Collection
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

MANAGEMENT = "/management"
OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
SOURCE, TARGET, SASL_INIT, SASL_OUTCOME = 0x28, 0x29, 0x41, 0x44
ANNOTATIONS, PROPERTIES, DATA, VALUE = 0x72, 0x73, 0x75, 0x77
_ERRORS = (DETACH, END, CLOSE)


class Symbol(str):
    """A string of AMQP's type `symbol`."""

    __slots__ = ()


class Encoded(NamedTuple):
    """A value that is already in AMQP's encoding."""

    data: bytes


def encode(value: object) -> bytes:
    """Encode a value. An integer is a `uint`."""
    match value:
        case Encoded(data):
            return data
        case None | True | False:
            return {None: b"\x40", True: b"\x41", False: b"\x42"}[value]
        case int():
            return b"\x70" + value.to_bytes(4)
        case str():
            code, data = b"\xb3" if isinstance(value, Symbol) else b"\xb1", value.encode()
        case bytes():
            code, data = b"\xb0", value
        case dict():
            code, data = b"\xd1", encode([item for pair in value.items() for item in pair])[5:]
        case _:
            assert isinstance(value, list)
            code, data = b"\xd0", len(value).to_bytes(4) + b"".join(map(encode, value))
    return code + len(data).to_bytes(4) + data


def described(code: int, value: object) -> Encoded:
    """Return a performative, a terminus or a section of a message."""
    return Encoded(bytes([0, 0x53, code]) + encode(value))


async def send(url: str, address: str | None, *sections: Encoded) -> bytes:
    """Send a message on a new connection, and return the frame that answers or refuses it."""
    parts, is_request = urlsplit(url), address == MANAGEMENT
    reader, writer = await asyncio.open_connection(parts.hostname, parts.port)

    def write(code: int, fields: list[object], payload: bytes = b"") -> None:
        body = described(code, fields).data + payload
        writer.write((8 + len(body)).to_bytes(4) + bytes([2, code == SASL_INIT, 0, 0]) + body)

    async def read(codes: Collection[int]) -> bytes:
        while True:
            size = await reader.readexactly(4)
            frame = await reader.readexactly(4 if size == b"AMQP" else int.from_bytes(size) - 4)
            if frame[6:] and frame[6] in codes:
                return frame[4:]

    try:
        async with asyncio.timeout(60):
            writer.write(b"AMQP\3\1\0\0")
            login = f"\0{parts.username}\0{unquote(parts.password or '')}".encode()
            write(SASL_INIT, [Symbol("PLAIN"), login])
            await read([SASL_OUTCOME])
            writer.write(b"AMQP\0\1\0\0")
            write(OPEN, ["test", f"vhost:{parts.path[1:]}"])
            write(BEGIN, [None, 0, 100, 100])
            modes = [Encoded(bytes([0x50, mode])) for mode in (is_request, 0)]
            termini = [described(code, [address]) for code in (SOURCE, TARGET)]
            rest = [None, None, 0, None, None, None, {Symbol("paired"): is_request}]
            for handle in range(1 + is_request):  # The second link receives the response.
                write(ATTACH, ["link", handle, bool(handle), *modes, *termini, *rest])
            if (answer := await read([FLOW, *_ERRORS]))[2] != FLOW:
                return answer
            if is_request:
                write(FLOW, [None, 100, 0, 100, 1, 0, 1])
            write(TRANSFER, [0, 0, b"1", 0, is_request], b"".join(map(encode, sections)))
            return await read([TRANSFER, DISPOSITION, *_ERRORS])
    finally:
        writer.close()
        await writer.wait_closed()


async def manage(url: str, method: str, path: str, body: dict[str, object]) -> bytes:
    """Send a request to RabbitMQ's management node."""
    properties = described(PROPERTIES, ["1", None, path, method, "$me"])
    return await send(url, MANAGEMENT, properties, described(VALUE, body))
