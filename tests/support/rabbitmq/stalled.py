"""A server that behaves like a broker that is slow to open a virtual host."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress

from pamqp import commands, frame
from pamqp.heartbeat import Heartbeat


@asynccontextmanager
async def stalled_broker() -> AsyncIterator[str]:
    """Yield the URL of a server that sends a heartbeat before it answers `connection.open`."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(ConnectionError):
            for reply in (commands.Connection.Start(), commands.Connection.Tune(), Heartbeat()):
                writer.write(frame.marshal(reply, 0))
            await reader.read()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield f"amqp://guest:secret@127.0.0.1:{server.sockets[0].getsockname()[1]}/"
