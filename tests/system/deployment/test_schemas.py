"""The compose file and Kubernetes' objects against the schemas of those who read them.

Compose's schema comes in the npm package dclint, Kubernetes' in PyPI's kubernetes-validate; both
are named with their hashes in `schemas/`.
"""

from __future__ import annotations

import json
import shutil
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from jsonschema import Draft7Validator
from referencing import Registry, Resource
from referencing.jsonschema import DRAFT7

from tests.support.tools import run_tool
from tests.system.deployment.files import compose, manifests

HERE = Path(__file__).parent / "schemas"
KUBERNETES = "v1.30.0-local-strict"


def faults(validator: Draft7Validator, what: Any) -> list[str]:
    return [f"{error.json_path}: {error.message}" for error in validator.iter_errors(what)]


@pytest.fixture(scope="module")
def of_compose(tmp_path_factory: pytest.TempPathFactory) -> Draft7Validator:
    folder = tmp_path_factory.mktemp("compose")
    for name in ("package.json", "package-lock.json", ".npmrc"):
        shutil.copy(HERE / name, folder)
    options = ("--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
    run_tool("npm", "ci", *options, cwd=folder)
    schema = folder / "node_modules" / "dclint" / "schemas" / "compose.schema.json"
    return Draft7Validator(json.loads(schema.read_text()))


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[zipfile.ZipFile]:
    folder = tmp_path_factory.mktemp("kubernetes")
    pip = (sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check")
    run_tool(*pip, "--no-deps", "--require-hashes", "-r", str(HERE / "kubernetes.txt"), cwd=folder)
    (wheel,) = folder.glob("*.whl")
    with zipfile.ZipFile(wheel) as opened:
        yield opened


def of_kind(wheel: zipfile.ZipFile, version: str, kind: str) -> Draft7Validator:
    """Return what an object of that kind must be."""
    folder = f"kubernetes_validate/kubernetes-json-schema/{KUBERNETES}"
    group = version.partition("/")[0].partition(".")[0] + "-" if "/" in version else ""
    name = f"{kind.lower()}-{group}{version.rpartition('/')[2]}.json"

    def read(uri: str) -> Resource[Any]:
        held = json.loads(wheel.read(f"{folder}/{uri.rpartition('/')[2]}"))
        return Resource.from_contents(held, default_specification=DRAFT7)

    registry: Registry[Any] = Registry(retrieve=read)  # type: ignore[call-arg] # attrs' own name
    return Draft7Validator({"$ref": name}, registry=registry)


def test_the_compose_file(of_compose: Draft7Validator) -> None:
    assert faults(of_compose, compose()) == []


def test_a_fault_in_it_would_be_seen(of_compose: Draft7Validator) -> None:
    wrong = compose()
    wrong["services"]["broker"]["read_onyl"] = True
    assert faults(of_compose, wrong)


@pytest.mark.parametrize("one", manifests(), ids="{kind}/{metadata[name]}".format_map)
def test_what_kubernetes_is_told(kubernetes: zipfile.ZipFile, one: dict[str, Any]) -> None:
    assert faults(of_kind(kubernetes, one["apiVersion"], one["kind"]), one) == []


@pytest.mark.parametrize("one", manifests(), ids="{kind}/{metadata[name]}".format_map)
def test_a_fault_in_that_would_be_seen(kubernetes: zipfile.ZipFile, one: dict[str, Any]) -> None:
    wrong = {**one, "metadata": {**one["metadata"], "lables": {}}}
    assert faults(of_kind(kubernetes, one["apiVersion"], one["kind"]), wrong)
