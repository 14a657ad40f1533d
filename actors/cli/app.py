"""The `seatwarden` application. Exit status: 0 success, 1 a check failed, 2 invalid input.

Only the requested command is imported, which keeps start-up fast.
"""

import errno
import os
import sys
from collections.abc import Callable
from importlib import import_module
from importlib.metadata import version
from typing import Annotated, TextIO

import typer

from actors.broker.pamqp_patch import patch_pamqp
from actors.cli.common import EXIT_USAGE, CommandGroup

HELP_SECTIONS = {
    "Getting started": {
        "demo": "actors.cli.demo:demo",
    },
    "For operators": {
        "run": "actors.cli.run:run",
        "config": "actors.cli.run:config",
        "doctor": "actors.cli.admin:doctor",
        "shards": "actors.cli.admin:shards",
        "reshard": "actors.cli.admin:reshard",
        "topology": "actors.cli.admin:topology_app",
        "dead-letters": "actors.cli.dead_letters:dead_letters",
        "archive": "actors.cli.archive:archive_app",
    },
    "For support staff": {
        "explain": "actors.cli.explain:explain",
        "console": "actors.cli.console:console",
    },
    "For policy authors": {
        "diagram": "actors.cli.diagram:diagram",
        "simulate": "actors.cli.simulate:simulate",
        "policy": "actors.cli.policy:policy",
    },
    "For backend developers": {
        "dev": "actors.cli.dev:dev",
        "schema": "actors.cli.schema:schema",
    },
}
"""The import path of each command, grouped by the heading under which `--help` lists it."""
COMMANDS = {
    name: (heading, path)
    for heading, paths in HELP_SECTIONS.items()
    for name, path in paths.items()
}
_OUTPUT_ERRORS = (errno.EPIPE, errno.ENOSPC)


def build_app(*names: str) -> typer.Typer:
    """Build the application with the named commands, or with all of them."""
    app = typer.Typer(
        name="seatwarden",
        cls=CommandGroup,
        help="Decide what happens when a poker player disconnects during their turn.",
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        add_completion=False,
    )
    app.callback()(_global_options)
    for name in names or COMMANDS:
        heading, path = COMMANDS[name]
        module, _, attribute = path.partition(":")
        command = getattr(import_module(module), attribute)
        if isinstance(command, typer.Typer):
            app.add_typer(command, name=name, rich_help_panel=heading)
        else:
            app.command(name, rich_help_panel=heading)(command)
    return app


def _print_version(requested: bool) -> None:
    if requested:
        typer.echo(f"seatwarden {version('seatwarden')}")
        raise typer.Exit


def _global_options(
    *,
    _: Annotated[
        bool,
        typer.Option(
            "--version", callback=_print_version, is_eager=True, help="Print the version."
        ),
    ] = False,
) -> None:
    # This callback runs before every command, so none can read messages without the patch.
    patch_pamqp()


def build_requested_app() -> typer.Typer:
    """Build the application for the command in `sys.argv`."""
    return build_app(*(name for name in sys.argv[1:2] if name in COMMANDS))


def run(command: Callable[[], object]) -> None:
    """Run a command, exiting with status 2 and no traceback if standard output fails.

    A full disk is reported. A closed pipe, as after `| head`, is not.
    """
    out = sys.stdout
    file_id = _file_id(out)
    try:
        command()
    except (OSError, ExceptionGroup) as error:
        failure = _flush(out) or _output_error(error)
        if failure is None:
            raise
        _exit(failure)
    except SystemExit:
        if (failure := _flush(out)) is not None:
            _exit(failure)
        # On a broken pipe, typer and rich replace stdout and exit with 1 instead of 2.
        if sys.stdout is not out or _file_id(out) != file_id:
            sys.exit(EXIT_USAGE)
        raise


def _output_error(error: Exception) -> OSError | None:
    """Find a broken-pipe or full-disk error in an exception or exception group."""
    if isinstance(error, ExceptionGroup):
        return next(filter(None, map(_output_error, error.exceptions)), None)
    return error if isinstance(error, OSError) and error.errno in _OUTPUT_ERRORS else None


def _file_id(out: TextIO | None) -> tuple[int, int] | None:
    try:
        stat = os.fstat(out.fileno()) if out is not None else None
    except (OSError, ValueError):  # no file descriptor
        return None
    return stat and (stat.st_dev, stat.st_ino)


def _flush(out: TextIO | None) -> OSError | None:
    """Flush a stream. On failure, discard its buffer and return the error."""
    if out is None:
        return None
    try:
        out.flush()
    except OSError as error:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, out.fileno())
        os.close(devnull)
        out.flush()
        return error
    return None


def _exit(error: OSError) -> None:
    if error.errno != errno.EPIPE:
        sys.stderr.write(f"seatwarden: cannot write to standard output: {error.strerror}\n")
    sys.exit(EXIT_USAGE)
