"""Output and exit statuses of the commands that need no running broker."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cli import invoke

POLICY_FILES = Path(__file__).parents[3] / "statecharts" / "policies"


def event(name: str, seconds: int, **data: object) -> str:
    return json.dumps(
        {
            "specversion": "1.0",
            "id": f"{name}{seconds}",
            "source": "/engine",
            "type": f"seatwarden.{name}.v1",
            "time": f"2026-01-01T00:00:{seconds:02}Z",
            "subject": "t1/1",
            "data": data,
        }
    )


TURN = event(
    "turn.started", 0, hand_id="h", turn_id="u", player_id="p", turn_seconds=20, format="cash",
    to_call=0, contributed=0, pots=[3], big_blind=2,
)  # fmt: skip


def test_policy_test_passes() -> None:
    result = invoke(
        "policy", "test", *map(str, sorted((POLICY_FILES / "scenarios").glob("*.yaml")))
    )
    assert result.exit_code == 0
    assert result.stdout.splitlines()[-1].endswith(" passed, 0 failed")


def test_policy_test_reports_a_mismatch(
    tmp_path: Path,
) -> None:
    file = tmp_path / "wrong.yaml"
    file.write_text(
        "scenarios: [{name: wrong, events: [[0, turn.started, {}]], decisions: [[20, fold]]}]"
    )
    result = invoke("policy", "test", str(file))
    assert result.exit_code == 1
    assert "decisions expected: [[20, fold]]" in result.stdout
    assert "decisions actual:   [[23, check" in result.stdout


@pytest.mark.parametrize("text", [None, "scenarios: ["])
def test_policy_test_rejects_an_unreadable_file(tmp_path: Path, text: str | None) -> None:
    file = tmp_path / "broken.yaml"
    if text is not None:
        file.write_text(text)
    result = invoke("policy", "test", str(file))
    assert result.exit_code == 2
    assert "broken.yaml" in result.stderr


def test_simulate_is_deterministic() -> None:
    first, second = (invoke("simulate", stdin=f"{TURN}\n\n") for _ in range(2))
    assert first.exit_code == 0
    assert first.stdout_bytes == second.stdout_bytes
    outputs = [json.loads(line) for line in first.stdout.splitlines()]
    assert [output["type"].split(".", 1)[1] for output in outputs] == [
        "seat.changed.v1",
        "seat.changed.v1",
        "decision.made.v1",
        "seat.changed.v1",
    ]
    assert outputs[2]["data"]["deadline"] == "2026-01-01T00:00:23.000000Z"
    assert outputs[2]["data"]["late_ms"] == 0


def test_simulate_continues_after_an_invalid_line() -> None:
    result = invoke("simulate", stdin=f"nonsense\n{TURN}")
    types = [json.loads(line)["type"] for line in result.stdout.splitlines()]
    assert types[0] == "seatwarden.event.refused.v1"
    assert "seatwarden.decision.made.v1" in types


def test_simulate_rejects_a_file_without_events(tmp_path: Path) -> None:
    file = tmp_path / "image.png"
    file.write_bytes(b"\x89PNG\r\n\x1a\n\x00\n")
    result = invoke("simulate", str(file))
    assert result.exit_code == 2
    assert f"{file}: 3 events refused" in result.stderr
    assert len(result.stdout.splitlines()) == 3


def test_simulate_accepts_a_byte_order_mark_and_crlf(tmp_path: Path) -> None:
    file = tmp_path / "events.jsonl"
    file.write_text(f"{TURN}\r\n\r\n", "utf-8-sig")
    result = invoke("simulate", str(file))
    assert (result.exit_code, result.stdout) == (0, invoke("simulate", stdin=TURN).stdout)


def test_simulate_names_each_refused_line_and_fails() -> None:
    reused = event("turn.started", 1, **json.loads(TURN)["data"] | {"turn_seconds": 7})
    result = invoke("simulate", stdin=f"{TURN}\n\nnonsense\n{reused}\n")
    assert result.exit_code == 2
    assert "standard input:3: refused as malformed" in result.stderr
    assert "standard input:4: refused as turn-id-reused" in result.stderr


def test_simulate_refuses_an_endless_line() -> None:
    result = invoke("simulate", "/dev/zero")
    assert result.exit_code == 2
    assert "line 1 exceeds the size limit of 1 MiB" in result.stderr


def test_scenario_errors_have_line_numbers(tmp_path: Path) -> None:
    file = tmp_path / "case.yaml"
    file.write_text(
        "policy: 3\nscenarios:\n"
        "  - name: x\n    events: [[0]]\n    decisions: []\n    colour: red\n"
        "  - name: y\n"  # not reported: validation stops at the first invalid scenario
    )
    result = invoke("policy", "test", str(file))
    assert result.exit_code == 2
    assert result.stderr.replace("seatwarden: ", "").splitlines() == [
        f"{file}:1: policy: must be a policy name, a path or an inline policy",
        f"{file}:4: scenarios.0.events.0.1: is missing",
        f"{file}:4: scenarios.0.events.0.2: is missing",
        f"{file}:6: scenarios.0.colour: unknown key",
    ]


def test_missing_scenario_file() -> None:
    result = invoke("policy", "test", "nowhere.yaml")
    assert result.stderr == "seatwarden: nowhere.yaml: cannot be read: No such file or directory\n"


def test_simulate_uses_the_recorded_arrival_time() -> None:
    late = json.loads(event("turn.acted", 19, hand_id="h", turn_id="u"))
    late["arrival"] = "2026-01-01T00:00:24Z"
    in_time = invoke(
        "simulate", stdin=f"{TURN}\n{event('turn.acted', 19, hand_id='h', turn_id='u')}"
    )
    too_late = invoke("simulate", stdin=f"{TURN}\n{json.dumps(late)}")
    assert "decision.made" not in in_time.stdout
    assert "decision.made" in too_late.stdout


@pytest.mark.parametrize(
    "arguments",
    [
        ("simulate", "no-such-file"),
        ("simulate", "."),
        ("simulate", "--policy", "unknown", "-"),
        ("run", "--policy", "unknown"),
        ("run", "--amqp", "http://example.com"),
        ("run", "--log-level", "loud"),
        ("run", "--policies", "x" * 300),  # Like a forbidden parent, this fails the stat call.
        ("dead-letters", "list", "--since=2026-01-02T00:00:00Z", "--until=2026-01-01T00:00:00Z"),
    ],
)
def test_invalid_input_exits_with_status_2(arguments: tuple[str, ...]) -> None:
    result = invoke(*arguments)
    assert result.exit_code == 2
    assert result.stderr.startswith("seatwarden: ")


def test_config_hides_secrets_and_warns_about_typos() -> None:
    result = invoke(
        "config",
        SEATWARDEN_AMQP_URL="amqps://me:s3cret@broker.example/games",
        SEATWARDEN_COMMIT_BATCH_SIZE="10",
        SEATWARDEN_SHRADS="9",
    )
    assert result.exit_code == 0
    assert "SEATWARDEN_SHRADS (did you mean SEATWARDEN_SHARDS?)" in result.stderr
    assert "SEATWARDEN_AMQP_URL=amqps://me:***@broker.example/games" in result.stdout
    assert "SEATWARDEN_COMMIT_BATCH_SIZE=10" in result.stdout
    assert "s3cret" not in result.output


def test_config_output_is_valid_as_settings() -> None:
    output = invoke("config").stdout
    environment = dict(line.split("=", 1) for line in output.splitlines())
    assert environment["SEATWARDEN_READY_FILE"] == ""
    assert invoke("config", **environment).stdout == output


@pytest.mark.parametrize("path", [".", "missing/ready", "file/ready"])
def test_invalid_ready_file_is_rejected(tmp_path: Path, path: str) -> None:
    (tmp_path / "file").touch()
    result = invoke("config", SEATWARDEN_READY_FILE=str(tmp_path / path))
    assert result.exit_code == 2
    assert "SEATWARDEN_READY_FILE" in result.stderr


def test_config_lists_every_invalid_setting() -> None:
    result = invoke(
        "config",
        SEATWARDEN_AMQP_URL="amqp://me:s3cret@host:port/",
        SEATWARDEN_OUTAGE_THRESHOLD_SECONDS="soon",
    )
    assert result.exit_code == 2
    assert "SEATWARDEN_AMQP_URL" in result.stderr
    assert "SEATWARDEN_OUTAGE_THRESHOLD_SECONDS" in result.stderr
    assert "s3cret" not in result.output


def test_run_exits_if_the_broker_is_unreachable() -> None:
    environment = {**os.environ, "SEATWARDEN_RECONNECT_TIMEOUT_SECONDS": "1"}
    result = subprocess.run(
        [
            Path(sys.executable).with_name("seatwarden"),
            "run",
            "--amqp",
            "amqp://a:s3cret@127.0.0.1:1/",
        ],
        env=environment,
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    assert result.returncode == 1
    assert "127.0.0.1:1" in result.stderr
    assert "Traceback" not in result.stderr
    assert "s3cret" not in result.stderr
