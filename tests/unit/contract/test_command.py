"""The `seatwarden schema` command."""

import json
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from actors.contract import audit, files
from actors.contract.messages import NAMES, OUTPUTS
from statecharts.messages.payloads import EVENT_TYPES, full_type
from tests.support.cli import app


def run_schema(*arguments: str) -> Result:
    result = CliRunner().invoke(app, ["schema", *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit)
    return result


def test_lists_message_types() -> None:
    result = run_schema()
    assert result.exit_code == 0
    lines = [line.split(maxsplit=2) for line in result.stdout.splitlines()]
    assert [line[0] for line in lines] == [*NAMES, *audit.RECORDS]
    assert {line[0] for line in lines if line[1] == "audit"} == {*audit.RECORDS}
    assert {line[0] for line in lines if line[1] == "in"} == {*EVENT_TYPES, "batch"}
    assert {line[0] for line in lines if line[1] == "out"} == {*OUTPUTS}
    assert all(len(" ".join(line)) < 110 for line in lines)


@pytest.mark.parametrize("name", [*NAMES, *audit.RECORDS])
def test_prints_bundled_schema(name: str) -> None:
    for argument in (name, f"{name}.v1", f"{name}.v1.json"):
        result = run_schema(argument)
        assert result.exit_code == 0
        assert result.stdout_bytes == files.read(files.file_name(name))
    assert json.loads(result.stdout)["$schema"].endswith("2020-12/schema")


def test_accepts_full_type() -> None:
    assert run_schema(full_type("turn.started")).stdout == run_schema("turn.started").stdout


def test_prints_asyncapi_document() -> None:
    result = run_schema("--asyncapi")
    assert result.exit_code == 0
    assert json.loads(result.stdout)["asyncapi"] == "3.0.0"


@pytest.mark.parametrize(
    "argument", ["turn.begun", "", "../../cli.py", "turn.started.v2", "asyncapi"]
)
def test_unknown_type_lists_the_choices(argument: str) -> None:
    result = run_schema(argument)
    assert result.exit_code == 2
    assert result.stdout == ""
    assert repr(argument) in result.stderr
    assert "event.refused" in result.stderr


def test_modes_are_mutually_exclusive() -> None:
    result = run_schema("turn.started", "--asyncapi")
    assert result.exit_code == 2
    assert "--asyncapi" in result.stderr


def test_bundled_files_are_up_to_date() -> None:
    result = run_schema("--check")
    assert (result.exit_code, result.stderr) == (0, "")


@pytest.mark.extended
def test_check_reports_outdated_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "files"
    shutil.copytree(files.FOLDER, folder)
    assert files.check(folder) == []
    (folder / "turn.acted.v1.json").write_text("{}")
    (folder / "asyncapi.json").unlink()
    (folder / "turn.begun.v1.json").write_text("{}")
    outdated = ["asyncapi.json", "turn.acted.v1.json", "turn.begun.v1.json"]
    assert files.check(folder) == outdated
    with monkeypatch.context() as patched:
        patched.setattr(files, "check", lambda: outdated)
        result = run_schema("--check")
    assert result.exit_code == 1
    problems, _, hint = result.stderr.partition(";")
    assert problems.endswith(", ".join(outdated))
    assert "schema --write" in hint
    files.write(folder)
    assert files.check(folder) == []
