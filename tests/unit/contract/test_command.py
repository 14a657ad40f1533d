"""The command `seatwarden schema`, and the files that it prints and compares."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from actors.contract import files
from actors.contract.messages import NAMES, OUTPUTS
from statecharts.messages.payloads import EVENT_TYPES, full_type
from tests.support.cli import app


def call(*arguments: str) -> Result:
    result = CliRunner().invoke(app, ["schema", *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit)
    return result


def test_without_a_message_it_lists_them_with_what_they_are() -> None:
    result = call()
    assert result.exit_code == 0
    lines = [line.split(maxsplit=2) for line in result.stdout.splitlines()]
    assert [line[0] for line in lines] == [*NAMES]
    assert {line[0] for line in lines if line[1] == "in"} == {*EVENT_TYPES, "batch"}
    assert {line[0] for line in lines if line[1] == "out"} == {*OUTPUTS}
    assert all(len(" ".join(line)) < 110 for line in lines)


@pytest.mark.parametrize("name", NAMES)
def test_it_prints_the_schema_of_a_message_as_it_lies_in_the_package(name: str) -> None:
    for given in (name, f"{name}.v1", f"{name}.v1.json"):
        result = call(given)
        assert result.exit_code == 0
        assert result.stdout_bytes == files.read(files.file_name(name))
    assert json.loads(result.stdout)["$schema"].endswith("2020-12/schema")


def test_a_message_may_be_named_by_its_whole_type() -> None:
    assert call(full_type("turn.started")).stdout == call("turn.started").stdout


def test_it_prints_the_document() -> None:
    result = call("--asyncapi")
    assert result.exit_code == 0
    assert json.loads(result.stdout)["asyncapi"] == "3.0.0"


@pytest.mark.parametrize("given", ["turn.begun", "", "../../cli.py", "turn.started.v2", "asyncapi"])
def test_a_message_that_there_is_not_is_told_with_those_that_there_are(given: str) -> None:
    result = call(given)
    assert result.exit_code == 2
    assert result.stdout == ""
    assert result.stderr.startswith(f"seatwarden: there is no message {given!r}; there are turn.st")
    assert "event.refused" in result.stderr


def test_two_wishes_at_once_are_not_guessed_at() -> None:
    result = call("turn.started", "--asyncapi")
    assert result.exit_code == 2
    assert result.stderr == ("seatwarden: give one of: a message, --asyncapi, --check, --write\n")


def test_the_files_agree_with_the_models() -> None:
    result = call("--check")
    assert (result.exit_code, result.stderr) == (0, "")


def test_a_file_that_differs_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "files"
    shutil.copytree(files.FOLDER, folder)
    assert files.check(folder) == []
    (folder / "turn.acted.v1.json").write_text("{}")
    (folder / "asyncapi.json").unlink()
    (folder / "turn.begun.v1.json").write_text("{}")
    told = ["asyncapi.json", "turn.acted.v1.json", "turn.begun.v1.json"]
    assert files.check(folder) == told
    with monkeypatch.context() as patched:
        patched.setattr(files, "check", lambda: told)
        result = call("--check")
    assert result.exit_code == 1
    assert result.stderr.splitlines() == [
        *(f"{name} differs from what the models give" for name in told),
        "run seatwarden schema --write",
    ]
    files.write(folder)
    assert files.check(folder) == []
