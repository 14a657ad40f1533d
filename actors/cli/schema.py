"""The `seatwarden schema` command."""

import json
from typing import Annotated

import typer

from actors.cli.common import EXIT_FAILURE, exit_with_error, flag
from actors.contract import audit, files
from actors.contract.messages import DEAD_LETTER, NAMES, OUTPUTS
from statecharts.messages.payloads import full_type

_SCHEMAS = (*NAMES, *audit.RECORDS)


def schema(
    type_: Annotated[
        str | None,
        typer.Argument(metavar="TYPE", help="A message or record type, such as turn.started."),
    ] = None,
    *,
    asyncapi: Annotated[bool, flag("--asyncapi", help="Print the AsyncAPI 3.0 document.")] = False,
    check: Annotated[
        bool, flag("--check", help="Check that the bundled schema files are up to date.")
    ] = False,
    write: Annotated[bool, flag("--write", help="Regenerate the bundled schema files.")] = False,
) -> None:
    """List the message types and audit records, or print the JSON Schema of one.

    Exit status: 0 success, 1 files are out of date (--check), 2 invalid arguments.
    """
    modes = [type_ is not None, asyncapi, check, write]
    if modes.count(True) > 1:
        exit_with_error("use only one of TYPE, --asyncapi, --check and --write")
    if write:
        files.write()
    elif check:
        _check()
    elif asyncapi:
        typer.echo(files.read(files.ASYNCAPI_FILE), nl=False)
    elif type_ is None:
        _list()
    else:
        typer.echo(files.read(files.file_name(_resolve_name(type_))), nl=False)


def _list() -> None:
    width = max(map(len, _SCHEMAS))
    for name in _SCHEMAS:
        document = json.loads(files.read(files.file_name(name)))
        summary, _, _ = document["description"].partition(". ")
        typer.echo(f"{name:<{width}}  {_category(name):<5}  {summary.removesuffix('.')}")


def _category(name: str) -> str:
    if name in OUTPUTS:
        return "out"
    if name in audit.RECORDS:
        return "audit"
    if name == DEAD_LETTER:
        return ""
    return "in"


def _resolve_name(argument: str) -> str:
    """Resolve a short name, CloudEvents type or file name to the short name."""
    for name in _SCHEMAS:
        if argument in (name, f"{name}.v1", full_type(name), files.file_name(name)):
            return name
    return exit_with_error(f"unknown message type {argument!r}; choose from {', '.join(_SCHEMAS)}")


def _check() -> None:
    if outdated := ", ".join(files.check()):
        exit_with_error(f"out of date: {outdated}; run `seatwarden schema --write`", EXIT_FAILURE)
    typer.echo(f"all {len(_SCHEMAS)} schemas and the AsyncAPI document are up to date")
