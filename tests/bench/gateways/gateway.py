"""A gateway that only pings. Usage: gateway.py URL PORT. See tests/bench/pings.py."""

import asyncio
import sys

from websockets.asyncio.server import ServerConnection, serve

from seatwarden_client import Gateway, Session


async def main(url: str, port: str) -> None:
    sessions: list[Session] = []

    async def handle(socket: ServerConnection) -> None:
        number = len(sessions)
        with gateway.watch(f"player-{number}", socket) as session:
            sessions.append(session)
            session.join(f"table-{number}", 1)
            await socket.wait_closed()

    server = serve(handle, "127.0.0.1", int(port), ping_interval=None, compression=None)
    async with Gateway(url) as gateway, server:
        while await asyncio.to_thread(sys.stdin.readline):
            print(sum(session.is_alive for session in sessions), flush=True)  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
