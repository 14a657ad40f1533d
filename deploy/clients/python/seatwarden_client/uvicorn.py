"""The flood limit for Uvicorn 0.35 or later, which you must install yourself, with `websockets`."""

from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol

from seatwarden_client.limits import FloodLimit


class LimitedProtocol(FloodLimit, WebSocketsSansIOProtocol):
    """Drops a socket that floods the server or stops reading. Pass it as Uvicorn's option `ws`."""

    def shutdown(self) -> None:
        """Close the socket at once. Uvicorn would wait until the player has read everything."""
        super().shutdown()
        self.transport.abort()
