"""Parsers for the files in `deploy/`."""

import re
import shutil
from pathlib import Path
from typing import Any

import yaml

from actors.cli.console import ConsoleSettings
from actors.cli.settings import PREFIX, Settings

ROOT = Path(__file__).parents[3]
DEPLOY = ROOT / "deploy"
Document = dict[str, Any]
SETTINGS = {
    f"{PREFIX}{name.upper()}" for name in Settings.model_fields | ConsoleSettings.model_fields
}


def copy_deploy(checkout: Path) -> None:
    """Copy the deployment files into a folder, so that their scripts can write beside them."""
    ignored = shutil.ignore_patterns("secrets", "clients", "docs")
    shutil.copytree(DEPLOY, checkout / "deploy", ignore=ignored)


def read(name: str) -> Document:
    """Parse a YAML or JSON file."""
    document: Document = yaml.safe_load((DEPLOY / name).read_text())
    return document


def compose() -> Document:
    """Return the compose file."""
    return read("compose.yaml")


def alerts() -> list[Document]:
    """Return the Prometheus alerting rules."""
    return [rule for group in read("prometheus/alerts.yaml")["groups"] for rule in group["rules"]]


def manifests() -> list[Document]:
    """Return all Kubernetes objects, except the ConfigMaps that Kustomize generates."""
    files = sorted((DEPLOY / "kubernetes").glob("*.yaml"))
    return [
        resource
        for file in files
        if file.name != "kustomization.yaml"
        for resource in yaml.safe_load_all(file.read_text())
    ]


def manifest(kind: str, name: str = "seatwarden") -> Document:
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
    instructions = dockerfile()
    last = max(
        index for index, (instruction, _) in enumerate(instructions) if instruction == "FROM"
    )
    return instructions[last:]


def unit(file: str = "seatwarden.service") -> dict[str, list[str]]:
    """Return the settings of a systemd unit, by name."""
    settings: dict[str, list[str]] = {}
    for line in (DEPLOY / "systemd" / file).read_text().splitlines():
        name, equals, value = line.partition("=")
        if equals and not line.startswith("#"):
            settings.setdefault(name, []).append(value)
    return settings


def seconds(text: str) -> int:
    """Parse a duration such as `30s` or `90`."""
    return int(text.removesuffix("s"))
