"""Commands in a locale that lacks the characters of a player's id."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from actors.archive import chain, stories
from tests.support.archiver import new_archive
from tests.support.service import ROOT
from tests.support.stories import to_record
from tests.support.timelines import FOLDED, play

pytestmark = pytest.mark.extended

PLAYER = "राम"
ESCAPED = PLAYER.encode("ascii", "backslashreplace")
LATIN_1 = {"PYTHONIOENCODING": "latin-1"}
ASCII = {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}
"""Unlike `LATIN_1`, this also applies to files. Few machines have a Latin-1 locale."""


def run(*arguments: str, **environment: str) -> bytes:
    argv = [sys.executable, "-m", "actors", *arguments]
    result = subprocess.run(
        argv, capture_output=True, cwd=ROOT, env=os.environ | environment, check=False
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> str:
    path = str(tmp_path_factory.mktemp("locale") / "archive.db")
    timeline = play(*FOLDED).records[-1]
    record = to_record(json.loads(json.dumps(timeline).replace('"p9"', f'"{PLAYER}"')))
    assert record
    with new_archive(path) as opened, opened.write() as db:
        chain.append(db, [record])
        stories.fill(db)
    return path


@pytest.mark.parametrize("command", ["explain --table t1", "archive report"])
def test_text_escapes_the_id(archive: str, command: str) -> None:
    assert ESCAPED in run(*command.split(), "--archive", archive, **LATIN_1)


def test_json_keeps_the_id(archive: str) -> None:
    output = run("explain", "--table", "t1", "--json", "--archive", archive, **LATIN_1)
    assert json.loads(output)["timeline"]["data"]["player_id"] == PLAYER


def test_export_is_utf_8(archive: str) -> None:
    assert PLAYER.encode() in run(
        "archive", "export", "--format=csv", "--archive", archive, **LATIN_1
    )


def test_password_file_is_read_as_utf_8(tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text(PLAYER, "utf-8")
    url = "amqp://seatwarden@127.0.0.1"
    run("config", SEATWARDEN_AMQP_URL=url, SEATWARDEN_AMQP_PASSWORD_FILE=str(file), **ASCII)
