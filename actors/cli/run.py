"""The commands `run` and `config`."""

from __future__ import annotations

import os
from typing import Annotated, Any

import typer

from actors import policy as policies
from actors.broker.transport import TransportError
from actors.cli import loops
from actors.cli.common import FAILED, FolderOption, PolicyOption, stop
from actors.cli.settings import Settings, SettingsError, effective, unknown
from actors.policy import PolicyError
from actors.worker.layout import LayoutError
from actors.worker.telemetry import TracingError, can_trace
from actors.worker.telemetry.endpoint import HealthError, is_installed
from actors.worker.telemetry.logs import make_log
from actors.worker.worker import GivenUp
from statecharts.policies.policy import Policies


def run(
    amqp_url: Annotated[str | None, typer.Option("--amqp", help="The broker's URL.")] = None,
    policy: PolicyOption = None,
    folder: FolderOption = None,
    prefetch: Annotated[int | None, typer.Option(help="Messages held unacknowledged.")] = None,
    broker_stamps: Annotated[
        bool | None,
        typer.Option(
            "--broker-stamps/--no-broker-stamps", help="Believe the broker's timestamp_in_ms."
        ),
    ] = None,
    all_changes: Annotated[
        bool | None,
        typer.Option("--all-changes/--no-all-changes", help="Publish every change of state."),
    ] = None,
    log_format: Annotated[str | None, typer.Option(help="auto, console or json.")] = None,
    log_level: Annotated[str | None, typer.Option(help="debug, info, warning or error.")] = None,
) -> None:
    """Run the service on RabbitMQ until SIGTERM.  Settings: SEATWARDEN_... and these flags."""
    from actors.cli.serve import serve  # noqa: PLC0415 - AMQP is needed by this command alone

    settings = _settings(
        amqp_url=amqp_url, policy=policy, policies=folder, prefetch=prefetch,
        broker_stamps=broker_stamps, all_changes=all_changes,
        log_format=log_format, log_level=log_level,
    )  # fmt: skip
    log = make_log(settings.log_format, settings.log_level)
    known = _policies(settings)
    try:
        loops.run(serve(settings, known, log), settings.loop)
    except TracingError as error:
        stop(str(error))
    except (GivenUp, HealthError, LayoutError, TransportError) as error:
        stop(str(error), FAILED)


def config() -> None:
    """Print the effective settings, without secrets; they are checked as for `run`."""
    settings = _settings()
    _policies(settings)
    for name, value in settings.without_secrets().items():
        typer.echo(f"SEATWARDEN_{name.upper()}={value}")
    for stray in unknown(os.environ):
        typer.echo(f"seatwarden: {stray}", err=True)


def _settings(**flags: Any) -> Settings:  # noqa: ANN401 - as the settings' own
    try:
        settings = effective(**flags)
    except SettingsError as error:
        stop(str(error))
    if settings.health and not is_installed():
        stop("SEATWARDEN_HEALTH needs further packages: pip install '.[http]'")
    if settings.loop == "uvloop" and not loops.is_installed():
        stop("SEATWARDEN_LOOP=uvloop needs a further package: pip install '.[uvloop]'")
    if settings.traces and not can_trace():
        stop("SEATWARDEN_TRACES needs further packages: pip install '.[traces]'")
    return settings


def _policies(settings: Settings) -> Policies:
    try:
        return policies.for_service(settings.policy, settings.policies)
    except PolicyError as error:
        stop(f"policy: {error}")
