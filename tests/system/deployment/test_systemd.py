"""Check the systemd unit with `systemd-analyze`."""

import re
from pathlib import Path

import pytest

from tests.support.tools import require_linux, run_tool
from tests.system.deployment.files import DEPLOY, unit

UNITS = sorted((DEPLOY / "systemd").glob("*.service"))
MAX_EXPOSURE = 1.5
"""The limit for the `systemd-analyze security` score, from 0 (best) to 10."""


@pytest.mark.parametrize("file", UNITS)
def test_unit_is_valid(file: Path, tmp_path: Path) -> None:
    require_linux("systemd-analyze")
    copy = tmp_path / file.name
    copy.write_text(file.read_text().replace("/opt/seatwarden/bin/seatwarden", "/bin/true"))
    assert run_tool("systemd-analyze", "verify", "--man=no", copy) == ""


@pytest.mark.parametrize("file", UNITS)
def test_unit_is_sandboxed(file: Path) -> None:
    require_linux("systemd-analyze")
    report = run_tool("systemd-analyze", "security", "--offline=true", "--no-pager", file)
    (exposure,) = re.findall(r"Overall exposure level for \S+: ([\d.]+)", report)
    assert float(exposure) <= MAX_EXPOSURE


@pytest.mark.parametrize("file", UNITS)
def test_program_is_restarted_unless_its_settings_are_invalid(file: Path) -> None:
    assert unit(file.name)["RestartPreventExitStatus"] == ["2"]
    assert unit(file.name)["Restart"] == ["always"]
    assert int(unit(file.name)["WatchdogSec"][0]) > 0


@pytest.mark.parametrize("file", [*UNITS, DEPLOY / "systemd" / "seatwarden"])
def test_guide_has_the_commands_in_the_files_header(file: Path) -> None:
    guide = (DEPLOY / "docs/installation.md").read_text()
    section = guide.partition("\n## With systemd\n")[2].partition("\n## ")[0]
    blocks = re.findall(r"^```\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    groups = re.findall(r"(?:^#   \S.*\n)+", file.read_text(), re.MULTILINE)
    assert groups
    for group in groups:
        assert group.replace("#   ", "") in blocks
