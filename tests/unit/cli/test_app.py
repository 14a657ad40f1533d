"""Behaviour shared by all commands: early Ctrl-C, invalid options and output failures."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import IO

import pytest
from typer.testing import CliRunner

from tests.support.cli import app
from tests.support.service import ROOT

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
WORDS_OF_LIBRARIES = ("Value error", "Input should", "unable to parse")
EVENT = (
    '{"specversion":"1.0","id":"a","source":"/e","type":"seatwarden.turn.started.v1",'
    '"time":"2026-03-01T20:15:00Z","subject":"t1/1","data":{"hand_id":"h","turn_id":"u",'
    '"player_id":"p","turn_seconds":5,"format":"cash","to_call":1,"contributed":1,"pots":[3],'
    '"big_blind":2}}'
)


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


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["conform", "dealer"], "'dealer' is not one of 'engine', 'gateway', 'both'"),
        (["conform", "engine", "--for", "nan"], "'--for': must be a number"),
        (["conform", "engine", "--for", "soon"], "'--for': must be a number"),
        (["conform", "engine", "--for", "0"], "'--for': must be 0.1 or more"),
        (["conform", "engine", "--for", "inf"], "'--for': must be 86400 or less"),
        (["simulate", "--max-clock-lag", "nan"], "'--max-clock-lag': must be a number"),
        (["reshard", "1.5"], "must be a whole number"),
        (["reshard", "many"], "must be a whole number"),
        (["reshard", "1" + 5000 * "0"], "must be a smaller number"),
        (["reshard", "0"], "must be 1 or more"),
        (["dead-letters", "show", "--limit", "0"], "'--limit': must be 1 or more"),
        (["policy", "test", "/nowhere/a.yaml"], "/nowhere/a.yaml"),
    ],
)
def test_it_is_said_plainly_by_every_command(arguments: list[str], told: str) -> None:
    result = CliRunner().invoke(app, arguments)
    assert result.exit_code == 2
    output = " ".join(result.output.replace("│", " ").split())
    assert told in output
    assert not any(words in output for words in WORDS_OF_LIBRARIES)


def test_what_was_typed_is_shown_without_what_a_terminal_obeys() -> None:
    result = CliRunner().invoke(app, ["conform", "deal\x1b[2Jer"])
    assert result.exit_code == 2
    assert "\x1b[2J" not in result.output


# One command for each way of writing: typer.echo, rich, a binary buffer, and inside a task group.
COMMANDS = [
    ["--version"],
    ["policy", "--help"],
    ["simulate", "{events}"],
    pytest.param(["demo", "--speed", "10000"], marks=pytest.mark.slow),
]


def run(arguments: list[str], out: int | IO[bytes], tmp_path: Path) -> tuple[int, str]:
    """Run a command with that standard output; returns its status and errors."""
    events = tmp_path / "events"
    events.write_text(EVENT)
    argv = [sys.executable, "-c", "from actors.__main__ import main; main()"]
    argv += [argument.format(events=events) for argument in arguments]
    done = subprocess.run(
        argv, stdout=out, stderr=subprocess.PIPE, cwd=ROOT, check=False, text=True
    )
    return done.returncode, done.stderr


@pytest.mark.parametrize("arguments", COMMANDS, ids=" ".join)
def test_a_full_disk_is_told(arguments: list[str], tmp_path: Path) -> None:
    with Path("/dev/full").open("wb") as full:
        status, err = run(arguments, full, tmp_path)
    assert status == 2
    assert "No space left on device" in err
    assert "Traceback" not in err
    assert "Exception ignored" not in err


@pytest.mark.parametrize("arguments", COMMANDS, ids=" ".join)
def test_who_has_read_enough_hears_no_word(arguments: list[str], tmp_path: Path) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    try:
        assert run(arguments, writing, tmp_path) == (2, "")
    finally:
        os.close(writing)
