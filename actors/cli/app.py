"""The command `seatwarden`.  Exit status: 0 all well, 1 a check failed, 2 unusable input.

Who calls one command waits for that one to be loaded, not for all of them.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.metadata import version
from typing import Annotated

import typer

from actors.cli import common as commands

WHERE = {
    "demo": "actors.cli.demo:demo",
    "run": "actors.cli.run:run",
    "config": "actors.cli.run:config",
    "doctor": "actors.cli.admin:doctor",
    "explain": "actors.cli.explain:explain",
    "shards": "actors.cli.admin:shards",
    "reshard": "actors.cli.admin:reshard",
    "topology": "actors.cli.admin:topology_app",
    "dead-letters": "actors.cli.dead_letters:dead_letters",
    "console": "actors.cli.console:console",
    "simulate": "actors.cli.simulate:simulate",
    "policy": "actors.cli.policy:policy",
    "conform": "actors.cli.conform:conform",
    "schema": "actors.cli.schema:schema",
    "diagram": "actors.cli.diagram:diagram",
}
"""Each command's function, or the group of commands of that name."""


def program(*names: str) -> typer.Typer:
    """Return the program with some commands: with all if none is named."""
    app = typer.Typer(
        name="seatwarden",
        cls=commands.Commands,
        help="Decides, by a published policy, what happens to a player who is lost on his turn.",
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        add_completion=False,
    )
    app.callback()(_options)
    for name in names or WHERE:
        module, _, within = WHERE[name].partition(":")
        command = getattr(import_module(module), within)
        if isinstance(command, typer.Typer):
            app.add_typer(command, name=name)
        else:
            app.command(name)(command)
    return app


def _version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"seatwarden {version('seatwarden')}")
        raise typer.Exit


def _options(
    *,
    _: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version.")
    ] = False,
) -> None:
    pass


def asked() -> typer.Typer:
    """Return the program with the command that is asked for; with all if that is none of them."""
    return program(*(name for name in sys.argv[1:2] if name in WHERE))
