"""The alerts: they fire when they should, name metrics that there are, and say what to do."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import yaml

from tests.system.deployment.queries import faults, promtool, told_by_a_worker

ROOT = Path(__file__).parents[3]
RULES = ROOT / "deploy" / "prometheus" / "alerts.yaml"
PLAYED = Path(__file__).parent / "alerts.yaml"


def alerts() -> list[dict[str, Any]]:
    return [
        rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]
    ]


def test_the_alerts_fire_when_they_should() -> None:
    played = promtool("test", "rules", str(PLAYED))
    assert played.returncode == 0, played.stdout + played.stderr


def test_each_alert_is_played_firing_and_quiet() -> None:
    text, names = PLAYED.read_text(), {alert["alert"] for alert in alerts()}
    assert set(re.findall(r'alertname="(\w+)"', text)) == names
    assert set(re.findall(r"alertname: (\w+)", text)) == names


def test_each_alert_names_a_section_that_says_what_to_do() -> None:
    readme = (ROOT / "deploy" / "README.md").read_text()
    sections = {title.lower() for title in re.findall(r"^### (\w+)$", readme, re.MULTILINE)}
    named = {alert["annotations"]["runbook"] for alert in alerts()}
    assert named == {f"deploy/README.md#{alert['alert'].lower()}" for alert in alerts()}
    assert {one.partition("#")[2] for one in named} == sections


async def test_all_that_alerts_ask_for_is_told_by_a_worker() -> None:
    told = await told_by_a_worker()
    assert [*faults((alert["expr"] for alert in alerts()), told)] == []
