"""Commands whose output nobody takes: status 2, no traceback."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import IO

import pytest

from tests.integration.clients.examples import environment

COMMANDS = [["schema", "--asyncapi"], ["schema"], ["--help"], ["--version"], ["policy", "list"]]
COMMANDS += [["simulate", "{events}"], ["demo", "--speed", "10000"]]
EVENT = (
    '{"specversion":"1.0","id":"a","source":"/e","type":"seatwarden.turn.started.v1",'
    '"time":"2026-03-01T20:15:00Z","subject":"t1/1","data":{"hand_id":"h","turn_id":"u",'
    '"player_id":"p","turn_seconds":5,"format":"cash","to_call":1,"contributed":1,"pots":[3],'
    '"big_blind":2}}'
)


def run(arguments: list[str], out: int | IO[bytes], tmp_path: Path) -> tuple[int, str]:
    """Run a command with that standard output; returns its status and errors."""
    events = tmp_path / "events"
    events.write_text(EVENT)
    argv = [sys.executable, "-c", "from actors.__main__ import main; main()"]
    argv += [argument.format(events=events) for argument in arguments]
    done = subprocess.run(
        argv, stdout=out, stderr=subprocess.PIPE, env=environment(), check=False, text=True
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
