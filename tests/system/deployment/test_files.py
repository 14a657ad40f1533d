"""The files in `deploy/` are consistent with the service and with each other."""

import json
import re
from pathlib import Path

import pytest

from actors.contract.messages import OUTPUTS
from actors.worker.health import SHUTDOWN_SECONDS
from actors.worker.outbox.changes import BATCH_KEY_PREFIX
from actors.worker.worker import STOP_SECONDS
from tests.system.deployment.broker import generate_passwords
from tests.system.deployment.files import (
    DEPLOY,
    ROOT,
    SETTINGS,
    compose,
    dockerfile,
    final_stage,
    manifest,
    manifests,
    read,
    seconds,
    unit,
)

MAX_SHUTDOWN_SECONDS = STOP_SECONDS + SHUTDOWN_SECONDS
DEPLOYMENTS = ("seatwarden", "seatwarden-archiver", "seatwarden-console", "seatwarden-operator")
WORKERS = ("worker-1", "worker-2")
EXCLUDED = {"clients", "secrets", "__pycache__"}
FILES = sorted(
    file
    for file in DEPLOY.rglob("*")
    if file.is_file()
    and file.suffix != ".png"
    and EXCLUDED.isdisjoint(file.relative_to(DEPLOY).parts)
)
HEALTH, CONSOLE = "8641", "8642"


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(DEPLOY)))
def test_mentioned_settings_exist(file: Path) -> None:
    mentioned = set(re.findall(r"\bSEATWARDEN_[A-Z_]*[A-Z]\b", file.read_text()))
    assert mentioned <= SETTINGS


# -- Ports and paths


def test_ports_are_consistent() -> None:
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
    ports = {port["name"]: str(port["containerPort"]) for port in container["ports"]}
    assert ports == {"health": HEALTH}
    assert pod["metadata"]["annotations"]["prometheus.io/port"] == HEALTH
    for port in manifest("Service")["spec"]["ports"]:
        assert str(port["port"]) == ports[port["targetPort"]]
    for probe in ("startupProbe", "livenessProbe", "readinessProbe"):
        assert container[probe]["httpGet"]["port"] == "health"
    assert container["livenessProbe"]["httpGet"]["path"] == "/live"
    assert container["readinessProbe"]["httpGet"]["path"] == "/ready"


def test_compose_ports_bind_to_loopback() -> None:
    for name, service in compose()["services"].items():
        for port in service.get("ports", ()):
            assert port.startswith("127.0.0.1:"), name


def test_compose_can_be_diagnosed_during_a_failure() -> None:
    services = compose()["services"]
    assert not services["operator"]["depends_on"]
    runbooks = (DEPLOY / "docs/runbooks.md").read_text()
    for name in WORKERS:
        (_, published, port) = services[name]["ports"][0].split(":")
        assert port == HEALTH
        assert published in runbooks


def test_compose_servers_get_their_passwords() -> None:
    """No test starts these images, which would ignore a misspelled variable."""
    services = compose()["services"]
    assert "POSTGRES_PASSWORD_FILE" in services["database"]["environment"]
    assert "GF_SECURITY_ADMIN_PASSWORD__FILE" in services["grafana"]["environment"]


def test_mounted_paths_exist() -> None:
    config = compose()
    for service in config["services"].values():
        for volume in service.get("volumes", ()):
            source, target, *mode = volume.split(":")
            if source.startswith("."):
                assert source.startswith("./secrets/") or (DEPLOY / source).exists()
                assert mode == ["ro"]
            else:
                assert source in config["volumes"]
            assert target.startswith("/")


def test_secrets_are_generated_and_mounted(tmp_path: Path) -> None:
    config = compose()
    generate_passwords(tmp_path)
    for secret in config["secrets"].values():
        folder, _, name = secret["file"].rpartition("/")
        assert folder == "./secrets"
        assert (tmp_path / name).exists()
    for service in config["services"].values():
        for item in service.get("secrets", ()):
            assert (item["source"] if isinstance(item, dict) else item) in config["secrets"]
    for name in config["services"].keys() - {"example"}:
        service = config["services"][name]
        files = {value for key, value in service.get("environment", {}).items() if "_FILE" in key}
        names = [item for item in service.get("secrets", ()) if isinstance(item, str)]
        assert files == {f"/run/secrets/{item}" for item in names}, name
    (definitions,) = config["services"]["broker"]["secrets"]
    assert f"path = {definitions['target']}\n" in (DEPLOY / "rabbitmq/rabbitmq.conf").read_text()
    writers = [n for n, s in config["services"].items() if "archive_writer" in s.get("secrets", ())]
    assert writers == ["archiver"]


