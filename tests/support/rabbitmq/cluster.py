"""A three-node RabbitMQ cluster that can be partitioned."""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from actors.broker.node import Installation, home, wait_until
from tests.support.rabbitmq.nodes import Node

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
        # With mismatched cookies, neither side can reconnect. A stream coordinator that ran between
        # the two cuts would see a partial partition (deploy/runbooks.md, "A lost broker node").
        node.eval(
            "sys:suspend(rabbit_stream_coordinator),"
            f" [erlang:set_cookie(Other, isolated) || Other <- [{names}]],"
            f" [erlang:disconnect_node(Other) || Other <- [{names}]],"
            " sys:resume(rabbit_stream_coordinator)"
        )
        _wait_for_members(majority)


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
