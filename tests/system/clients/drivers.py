"""Installs the program through which tests drive the Node.js client."""

import shutil
from pathlib import Path

from tests.support.clients import CLIENTS
from tests.support.tools import run_tool


def install_node_driver(folder: Path) -> list[str | Path]:
    """Return the command that plays tables with the Node.js client. See `tables.py`."""
    package = folder / "node"
    shutil.copytree(CLIENTS / "node", package, ignore=shutil.ignore_patterns("node_modules"))
    run_tool("npm", "ci", "--omit=dev", "--no-audit", "--prefer-offline", cwd=package)
    return ["node", package / "test" / "tables.mjs"]
