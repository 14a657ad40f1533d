"""Exceptions raised by the client."""


class ClientError(Exception):
    """Base class of the client's exceptions."""


class BufferFullError(ClientError):
    """Too many events are unconfirmed. The new event was not queued."""


class ClientClosedError(ClientError):
    """The client is not open, or was closed before the event was confirmed."""


class AccessDeniedError(ClientError):
    """The broker refused the login, the virtual host, a routing key or the queue."""


class UnavailableError(ClientError, TimeoutError):
    """The broker or the service did not respond in time."""
