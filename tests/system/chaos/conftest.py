"""Fixtures for the chaos tests."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from actors.broker.node import Installation
from tests.conftest import Broker
from tests.support.rabbitmq.cluster import Cluster, clustered
from tests.system.chaos.harness import Harness


@pytest.fixture
async def harness(broker: Broker, tmp_path: Path) -> AsyncIterator[Harness]:
    """Provide a harness on the shared node."""
    async with Harness([broker.node], [broker.url], tmp_path) as harness:
        yield harness


@pytest.fixture
def cluster(installation: Installation) -> Iterator[Cluster]:
    """Provide three clustered nodes."""
    with clustered(installation) as cluster:
        yield cluster
