"""Text from users' files and arguments cannot control a terminal."""

import json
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
