"""Private RabbitMQ nodes with version selection and fault injection."""

import os
import signal
import socket
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Literal

import pamqp.commands
import pamqp.frame

from actors.broker import node
from actors.broker.node import LOCALHOST, TIMEOUT_SECONDS, Installation, ProcessGroup, installations


class BrokerMissingError(Exception):
    """The requested version of RabbitMQ is not installed."""


def find(version: str | None = None) -> Installation:
    """Find RabbitMQ on `PATH`, among the system packages or in the cache of `tests/setup.sh`.

    Args:
        version: A version such as "4.2". Defaults to `SEATWARDEN_TEST_RABBITMQ` or, if that is not
            set, to the newest one installed.

    Raises:
        BrokerMissingError: If there is no such installation.
    """
    version = version or os.environ.get("SEATWARDEN_TEST_RABBITMQ")
    matches = [found for found in installations() if not version or str(found) == version]
    if not matches:
        name = f"RabbitMQ {version}" if version else "RabbitMQ"
        raise BrokerMissingError(f"{name} is not installed; run `tests/setup.sh rabbitmq`")
    return max(matches)


class Node(node.Node):
    """A node that tests can restart, freeze and inspect."""

    version = ""
    """The full server version, known once the node has started."""

    def __repr__(self) -> str:
        return f"Node({self.name!r})"

    def start(self) -> None:
        """Start the node and wait until it is ready."""
        self.launch()
        self.wait()

    def wait(self) -> None:
        super().wait()
        node.wait_until(self.accepts_connections, "an AMQP handshake")

    def eval(self, expression: str) -> str:
        """Evaluate Erlang in the node, connecting again if the handshake times out.

        The bundled `net_setuptime` allows it one second, which a busy machine can exceed.
        """
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return super().eval(expression)
            except node.NodeError as error:
                if "failed to connect to node" not in str(error) or time.monotonic() > deadline:
                    raise
                self.check_running()

    def accepts_connections(self) -> bool:
        """Return whether the node answers an AMQP handshake."""
        try:
            self.version = _server_version(self.port)
        except OSError:
            return False
        return True

    def stop(self) -> None:
        """Shut the node down cleanly, if it is running. Its data is kept."""
        if self._processes is not None:
            self._processes.leader.terminate()
            self._processes.leader.wait(TIMEOUT_SECONDS)
            self.kill()

    def restart(self) -> None:
        """Stop the node and start it again."""
        self.stop()
        self.start()

    def freeze(self) -> None:
        """Suspend the node. Connections stay open but get no response."""
        os.killpg(self._running.leader.pid, signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume after `freeze`."""
        os.killpg(self._running.leader.pid, signal.SIGCONT)

    def ctl(self, *arguments: str) -> str:
        """Run rabbitmqctl and return its output. Takes about a second, so prefer `eval`.

        Raises:
            NodeError: If the command fails.
        """
        return self._run("rabbitmqctl", "--quiet", *arguments)

    def queues(self) -> str:
        """Describe every queue and stream, for failure reports."""
        return self.eval(
            "[[(catch rabbit_amqqueue:info(Q, [Item])) || Item <- [name, leader, online, state,"
            " messages, consumers, single_active_consumer_pid]] || Q <- rabbit_amqqueue:list()]"
        )

    @contextmanager
    def vhost(self) -> Iterator[str]:
        """Create a temporary virtual host and yield its URL."""
        name = self.add_vhost()
        try:
            yield self.url + name
        finally:
            self.delete_vhost(name)

    @contextmanager
    def alarm(self, resource: Literal["memory", "disk"] = "memory") -> Iterator[None]:
        """Raise a resource alarm, which blocks publishers on every virtual host."""
        alarm = f"{{resource_limit, {resource}, node()}}"
        # set_alarm is asynchronous; get_alarms returns once every connection has been notified.
        self.eval(f"rabbit_alarm:set_alarm({{{alarm}, []}}), rabbit_alarm:get_alarms()")
        try:
            yield
        finally:
            self.eval(f"rabbit_alarm:clear_alarm({alarm}), rabbit_alarm:get_alarms()")

    def consumer_timeout(self, seconds: float) -> AbstractContextManager[None]:
        """Set the acknowledgement timeout for new channels, and enforce it every second."""
        return self.configured(consumer_timeout=round(seconds * 1000), channel_tick_interval=1000)

    @contextmanager
    def configured(self, **settings: int) -> Iterator[None]:
        """Change settings for new connections and channels."""
        previous = {
            key: self.eval(f"element(2, application:get_env(rabbit, {key}))") for key in settings
        }
        try:
            for key, value in settings.items():
                self.eval(f"application:set_env(rabbit, {key}, {value})")
            yield
        finally:
            for key, old_value in previous.items():
                self.eval(f"application:set_env(rabbit, {key}, {old_value})")

    @property
    def _running(self) -> ProcessGroup:
        assert self._processes is not None, "the node is not running"
        return self._processes


def _server_version(port: int) -> str:
    """Begin an AMQP handshake and return the server's version, or raise OSError."""
    with socket.create_connection((LOCALHOST, port), timeout=1) as connection:
        connection.sendall(b"AMQP\x00\x00\x09\x01")
        received = b""
        while not received.endswith(b"\xce"):  # the frame-end octet
            chunk = connection.recv(65536)
            if not chunk:
                raise ConnectionResetError
            received += chunk
    _, _, frame = pamqp.frame.unmarshal(received)
    if not isinstance(frame, pamqp.commands.Connection.Start):
        raise ConnectionResetError
    return str(frame.server_properties["version"])
