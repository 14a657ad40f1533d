"""Settings, policies and broker access for commands, with errors turned into exit statuses."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from typing import Annotated, Any, TypeVar

import typer

from actors import policy as policies
from actors.admin.connection import BROKER_ERRORS, with_connection
from actors.broker.failover import NodeCheck, check_confirms, with_failover
from actors.broker.transport import Connection, Transport
from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.cli.settings import Settings, SettingsError, load_settings
from actors.policy import PolicyError
from statecharts.policies.policy import Policies

T = TypeVar("T")

AmqpOption = Annotated[
    str | None,
    typer.Option(
        "--amqp", metavar="URL", help="Comma-separated broker URLs. Overrides SEATWARDEN_AMQP_URL."
    ),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.")]


def require_settings(amqp_url: str | None = None, **flags: object) -> Settings:
    """Return the settings with command-line overrides, or exit if they are invalid."""
    try:
        return load_settings(amqp_url=amqp_url, **flags)
    except SettingsError as error:
        exit_with_error(str(error))


def require_policies(settings: Settings) -> Policies:
    """Load the configured policies, or exit if one is invalid."""
    try:
        return policies.load_for_service(settings.policy, settings.policies)
    except PolicyError as error:
        exit_with_error(f"cannot load policies: {error}")


def create_node_transports(settings: Settings, name: str = "operator") -> Mapping[str, Transport]:
    """Return a transport for each broker node, whose connections are labelled with `name`."""
    from actors.broker.rabbitmq import node_transports  # noqa: PLC0415 - slow import

    return node_transports(settings.amqp_url, f"seatwarden {name}")


def create_transport(
    settings: Settings, name: str = "operator", check: NodeCheck = check_confirms
) -> Transport:
    """Return a transport that uses whichever broker node passes `check`."""
    return with_failover(create_node_transports(settings, name), check)


def run_on_broker(
    settings: Settings,
    operation: Callable[[Connection], Awaitable[T]],
    *,
    expected_errors: tuple[type[Exception], ...] = (),
) -> T:
    """Run an operation on a new connection, handling errors as `run_or_exit` does."""
    return run_or_exit(
        with_connection(create_transport(settings), operation), expected_errors=expected_errors
    )


def run_or_exit(
    operation: Coroutine[Any, Any, T], *, expected_errors: tuple[type[Exception], ...] = ()
) -> T:
    """Run a coroutine. Print a broker error or any of `expected_errors` and exit with status 1."""
    expected: tuple[type[Exception], ...] = (*BROKER_ERRORS, *expected_errors)
    try:
        return asyncio.run(operation)
    except expected as error:
        exit_with_error(str(error), EXIT_FAILURE)
