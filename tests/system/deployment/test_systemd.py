"""The systemd unit, in the eyes of systemd's own tools."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.system.deployment.files import DEPLOY, unit

UNIT = DEPLOY / "systemd" / "seatwarden.service"
EXPOSURE = 1.5
"""The highest that `systemd-analyze security` may say; it goes from 0 to 10."""


def systemd_analyze(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    program = shutil.which("systemd-analyze")
    if program is None:
        told = "systemd-analyze is missing (Debian's package systemd)"
        if os.environ.get("CI") == "true":
            pytest.fail(told)
        pytest.skip(told)
    return subprocess.run((program, *arguments), capture_output=True, text=True, check=False)


def test_it_is_a_unit(tmp_path: Path) -> None:
    # All but the program is as it will be.
    there = tmp_path / UNIT.name
    there.write_text(UNIT.read_text().replace("/opt/seatwarden/bin/seatwarden", "/bin/true"))
    found = systemd_analyze("verify", "--man=no", there)
    assert (found.returncode, found.stdout + found.stderr) == (0, "")


def test_a_fault_would_be_told(tmp_path: Path) -> None:
    wrong = tmp_path / UNIT.name
    wrong.write_text(UNIT.read_text().replace("Type=exec", "Type=exce"))
    assert "Failed to parse service type" in systemd_analyze("verify", "--man=no", wrong).stderr


def test_it_is_confined() -> None:
    found = systemd_analyze("security", "--offline=true", "--no-pager", UNIT)
    (told,) = re.findall(r"Overall exposure level for \S+: ([\d.]+)", found.stdout)
    assert float(told) <= EXPOSURE


def test_unusable_settings_end_it_for_good() -> None:
    assert unit()["RestartPreventExitStatus"] == ["2"]
    assert unit()["Restart"] == ["always"]


def test_the_password_is_a_credential() -> None:
    (credential,) = unit()["LoadCredential"]
    name = credential.partition(":")[0]
    assert f"SEATWARDEN_AMQP_PASSWORD_FILE=%d/{name}" in unit()["Environment"]
