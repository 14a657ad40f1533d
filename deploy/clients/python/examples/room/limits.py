"""Keeps one player from freezing the gateway, or filling its memory."""

from websockets.asyncio.server import ServerConnection

MAX_BYTES_PER_SECOND = 16_384


class LimitedConnection(ServerConnection):
    """Drops a socket that floods the server or stops reading."""

    second = 0
    received = 0

    def pause_writing(self) -> None:
        """Drop the socket once its buffer is full, instead of making the sender wait."""
        self.transport.abort()

    def data_received(self, data: bytes) -> None:
        """Count bytes and not messages, because WebSocket pong frames never reach a handler."""
        second = int(self.loop.time())
        if second != self.second:
            self.second = second
            self.received = 0
        self.received += len(data)
        if self.received > MAX_BYTES_PER_SECOND:
            self.transport.abort()
        else:
            super().data_received(data)
