"""What the files of `deploy/` say fits the program, and each other."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from actors.cli.console import ConsoleSettings
from actors.cli.settings import PREFIX, Settings
from actors.worker.health import SHUTDOWN_SECONDS
from actors.worker.worker import STOP_SECONDS
from tests.system.deployment.files import (
    DEPLOY,
    ROOT,
    compose,
    dockerfile,
    final_stage,
    manifest,
    manifests,
    read,
    seconds,
    unit,
)

SETTINGS = {
    f"{PREFIX}{name.upper()}" for name in Settings.model_fields | ConsoleSettings.model_fields
}
STOPPING = STOP_SECONDS + 2 * SHUTDOWN_SECONDS
"""Seconds that a worker may take to end."""
DEPLOYMENTS = ("seatwarden", "seatwarden-console")
WORKERS = ("worker-1", "worker-2")
EXCLUDED = {"clients", "secrets", "__pycache__"}
FILES = sorted(
    file
    for file in DEPLOY.rglob("*")
    if file.is_file() and EXCLUDED.isdisjoint(file.relative_to(DEPLOY).parts)
)
HEALTH, CONSOLE = "8641", "8642"


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(DEPLOY)))
def test_each_setting_that_is_named_is_one(file: Path) -> None:
    named = set(re.findall(r"\bSEATWARDEN_[A-Z_]*[A-Z]\b", file.read_text()))
    assert named <= SETTINGS


def settings_given() -> dict[str, dict[str, str]]:
    given = {name: compose()["services"][name]["environment"] for name in WORKERS}
    given["kubernetes"] = manifest("ConfigMap")["data"]
    text = (DEPLOY / "systemd" / "seatwarden.env").read_text()
    given["systemd"] = dict(
        line.split("=", 1) for line in text.splitlines() if line and not line.startswith("#")
    )
    return given


@pytest.mark.parametrize("where", [*WORKERS, "kubernetes", "systemd"])
def test_the_settings_can_be_used(
    where: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = settings_given()[where]
    assert all(isinstance(value, str) for value in given.values())
    secret = tmp_path / "secret"
    secret.write_text("a-secret-of-some-length\n")
    for name, value in given.items():
        monkeypatch.setenv(name, value)
    # Where it will be, or as the unit gives it.
    monkeypatch.setenv("SEATWARDEN_AMQP_PASSWORD_FILE", str(secret))
    used = Settings()
    assert used.amqp_url.startswith("amqp://seatwarden:a-secret-of-some-length@")
    assert used.amqp_url.endswith("/seatwarden")
    assert used.trust_broker_timestamps
    assert used.health is not None
    assert used.health.endswith(f":{HEALTH}")


# -- Ports and paths


def test_ports_are_those_that_are_set() -> None:
    services = compose()["services"]
    jobs = {job["job_name"]: job for job in read("prometheus/prometheus.yaml")["scrape_configs"]}
    (scraped,) = jobs["seatwarden"]["static_configs"]
    assert scraped["targets"] == [f"{name}:{HEALTH}" for name in WORKERS]
    for name in WORKERS:
        environment = services[name]["environment"]
        assert environment["SEATWARDEN_HEALTH"].endswith(f":{HEALTH}")
    assert services["console"]["environment"]["SEATWARDEN_CONSOLE"].endswith(f":{CONSOLE}")
    assert services["console"]["ports"] == [f"127.0.0.1:{CONSOLE}:{CONSOLE}"]
    assert ("EXPOSE", f"{HEALTH} {CONSOLE}") in final_stage()
    pod = manifest("Deployment")["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    named = {port["name"]: str(port["containerPort"]) for port in container["ports"]}
    assert named == {"health": HEALTH}
    assert pod["metadata"]["annotations"]["prometheus.io/port"] == HEALTH
    for port in manifest("Service")["spec"]["ports"]:
        assert str(port["port"]) == named[port["targetPort"]]
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        assert container[probe]["httpGet"]["port"] == "health"
    assert container["livenessProbe"]["httpGet"]["path"] == "/live"
    assert container["readinessProbe"]["httpGet"]["path"] == "/ready"


def test_nothing_is_open_beyond_this_machine() -> None:
    for name, service in compose()["services"].items():
        for port in service.get("ports", ()):
            assert port.startswith("127.0.0.1:"), name


def test_each_path_that_is_mounted_is_there() -> None:
    found = compose()
    for service in found["services"].values():
        for volume in service.get("volumes", ()):
            source, target, *mode = volume.split(":")
            if source.startswith("."):
                # The dashboards are drawn elsewhere; the folder comes with them.
                assert (DEPLOY / source).exists()
                assert mode == ["ro"]
            else:
                assert source in found["volumes"]
            assert target.startswith("/")


def test_secrets_are_those_that_are_made_and_each_has_its_file() -> None:
    found = compose()
    made = {user["name"] for user in read("rabbitmq/definitions.json")["users"]}
    made |= {"definitions.json", "console", "grafana"}
    for secret in found["secrets"].values():
        folder, _, name = secret["file"].rpartition("/")
        assert folder == "./secrets"
        assert name in made
    for service in found["services"].values():
        for one in service.get("secrets", ()):
            assert (one["source"] if isinstance(one, dict) else one) in found["secrets"]
    for name in (*WORKERS, "console"):
        environment = found["services"][name]["environment"]
        files = {value for key, value in environment.items() if key.endswith("_FILE")}
        assert files == {f"/run/secrets/{one}" for one in found["services"][name]["secrets"]}
    mounted = manifest("Deployment")["spec"]["template"]["spec"]["containers"][0]["volumeMounts"]
    keys = manifest("Secret")["stringData"]
    for key, value in manifest("ConfigMap")["data"].items():
        if key.endswith("_FILE"):
            folder, _, name = value.rpartition("/")
            assert folder in {one["mountPath"] for one in mounted}
            assert name in keys


def test_no_secret_is_in_the_repository() -> None:
    assert set(manifest("Secret")["stringData"].values()) == {""}
    assert "deploy/secrets/" in (ROOT / ".gitignore").read_text().splitlines()
    for file in FILES:
        assert not re.search(r"amqps?://[^/@\s:]+:[^/@\s]+@", file.read_text()), file


# -- Ending


def test_a_worker_has_the_time_to_end() -> None:
    for name in WORKERS:
        assert seconds(compose()["services"][name]["stop_grace_period"]) > STOPPING
    pod = manifest("Deployment")["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] > STOPPING
    assert seconds(unit()["TimeoutStopSec"][0]) > STOPPING
    assert ("STOPSIGNAL", "SIGTERM") in final_stage()


# -- Confinement


def test_containers_are_confined() -> None:
    for name, service in compose()["services"].items():
        assert service["read_only"] is True, name
        assert service["cap_drop"] == ["ALL"], name
        assert service["security_opt"] == ["no-new-privileges:true"], name
        assert service["restart"] == "unless-stopped", name
        assert re.search(r":v?\d+\.\d+\.\d+$", service["image"]), name
        assert "mem_limit" in service, name
    for name in ("broker", "prometheus", "grafana"):
        assert "healthcheck" in compose()["services"][name]


@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_pods_are_confined(name: str) -> None:
    pod = manifest("Deployment", name)["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    user = next(argument for instruction, argument in final_stage() if instruction == "USER")
    assert user == f"{pod['securityContext']['runAsUser']}:{pod['securityContext']['runAsGroup']}"
    assert pod["securityContext"]["runAsNonRoot"] is True
    assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert pod["automountServiceAccountToken"] is False


def test_labels_find_the_pods() -> None:
    labels = manifest("Deployment")["spec"]["template"]["metadata"]["labels"]
    spec = manifest("Deployment")["spec"]
    assert spec["selector"]["matchLabels"] == labels
    assert manifest("Service")["spec"]["selector"] == labels
    assert manifest("PodDisruptionBudget")["spec"]["selector"]["matchLabels"] == labels
    (selector,) = manifest("NetworkPolicy")["spec"]["podSelector"]["matchExpressions"]
    pods = [manifest("Deployment", name)["spec"]["template"] for name in DEPLOYMENTS]
    assert selector["values"] == [pod["metadata"]["labels"][selector["key"]] for pod in pods]
    assert spec["replicas"] > manifest("PodDisruptionBudget")["spec"]["maxUnavailable"]
    for one in manifests():
        assert one["kind"] == "Namespace" or one["metadata"]["namespace"] == "seatwarden"


def test_the_kustomization_has_all_but_the_secret() -> None:
    listed = read("kubernetes/kustomization.yaml")["resources"]
    there = {file.name for file in (DEPLOY / "kubernetes").glob("*.yaml")}
    assert set(listed) == there - {"kustomization.yaml", "secret.example.yaml"}


# -- One version everywhere


def test_the_image_is_named_for_the_version() -> None:
    project = (ROOT / "pyproject.toml").read_text()
    (version,) = re.findall(r'^version = "(.*)"$', project, re.MULTILINE)
    image = f"seatwarden:{version}"
    assert {compose()["services"][name]["image"] for name in WORKERS} == {image}
    for name in DEPLOYMENTS:
        (container,) = manifest("Deployment", name)["spec"]["template"]["spec"]["containers"]
        assert container["image"] == image
    assert image in (DEPLOY / "Dockerfile").read_text()


def test_the_images_lock_is_part_of_the_one_that_is_tested() -> None:
    pinned = re.compile(r"^[\w.-]+==.*$|^ +--hash=\S+", re.MULTILINE)
    strip = str.maketrans("", "", " \\")
    ours, tested = (
        {line.translate(strip) for line in pinned.findall(file.read_text())}
        for file in (DEPLOY / "requirements.lock", ROOT / "requirements.lock")
    )
    assert ours
    assert ours <= tested


def test_what_the_image_copies_is_there_and_not_ignored() -> None:
    allowed = {
        line[1:] for line in (ROOT / ".dockerignore").read_text().splitlines() if line[0] == "!"
    }
    copied = {
        source
        for instruction, argument in dockerfile()
        if instruction == "COPY" and "--from" not in argument
        for source in argument.split()[:-1]
    }
    assert copied == allowed
    assert all((ROOT / source).exists() for source in copied)


def test_grafana_finds_prometheus_and_the_dashboards() -> None:
    (source,) = read("grafana/provisioning/datasources/prometheus.yaml")["datasources"]
    assert source["url"] == "http://prometheus:9090"
    assert source["uid"] == "prometheus"
    (provider,) = read("grafana/provisioning/dashboards/seatwarden.yaml")["providers"]
    targets = [volume.split(":")[1] for volume in compose()["services"]["grafana"]["volumes"]]
    assert provider["options"]["path"] in targets
