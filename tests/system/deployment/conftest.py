"""A broker configured from `deploy/rabbitmq`."""

from collections.abc import Iterator

import pytest

from actors.broker.node import Installation
from tests.support.cli import invoke
from tests.system.deployment.broker import DeployedBroker, deploy


@pytest.fixture(scope="package")
def deployed_node(installation: Installation) -> Iterator[DeployedBroker]:
    with deploy(installation) as deployed:
        yield deployed


@pytest.fixture
def deployed(deployed_node: DeployedBroker) -> Iterator[DeployedBroker]:
    """Provide the node with the topology applied. Its virtual host is reset after each test."""
    url = deployed_node.url("seatwarden")
    result = invoke("topology", "apply", "--amqp", url, SEATWARDEN_SHARDS="2")
    assert result.exit_code == 0, result.output
    yield deployed_node
    print(deployed_node.node.log[-10_000:])  # noqa: T201 - shown if the test failed
    deployed_node.reset()
