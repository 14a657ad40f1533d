"""A fixture: a broker with what `deploy/rabbitmq` has."""

from collections.abc import Iterator

import pytest

from tests.support.rabbitmq.nodes import Installation
from tests.system.deployment.broker import Deployed, deploy
from tests.unit.cli.test_commands import call


@pytest.fixture(scope="module")
def deployed(installation: Installation) -> Iterator[Deployed]:
    """A node with the topology applied. Each module has its own, because tests leave messages."""
    with deploy(installation) as deployed:
        result = call(
            "topology", "apply", "--amqp", deployed.url("operator"), SEATWARDEN_SHARDS="2"
        )
        assert result.exit_code == 0, result.output
        yield deployed
