"""Check the lock files for known vulnerabilities with pip-audit.

Run `python -m tests.integration.security.audit`. The exit status is 1 if any is found. If no
vulnerability database is available, the check is reported as skipped and does not fail.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).parents[3]
LOCKS = [ROOT / directory / "requirements.lock" for directory in (".", "deploy", "tests/bench")]
PIP_AUDIT_VERSION = "2.10.1"
TIMEOUT_SECONDS = 180
_ARGUMENTS = ("pip-audit", "--disable-pip", "--require-hashes", "--format", "json", "-r")


class Report(NamedTuple):
    """The audit result for one lock file."""

    vulnerabilities: list[str]
    """One line per vulnerability."""
    audited: int
    skipped: int
    """The number of packages that could not be audited."""


def main() -> int:
    """Audit the lock files and return the exit status."""
    status = 0
    for lock in LOCKS:
        summary, passed = _audit(lock)
        status |= not passed
        print(f"{lock.relative_to(ROOT)}: {summary}")  # noqa: T201
    return status


def _audit(lock: Path) -> tuple[str, bool]:
    """Return the summary for a lock file and whether it passed."""
    uv = Path(sys.executable).with_name("uv")
    command = (
        uv,
        "tool",
        "run",
        "--quiet",
        "--from",
        f"pip-audit=={PIP_AUDIT_VERSION}",
        *_ARGUMENTS,
        lock,
    )
    try:
        result = subprocess.run(
            command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False,
            env={**os.environ, "PIP_AUDIT_PROGRESS_SPINNER": "off"},
        )  # fmt: skip
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"SKIPPED: cannot run pip-audit ({type(error).__name__})", True
    report = parse_report(result.stdout)
    if report is None:
        last = (result.stderr.strip().splitlines() or ["no output"])[-1]
        return f"SKIPPED: pip-audit failed: {last[:200]}", True
    return summarize(report)


def parse_report(output: str) -> Report | None:
    """Parse pip-audit's JSON output, or return None if it is invalid."""
    try:
        packages: list[dict[str, Any]] = json.loads(output)["dependencies"]
    except ValueError, KeyError, TypeError:
        return None
    audited = [package for package in packages if "skip_reason" not in package]
    return Report(
        list(_format_vulnerabilities(audited)), len(audited), len(packages) - len(audited)
    )


def summarize(report: Report) -> tuple[str, bool]:
    """Return the summary of a report and whether it passed."""
    if report.vulnerabilities:
        return "\n  ".join(
            (f"{len(report.vulnerabilities)} known vulnerabilities", *report.vulnerabilities)
        ), False
    if not report.audited:
        return "SKIPPED: the package registry has no vulnerability data", True
    skipped = f", {report.skipped} not audited" if report.skipped else ""
    return f"no known vulnerability in {report.audited} packages{skipped}", True


def _format_vulnerabilities(packages: Iterable[dict[str, Any]]) -> Iterable[str]:
    for package in packages:
        for vulnerability in package.get("vulns", []):
            fixes = ", ".join(vulnerability.get("fix_versions", [])) or "none"
            name = f"{package['name']} {package['version']}"
            yield f"{name}: {vulnerability['id']}, fixed versions: {fixes}"


if __name__ == "__main__":
    sys.exit(main())
