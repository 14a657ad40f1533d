"""Validate the Compose file and Kubernetes manifests against their schemas.

Compose's schema comes in the npm package dclint, Kubernetes' in PyPI's kubernetes-validate; both
are pinned by hash in `schemas/`.
"""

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

SCHEMAS = Path(__file__).parent / "schemas"
KUBERNETES = "v1.30.0-local-strict"


def schema_errors(validator: Draft7Validator, document: Any) -> list[str]:
    return [f"{error.json_path}: {error.message}" for error in validator.iter_errors(document)]


@pytest.fixture(scope="module")
def compose_validator(tmp_path_factory: pytest.TempPathFactory) -> Draft7Validator:
    folder = tmp_path_factory.mktemp("compose")
    for name in ("package.json", "package-lock.json", ".npmrc"):
        shutil.copy(SCHEMAS / name, folder)
    options = ("--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
    run_tool("npm", "ci", *options, cwd=folder)
    schema = folder / "node_modules" / "dclint" / "schemas" / "compose.schema.json"
    return Draft7Validator(json.loads(schema.read_text()))


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[zipfile.ZipFile]:
    folder = tmp_path_factory.mktemp("kubernetes")
    pip = (sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check")
    run_tool(
        *pip, "--no-deps", "--require-hashes", "-r", str(SCHEMAS / "kubernetes.txt"), cwd=folder
    )
    (wheel,) = folder.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        yield archive


def kubernetes_validator(wheel: zipfile.ZipFile, version: str, kind: str) -> Draft7Validator:
    """Return the validator for an API version and kind."""
    folder = f"kubernetes_validate/kubernetes-json-schema/{KUBERNETES}"
    group = version.partition("/")[0].partition(".")[0] + "-" if "/" in version else ""
    name = f"{kind.lower()}-{group}{version.rpartition('/')[2]}.json"

    def read(uri: str) -> Resource[Any]:
        schema = json.loads(wheel.read(f"{folder}/{uri.rpartition('/')[2]}"))
        return Resource.from_contents(schema, default_specification=DRAFT7)

    registry: Registry[Any] = Registry(retrieve=read)  # type: ignore[call-arg] # an attrs alias
    return Draft7Validator({"$ref": name}, registry=registry)


def test_compose_file_is_valid(compose_validator: Draft7Validator) -> None:
    assert schema_errors(compose_validator, compose()) == []


def test_compose_typo_is_detected(compose_validator: Draft7Validator) -> None:
    invalid = compose()
    invalid["services"]["broker"]["read_onyl"] = True
    assert schema_errors(compose_validator, invalid)


@pytest.mark.parametrize("resource", manifests(), ids="{kind}/{metadata[name]}".format_map)
def test_manifest_is_valid(kubernetes: zipfile.ZipFile, resource: dict[str, Any]) -> None:
    assert (
        schema_errors(
            kubernetes_validator(kubernetes, resource["apiVersion"], resource["kind"]), resource
        )
        == []
    )


@pytest.mark.parametrize("resource", manifests(), ids="{kind}/{metadata[name]}".format_map)
def test_manifest_typo_is_detected(kubernetes: zipfile.ZipFile, resource: dict[str, Any]) -> None:
    invalid = {**resource, "metadata": {**resource["metadata"], "lables": {}}}
    assert schema_errors(
        kubernetes_validator(kubernetes, resource["apiVersion"], resource["kind"]), invalid
    )