@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_pods_mount_only_the_secrets_that_they_use(name: str) -> None:
    pod = manifest("Deployment", name)["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    files = {Path(item["value"]).name for item in container["env"] if "_FILE" in item["name"]}
    assert {item["path"] for item in pod["volumes"][0]["secret"]["items"]} == files


@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_pods_can_reach_an_external_broker_and_database(name: str) -> None:
    open_ports = {
        port["port"]
        for policy in manifests()
        if policy["kind"] == "NetworkPolicy"
        and name in policy["spec"]["podSelector"]["matchExpressions"][0]["values"]
        for rule in policy["spec"]["egress"]
        if "to" not in rule
        for port in rule["ports"]
    }
    assert open_ports == {53, 5671, 5672} | (set() if name == "seatwarden" else {5432})


def test_no_secrets_are_committed() -> None:
    assert "deploy/secrets/" in (ROOT / ".gitignore").read_text().splitlines()
    credentials = re.compile(r"amqps?://(?!guest:guest@)[^/@\s:]+:(?!PASSWORD@)[^/@\s]+@")
    for file in FILES:
        assert not credentials.search(file.read_text()), file


# -- Shutdown


def test_stop_timeouts_allow_a_clean_shutdown() -> None:
    for name in WORKERS:
        assert seconds(compose()["services"][name]["stop_grace_period"]) > MAX_SHUTDOWN_SECONDS
    pod = manifest("Deployment")["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] > MAX_SHUTDOWN_SECONDS
    assert seconds(unit()["TimeoutStopSec"][0]) > MAX_SHUTDOWN_SECONDS
    assert ("STOPSIGNAL", "SIGTERM") in final_stage()


# -- Hardening


def test_containers_are_hardened() -> None:
    for name, service in compose()["services"].items():
        assert service["read_only"] is True, name
        assert service["cap_drop"] == ["ALL"], name
        assert service["security_opt"] == ["no-new-privileges:true"], name
        commands = {"operator": "no", "example": "no", "archive-owner": "on-failure"}
        assert service["restart"] == commands.get(name, "unless-stopped"), name
        is_pinned = re.search(r":v?\d+\.\d+\.\d+$", service["image"])
        # Another Debian release would change the collation under PostgreSQL's text indexes.
        follows_fixes = re.fullmatch(r"postgres:\d+-trixie|rabbitmq:\d+\.\d+", service["image"])
        assert is_pinned or follows_fixes or service.get("pull_policy") == "never", name
        assert "mem_limit" in service, name
    for name in ("broker", "database", "prometheus", "grafana"):
        assert "healthcheck" in compose()["services"][name]


@pytest.mark.parametrize("name", DEPLOYMENTS)
def test_pods_are_hardened(name: str) -> None:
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


def test_selectors_match_pod_labels() -> None:
    labels = manifest("Deployment")["spec"]["template"]["metadata"]["labels"]
    spec = manifest("Deployment")["spec"]
    assert spec["selector"]["matchLabels"] == labels
    assert manifest("Service")["spec"]["selector"] == labels
    assert manifest("PodDisruptionBudget")["spec"]["selector"]["matchLabels"] == labels
    (selector,) = manifest("NetworkPolicy")["spec"]["podSelector"]["matchExpressions"]
    pods = [manifest("Deployment", name)["spec"]["template"] for name in DEPLOYMENTS]
    assert selector["values"] == [pod["metadata"]["labels"][selector["key"]] for pod in pods]
    assert spec["replicas"] > manifest("PodDisruptionBudget")["spec"]["maxUnavailable"]
    for item in manifests():
        assert item["kind"] == "Namespace" or item["metadata"]["namespace"] == "seatwarden"


def test_kustomization_lists_every_manifest() -> None:
    listed = read("kubernetes/kustomization.yaml")["resources"]
    present = {file.name for file in (DEPLOY / "kubernetes").glob("*.yaml")}
    assert set(listed) == present - {"kustomization.yaml"}


# -- Image and provisioning


def test_kustomization_sets_the_image_of_every_pod() -> None:
    (image,) = read("kubernetes/kustomization.yaml")["images"]
    for name in DEPLOYMENTS:
        (container,) = manifest("Deployment", name)["spec"]["template"]["spec"]["containers"]
        assert container["image"] == image["name"]


def test_changed_settings_and_policies_replace_the_pods() -> None:
    """Kustomize puts a hash of the content in the name of each ConfigMap that it generates."""
    kustomization = read("kubernetes/kustomization.yaml")
    assert "disableNameSuffixHash" not in str(kustomization)
    generated = {each["name"] for each in kustomization["configMapGenerator"]}
    for name in DEPLOYMENTS:
        pod = manifest("Deployment", name)["spec"]["template"]["spec"]
        mounted = {each["configMap"]["name"] for each in pod["volumes"] if "configMap" in each}
        settings = {each["configMapRef"]["name"] for each in pod["containers"][0]["envFrom"]}
        assert mounted | settings == generated


def test_compose_builds_the_image_once_and_never_pulls_it() -> None:
    services = compose()["services"].values()
    (built,) = [service for service in services if "build" in service]
    assert "profiles" not in built
    assert {each["pull_policy"] for each in services if each["image"] == built["image"]} == {
        "never"
    }


def test_image_uses_tested_dependencies() -> None:
    pinned = re.compile(r"^[\w.-]+==\S+|^ +--hash=\S+", re.MULTILINE)
    strip = str.maketrans("", "", " \\")
    shipped, tested = (
        {line.translate(strip) for line in pinned.findall(file.read_text())}
        for file in (DEPLOY / "requirements.lock", ROOT / "requirements.lock")
    )
    assert shipped
    assert shipped <= tested


def test_copied_paths_exist_and_are_not_ignored() -> None:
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


def test_grafana_provisioning_matches_compose() -> None:
    (source,) = read("grafana/provisioning/datasources/prometheus.yaml")["datasources"]
    assert source["url"] == "http://prometheus:9090"
    assert source["uid"] == "prometheus"
    (provider,) = read("grafana/provisioning/dashboards/seatwarden.yaml")["providers"]
    targets = [volume.split(":")[1] for volume in compose()["services"]["grafana"]["volumes"]]
    assert provider["options"]["path"] in targets


def test_reader_gets_every_output_but_no_batch_of_changes() -> None:
    """Batches repeat the single changes, and would push decisions out of the limited queue."""
    bindings = json.loads((DEPLOY / "rabbitmq/definitions.json").read_text())["bindings"]
    keys = {each["routing_key"] for each in bindings if each["destination"] == "reader.decisions"}
    assert keys == {f"{name}.#" for name in OUTPUTS}
    assert not any(BATCH_KEY_PREFIX.startswith(key.removesuffix("#")) for key in keys)
