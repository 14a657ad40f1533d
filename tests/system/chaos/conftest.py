"""Fixtures for the chaos tests."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.conftest import Broker
from tests.system.chaos.harness import Harness


@pytest.fixture
async def harness(broker: Broker, tmp_path: Path) -> AsyncIterator[Harness]:
    """Provide a harness on the shared node."""
    async with Harness([broker.node], [broker.url], tmp_path) as harness:
        yield harness
