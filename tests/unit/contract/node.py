"""Node.js with the libraries of `package-lock.json`, for the tests that ask them."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

HERE = Path(__file__).parent
MIN_NODE = 18
INSTALL_SECONDS = 180
SECONDS = 60


def installed(folder: Path) -> Path:
    """Bring `contract.mjs` and what it needs into a folder; without Node.js skip, not in CI."""
    npm = _npm()
    for name in ("package.json", "package-lock.json", ".npmrc", "contract.mjs"):
        shutil.copy(HERE / name, folder)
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
    return folder


def ask(folder: Path, what: str, given: str) -> Any:
    """Have `contract.mjs` do something."""
    done = subprocess.run(
        [shutil.which("node") or "", "contract.mjs", what],
        cwd=folder,
        input=given,
        capture_output=True,
        text=True,
        timeout=SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def _npm() -> str:
    node, npm = shutil.which("node"), shutil.which("npm")
    if node and npm:
        version = subprocess.run([node, "--version"], capture_output=True, text=True, check=True)
        if int(version.stdout.removeprefix("v").partition(".")[0]) >= MIN_NODE:
            return npm
    reason = f"no Node.js {MIN_NODE} with npm on this machine; on Debian, tests/setup.sh brings it"
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    pytest.skip(reason)
