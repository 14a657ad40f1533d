"""Each package's version is written in one place, so that a release cannot miss one."""

import json
import os
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
MANIFESTS = (
    ROOT / "pyproject.toml",
    ROOT / "deploy/clients/python/pyproject.toml",
    ROOT / "deploy/clients/node/package.json",
)
SKIPPED = {"node_modules", "__pycache__", "secrets"}
GENERATED = ("*.lock", "package-lock.json", "actors/contract/files/*")


def version_of(manifest: Path) -> str:
    text = manifest.read_text("utf-8")
    fields = json.loads(text) if manifest.suffix == ".json" else tomllib.loads(text)["project"]
    return str(fields["version"])


def shipped_files() -> Iterator[Path]:
    yield from (ROOT / name for name in ("pyproject.toml", "Makefile", "README.md"))
    for top in ("actors", "deploy", "statecharts"):
        for folder, subfolders, names in os.walk(ROOT / top):
            subfolders[:] = set(subfolders) - SKIPPED
            files = (Path(folder, name) for name in names)
            yield from (file for file in files if not any(map(file.match, GENERATED)))


def test_only_the_manifests_contain_a_version() -> None:
    versions = "|".join(re.escape(version_of(manifest)) for manifest in MANIFESTS)
    # A range such as ^1.2.3 or >=1.2.3 belongs to a dependency, and AsyncAPI has its own version.
    pattern = re.compile(rf"(?<![\d.^~])(?<![<>~]=)(?<!asyncapi: )({versions})(?!\.?\d)")
    counts = {
        file: len(pattern.findall(file.read_text("utf-8", "replace"))) for file in shipped_files()
    }
    assert {file: count for file, count in counts.items() if count} == dict.fromkeys(MANIFESTS, 1)


def test_lock_file_follows_the_node_package() -> None:
    """`npm version` updates both."""
    manifest = MANIFESTS[-1]
    assert version_of(manifest.with_name("package-lock.json")) == version_of(manifest)


def test_reference_backend_locks_the_current_node_package():
    packages = json.loads((ROOT / "tests/reference/package-lock.json").read_text())["packages"]
    assert packages["node_modules/seatwarden-client"]["version"] == version_of(MANIFESTS[-1])
