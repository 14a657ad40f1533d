"""What is said of a value that an option does not take: in words for who typed it."""

from __future__ import annotations

import pytest
from typer.testing import CliRunner

from tests.support.cli import app

WORDS_OF_LIBRARIES = ("Value error", "Input should", "unable to parse")


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["conform", "dealer"], "'dealer' is not one of 'engine', 'gateway', 'both'"),
        (["conform", "engine", "--for", "nan"], "'--for': must be a number"),
        (["conform", "engine", "--for", "soon"], "'--for': must be a number"),
        (["conform", "engine", "--for", "0"], "'--for': must be 0.1 or more"),
        (["conform", "engine", "--for", "inf"], "'--for': must be 86400 or less"),
        (["simulate", "--max-clock-lag", "nan"], "'--max-clock-lag': must be a number"),
        (["reshard", "1.5"], "must be a whole number"),
        (["reshard", "many"], "must be a whole number"),
        (["reshard", "1" + 5000 * "0"], "must be a smaller number"),
        (["reshard", "0"], "must be 1 or more"),
        (["dead-letters", "show", "--limit", "0"], "'--limit': must be 1 or more"),
        (["policy", "compare", "a", "b", "--away", "2"], "must be 1 or less"),
        (["policy", "test", "/nowhere/a.yaml"], "/nowhere/a.yaml"),
    ],
)
def test_it_is_said_plainly_by_every_command(arguments: list[str], told: str) -> None:
    result = CliRunner().invoke(app, arguments)
    assert result.exit_code == 2
    output = " ".join(result.output.replace("│", " ").split())
    assert told in output
    assert not any(words in output for words in WORDS_OF_LIBRARIES)


def test_what_was_typed_is_shown_without_what_a_terminal_obeys() -> None:
    result = CliRunner().invoke(app, ["conform", "deal\x1b[2Jer"])
    assert result.exit_code == 2
    assert "\x1b[2J" not in result.output
