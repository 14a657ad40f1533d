"""Read, regenerate and check the bundled JSON Schemas and AsyncAPI document."""

import json
from pathlib import Path

from actors.contract import asyncapi, schemas
from actors.contract.messages import Schema

FOLDER = Path(__file__).parent / "files"
ASYNCAPI_FILE = "asyncapi.json"


def file_name(name: str) -> str:
    """Return the name of a message's file.

    >>> file_name("turn.started"), file_name("dead-letter")
    ('turn.started.v1.json', 'dead-letter.v1.json')
    """
    return f"{name}.v1.json"


def read(file: str) -> bytes:
    """Return the contents of a bundled file."""
    return (FOLDER / file).read_bytes()


def generate() -> dict[str, bytes]:
    """Generate the contents of every file from the message models, keyed by file name."""
    by_name = schemas.message_schemas() | schemas.audit_schemas()
    files = {file_name(name): _encode(schema) for name, schema in by_name.items()}
    files[ASYNCAPI_FILE] = _encode(asyncapi.document())
    return files


def write(folder: Path = FOLDER) -> None:
    """Regenerate the files in `folder`, and delete any other JSON files there."""
    expected = generate()
    for file in folder.glob("*.json"):
        file.unlink()
    for name, content in expected.items():
        (folder / name).write_bytes(content)


def check(folder: Path = FOLDER) -> list[str]:
    """Return the names of the files in `folder` that are missing, out of date or obsolete."""
    expected = generate()
    actual = {file.name: file.read_bytes() for file in folder.glob("*.json")}
    names = expected.keys() | actual.keys()
    return sorted(name for name in names if expected.get(name) != actual.get(name))


def _encode(schema: Schema) -> bytes:
    return json.dumps(schema, indent=2, ensure_ascii=False).encode() + b"\n"
