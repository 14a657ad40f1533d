"""The schemas and the document as files, in the package: written, read, and compared."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

from actors.contract import asyncapi, schemas
from actors.contract.messages import BATCH, DEAD_LETTER, INPUTS, OUTPUTS, Schema

FOLDER = Path(__file__).parent / "files"
ASYNCAPI_FILE = "asyncapi.json"


def file_name(name: str) -> str:
    """Return the name of a message's file.

    >>> file_of("turn.started"), file_of("dead-letter")
    ('turn.started.v1.json', 'dead-letter.v1.json')
    """
    return f"{name}.v1.json"


def read(file: str) -> bytes:
    """Return a file of the package."""
    return (FOLDER / file).read_bytes()


def generate() -> dict[str, bytes]:
    """Return all files as the models give them."""
    return {name: _written(schema) for name, schema in _schemas()}


def write(folder: Path = FOLDER) -> None:
    """Write all files, and remove those of messages that are no more."""
    wanted = generate()
    for file in folder.glob("*.json"):
        if file.name not in wanted:
            file.unlink()
    for name, content in wanted.items():
        (folder / name).write_bytes(content)


def check(folder: Path = FOLDER) -> list[str]:
    """Return the names of files that are missing, that differ, or that are of no message."""
    wanted = generate()
    there = {file.name: file.read_bytes() for file in folder.glob("*.json")}
    return sorted(
        name for name in wanted.keys() | there.keys() if wanted.get(name) != there.get(name)
    )


def _schemas() -> Iterator[tuple[str, Schema]]:
    for name in INPUTS:
        yield file_name(name), schemas.input_schema(name)
    yield file_name(BATCH), schemas.batch_schema()
    for name in OUTPUTS:
        yield file_name(name), schemas.output_schema(name)
    yield file_name(DEAD_LETTER), schemas.dead_letter_schema()
    yield ASYNCAPI_FILE, asyncapi.document()


def _written(schema: Schema) -> bytes:
    return json.dumps(schema, indent=2, ensure_ascii=False).encode() + b"\n"
