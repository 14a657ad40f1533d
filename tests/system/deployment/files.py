"""The files of `deploy/`, read."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[3]
DEPLOY = ROOT / "deploy"
Plain = dict[str, Any]


def read(name: str) -> Plain:
    """Return what is in a file of YAML or JSON, with what its anchors stand for."""
    found: Plain = yaml.safe_load((DEPLOY / name).read_text())
    return found


def compose() -> Plain:
    """Return the compose file."""
    return read("compose.yaml")


def alerts() -> list[Plain]:
    """Return the Prometheus alerting rules."""
    return [rule for group in read("prometheus/alerts.yaml")["groups"] for rule in group["rules"]]


def manifests() -> list[Plain]:
    """Return all of Kubernetes' objects, the pattern of a secret among them."""
    files = sorted((DEPLOY / "kubernetes").glob("*.yaml"))
    return [
        one
        for file in files
        if file.name != "kustomization.yaml"
        for one in yaml.safe_load_all(file.read_text())
    ]


def manifest(kind: str, name: str = "seatwarden") -> Plain:
    """Return the Kubernetes object with this kind and name."""
    return {(item["kind"], item["metadata"]["name"]): item for item in manifests()}[kind, name]


def dockerfile() -> list[tuple[str, str]]:
    """Return the instructions of the Dockerfile in order, each with its argument."""
    text = re.sub(r"^#.*\n", "", (DEPLOY / "Dockerfile").read_text(), flags=re.MULTILINE)
    lines = re.sub(r"\\\n\s*", "", text).splitlines()
    parts = (line.partition(" ") for line in lines if line.strip())
    return [(instruction, argument.strip()) for instruction, _, argument in parts]


def final_stage() -> list[tuple[str, str]]:
    """Return the instructions of the Dockerfile's last stage."""
    found = dockerfile()
    last = max(at for at, (instruction, _) in enumerate(found) if instruction == "FROM")
    return found[last:]


def unit() -> dict[str, list[str]]:
    """Return the settings of the systemd unit, by name."""
    found: dict[str, list[str]] = {}
    for line in (DEPLOY / "systemd" / "seatwarden.service").read_text().splitlines():
        name, equals, value = line.partition("=")
        if equals and not line.startswith("#"):
            found.setdefault(name, []).append(value)
    return found


def seconds(text: str) -> int:
    """Return how long such as `30s` or `90` is."""
    return int(text.removesuffix("s"))
