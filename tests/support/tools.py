"""External programs that some tests need."""

import os
import platform
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import pytest

TIMEOUT_SECONDS = 300


def skip_or_fail(reason: str) -> NoReturn:
    """Skip a test that lacks a program, or fail it if `CI=true`."""
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    pytest.skip(reason)


def require_linux(feature: str) -> None:
    """Skip a test on other systems, even in CI, because nothing can be installed to run it."""
    if platform.system() != "Linux":
        pytest.skip(f"needs Linux for {feature}")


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
        require_program(program, "node" if program in {"node", "npm"} else "tools")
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


def is_in_use(directory: str) -> bool:
    """Return whether any process has the directory in its environment."""
    require_linux("the processes' environments in /proc")
    for environment in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):  # the process has exited, or belongs to another user
            if directory.encode() in environment.read_bytes():
                return True
    return False
