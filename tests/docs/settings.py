"""Generate deploy/docs/settings.md from docstrings: `python -m tests.docs.settings`."""

import sys

from pydantic.fields import FieldInfo

from actors.cli.console import ConsoleSettings
from actors.cli.settings import PREFIX, Settings

HEADER = """\
# Settings

<!-- Generated from the settings' docstrings by `make schemas`. -->

Settings are environment variables, read once at start-up. A command's flags take precedence.
A value in quotes is refused. White space around a value is ignored, except around the path of
an SQLite archive, where it is refused.
`seatwarden config` validates and prints the settings, with secrets hidden. Only
`seatwarden console` reads those that start with `SEATWARDEN_CONSOLE`.

| Setting | Default | Description |
| --- | --- | --- |
"""


def render_reference() -> str:
    """Return the Markdown reference of all settings, in alphabetical order."""
    fields = Settings.model_fields | ConsoleSettings.model_fields
    return HEADER + "".join(_render_row(name, fields[name]) for name in sorted(fields))


def _render_row(name: str, field: FieldInfo) -> str:
    assert field.description, f"the setting {name} needs a docstring"
    default = str(field.default).lower() if isinstance(field.default, bool) else field.default
    cell = "" if default in {None, ""} else f"`{default}`"
    return f"| `{PREFIX}{name.upper()}` | {cell} | {' '.join(field.description.split())} |\n"


if __name__ == "__main__":
    sys.stdout.write(render_reference())
