"""The commands `seatwarden policy ...`.  Exit status: 0 fine, 2 unusable."""

from __future__ import annotations

import json
import os
import textwrap
from pathlib import Path
from typing import Annotated

import typer
import yaml

from actors import policy as policies
from actors.cli.common import UNUSABLE, FolderOption, stop
from actors.cli.compare import compare
from actors.cli.simulate import play
from actors.policy import PolicyError
from actors.policy.diff import differences
from actors.policy.files import SUFFIXES, read_file, read_folder
from actors.policy.sentences import explained
from statecharts.policies.policy import Policy

_WIDTH = 100
_INDENT = 22
_NOT_TOLD = "Not told by the room, assumed here (not to be quoted as its words):"
_NOT_IN_THE_FILE = "Left out by the file, or named there as assumed:"
_INSTEAD = " (instead of the bundled one)"

Name = Annotated[str, typer.Argument(metavar="NAME|FILE", help="A policy, or a policy file.")]


def list_(folder: FolderOption = None) -> None:
    """List the policies: name, formats, and where the room has published its own.

    For those of your folder the last column tells the file.
    """
    try:
        own = policies.own(folder)
    except PolicyError as error:
        stop(str(error))
    bundled = policies.bundled().by_name
    width = max(map(len, {**bundled, **own}))
    for name in sorted({**bundled, **own}):
        policy = own[name].policy if name in own else bundled[name]
        source = policy.source
        if name in own:
            source = f"{own[name].path}{_INSTEAD if name in bundled else ''}"
        typer.echo(f"{name:<{width}}  {', '.join(policy.covers_formats):<16}  {source}")


def show(policy: Name, folder: FolderOption = None) -> None:
    """Print a policy's effective keys as YAML, those too that its file leaves out."""
    found = _found(policy, folder)
    keys = found.model_dump(mode="json")
    keys["grace"] = [step.model_dump(mode="json", exclude_none=True) for step in found.grace]
    typer.echo(f"# digest {found.digest}")
    for key, value in keys.items():  # one by one: short lists stand in their line
        flow = None if isinstance(value, list) else False
        typer.echo(yaml.safe_dump({key: _plain(value)}, default_flow_style=flow), nl=False)


def explain(policy: Name, folder: FolderOption = None) -> None:
    """Tell a policy in plain sentences, with its numbers.

    What the room's text does not say is told apart: it must not be quoted as its words.
    """
    found = _found(policy, folder)
    typer.echo(f"{found.name}{f'  ({found.source})' if found.source else ''}")
    for heading, told in explained(found, assumed=False):
        typer.echo(_wrapped(heading, told))
    typer.echo(f"\n{_NOT_TOLD if found.source else _NOT_IN_THE_FILE}")
    for heading, told in explained(found, assumed=True):
        typer.echo(_wrapped(heading, told))


def check(
    path: Annotated[
        str, typer.Argument(metavar="FILE|DIR", help="A policy file, or a folder of such.")
    ],
) -> None:
    """Tell every fault: line, key, what is allowed.  Exit 2 if there is any.

    Those of a folder are checked together: two with the same name are a fault too.
    """
    if not path:
        stop("give a policy file or a folder of such: . is this one")
    is_folder = os.path.isdir(path)  # noqa: PTH112 - Path's raises where it may not look
    if is_folder:
        files, faults = read_folder(Path(path))
    else:
        file, faults = read_file(Path(path))
        files = (file,) if file else ()
    for fault in faults:
        typer.echo(str(fault))
    for file in files:
        name, digest = file.policy.name, file.policy.digest
        instead = _INSTEAD if is_folder and name in policies.bundled().by_name else ""
        typer.echo(f"{file.path}: fine; policy {name}, digest {digest}{instead}")
    if not files and not faults:
        typer.echo(f"{path}: no policy files (*{', *'.join(SUFFIXES)})")
    if faults or not files:
        raise typer.Exit(UNUSABLE)


def diff(one: Name, other: Name, folder: FolderOption = None) -> None:
    """Tell in plain words in what two policies differ, and which rules that concerns."""
    left, right = _found(one, folder), _found(other, folder)
    different = [*differences(left, right)]
    if not different:
        typer.echo(f"{one} and {other} have the same rules: they decide alike.")
    for found in different:
        typer.echo(f"{found.heading} ({', '.join(found.keys)})")
        names = (left.name, right.name) if left.name != right.name else (one, other)
        for name, told in zip(names, (found.one, found.other), strict=True):
            typer.echo(_wrapped(f"  {name}", told))
        typer.echo(_wrapped("  rules", ", ".join(found.rules) or "none"))


def schema() -> None:
    """Print the JSON Schema of policy files, for editors."""
    told = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **Policy.model_json_schema(),
        "title": "A disconnection policy of seatwarden",
    }
    typer.echo(json.dumps(told, indent=2))


def _plain(value: object) -> object:
    """Write whole numbers without a point."""
    if isinstance(value, float) and value == int(value):
        return int(value)
    if isinstance(value, list):
        return [_plain(one) for one in value]
    if isinstance(value, dict):
        return {key: _plain(one) for key, one in value.items()}
    return value


def _wrapped(heading: str, told: str) -> str:
    head = f"{heading:<{_INDENT - 1}} "
    return textwrap.fill(
        told, _WIDTH, initial_indent=head, subsequent_indent=" " * _INDENT, break_on_hyphens=False
    )


def _found(name_or_path: str, folder: Path | None) -> Policy:
    try:
        return policies.find(name_or_path, folder).default
    except PolicyError as error:
        stop(str(error))


policy = typer.Typer(help="Policies, and an operator's tests of them.", no_args_is_help=True)
policy.command("list")(list_)
policy.command()(show)
policy.command()(explain)
policy.command()(check)
policy.command()(diff)
policy.command()(compare)
policy.command()(schema)
policy.command("test")(play)
