"""Loading custom policies from a folder."""

import os
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from actors import policy as policies
from actors.policy import PolicyError
from tests.support.cli import app

HOUSE = "name: house\ngrace: [{seconds: 10}]\n"
SLOW = "name: adda52\ngrace: [{seconds: 100}]\n"
BUNDLED = policies.load_bundled().by_name
TURN = (
    '{"specversion": "1.0", "id": "1", "source": "/e", "type": "seatwarden.turn.started.v1",'
    ' "time": "2026-01-01T00:00:00Z", "subject": "t1/1", "data": {"hand_id": "h", "turn_id": "u",'
    ' "player_id": "p", "turn_seconds": 5, "format": "cash", "to_call": 0, "contributed": 0,'
    ' "pots": [3], "big_blind": 2, "policy": "house"}}'
)


def invoke(*arguments: str, stdin: str = "", folder: Path | str | None = None) -> Result:
    environment = None if folder is None else {"SEATWARDEN_POLICIES": str(folder)}
    result = CliRunner().invoke(app, arguments, input=stdin, env=environment)
    assert result.exception is None or isinstance(result.exception, SystemExit)
    return result


def load_errors(folder: Path, default: str = "adda52") -> list[str]:
    with pytest.raises(PolicyError) as error:
        policies.load_for_service(default, folder)
    return str(error.value).splitlines()


def duplicate_name_message(file: Path) -> str:
    return f"house is already defined in {file}; policy names must be unique"


def test_custom_policies_are_added_to_bundled_ones(tmp_path: Path) -> None:
    (tmp_path / "one.yaml").write_text(HOUSE)
    (tmp_path / "two.yml").write_text("name: another\ngrace: []\n")
    available = policies.load_for_service("adda52", tmp_path)
    assert available.by_name.keys() == {*BUNDLED, "house", "another"}
    assert available.default is BUNDLED["adda52"]
    assert policies.load_for_service("house", tmp_path).default.name == "house"


def test_other_files_and_subfolders_are_ignored(tmp_path: Path) -> None:
    for name in ("README.md", ".house.yaml", "house.yaml~", "house.yaml.bak"):
        (tmp_path / name).write_text("nonsense: [")
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "house.yaml").write_text("scenarios: []")
    assert policies.load_for_service("adda52", tmp_path).by_name == BUNDLED


def test_custom_policy_overrides_bundled_one(tmp_path: Path) -> None:
    (tmp_path / "override.yaml").write_text(SLOW)
    available = policies.load_for_service("adda52", tmp_path)
    assert available.by_name.keys() == BUNDLED.keys()
    assert available.default.grace[0].seconds == 100


def test_errors_in_all_files_are_reported(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("name: a\ngrace: [{seconds: -1}]\nbuffer_seconds: soon\n")
    (tmp_path / "b.yaml").write_text(HOUSE)
    (tmp_path / "c.yaml").write_text("name: c\ngrace: [{seconds: 1}]\nbufer_seconds: 3\n")
    (tmp_path / "d.yaml").write_text(f"# A comment.\n{HOUSE}")
    assert load_errors(tmp_path) == [
        f"{tmp_path}/a.yaml:2: grace[0].seconds: must be 0, or a number from 0.001 to 3600",
        f"{tmp_path}/a.yaml:3: buffer_seconds: must be 0, or a number from 0.001 to 60",
        f"{tmp_path}/c.yaml:3: bufer_seconds: unknown key; did you mean buffer_seconds?",
        f"{tmp_path}/d.yaml:2: name: {duplicate_name_message(tmp_path / 'b.yaml')}",
    ]


def test_unreadable_files_are_reported(tmp_path: Path) -> None:
    (tmp_path / "dangling.yaml").symlink_to(tmp_path / "nowhere")
    (tmp_path / "folder.yaml").mkdir()
    (tmp_path / "latin.yaml").write_bytes(b"source: caf\xe9\n")
    os.mkfifo(tmp_path / "pipe.yaml")
    assert load_errors(tmp_path) == [
        f"{tmp_path}/dangling.yaml: cannot be read: No such file or directory",
        f"{tmp_path}/latin.yaml: cannot be read: it is not UTF-8; save it with that encoding",
        f"{tmp_path}/pipe.yaml: cannot be read: not a regular file",
    ]
    assert load_errors(tmp_path / "gone") == [
        f"{tmp_path}/gone: cannot be read: No such file or directory"
    ]


def test_unknown_policy_error_lists_available_names(
    tmp_path: Path,
) -> None:
    (tmp_path / "house.yaml").write_text(HOUSE)
    [message] = load_errors(tmp_path, "unknown")
    assert message.startswith("unknown: no such policy (available: adda52, ")
    assert ", house, " in message


def test_default_file_must_not_reuse_a_custom_name(
    tmp_path: Path,
) -> None:
    folder = tmp_path / "policies"
    folder.mkdir()
    (folder / "house.yaml").write_text(HOUSE)
    (tmp_path / "link.yaml").symlink_to(folder / "house.yaml")
    (tmp_path / "draft.yaml").write_text(f"source: here\n{HOUSE}")
    for same in (folder / "house.yaml", tmp_path / "link.yaml"):
        assert policies.load_for_service(str(same), folder).default.name == "house"
    assert load_errors(folder, str(tmp_path / "draft.yaml")) == [
        f"{tmp_path}/draft.yaml:2: name: {duplicate_name_message(folder / 'house.yaml')}"
    ]
    # Outside the service, the file takes precedence so that a draft can be inspected.
    assert policies.find(str(tmp_path / "draft.yaml"), folder).default.source == "here"


@pytest.mark.parametrize("command", ["config", "run"])
def test_invalid_policy_prevents_startup(tmp_path: Path, command: str) -> None:
    (tmp_path / "house.yaml").write_text("name: house\ngrace: [{seconds: soon}]\n")
    result = invoke(command, folder=tmp_path)
    assert result.exit_code == 2
    assert f"{tmp_path}/house.yaml:2: grace[0].seconds: must be" in result.stderr


def test_missing_folder_error_names_the_setting(tmp_path: Path) -> None:
    result = invoke("config", folder=tmp_path / "gone")
    assert result.exit_code == 2
    assert "SEATWARDEN_POLICIES" in result.stderr
    assert f"{tmp_path}/gone" in result.stderr


def test_empty_folder_setting_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "unrelated.yaml").write_text("nonsense: [")
    monkeypatch.chdir(tmp_path)
    assert "SEATWARDEN_POLICIES=\n" in invoke("config", folder="").stdout


