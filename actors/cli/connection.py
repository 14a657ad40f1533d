"""Settings, policies and broker access for commands."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Annotated, Concatenate

import typer
from structlog.typing import FilteringBoundLogger

from actors import policy as policies
from actors.broker.failover import NodeCheck, check_confirms, with_failover
from actors.broker.transport import Connection, Transport
from actors.cli.common import exit_with_error, flag
from actors.cli.settings import Settings
from actors.policy import PolicyError
from actors.policy.registry import find_skipped
from statecharts.policies.policy import Policies
lazy from actors.admin.connection import with_connection
lazy from actors.broker.rabbitmq import node_transports

AmqpOption = Annotated[
    str | None,
    typer.Option(
        "--amqp", metavar="URL", help="Comma-separated broker URLs. Overrides SEATWARDEN_AMQP_URL."
    ),
]
JsonOption = Annotated[bool, flag("--json", help="Print JSON.")]


def require_policies(settings: Settings) -> Policies:
    """Load the configured policies, or exit if one is invalid."""
    try:
        return policies.load_for_service(settings.policy, settings.policies)
    except PolicyError as error:
        exit_with_error(f"cannot load policies: {error}")


def warn_skipped(folder: Path | None, log: FilteringBoundLogger) -> None:
    """Log each visible file in the policy folder that is not read, such as `house.yaml.txt`."""
    for file in find_skipped(folder):
        log.warning("policy_file_skipped", file=str(file.path), reason=file.reason)


def create_node_transports(settings: Settings, name: str = "operator") -> Mapping[str, Transport]:
    """Return a transport for each broker node, whose connections are labelled with `name`."""
    return node_transports(settings.amqp_url, f"seatwarden {name}")


def create_transport(
    settings: Settings, name: str = "operator", check: NodeCheck = check_confirms
) -> Transport:
    """Return a transport that uses whichever broker node passes `check`."""
    return with_failover(create_node_transports(settings, name), check)


def run_on_broker[**P, T](
    settings: Settings,
    operation: Callable[Concatenate[Connection, P], Awaitable[T]],
    *args: P.args,
    **kwargs: P.kwargs,
) -> T:
    """Call an operation with a new connection and these arguments, and return its result."""
    transport = create_transport(settings)
    return asyncio.run(with_connection(transport, lambda each: operation(each, *args, **kwargs)))
