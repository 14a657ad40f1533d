"""The audit of what we depend on: a vulnerability fails, and who cannot be asked does not."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.integration.security import audit
from tests.integration.security.audit import LOCKS, read, verdict

WELL: dict[str, Any] = {"name": "a", "version": "1.0", "vulns": []}
ILL: dict[str, Any] = {
    "name": "b",
    "version": "2.0",
    "vulns": [{"id": "PYSEC-2026-1", "fix_versions": ["2.1"]}, {"id": "CVE-2", "fix_versions": []}],
}
UNKNOWN: dict[str, Any] = {"name": "c", "skip_reason": "not found"}


@pytest.mark.parametrize(
    ("packages", "told", "is_well"),
    [
        ([WELL], "no known vulnerability in 1 packages", True),
        (
            [WELL, UNKNOWN],
            "no known vulnerability in 1 packages, 1 of which nothing is known",
            True,
        ),
        ([UNKNOWN], "SKIPPED, the registry that was asked knows nothing of vulnerabilities", True),
        (
            [WELL, ILL, UNKNOWN],
            (
                "2 known vulnerabilities\n  b 2.0: PYSEC-2026-1, mended in 2.1\n"
                "  b 2.0: CVE-2, mended in no version yet"
            ),
            False,
        ),
    ],
)
def test_what_is_said_of_an_answer(
    packages: list[dict[str, Any]], told: str, *, is_well: bool
) -> None:
    answer = read(json.dumps({"dependencies": packages, "fixes": []}))
    assert answer is not None
    assert verdict(answer) == (told, is_well)


@pytest.mark.parametrize("out", ["", "Traceback", "[]", "{}", "null"])
def test_what_is_no_answer_is_none(out: str) -> None:
    assert read(out) is None


def test_who_cannot_ask_says_so(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.executable", "/nowhere/python")
    assert audit.main() == 0
    assert capsys.readouterr().out.count("SKIPPED, FileNotFoundError: nobody could be asked") == 2


def test_all_locks_are_there() -> None:
    assert all(lock.is_file() for lock in LOCKS)
