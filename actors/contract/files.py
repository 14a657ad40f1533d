"""The schemas and the document as files, in the package: written, read, and compared."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

from actors.contract import asyncapi, schemas
from actors.contract.messages import BATCH, DEAD_LETTER, INPUTS, OUTPUTS, Schema

FOLDER = Path(__file__).parent / "files"
DOCUMENT = "asyncapi.json"


def file_of(name: str) -> str:
    """Return the name of a message's file.

    >>> file_of("turn.started"), file_of("dead-letter")
    ('turn.started.v1.json', 'dead-letter.v1.json')
    """
    return f"{name}.v1.json"


def read(file: str) -> bytes:
    """Return a file of the package."""
    return (FOLDER / file).read_bytes()


def made() -> dict[str, bytes]:
    """Return all files as the models give them."""
    return {name: _written(schema) for name, schema in _schemas()}


def write(folder: Path = FOLDER) -> None:
    """Write all files, and remove those of messages that are no more."""
    wanted = made()
    for file in folder.glob("*.json"):
        if file.name not in wanted:
            file.unlink()
    for name, content in wanted.items():
        (folder / name).write_bytes(content)


def check(folder: Path = FOLDER) -> list[str]:
    """Return the names of files that are missing, that differ, or that are of no message."""
    wanted = made()
    there = {file.name: file.read_bytes() for file in folder.glob("*.json")}
    return sorted(
        name for name in wanted.keys() | there.keys() if wanted.get(name) != there.get(name)
    )


def _schemas() -> Iterator[tuple[str, Schema]]:
    for name in INPUTS:
        yield file_of(name), schemas.input_schema(name)
    yield file_of(BATCH), schemas.batch_schema()
    for name in OUTPUTS:
        yield file_of(name), schemas.output_schema(name)
    yield file_of(DEAD_LETTER), schemas.dead_letter_schema()
    yield DOCUMENT, asyncapi.document()


def _written(schema: Schema) -> bytes:
    return json.dumps(schema, indent=2, ensure_ascii=False).encode() + b"\n"
