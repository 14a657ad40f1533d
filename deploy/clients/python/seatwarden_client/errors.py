"""Exceptions raised by the client."""


class ClientError(Exception):
    """Base class of the client's exceptions."""


class BufferFullError(ClientError):
    """Too many events are unconfirmed. The new event was not queued."""


class PublisherClosedError(ClientError):
    """The publisher is not open, or was closed before the event was confirmed."""


class QueueNotFoundError(ClientError):
    """The queue does not exist, and the consumer is configured not to declare it."""
