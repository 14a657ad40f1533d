"""Inspecting a stream's replicas, and injecting faults into it."""

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from actors.broker.node import wait_until
from tests.support.rabbitmq.nodes import Node

ELECTION_SECONDS = 40
"""Longer than the 30 s for which RabbitMQ can wait for a lost stream coordinator."""


@dataclass(frozen=True)
class Stream:
    """A stream as one node sees it. Methods block, so async code should call them in a thread."""

    node: Node
    name: str
    vhost: str = "/"

    def running_replicas(self) -> set[str]:
        """Return the nodes on which the stream coordinator has a running member."""
        nodes = self._eval(
            "{ok, Members} = rabbit_stream_coordinator:members(Id),"
            " [Node || {Node, {Pid, _}} <- maps:to_list(Members), is_pid(Pid)]"
        )
        return set(re.findall(r"\w+@[\w.]+", nodes))

    def reaches(self, replicas: int) -> bool:
        """Return whether this many replicas are running, once any election has had time to end."""
        deadline = time.monotonic() + ELECTION_SECONDS
        while len(self.running_replicas()) < replicas:
            if time.monotonic() > deadline:
                return False
            time.sleep(0.5)
        return True

    def delete_replica(self, node: Node) -> None:
        """Make a node refuse subscriptions, exactly as it does if its replica has not restarted."""
        self._eval(f"ok = rabbit_stream_queue:delete_replica(Vhost, Name, '{node.name}')")
        wait_until(lambda: node.name not in self.running_replicas(), "the replica to stop")

    def restart(self) -> None:
        """Crash the leader, and wait until the stream has elected another."""
        leader = "pid_to_list(Leader)"
        old = self._eval(f"exit(Leader, kill), {leader}")
        wait_until(lambda: self._eval(leader) != old, "a new leader")

    def forget_channels(self) -> None:
        """Imitate a broken link for the coordinator: the virtual host's channels are gone."""
        self._eval(
            "[{ok, _, _} = ra:process_command("
            "   {rabbit_stream_coordinator, node()}, {down, Channel, noconnection})"
            " || Channel <- rabbit_channel:list_local(),"
            "   (catch rabbit_channel:info(Channel, [vhost])) =:= [{vhost, Vhost}]], ok"
        )

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Stop the leader from confirming on any channel, as if there were none."""
        self._eval("sys:suspend(Leader)")
        try:
            yield
        finally:
            self._eval("sys:resume(Leader)")

    def _eval(self, expression: str) -> str:
        return self.node.eval(
            f'Vhost = <<"{self.vhost}">>, Name = <<"{self.name}">>,'
            " {ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(Vhost, queue, Name)),"
            " Leader = amqqueue:get_pid(Queue),"
            " Id = maps:get(name, amqqueue:get_type_state(Queue)),"
            f" {expression}"
        )
