"""Servers that close their sockets before their gateway, or have no code for a shutdown at all.

Each seats the player of `/TABLE/SEAT`, and speaks the protocol of the example servers.
"""

ASGI = """
import asyncio, os
from contextlib import asynccontextmanager

from fastapi import FastAPI, WebSocket
from fastapi.responses import StreamingResponse
from seatwarden_client import Gateway

gateway = Gateway(os.environ["AMQP_URL"])

@asynccontextmanager
async def lifespan(_):
    async with gateway:
        yield

app = FastAPI(lifespan=lifespan)

@app.get("/stream")
async def stream():
    async def lines():
        while True:
            yield "news"
            await asyncio.sleep(0.5)
    return StreamingResponse(lines())

@app.websocket("/{table}/{seat}")
async def play(socket: WebSocket, table: str, seat: int):
    await socket.accept()
    with gateway.watch(f"{table}-{seat}", lambda: socket.send_text("ping")) as session:
        session.join(table, int(seat))
        async for _ in socket.iter_text():
            session.pong()
"""

DAPHNE = """
import asyncio, os

from daphne.server import twisted_loop
from twisted.internet import defer, reactor
from seatwarden_client import Gateway

gateway = Gateway(os.environ["AMQP_URL"])
twisted_loop.run_until_complete(gateway.start())

async def close():
    await asyncio.sleep(0.2)  # Daphne cancels the sockets' tasks meanwhile.
    await gateway.close()

reactor.addSystemEventTrigger(
    "before", "shutdown", lambda: defer.Deferred.fromFuture(twisted_loop.create_task(close()))
)

async def app(scope, receive, send):
    _, table, seat = scope["path"].split("/")
    await receive()
    await send({"type": "websocket.accept"})
    ping = lambda: send({"type": "websocket.send", "text": "ping"})
    with gateway.watch(f"{table}-{seat}", ping) as session:
        session.join(table, int(seat))
        while (await receive())["type"] == "websocket.receive":
            session.pong()
"""

GUNICORN = """
import os

from seatwarden_client import sync

gateway = sync.Gateway(os.environ["AMQP_URL"]).start()
workers = []  # The hook `post_worker_init` adds this process's worker.

def app(environ, start_response):
    tcp = environ["gunicorn.socket"]
    _, table, seat = environ["PATH_INFO"].split("/")
    with gateway.watch(f"{table}-{seat}", lambda: tcp.sendall(b"ping\\n")) as session:
        session.join(table, int(seat))
        while workers[0].alive and tcp.recv(100):
            session.pong()
    start_response("204 No Content", [])
    return []
"""

GUNICORN_CONFIGURATION = """
def post_worker_init(worker):
    import server
    server.workers.append(worker)
"""

WEBSOCKETS = """
import asyncio, os, signal, sys

from websockets.asyncio.server import serve
from seatwarden_client import Gateway

async def main():
    async def handle(socket):
        _, table, seat = socket.request.path.split("/")
        with gateway.watch(f"{table}-{seat}", lambda: socket.send("ping")) as session:
            session.join(table, int(seat))
            while True:
                try:
                    await socket.recv()
                except Exception:
                    return
                session.pong()

    async with Gateway(os.environ["AMQP_URL"]) as gateway:
        stopping = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
        async with serve(handle, "127.0.0.1", int(sys.argv[1])):
            await stopping.wait()

asyncio.run(main())
"""

NODE = """
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { Gateway } from 'seatwarden-client';

const gateway = await new Gateway(process.env.AMQP_URL).start();
const http = createServer().listen(Number(process.argv[2]), '127.0.0.1');
SOCKETS
process.on('SIGTERM', async () => {
  closeSockets();
  await sleep(200);
  await gateway.close();
  process.exit();
});
"""

WS = NODE.replace(
    "SOCKETS",
    """
import { WebSocketServer } from 'ws';

const server = new WebSocketServer({ server: http }).on('connection', (socket, { url }) => {
  const [, table, seat] = url.split('/');
  gateway.watch(`${table}-${seat}`, socket).join(table, Number(seat));
  socket.send('ping');
});
const closeSockets = () => server.clients.forEach((socket) => socket.terminate());
""",
)

SOCKET_IO = NODE.replace(
    "SOCKETS",
    """
import { Server } from 'socket.io';

const io = new Server(http).on('connection', (socket) => {
  const { table, seat } = socket.handshake.auth;
  gateway.watch(`${table}-${seat}`, socket).join(table, Number(seat));
});
const closeSockets = () => io.disconnectSockets(true);
""",
)
