"""Settings, policies and broker access for commands, with errors turned into exit statuses."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Annotated, Any, TypeVar

import typer

from actors import policy as policies
from actors.admin.connection import BROKER_ERRORS, with_connection
from actors.broker.transport import Connection, Transport
from actors.cli.common import FAILED, stop
from actors.cli.settings import Settings, SettingsError, effective
from actors.policy import PolicyError
from statecharts.policies.policy import Policies

T = TypeVar("T")

AmqpOption = Annotated[str | None, typer.Option("--amqp", help="The broker's URL.")]
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON.")]


def settings_of(amqp_url: str | None = None, **flags: object) -> Settings:
    """Return the settings with command-line overrides, or exit if they are invalid."""
    try:
        return effective(amqp_url=amqp_url, **flags)
    except SettingsError as error:
        stop(str(error))


def policies_of(settings: Settings) -> Policies:
    """Load the configured policies, or exit if one is invalid."""
    try:
        return policies.for_service(settings.policy, settings.policies)
    except PolicyError as error:
        stop(f"policy: {error}")


def transport_of(settings: Settings, name: str = "operator") -> Transport:
    """Return a RabbitMQ transport whose connections are labelled with `name`."""
    from actors.broker.rabbitmq import RabbitTransport  # noqa: PLC0415 - AMQP is needed by few commands

    return RabbitTransport(settings.amqp_url, name=f"seatwarden {name}")


def on_broker(
    settings: Settings,
    operation: Callable[[Connection], Awaitable[T]],
    *,
    also: tuple[type[Exception], ...] = (),
) -> T:
    """Run an operation on a new connection, handling errors as `run` does."""
    return run(with_connection(transport_of(settings), operation), also=also)


def run(operation: Coroutine[Any, Any, T], *, also: tuple[type[Exception], ...] = ()) -> T:
    """Run a coroutine. On a broker error or one listed in `also`, print it and exit with 1."""
    expected: tuple[type[Exception], ...] = (*BROKER_ERRORS, *also)
    try:
        return asyncio.run(operation)
    except expected as error:
        stop(str(error), FAILED)
