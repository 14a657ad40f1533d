"""Ctrl-C while a command is loading."""

from __future__ import annotations

import signal
import subprocess
import sys

import pytest

INTERRUPTED = """
import os, signal, sys

class Impatient:
    def find_spec(self, name, path, target=None):
        if name == "{module}":
            os.kill(os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Impatient())
{first}
sys.argv[1:] = ["doctor", "--help"]
from actors.__main__ import main
main()
"""
HEEDING = "signal.signal(signal.SIGINT, signal.default_int_handler)"
IGNORING = "signal.signal(signal.SIGINT, signal.SIG_IGN)"


@pytest.mark.parametrize("module", ["actors.cli.app", "actors.cli.admin"])
@pytest.mark.parametrize(("first", "status"), [(HEEDING, -signal.SIGINT), (IGNORING, 0)])
def test_it_ends_without_a_word_unless_that_is_ignored(
    first: str, status: int, module: str
) -> None:
    done = subprocess.run(
        [sys.executable, "-c", INTERRUPTED.format(first=first, module=module)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (status, "")
    assert bool(done.stdout) == (status == 0)
