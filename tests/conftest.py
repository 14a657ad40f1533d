"""The Hypothesis profile and RabbitMQ fixtures.

A run tests one version: the one in `SEATWARDEN_TEST_RABBITMQ`, or else the newest installed.
"""

import logging
import os
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from actors.broker.node import Installation
from tests.support.profiles import configure_hypothesis
from tests.support.rabbitmq.nodes import BrokerMissingError, Node, find

configure_hypothesis()


@dataclass(frozen=True)
class Broker:
    """One test's virtual host. The node is shared with other tests and must not be stopped."""

    url: str
    node: Node


def pytest_itemcollected(item: pytest.Item) -> None:
    """Derive the `broker` and `slow` markers from the fixtures that a test uses."""
    fixtures = getattr(item, "fixturenames", ())
    if "installation" in fixtures:
        item.add_marker("broker")
    if "own_node" in fixtures:
        item.add_marker("slow")


@pytest.fixture(autouse=True)
def _restore_log_handlers() -> Iterator[None]:
    """Remove the handlers that in-process commands install, since their stream gets closed."""
    loggers = [logging.getLogger(name) for name in ("asyncio", "uvicorn")]
    original = {logger: list(logger.handlers) for logger in loggers}
    yield
    for logger, handlers in original.items():
        logger.handlers = handlers


@pytest.fixture(scope="session")
def installation() -> Installation:
    """Provide the RabbitMQ under test. Without one, tests are skipped, or fail if `CI=true`."""
    try:
        return find()
    except BrokerMissingError as error:
        if os.environ.get("CI") == "true":
            pytest.fail(str(error))
        pytest.skip(str(error))


@pytest.fixture(scope="session")
def shared_node(installation: Installation) -> Iterator[Node]:
    """Provide a node for the whole run.

    Each xdist worker has its own, because tests raise alarms, which affect every virtual host.
    """
    with Node.running(installation) as node:
        yield node


@pytest.fixture
def broker(shared_node: Node) -> Iterator[Broker]:
    """Provide an empty virtual host."""
    with shared_node.vhost() as url:
        yield Broker(url, shared_node)


@pytest.fixture
def own_node(installation: Installation) -> Iterator[Node]:
    """Provide a node that the test may kill and restart."""
    with Node.running(installation) as node:
        yield node


@pytest.fixture(scope="session")
def seatwarden_environment(installation: Installation) -> dict[str, str]:
    """Run the client's `seatwarden` fixture on the RabbitMQ under test."""
    return {"PATH": installation.search_path}
