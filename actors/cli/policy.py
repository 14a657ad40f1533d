"""The `seatwarden policy` commands."""

import json
import os
import textwrap
from pathlib import Path
from typing import Annotated

import typer
import yaml

from actors import policy as policies
from actors.cli.common import EXIT_USAGE, PolicyDirectoryOption, exit_with_error, print_line
from actors.cli.simulate import run_scenarios
from actors.policy import PolicyError, reference
from actors.policy.descriptions import describe_changes, describe_policy
from actors.policy.diff import tabulate_impacts
from actors.policy.registry import SUFFIXES, find_skipped, read_file, read_folder
from statecharts.base.formatting import escape_unprintable
from statecharts.diagrams.graph import Table, tabulate_keys
from statecharts.policies.policy import CLIENTS_POLICY, Policy

_WIDTH = 100
_INDENT = 24
_ROOM_TITLES = ("Published rules", "Assumptions (not stated by the room)")
_FILE_TITLES = ("Configured rules", "Assumptions (defaults and built-in behaviour)")
_OVERRIDE_NOTE = " (overrides the bundled policy)"

Name = Annotated[str, typer.Argument(metavar="NAME|FILE", help="A policy name or file.")]


def list_(folder: PolicyDirectoryOption = None) -> None:
    """List policies with their game formats and source."""
    custom = policies.load_custom(folder)
    bundled = policies.load_bundled().by_name
    names = sorted(bundled.keys() | custom.keys())
    width = max(len(name) for name in names)
    for name in names:
        if name not in custom:
            policy = bundled[name]
            source = policy.source or "bundled with seatwarden"
        else:
            policy = custom[name].policy
            source = str(custom[name].path)
            if name in bundled:
                source += _OVERRIDE_NOTE
        print_line(f"{name:<{width}}  {', '.join(policy.covers_formats):<16}  {source}")


def show(policy: Name, folder: PolicyDirectoryOption = None) -> None:
    """Print a policy as YAML, including default values."""
    loaded = policies.find(policy, folder).default
    keys = loaded.model_dump(mode="json")
    keys["grace"] = [tier.model_dump(mode="json", exclude_none=True) for tier in loaded.grace]
    typer.echo(f"# digest {loaded.digest}")
    keys = json.loads(json.dumps(keys), parse_float=_parse_number)
    for key, value in keys.items():  # Dump keys separately to keep short lists inline.
        flow = None if isinstance(value, list) else False
        typer.echo(yaml.safe_dump({key: value}, default_flow_style=flow), nl=False)


def explain(policy: Name, folder: PolicyDirectoryOption = None) -> None:
    """Describe a policy in sentences, separating the room's rules from assumptions."""
    loaded = policies.find(policy, folder).default
    typer.echo(f"Policy: {loaded.name}")
    if loaded.source:
        typer.echo(f"Source: {loaded.source}")
    titles = _ROOM_TITLES if loaded.source else _FILE_TITLES
    for title, assumed in zip(titles, (False, True), strict=True):
        sections = list(describe_policy(loaded, assumed=assumed))
        if sections:
            typer.echo(f"\n{title}")
        for heading, text in sections:
            typer.echo(_wrap(f"  {heading}", text))


def check(
    path: Annotated[str, typer.Argument(metavar="FILE|DIR", help="A policy file or folder.")],
) -> None:
    """Validate a policy file or folder. Exit status 2 means that there are errors."""
    if not path:
        exit_with_error("the path is empty; use . for the current folder")
    is_folder = os.path.isdir(path)  # noqa: PTH112 - Path.is_dir raises PermissionError
    try:
        if is_folder:
            files, problems = read_folder(Path(path))
        else:
            files = [read_file(Path(path))]
            problems = []
    except PolicyError as error:
        files = []
        problems = list(error.problems)
    for problem in problems:
        print_line(problem)
    for file in files:
        name = file.policy.name
        digest = file.policy.digest
        overrides = is_folder and name in policies.load_bundled().by_name
        note = _OVERRIDE_NOTE if overrides else ""
        print_line(f"{file.path}: valid; policy {name}, digest {digest}{note}")
    if is_folder:
        for skipped in find_skipped(Path(path)):
            print_line(skipped)
    if not files and not problems:
        print_line(f"{path}: no policy files (*{', *'.join(SUFFIXES)})")
    if problems or not files:
        raise typer.Exit(EXIT_USAGE)


def diff(a: Name, b: Name, folder: PolicyDirectoryOption = None) -> None:
    """Show what changes for players if policy B replaces policy A, losses first.

    The command plays the basic situations, such as each kind of turn and each range of pot sizes.
    It then adds one or two circumstances, such as a time bank, a reconnect, a gateway failure or
    earlier timeouts. Those get a row only if the player loses more there, or is affected in another
    way. Each row is an example: a loss can begin earlier than it shows.

    Using more of the time bank counts as a cost, even if the player also gains time. A turn that
    one policy does not cover runs under timer-only, and one that neither covers is left out.
    """
    old = policies.find(a, folder).default
    new = policies.find(b, folder).default
    if_uncovered = policies.find(CLIENTS_POLICY, folder).default
    keys = tabulate_keys(old, new)
    if not keys.rows:
        for line in (f"{a} and {b} have the same rules.", *keys.notes):
            print_line(line)
        return
    _print_table(tabulate_impacts(old, new, if_uncovered), f" from {a} to {b}")
    typer.echo()
    _print_table(keys)
    changes = list(describe_changes(old, new))
    if changes:
        typer.echo("\nChanged rules")
    for heading, before, after in changes:
        typer.echo(f"  {heading}")
        for label, text in (("before", before), ("after", after)):
            if text:
                typer.echo(_wrap(f"    {label}", text))


def _print_table(table: Table, subtitle: str = "") -> None:
    print_line(table.title + subtitle)
    for row in table.rows:
        *subject, before, after = row.cells
        typer.echo(_indent(": ".join(subject), 2))
        typer.echo(_indent(f"{before} -> {after}", 6))
    for note in table.notes:
        typer.echo(_indent(note, 2))


def _indent(text: str, spaces: int) -> str:
    return textwrap.indent(textwrap.fill(escape_unprintable(text), _WIDTH - spaces), " " * spaces)


def print_keys() -> None:
    """Print the reference of all policy keys as Markdown."""
    typer.echo(reference.render_reference(), nl=False)


def schema() -> None:
    """Print the JSON Schema of policy files, for editors."""
    document = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **Policy.model_json_schema(),
        "title": "seatwarden disconnection policy",
    }
    typer.echo(json.dumps(document, indent=2))


def _parse_number(text: str) -> float:
    """Return a whole number as an integer, which YAML prints without a fraction."""
    number = float(text)
    if number.is_integer():
        return int(number)
    return number


def _wrap(heading: str, text: str) -> str:
    head = f"{heading:<{_INDENT - 1}} "
    return textwrap.fill(
        escape_unprintable(text),
        _WIDTH,
        initial_indent=head,
        subsequent_indent=" " * _INDENT,
        break_on_hyphens=False,
    )


policy = typer.Typer(help="Inspect, test and compare policies.", no_args_is_help=True)
policy.command("list")(list_)
policy.command()(show)
policy.command()(explain)
policy.command()(check)
policy.command()(diff)
policy.command("keys")(print_keys)
policy.command()(schema)
policy.command("test")(run_scenarios)
