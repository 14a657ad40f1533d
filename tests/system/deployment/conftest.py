"""A fixture: a broker with what `deploy/rabbitmq` has."""

from collections.abc import Iterator

import pytest

from tests.conftest import installed
from tests.system.deployment.broker import Deployed, prepared
from tests.unit.cli.test_commands import call


@pytest.fixture(scope="package", params=FLAVOURS)
def deployed(request: pytest.FixtureRequest) -> Iterator[Deployed]:
    """Give a node of each version in turn, with the topology on it; costs six seconds each."""
    with prepared(installed(request.param), stamping=request.param == "4.x") as made:
        made.node.start()
        done = call("topology", "apply", "--amqp", made.url("operator"), SEATWARDEN_SHARDS="2")
        assert done.exit_code == 0, done.output
        yield made
