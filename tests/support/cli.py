"""Run `seatwarden` commands inside the test process."""

from functools import cache
from unittest import mock

from typer.testing import CliRunner, Result
from typer.utils import get_params_from_function

from actors.cli.app import build_app

app = build_app()

# Each invocation would evaluate the annotations of all the commands again.
mock.patch("typer.main.get_params_from_function", cache(get_params_from_function)).start()


def invoke(*arguments: str, stdin: str | None = None, **environment: str) -> Result:
    """Run a command in this process. An exception that would print a traceback is raised."""
    return CliRunner().invoke(app, arguments, input=stdin, env=environment, catch_exceptions=False)
