"""Exit statuses, options and argument errors shared by the commands."""

import getpass
import math
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any, NoReturn

import typer
from pydantic import ValidationError
from typer.core import TyperArgument, TyperGroup

from actors.shard.operations import MAX_TEXT_LENGTH, Attribution
from statecharts.base.time import from_rfc3339

EXIT_FAILURE = 1
"""An operation or a check failed."""
EXIT_USAGE = 2
"""An argument, setting or input file is invalid."""

YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")]
ReasonOption = Annotated[
    str | None,
    typer.Option(metavar="TEXT", help="Why, for the audit record, such as a ticket. Required."),
]
UserOption = Annotated[
    str | None,
    typer.Option(metavar="NAME", help="Your name, for the audit record. Default: your login name."),
]
PolicyOption = Annotated[
    str | None, typer.Option("--policy", metavar="NAME|FILE", help="Policy name or policy file.")
]
PolicyDirectoryOption = Annotated[
    Path | None,
    typer.Option(
        "--policies",
        metavar="DIR",
        readable=False,  # checked later, when the policies are loaded
        envvar="SEATWARDEN_POLICIES",
        help="Directory of policy files to load in addition to the bundled ones.",
    ),
]

_NOT_A_NUMBER, _NOT_AN_INTEGER = "must be a number", "must be a whole number"
_BOUND_ERRORS = {"greater_than_equal", "less_than_equal"}
_MESSAGES = {
    "greater_than_equal": "must be {ge} or more",
    "less_than_equal": "must be {le} or less",
    "float_parsing": _NOT_A_NUMBER,
    "int_parsing": _NOT_AN_INTEGER,
    "int_parsing_size": "must be a smaller number",
    "int_from_float": _NOT_AN_INTEGER,
}
"""Replacements for pydantic's messages, by error type."""
_PYDANTIC_PREFIX = "Value error, "
_VALUE_NAMES = {"bool": "", "str": "TEXT", "int": "N", "float": "NUMBER"}
"""What `--help` shows in place of a Python type."""


def exit_with_error(message: str, status: int = EXIT_USAGE) -> NoReturn:
    """Print a message to standard error and exit with `status`."""
    typer.echo(f"seatwarden: {message}", err=True)
    raise typer.Exit(status)


def confirm_or_exit(question: str) -> None:
    """Ask for confirmation on standard error, and exit with status 1 unless it is given."""
    try:
        confirmed = typer.confirm(question, err=True)
    except typer.Abort:
        typer.echo(err=True)
        exit_with_error("not confirmed; nothing was changed (--yes skips the prompt)", EXIT_FAILURE)
    if not confirmed:
        exit_with_error("cancelled; nothing was changed", EXIT_FAILURE)


def require_attribution(user: str | None, reason: str | None) -> Attribution:
    """Return the values of --user and --reason, or exit if either is missing or invalid."""
    if user is None:
        with suppress(KeyError, OSError):  # A container's user may have no name.
            user = os.environ.get("SUDO_USER") or getpass.getuser()
    try:
        return Attribution(user=user or "", reason=reason or "")
    except ValidationError as error:
        exit_with_error(
            f"--{error.errors()[0]['loc'][0]}: the audit record needs this option, with up to"
            f" {MAX_TEXT_LENGTH} characters of text"
        )


def parse_time(option: str, value: str | None) -> int | None:
    """Convert an RFC 3339 option to microseconds since 1970, or exit if it is invalid."""
    try:
        return None if value is None else from_rfc3339(value)
    except ValueError as error:
        exit_with_error(f"{option}: {error}")


class CommandGroup(TyperGroup):
    """The top-level command group, which keeps Python's terms out of help and error messages."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 - as below
        """Parse the command line, which may ask for the help of any command."""
        _name_values(self, ctx)
        return super().parse_args(ctx, args)

    def invoke(self, ctx: Any) -> Any:  # noqa: ANN401 - typer's context type is private
        """Run the requested command, rewording any `BadParameter` error that it raises."""
        try:
            return super().invoke(ctx)
        except typer.BadParameter as error:
            if isinstance(error.__cause__, ValidationError):
                error.message = _simplify_message(error.message, error.__cause__)
            raise


def _name_values(command: Any, ctx: Any) -> None:  # noqa: ANN401 - typer's types are private
    """Replace the types in the help of a command and its subcommands, such as `<list[str]>`."""
    for param in command.get_params(ctx):
        type_ = re.sub(r"^<(list\[)?|( range|\])?>$", "", param.display_type(ctx))
        name = "" if isinstance(param, TyperArgument) else _VALUE_NAMES.get(type_, type_)
        param.display_type = lambda _, name=name: name
    for subcommand in getattr(command, "commands", {}).values():
        _name_values(subcommand, ctx)


def _simplify_message(message: str, error: ValidationError) -> str:
    """Reword the first validation error, falling back to typer's escaped `message`."""
    detail = error.errors(include_url=False)[0]
    if detail["type"] in _BOUND_ERRORS and math.isnan(float(detail["input"])):
        return _NOT_A_NUMBER  # NaN fails every bound, so naming one would mislead
    template = _MESSAGES.get(detail["type"])
    if template is None:
        return message.removeprefix(_PYDANTIC_PREFIX)
    bounds = {
        name: f"{value:g}" for name, value in detail.get("ctx", {}).items() if name != "error"
    }
    return template.format(**bounds)
