"""The contract is held against each broker in turn."""

from collections.abc import AsyncIterator, Iterator

import pytest

from tests.integration.transport.site import MemorySite, RabbitSite, Site
from tests.support.rabbitmq.nodes import Node

MEMORY = "memory"
BY_THE_LIBRARY = "4.x, by the library"
"""Without the short way for deliveries."""


@pytest.fixture(
    scope="session",
    params=[
        MEMORY,
        *(pytest.param(one, marks=pytest.mark.broker) for one in ("rabbitmq", BY_THE_LIBRARY)),
    ],
)
def contract_node(request: pytest.FixtureRequest) -> Iterator[Node | None]:
    """Give a node of each version in turn, None for the broker in memory."""
    if request.param == MEMORY:
        yield None
        return
    yield request.getfixturevalue("shared_node")


@pytest.fixture
def address(contract_node: Node | None) -> Iterator[str]:
    """Give the address of an empty virtual host, "" for the broker in memory."""
    if contract_node is None:
        yield ""
        return
    with contract_node.vhost() as url:
        yield url


@pytest.fixture
async def site(
    contract_node: Node | None, address: str, request: pytest.FixtureRequest
) -> AsyncIterator[Site]:
    """Give a broker without queues, exchanges and connections."""
    shortcut = BY_THE_LIBRARY not in request.node.name
    site: Site = (
        RabbitSite(contract_node, address, shortcut=shortcut) if contract_node else MemorySite()
    )
    yield site
    await site.close()
