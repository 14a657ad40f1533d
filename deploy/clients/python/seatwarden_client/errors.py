"""Exceptions raised by the client."""


class ClientError(Exception):
    """Base class of the client's exceptions."""


class BufferFullError(ClientError):
    """Too many events are unconfirmed. The new event was dropped."""


class ClientClosedError(ClientError):
    """The client is not open, or was closed before the event was confirmed or the turn ended."""


class AccessDeniedError(ClientError):
    """At start-up, every node refused the login, or the user lacks the role's permissions."""


class UnavailableError(ClientError, TimeoutError):
    """The broker or the service did not respond in time. It is also a `TimeoutError`."""
