"""A deterministic in-process broker for the demo and for tests.

It follows RabbitMQ's behaviour and passes the same tests (`tests/integration/transport`).
`MemoryBroker` also provides fault injection.
"""

from actors.broker.memory.broker import MemoryBroker
from actors.broker.memory.client import MemoryConnection, MemoryConsumer, MemoryTransport

__all__ = ["MemoryBroker", "MemoryConnection", "MemoryConsumer", "MemoryTransport"]