def test_list_shows_custom_files_and_overrides(tmp_path: Path) -> None:
    (tmp_path / "house.yaml").write_text(HOUSE)
    (tmp_path / "override.yaml").write_text(SLOW)
    lines = invoke("policy", "list", "--policies", str(tmp_path)).stdout.splitlines()
    assert [line.split()[0] for line in lines] == sorted([*BUNDLED, "house"])
    rows = {line.split()[0]: line for line in lines}
    assert rows["house"].endswith(f"{tmp_path}/house.yaml")
    assert rows["adda52"].endswith(f"{tmp_path}/override.yaml (overrides the bundled policy)")
    assert "override.yaml" not in invoke("policy", "list").stdout


@pytest.mark.parametrize(
    "arguments", [("show", "house"), ("explain", "house"), ("diff", "adda52", "house")]
)
def test_commands_accept_a_custom_policy(tmp_path: Path, arguments: tuple[str, ...]) -> None:
    (tmp_path / "house.yaml").write_text(HOUSE)
    assert invoke("policy", *arguments).exit_code == 2
    result = invoke("policy", *arguments, folder=tmp_path)
    assert (result.exit_code, "house" in result.stdout) == (0, True)


def test_check_detects_duplicate_names(tmp_path: Path) -> None:
    assert "no policy files" in invoke("policy", "check", str(tmp_path)).stdout
    (tmp_path / "house.yaml").write_text(HOUSE)
    (tmp_path / "override.yaml").write_text(SLOW)
    result = invoke("policy", "check", str(tmp_path))
    assert result.exit_code == 0
    assert f"{tmp_path}/house.yaml: valid; policy house, digest" in result.stdout
    assert result.stdout.splitlines()[1].endswith("(overrides the bundled policy)")
    (tmp_path / "same.yaml").write_text(HOUSE)
    result = invoke("policy", "check", str(tmp_path))
    assert result.exit_code == 2
    assert f"{tmp_path}/same.yaml:1: name: house is already defined in" in result.stdout


def test_scenarios_and_simulate_accept_a_custom_policy(tmp_path: Path) -> None:
    (tmp_path / "house.yaml").write_text(HOUSE)
    scenarios = tmp_path / "scenarios"
    scenarios.mkdir()
    (scenarios / "house.yaml").write_text(
        "policy: house\nscenarios: [{name: disconnect, events: [[0, turn.started, {to_call: 1,"
        " contributed: 1, pots: [9], turn_seconds: 5}], [1, player.disconnected, {}]],"
        " decisions: [[18, fold]]}]\n"
    )
    assert invoke("policy", "test", str(scenarios / "house.yaml")).exit_code == 2
    tested = invoke("policy", "test", str(scenarios / "house.yaml"), folder=tmp_path)
    assert tested.stdout == "1 passed, 0 failed\n"
    assert "event.refused" not in invoke("simulate", stdin=TURN, folder=tmp_path).stdout
    decided = invoke("simulate", "--policies", str(tmp_path), stdin=TURN).stdout
    assert '"name":"house"' in decided
    assert "event.refused" in invoke("simulate", stdin=TURN).stdout
