"""The `reload` command."""

import os
import signal
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Annotated

import typer

from actors import policy as policies
from actors.cli.common import (
    EXIT_FAILURE,
    PolicyDirectoryOption,
    clean_setting_option,
    exit_with_error,
)
from actors.policy import PolicyError
from actors.worker.telemetry.endpoint import parse_address
from actors.worker.telemetry.metrics import describe_policies, read_policy_state

POLL_SECONDS = 0.2


def reload(
    pid: Annotated[
        int, typer.Argument(min=1, max=2**31 - 1, metavar="PID", help="The worker's process id.")
    ],
    *,
    health: Annotated[
        str,
        typer.Option(
            metavar="HOST:PORT",
            envvar="SEATWARDEN_HEALTH",
            callback=clean_setting_option,
            help="The worker's health address.",
        ),
    ],
    policy: Annotated[
        str,
        typer.Option(
            metavar="NAME|FILE",
            envvar="SEATWARDEN_POLICY",
            callback=clean_setting_option,
            help="The default policy.",
        ),
    ] = policies.DEFAULT,
    policy_directory: PolicyDirectoryOption = None,
    timeout: Annotated[
        float,
        typer.Option(min=0, max=3600, metavar="SECONDS", help="Seconds to wait for the worker."),
    ] = 20,
) -> None:
    """Make a worker on this machine reload its policies, and wait until it uses them.

    Run this command with the worker's settings. Open turns keep their policy.

    Exit status: 0 reloaded, 1 the worker did not load the policies, 2 invalid options or policies.
    """
    try:
        host, port = parse_address(health)
    except ValueError as error:
        exit_with_error(f"--health: {error}")
    try:
        # Signal the worker before validating the files. If a file is invalid, the worker's failed
        # reload then fires the alert `PolicyReloadFailed`. That alert is wanted, because the worker
        # could not restart with such a file.
        os.kill(pid, signal.SIGHUP)
    except OSError as error:
        exit_with_error(f"cannot signal process {pid}: {error.strerror}", EXIT_FAILURE)
    try:
        expected = describe_policies(policies.load_for_service(policy, policy_directory))
    except PolicyError as error:
        exit_with_error(f"the worker keeps its policies, because these are invalid: {error}")
    deadline = time.monotonic() + timeout
    while problem := _check_worker(host, port, expected):
        if time.monotonic() > deadline:
            exit_with_error(problem, EXIT_FAILURE)
        time.sleep(POLL_SECONDS)
    typer.echo(f"The worker uses these policies; the default is {expected['default']}.")


def _check_worker(host: str, port: int, expected: dict[str, str]) -> str | None:
    """Return a problem unless the worker's last load succeeded with the expected policies."""
    try:
        with closing(HTTPConnection(host, port, timeout=5)) as connection:
            connection.request("GET", "/metrics")
            page = connection.getresponse().read().decode()
        active, has_failed = read_policy_state(page)
    except (OSError, HTTPException, ValueError, KeyError) as error:
        return f"cannot read a worker's metrics at {host}:{port}: {error}; check --health"
    if has_failed:
        return "the worker could not load the policies; see policy_reload_failed in its log"
    if active != expected:
        return (
            f"the worker has other policies, with the default {active['default']}; restart it if"
            " SEATWARDEN_POLICY, SEATWARDEN_POLICIES or the version has changed"
        )
    return None
