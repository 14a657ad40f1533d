"""External programs that some tests need."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import NoReturn

import pytest

TIMEOUT_SECONDS = 300


def skip_or_fail(reason: str) -> NoReturn:
    """Skip a test that lacks a program, or fail it if `CI=true`."""
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    pytest.skip(reason)


def require_program(program: str, component: str) -> None:
    """Call `skip_or_fail` unless a program of this component of `tests/setup.sh` is installed."""
    if not shutil.which(program):
        skip_or_fail(f"{program} is not installed; run `tests/setup.sh {component}`")


def run_tool(program: str | Path, *arguments: str | Path, cwd: Path | None = None) -> str:
    """Run a program, assert that it succeeds, and return its standard output and error.

    The program inherits neither seatwarden settings nor this Python environment. If it is not
    installed, the test is skipped, or fails if `CI=true`.
    """
    if isinstance(program, str):
        require_program(program, "tools")
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("SEATWARDEN_") and name not in {"PYTHONPATH", "VIRTUAL_ENV"}
    }
    result = subprocess.run(
        [program, *arguments],
        cwd=cwd,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    assert result.returncode == 0, result.stdout
    return result.stdout
