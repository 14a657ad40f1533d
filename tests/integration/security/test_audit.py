"""The dependency audit fails on a vulnerability, but not when it cannot run."""

import json
from typing import Any

import pytest

from tests.integration.security import audit
from tests.integration.security.audit import LOCKS, parse_report, summarize

CLEAN: dict[str, Any] = {"name": "a", "version": "1.0", "vulns": []}
VULNERABLE: dict[str, Any] = {
    "name": "b",
    "version": "2.0",
    "vulns": [{"id": "PYSEC-2026-1", "fix_versions": ["2.1"]}, {"id": "CVE-2", "fix_versions": []}],
}
UNKNOWN: dict[str, Any] = {"name": "c", "skip_reason": "not found"}


@pytest.mark.parametrize(
    ("packages", "summary", "passed"),
    [
        ([CLEAN], "no known vulnerability in 1 packages", True),
        (
            [CLEAN, UNKNOWN],
            "no known vulnerability in 1 packages, 1 not audited",
            True,
        ),
        ([UNKNOWN], "SKIPPED: the package registry has no vulnerability data", True),
        (
            [CLEAN, VULNERABLE, UNKNOWN],
            (
                "2 known vulnerabilities\n  b 2.0: PYSEC-2026-1, fixed versions: 2.1\n"
                "  b 2.0: CVE-2, fixed versions: none"
            ),
            False,
        ),
    ],
)
def test_summary(packages: list[dict[str, Any]], summary: str, *, passed: bool) -> None:
    report = parse_report(json.dumps({"dependencies": packages, "fixes": []}))
    assert report is not None
    assert summarize(report) == (summary, passed)


@pytest.mark.parametrize("output", ["", "Traceback", "[]", "{}", "null"])
def test_invalid_output(output: str) -> None:
    assert parse_report(output) is None


def test_skipped_if_pip_audit_cannot_run(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("sys.executable", "/nowhere/python")
    assert audit.main() == 0
    assert capsys.readouterr().out.count("SKIPPED: cannot run") == len(LOCKS)


def test_lock_files_exist() -> None:
    assert all(lock.is_file() for lock in LOCKS)
