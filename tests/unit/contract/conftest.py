"""The fixture for tests that ask libraries in JavaScript, and how many examples are tried."""

from __future__ import annotations

from pathlib import Path

import pytest

import tests.property.conftest  # noqa: F401 - the same ones every time, as there
from tests.unit.contract import node


@pytest.fixture(scope="session")
def javascript(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Give the folder in which `node.ask` finds the libraries."""
    folder: Path = tmp_path_factory.mktemp("contract")
    return node.installed(folder)
