"""Text from users' files and arguments cannot control a terminal."""

import json
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from tests.support.cli import app

TEXT = "a\x1b[2J\x9b\nok"
ESCAPED = r"a\x1b[2J\x9b\nok"
QUOTED = json.dumps(TEXT)
POLICY = "name: house\ngrace: []\n"
SCENARIO = f"scenarios: [{{name: {QUOTED}, events: [], decisions: [[1, fold]]}}]"


@pytest.mark.parametrize(
    ("command", "name", "content"),
    [
        ("policy check .", "house.yaml", f"{POLICY}{QUOTED}: 1"),
        ("policy check .", f"{TEXT}.yaml", POLICY),
        ("policy check .", f"{TEXT}.txt", POLICY),
        ("policy list --policies .", f"{TEXT}.yaml", POLICY),
        ("policy show house.yaml", "house.yaml", f"{POLICY}{QUOTED}: 1"),
        ("policy test case.yaml", "case.yaml", SCENARIO),
        ("demo --hands mine.phhs", "mine.phhs", f"[{QUOTED}]"),
    ],
)
def test_control_characters_are_escaped(
    command: str, name: str, content: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path(name).write_text(content)
    output = CliRunner().invoke(app, command, color=True, catch_exceptions=False).output
    assert ESCAPED in output
    assert "\x1b" not in output


@pytest.mark.extended
def test_simulate_prints_valid_json_on_a_terminal() -> None:
    player = "a\x9b\xa0b"
    event = {
        "specversion": "1.0",
        "id": "e1",
        "source": "/engine",
        "type": "seatwarden.turn.started.v1",
        "time": "2026-03-01T20:15:00Z",
        "subject": "t1/4",
        "data": {
            "hand_id": "h",
            "turn_id": "t",
            "player_id": player,
            "format": "cash",
            "turn_seconds": 20,
            "big_blind": 2,
            "to_call": 0,
            "contributed": 0,
            "pots": [3],
        },
    }
    terminal, device = pty.openpty()
    argv = [sys.executable, "-m", "actors", "simulate", "-"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=device) as process:
        os.close(device)
        assert process.stdin
        process.stdin.write(json.dumps(event).encode())
        process.stdin.close()
        with os.fdopen(terminal, "rb") as screen:
            line = screen.readline()
            process.kill()
    assert line.isascii()
    assert json.loads(line)["data"]["player_id"] == player
