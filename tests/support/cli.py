"""Run `seatwarden` commands inside the test process."""

from typer.testing import CliRunner, Result

from actors.cli.app import build_app

app = build_app()


def invoke(*arguments: str, stdin: str | None = None, **environment: str) -> Result:
    """Run a command in this process. An exception that would print a traceback is raised."""
    return CliRunner().invoke(app, arguments, input=stdin, env=environment, catch_exceptions=False)
