"""The example backends, made ready to run, and how to run them."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "actors" / "client" / "examples"
MIN_NODE = 18
INSTALL_SECONDS = 120
GOCODE = Path("/usr/share/gocode")
"""Where Debian puts the sources of Go's libraries."""
LIBRARY = "src/github.com/rabbitmq/amqp091-go"


def python() -> list[str]:
    """Return how to run the example in Python."""
    return [sys.executable, str(EXAMPLES / "backend.py")]


def environment() -> dict[str, str]:
    """Return an environment in which `seatwarden.client` is that of these sources."""
    paths = f"{ROOT}{os.pathsep}{ROOT / 'actors' / 'names'}"
    ours = {name: value for name, value in os.environ.items() if "SEATWARDEN" not in name}
    return {**ours, "PYTHONPATH": paths, "PYTHONWARNINGS": "error"}


def node(folder: Path) -> list[str]:
    """Bring the example in Node.js with its one dependency into a folder; skips without Node."""
    npm = npm_or_skip()
    shutil.copytree(EXAMPLES / "node", folder, dirs_exist_ok=True)
    done = subprocess.run(
        # What an earlier run has brought is not asked of the network again.
        [npm, "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"],
        cwd=folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=INSTALL_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    return ["node", str(folder / "backend.mjs")]


def go_is_here() -> bool:
    """Say whether there are Go and its AMQP library as Debian has them."""
    return shutil.which("go") is not None and (GOCODE / LIBRARY).is_dir()


def go(*arguments: str) -> None:
    """Run Go's tool on the example; skips without it."""
    if not go_is_here():
        pytest.skip(
            "no Go with its AMQP library; on Debian: apt-get install golang-go"
            " golang-github-rabbitmq-amqp091-go-dev (470 MB, so tests/setup.sh does not)"
        )
    done = subprocess.run(
        ["go", *arguments],  # noqa: S607 - that of the PATH
        cwd=EXAMPLES / "go",
        env={**os.environ, "GO111MODULE": "off", "GOPATH": str(GOCODE)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=INSTALL_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stdout


def npm_or_skip() -> str:
    """Return npm; without it, or with a Node.js too old, skip, but not in CI."""
    node, npm = shutil.which("node"), shutil.which("npm")
    if node and npm:
        version = subprocess.run([node, "--version"], capture_output=True, text=True, check=True)
        if int(version.stdout.removeprefix("v").partition(".")[0]) >= MIN_NODE:
            return npm
    reason = f"no Node.js {MIN_NODE} with npm on this machine; on Debian, tests/setup.sh brings it"
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    pytest.skip(reason)
