"""A three-node RabbitMQ cluster that can be partitioned."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from actors.broker.node import Installation, home, wait_until
from tests.support.rabbitmq.nodes import Node
from tests.support.rabbitmq.streams import Stream

# Partition handling matches deploy/rabbitmq/rabbitmq.conf.
_CONFIG = """
cluster_name = tests
cluster_partition_handling = pause_minority
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = rabbit1@localhost
cluster_formation.classic_config.nodes.2 = rabbit2@localhost
cluster_formation.classic_config.nodes.3 = rabbit3@localhost
"""

# On RabbitMQ 3 the first node would search for peers for five seconds while they wait for its lock.
_CONFIG_3 = """
cluster_formation.discovery_retry_limit = 1
cluster_formation.discovery_retry_interval = 100
"""


@dataclass(frozen=True)
class Cluster:
    """Clustered nodes. Methods block, so async code should call them in a thread."""

    nodes: Sequence[Node]

    @property
    def survives_partial_partitions(self) -> bool:
        """Before Khepri, `pause_minority` stops both ends of a broken link until it is back."""
        return self.nodes[0].installation.version >= (4, 2)

    def leader(self, queue: str) -> Node:
        """Return the leader of a quorum queue in the default virtual host."""
        name = self.nodes[0].eval(
            f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)),'
            " {ok, _, {_, Leader}} = ra:members(amqqueue:get_pid(Q)), Leader"
        )
        (leader,) = [node for node in self.nodes if node.name == name.strip("'")]
        return leader

    def isolate(self, node: Node) -> None:
        """Partition a node from the others. Clients can still reach it."""
        majority = [other for other in self.nodes if other is not node]
        names = ", ".join(f"'{other.name}'" for other in majority)
        # With mismatched cookies, neither side can reconnect. Real links do not fail at the same
        # instant, and in the gap the stream coordinator forgets a healthy node's channels.
        gap = "timer:sleep(150)" if self.survives_partial_partitions else "no_gap"
        node.eval(
            f"[erlang:set_cookie(Other, isolated) || Other <- [{names}]],"
            f" [{{erlang:disconnect_node(Other), {gap}}} || Other <- [{names}]]"
        )
        _wait_for_members(majority)

    def heal(self, node: Node) -> None:
        """End a node's isolation."""
        names = ", ".join(f"'{other.name}'" for other in self.nodes if other is not node)
        node.eval(f"[erlang:set_cookie(Other, erlang:get_cookie()) || Other <- [{names}]]")
        _wait_for_members(self.nodes)

    def reset_link(self, node: Node, other: Node) -> None:
        """Break the link between two nodes, and wait until they have restored it."""
        node.eval(f"erlang:disconnect_node('{other.name}')")
        _wait_for_members(self.nodes)

    def repair_streams(self, names: Iterable[str]) -> None:
        """Follow the runbook for each stream with a replica that has not restarted by itself."""
        for name in names:
            stream = Stream(self.nodes[0], name)
            if not stream.reaches(len(self.nodes)):
                stream.restart()
                assert stream.reaches(len(self.nodes))


@contextmanager
def clustered(installation: Installation) -> Iterator[Cluster]:
    """Run a temporary cluster."""
    config = _CONFIG + (_CONFIG_3 if installation.version < (4, 0) else "")
    with home(installation) as cluster_home:
        nodes = [Node(cluster_home, f"rabbit{number}", config) for number in (1, 2, 3)]
        try:
            for node in nodes:
                node.launch()
            for node in nodes:
                node.wait()
            _wait_for_members(nodes)
            yield Cluster(nodes)
        finally:
            for node in nodes:
                node.kill()


def _wait_for_members(nodes: Sequence[Node]) -> None:
    """Wait until each of these nodes sees exactly these nodes as running."""
    names = {node.name for node in nodes}
    function = "all_running" if nodes[0].installation.version < (4, 0) else "list_running"

    def members(node: Node) -> set[str]:
        return set(re.findall(r"\w+@localhost", node.eval(f"rabbit_nodes:{function}()")))

    wait_until(lambda: all(members(node) == names for node in nodes), f"a cluster of {names}")
