"""Exit statuses, options and argument errors shared by the commands."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Annotated, Any, NoReturn

import typer
from pydantic import ValidationError
from typer.core import TyperGroup

from statecharts.base.time import from_rfc3339

EXIT_FAILURE, EXIT_USAGE = 1, 2
"""Exit statuses: a check failed; unusable input."""

PolicyOption = Annotated[
    str | None, typer.Option("--policy", help="The name of a policy, or a policy file.")
]
PolicyDirectoryOption = Annotated[
    Path | None,
    typer.Option(
        "--policies",
        metavar="DIR",
        readable=False,  # if it is not, that is told as of any other
        envvar="SEATWARDEN_POLICIES",
        help="A folder of policy files, beside the bundled ones.",
    ),
]

_NUMBER, _WHOLE = "must be a number", "must be a whole number"
_BOUNDS = {"greater_than_equal", "less_than_equal"}
_WORDS = {
    "greater_than_equal": "must be {ge} or more",
    "less_than_equal": "must be {le} or less",
    "float_parsing": _NUMBER,
    "int_parsing": _WHOLE,
    "int_parsing_size": "must be a smaller number",
    "int_from_float": _WHOLE,
}
"""In place of those of the library that reads values, by its names of what is wrong."""
_PREFIX = "Value error, "


def exit_with_error(message: str, status: int = EXIT_USAGE) -> NoReturn:
    """End the command with a message."""
    typer.echo(f"seatwarden: {message}", err=True)
    raise typer.Exit(status)


def parse_time(option: str, value: str | None) -> int | None:
    """Convert an RFC 3339 option to microseconds since 1970, or exit if it is invalid."""
    try:
        return None if value is None else from_rfc3339(value)
    except ValueError as error:
        exit_with_error(f"{option}: {error}")


class CommandGroup(TyperGroup):
    """All commands; what is wrong with an argument of one is told in words of ours."""

    def invoke(self, ctx: Any) -> Any:  # noqa: ANN401 - the library keeps its type to itself
        """Run the command that is named; raises BadParameter in our words."""
        try:
            return super().invoke(ctx)
        except typer.BadParameter as error:
            if isinstance(error.__cause__, ValidationError):
                error.message = _plain(error.message, error.__cause__)
            raise


def _plain(told: str, error: ValidationError) -> str:
    """Say what is wrong first of all; `told`: the same as the library says it, made printable."""
    fault = error.errors(include_url=False)[0]
    if fault["type"] in _BOUNDS and math.isnan(float(fault["input"])):
        return _NUMBER  # which no bound says of it
    words = _WORDS.get(fault["type"])
    if words is None:
        return told.removeprefix(_PREFIX)
    bounds = {name: f"{value:g}" for name, value in fault.get("ctx", {}).items() if name != "error"}
    return words.format(**bounds)
