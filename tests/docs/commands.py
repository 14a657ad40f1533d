"""Generate deploy/docs/commands.md from the CLI: `python -m tests.docs.commands`."""

import sys
from collections.abc import Iterator
from typing import Any

from typer.main import get_command

from actors.cli.app import HELP_SECTIONS, build_app

HEADER = """\
# Commands

<!-- Generated from the commands' help by `make schemas`. -->

Write `seatwarden` before each command, or use
[your platform's form](installation.md#commands-and-folders) of it. Add `--help` to see a command's
options. The exit status is 0 for success, 1 if a check or an operation failed, and 2 for invalid
input.
"""


def _rows(name: str, command: Any) -> Iterator[str]:
    subcommands = getattr(command, "commands", {})
    if not subcommands or command.invoke_without_command:
        summary = command.help.partition("\n\n")[0]
        yield f"| `{name}` | {' '.join(summary.split())} |\n"
    for word, subcommand in subcommands.items():
        yield from _rows(f"{name} {word}", subcommand)


def render_reference() -> str:
    """Return the page, which has a table for each section of `seatwarden --help`."""
    application: Any = get_command(build_app())
    parts = [HEADER]
    for heading, names in HELP_SECTIONS.items():
        parts.append(f"\n## {heading}\n\n| Command | Purpose |\n| --- | --- |\n")
        for name in names:
            parts.extend(_rows(name, application.commands[name]))
    return "".join(parts)


if __name__ == "__main__":
    sys.stdout.write(render_reference())
