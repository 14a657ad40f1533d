"""The log: what others have chosen is data in it, whatever its form."""

from __future__ import annotations

import json
from typing import Literal

import pytest

from actors.worker.telemetry.logs import create_logger

STRANGE = "p\x1b[31m\x00\u202e\u2066\x9b7"
ESCAPED = r"'p\x1b[31m\x00\u202e\u2066\x9b7'"


def logged(
    capsys: pytest.CaptureFixture[str], form: Literal["console", "json"], **values: object
) -> str:
    create_logger(form, "info").warning("a word of others", **values)
    return capsys.readouterr().err


@pytest.mark.parametrize("player", [STRANGE, f"{STRANGE} and\nmore"], ids=["plain", "quoted"])
def test_ids_of_others_cannot_act_on_the_terminal(
    capsys: pytest.CaptureFixture[str], player: str
) -> None:
    told = logged(capsys, "console", player=player, many=[player])
    assert told.endswith("\n")
    assert told[:-1].isprintable()
    assert told.count(r"p\x1b[31m\x00\u202e\u2066\x9b7") == 2


def test_each_strange_character_is_escaped_once(capsys: pytest.CaptureFixture[str]) -> None:
    assert f"player={ESCAPED}" in logged(capsys, "console", player=STRANGE)


def test_plain_ids_are_printed_as_they_are(capsys: pytest.CaptureFixture[str]) -> None:
    assert "player=José" in logged(capsys, "console", player="José")


def test_what_a_library_says_is_escaped_too(capsys: pytest.CaptureFixture[str]) -> None:
    create_logger("console", "info").warning(STRANGE)
    assert "\x1b" not in (told := capsys.readouterr().err)
    assert r"p\x1b[31m" in told


def test_a_traceback_is_whole_escaped_and_without_local_variables(
    capsys: pytest.CaptureFixture[str],
) -> None:
    def fail(cards: str) -> None:
        raise ValueError(STRANGE, len(cards))

    with pytest.raises(ValueError, match="p") as raised:
        fail("p" + "dKsA"[::-1])
    told = logged(capsys, "console", exc_info=raised.value)
    lines = told.splitlines()
    assert any(line.startswith("Traceback") for line in lines)
    assert lines[-1] == f"ValueError: ({ESCAPED}, 5)"
    assert "AsKd" not in told


def test_json_lines_hold_the_same_id_without_raw_characters(
    capsys: pytest.CaptureFixture[str],
) -> None:
    told = logged(capsys, "json", player=STRANGE)
    assert told[:-1].isprintable()
    assert json.loads(told)["player"] == STRANGE


def test_the_message_of_an_error_is_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    told = logged(capsys, "console", exc_info=OSError(STRANGE))
    assert told.splitlines()[-1] == f"OSError: {ESCAPED[1:-1]}"
