"""The transport interface on RabbitMQ, built on aio-pika and its aiormq channels.

A process that consumes messages should call `actors.broker.pamqp_patch.patch_pamqp` at start-up.
"""

from actors.broker.rabbitmq.connection import RabbitConnection, RabbitTransport, node_transports

__all__ = ["RabbitConnection", "RabbitTransport", "node_transports"]
