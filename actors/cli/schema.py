"""The command `seatwarden schema`.  Exit status: 0 fine, 1 files differ, 2 no such message."""

from __future__ import annotations

import json
import sys
from typing import Annotated

import typer

from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.contract import files
from actors.contract.messages import INPUTS, NAMES, OUTPUTS, full_type


def schema(
    type_: Annotated[
        str | None,
        typer.Argument(metavar="[TYPE]", help="A message, such as turn.started; none lists them."),
    ] = None,
    *,
    asyncapi: Annotated[
        bool, typer.Option("--asyncapi", help="Print the AsyncAPI 3.0 document of all of them.")
    ] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Compare the files in the package with the models.")
    ] = False,
    write: Annotated[
        bool, typer.Option("--write", help="Make the files in the package again.")
    ] = False,
) -> None:
    """Print the JSON Schema (2020-12) of a message, or list the messages."""
    wanted = [type_ is not None, asyncapi, check, write]
    if sum(wanted) > 1:
        exit_with_error("give one of: a message, --asyncapi, --check, --write")
    if write:
        files.write()
    elif check:
        _check()
    elif asyncapi:
        _print(files.read(files.ASYNCAPI_FILE))
    elif type_ is None:
        _list()
    else:
        _print(files.read(files.file_name(_name_of(type_))))


def _list() -> None:
    width = max(map(len, NAMES))
    for name in NAMES:
        told = json.loads(files.read(files.file_name(name)))["description"].partition(". ")[0]
        way = "out" if name in OUTPUTS else "in" if name in INPUTS or name == "batch" else ""
        typer.echo(f"{name:<{width}}  {way:<3}  {told.removesuffix('.')}")


def _name_of(given: str) -> str:
    """Return the message that is meant, by its name or by its whole type."""
    for name in NAMES:
        if given in (name, f"{name}.v1", full_type(name), files.file_name(name)):
            return name
    return exit_with_error(f"there is no message {given!r}; there are {', '.join(NAMES)}")


def _check() -> None:
    differing = files.check()
    if not differing:
        typer.echo(f"all {len(NAMES)} schemas and the AsyncAPI document agree with the models")
        return
    for name in differing:
        typer.echo(f"{name} differs from what the models give", err=True)
    typer.echo("run seatwarden schema --write", err=True)
    raise typer.Exit(EXIT_FAILURE)


def _print(content: bytes) -> None:
    if sys.stdout is None:
        exit_with_error("standard output is closed")
    typer.echo(content, nl=False)
