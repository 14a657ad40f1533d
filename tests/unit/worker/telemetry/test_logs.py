"""Log formatting and the escaping of untrusted values."""

import json
import logging
import sys
from typing import Literal
from unittest.mock import Mock

import pytest

from actors.worker.telemetry.logs import StructlogHandler, create_logger

UNPRINTABLE = "p\x1b[31m\x00\u202e\u2066\x9b7"
ESCAPED = r"'p\x1b[31m\x00\u202e\u2066\x9b7'"


def logged(
    capsys: pytest.CaptureFixture[str], log_format: Literal["console", "json"], **values: object
) -> str:
    create_logger(log_format, "info").warning("test_event", **values)
    return capsys.readouterr().err


@pytest.mark.parametrize(
    "player", [UNPRINTABLE, f"{UNPRINTABLE} and\nmore"], ids=["plain", "quoted"]
)
def test_control_characters_are_escaped(capsys: pytest.CaptureFixture[str], player: str) -> None:
    output = logged(capsys, "console", player=player, players=[player])
    assert output.endswith("\n")
    assert output[:-1].isprintable()
    assert output.count(r"p\x1b[31m\x00\u202e\u2066\x9b7") == 2


def test_values_are_escaped_once(capsys: pytest.CaptureFixture[str]) -> None:
    assert f"player={ESCAPED}" in logged(capsys, "console", player=UNPRINTABLE)


def test_printable_values_are_unchanged(capsys: pytest.CaptureFixture[str]) -> None:
    assert "player=José" in logged(capsys, "console", player="José")


def test_event_name_is_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    create_logger("console", "info").warning(UNPRINTABLE)
    assert "\x1b" not in (output := capsys.readouterr().err)
    assert r"p\x1b[31m" in output


def test_traceback_is_escaped_and_omits_locals(
    capsys: pytest.CaptureFixture[str],
) -> None:
    def fail(cards: str) -> None:
        raise ValueError(UNPRINTABLE, len(cards))

    with pytest.raises(ValueError, match="p") as raised:
        fail("p" + "dKsA"[::-1])
    output = logged(capsys, "console", exc_info=raised.value)
    lines = output.splitlines()
    assert any(line.startswith("Traceback") for line in lines)
    assert lines[-1] == f"ValueError: ({ESCAPED}, 5)"
    assert "AsKd" not in output


def test_library_warning_has_stable_event_name(capsys: pytest.CaptureFixture[str]) -> None:
    record = logging.makeLogRecord({"name": "asyncio", "levelno": logging.WARNING, "msg": "slow"})
    StructlogHandler(create_logger("json", "info")).emit(record)
    line = json.loads(capsys.readouterr().err)
    assert (line["event"], line["logger"], line["message"]) == ("library_log", "asyncio", "slow")


def test_json_preserves_values(
    capsys: pytest.CaptureFixture[str],
) -> None:
    output = logged(capsys, "json", player=UNPRINTABLE)
    assert output[:-1].isprintable()
    assert json.loads(output)["player"] == UNPRINTABLE


def test_exception_message_is_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    output = logged(capsys, "console", exc_info=OSError(UNPRINTABLE))
    assert output.splitlines()[-1] == f"OSError: {ESCAPED[1:-1]}"


def test_a_line_is_one_write(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise the lines of workers that share an unbuffered pipe would interleave."""
    stream = Mock(spec=sys.stderr)
    monkeypatch.setattr(sys, "stderr", stream)
    create_logger("json", "info").warning("test_event")
    stream.write.assert_called_once()
