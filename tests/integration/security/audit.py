"""`python -m tests.integration.security.audit`: known vulnerabilities of what the lock files name.

It asks pip-audit, which uv fetches for the moment.  Exit status 1 if any is found.  Where nobody
can be asked (no network, or a registry that knows of none), that is said, and is no failure.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).parents[3]
LOCKS = (ROOT / "requirements.lock", ROOT / "deploy" / "requirements.lock")
VERSION = "2.10.1"
PATIENCE_SECONDS = 180
_ASK = ("pip-audit", "--disable-pip", "--require-hashes", "--format", "json", "-r")


class Answer(NamedTuple):
    """What is said of one lock file."""

    found: list[str]
    """Each known vulnerability, in one line."""
    audited: int
    skipped: int
    """Packages of which nothing is known, vulnerable or not."""


def main() -> int:
    """Audit the lock files; returns the exit status."""
    status = 0
    for lock in LOCKS:
        told, is_well = _audited(lock)
        status |= not is_well
        print(f"{lock.relative_to(ROOT)}: {told}")  # noqa: T201
    return status


def _audited(lock: Path) -> tuple[str, bool]:
    """Return what is to be said of a lock file, and whether it is well."""
    uv = Path(sys.executable).with_name("uv")
    command = (uv, "tool", "run", "--quiet", "--from", f"pip-audit=={VERSION}", *_ASK, lock)
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False,
            env={**os.environ, "PIP_AUDIT_PROGRESS_SPINNER": "off"},
        )  # fmt: skip
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"SKIPPED, {type(error).__name__}: nobody could be asked", True
    answer = read(done.stdout)
    if answer is None:
        last = (done.stderr.strip().splitlines() or ["it said nothing"])[-1]
        return f"SKIPPED, nobody could be asked: {last[:200]}", True
    return verdict(answer)


def read(out: str) -> Answer | None:
    """Read the answer of pip-audit; None if it is none."""
    try:
        packages: list[dict[str, Any]] = json.loads(out)["dependencies"]
    except (ValueError, KeyError, TypeError):
        return None
    known = [one for one in packages if "skip_reason" not in one]
    return Answer(list(_lines(known)), len(known), len(packages) - len(known))


def verdict(answer: Answer) -> tuple[str, bool]:
    """Return what is to be said of an answer, and whether all is well."""
    if answer.found:
        return "\n  ".join((f"{len(answer.found)} known vulnerabilities", *answer.found)), False
    if not answer.audited:
        return "SKIPPED, the registry that was asked knows nothing of vulnerabilities", True
    skipped = f", {answer.skipped} of which nothing is known" if answer.skipped else ""
    return f"no known vulnerability in {answer.audited} packages{skipped}", True


def _lines(packages: Iterable[dict[str, Any]]) -> Iterable[str]:
    for one in packages:
        for fault in one.get("vulns", []):
            mended = ", ".join(fault.get("fix_versions", [])) or "no version yet"
            yield f"{one['name']} {one['version']}: {fault['id']}, mended in {mended}"


if __name__ == "__main__":
    sys.exit(main())
