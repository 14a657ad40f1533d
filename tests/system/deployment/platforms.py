"""Turn the programs of Compose, Kubernetes and systemd into local processes.

Commands, variables, secrets and probes come from the files in `deploy/` and the instructions in
its README. A directory stands in for each container's or machine's file system. Only paths and
addresses are translated, so a program that lacks a mount or names the wrong host fails here too.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from actors.broker.node import LOCALHOST, free_ports
from tests.support.tools import require_linux
from tests.system.deployment.files import (
    DEPLOY,
    Document,
    compose,
    final_stage,
    manifests,
    read,
    unit,
)

GUIDE = (DEPLOY / "docs/installation.md").read_text()
CONFIG_MAPS = read("kubernetes/kustomization.yaml")["configMapGenerator"]
ALL_INTERFACES = "0.0.0.0"  # noqa: S104 - translated to loopback
_PATH = re.compile(r"(?<![\w/])/(?=(etc|opt|run|usr/local)/)")
_LISTENERS = ("SEATWARDEN_HEALTH", "SEATWARDEN_CONSOLE")


@dataclass
class Machine:
    """A container, or a host that runs systemd.

    Attributes:
        root: Stands in for `/`. The service is installed in it.
        interface: The address on which a program must listen for its probes to reach it.
        addresses: The local `host:port` for each one that the machine can reach or listens on.
    """

    root: Path
    interface: str
    addresses: dict[str, str]

    def __post_init__(self) -> None:
        (self.root / "opt").mkdir(parents=True)
        (self.root / "run").mkdir()
        (self.root / "opt/seatwarden").symlink_to(sys.prefix)

    def translate(self, text: str) -> str:
        """Replace the absolute paths and the addresses in a text."""
        text = re.sub(r"[\w.-]+:\d+", lambda match: self.addresses.get(match[0], match[0]), text)
        return _PATH.sub(f"{self.root}/", text)

    def mount(self, source: Path, target: str) -> None:
        """Copy a file or a directory to an absolute path."""
        copy = self.root / Path(target).relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, copy)
        else:
            copy.write_text(self.translate(source.read_text()))

    def url(self, port: int | str, path: str = "") -> str:
        """Return the local URL of a port on which a program listens."""
        return f"http://{self.addresses[f'{self.interface}:{port}']}{path}"


@dataclass
class Program:
    """A command line and its environment, as shipped.

    Attributes:
        probes: The port and path of each HTTP request with which the platform checks it.
    """

    machine: Machine
    command: list[str]
    variables: dict[str, str]
    probes: list[tuple[str, str]] = field(default_factory=list)

    def __post_init__(self) -> None:
        for address in filter(None, map(self.variables.get, _LISTENERS)):
            self.machine.addresses.setdefault(address, f"{LOCALHOST}:{free_ports(1)[0]}")

    @property
    def argv(self) -> list[str]:
        """The translated command line."""
        return [*map(self.machine.translate, self.command)]

    @property
    def environment(self) -> dict[str, str]:
        """The translated environment."""
        return {name: self.machine.translate(value) for name, value in self.variables.items()}


@dataclass(frozen=True)
class Site:
    """A checkout in which the operator has generated secrets, and the servers that it uses.

    Attributes:
        checkout: Contains a copy of `deploy`.
        broker: The broker's local `host:port`.
        database: The database's local `host:port`.
    """

    checkout: Path
    broker: str
    database: str

    def machine(self, name: str, interface: str, broker: str) -> Machine:
        """Create a machine that reaches the broker at the address `broker`."""
        database = f"{compose_service('postgres')}:5432"
        addresses = {broker: self.broker, database: self.database}
        return Machine(self.checkout / "machines" / name, interface, addresses)


@dataclass
class Platform:
    """The programs of one deployment.

    Attributes:
        services: The programs that keep running.
        doctor: The guide's way to run a command, whose last argument is `doctor`.
        migrate: Creates the archive's tables. Its standard input is the owner's URL.
        example: The guide's way to get a first decision, if it has one.
    """

    services: list[Program]
    doctor: Program
    migrate: Program
    example: Program | None = None


def guide_command(pattern: str) -> list[str]:
    """Return the words of the only command in the guide that matches a pattern."""
    blocks = re.findall(r"^```\n(.*?)^```", GUIDE.replace("\\\n", ""), re.MULTILINE | re.DOTALL)
    commands = [*"".join(blocks).splitlines(), *re.findall(r"\| `([^`]+)`", GUIDE)]
    (command,) = {each for each in commands if re.match(pattern, each)}  # Repeats are identical.
    return shlex.split(command, comments=True)


def _assignments(words: Iterable[str]) -> dict[str, str]:
    return {name: value for name, _, value in (word.partition("=") for word in words)}


def _image_variables() -> dict[str, str]:
    return _assignments(dict(final_stage())["ENV"].replace("$PATH", os.defpath).split())


def _image_command(entrypoint: list[str] | None, arguments: list[str] | None) -> list[str]:
    """Return a container's command line. Its own entry point also replaces the image's `CMD`."""
    image = dict(final_stage())
    if entrypoint:
        return [*entrypoint, *(arguments or ())]
    return [*json.loads(image["ENTRYPOINT"]), *(arguments or json.loads(image["CMD"]))]


# -- Compose


def compose_service(image: str) -> str:
    """Return the name of the service that runs an image."""
    services = compose()["services"].items()
    (name,) = [name for name, service in services if service["image"].startswith(f"{image}:")]
    return str(name)


def compose_mounts(site: Site, name: str) -> dict[str, Path]:
    """Return a service's secrets and bind mounts, by their path in the container."""
    config, sources = compose(), {}
    for item in config["services"][name].get("secrets", ()):
        source, target = (item["source"], item["target"]) if isinstance(item, dict) else (item,) * 2
        sources[str(Path("/run/secrets", target))] = config["secrets"][source]["file"]
    for volume in config["services"][name].get("volumes", ()):
        source, target, *_ = volume.split(":")
        if source.startswith("."):
            sources[target] = source
    return {target: site.checkout / "deploy" / source for target, source in sources.items()}


def _compose_run(site: Site, command: list[str]) -> Program:
    """Return the program that a `docker compose run --rm` command starts."""
    name, *arguments = command[command.index("--rm") + 1 :]
    return _compose_program(site, name, arguments)


def _compose_program(site: Site, name: str, arguments: list[str] | None = None) -> Program:
    services = compose()["services"]
    service = services[name]
    machine = site.machine(name, ALL_INTERFACES, f"{compose_service('rabbitmq')}:5672")
    for address in list(machine.addresses):
        if set(service["networks"]).isdisjoint(services[address.partition(":")[0]]["networks"]):
            del machine.addresses[address]
    for target, source in compose_mounts(site, name).items():
        machine.mount(source, target)
    command = _image_command(service.get("entrypoint"), arguments or service.get("command"))
    variables = _image_variables() | service.get("environment", {})
    check = str(service.get("healthcheck", ""))
    # test_image.py runs the image's own health check, which requests /live.
    probes = re.findall(r"127\.0\.0\.1:(\d+)(/[\w-]+)", check) or [
        (variables["SEATWARDEN_HEALTH"].rpartition(":")[2], "/live")
    ]
    return Program(machine, [word.replace("$$", "$") for word in command], variables, probes)


def on_compose(site: Site) -> Platform:
    """Return what `docker compose up` starts from the service's image."""
    programs = [
        _compose_program(site, name)
        for name, service in compose()["services"].items()
        if service["image"].startswith("seatwarden:") and "profiles" not in service
    ]
    (migrate,) = [program for program in programs if "migrate" in program.command]
    programs.remove(migrate)
    doctor, example = (guide_command(f"docker .* {name}") for name in ("doctor", "example"))
    return Platform(programs, _compose_run(site, doctor), migrate, _compose_run(site, example))


# -- Kubernetes


def _pod(site: Site, spec: Document, objects: Mapping[str, Mapping[str, Path]]) -> Program:
    (container,) = spec["containers"]
    machine = site.machine(
        container["name"], ALL_INTERFACES, "rabbitmq.rabbitmq.svc.cluster.local:5672"
    )
    volumes = {volume["name"]: volume for volume in spec["volumes"]}
    for mount in container["volumeMounts"]:
        if "emptyDir" in volumes[mount["name"]]:
            continue
        volume = volumes[mount["name"]].get("secret") or volumes[mount["name"]]["configMap"]
        files = objects[volume.get("secretName") or volume["name"]]
        for item in volume.get("items") or [{"key": key, "path": key} for key in files]:
            machine.mount(files[item["key"]], f"{mount['mountPath']}/{item['path']}")
    generators = {each["name"]: each for each in CONFIG_MAPS}
    variables = _image_variables()
    for reference in container["envFrom"]:
        for file in generators[reference["configMapRef"]["name"]]["envs"]:
            lines = (DEPLOY / "kubernetes" / file).read_text().splitlines()
            variables |= _assignments(line for line in lines if not line.startswith("#"))
    variables |= {item["name"]: item["value"] for item in container["env"]}
    ports = {port["name"]: port["containerPort"] for port in container.get("ports", ())}
    requests = [value["httpGet"] for key, value in container.items() if key.endswith("Probe")]
    command = _image_command(container.get("command"), container.get("args"))
    return Program(machine, command, variables, [(ports[r["port"]], r["path"]) for r in requests])


def on_kubernetes(site: Site) -> Platform:
    """Return one pod of each deployment."""
    *_, secret, files = guide_command("kubectl .* create secret")
    folder, _, names = files.removeprefix("--from-file=").removesuffix("}").partition("{")
    (certificates,) = re.findall(r"The Secret `(.+?)`", GUIDE)
    (policies,) = [each["name"] for each in CONFIG_MAPS if "files" in each]
    objects = {
        secret: {name: site.checkout / folder / name for name in names.split(",")},
        policies: {file.name: file for file in site.checkout.glob("deploy/policies/*")},
        certificates: {file.name: file for file in site.checkout.glob("deploy/secrets/tls/*")},
    }
    pods = {
        f"deployment/{each['metadata']['name']}": _pod(
            site, each["spec"]["template"]["spec"], objects
        )
        for each in manifests()
        if each["kind"] == "Deployment"
    }

    def execute(pattern: str) -> Program:
        words = guide_command(f"kubectl .* exec .*{pattern}")
        start, end = words.index("--"), words.index("<") if "<" in words else None
        pod = pods[words[start - 1]]
        return Program(pod.machine, words[start + 1 : end], pod.variables)

    services = [pod for pod in pods.values() if pod.command[0] != "sleep"]
    return Platform(services, execute("doctor"), execute("migrate"))


# -- systemd


def _unit(machine: Machine, name: str) -> Program:
    settings, credentials = unit(name), f"/run/credentials/{name}"
    assert (machine.root / "etc/systemd/system" / name).exists()
    for credential in settings["LoadCredential"]:
        key, _, source = credential.partition(":")
        machine.mount(Path(machine.translate(source)), f"{credentials}/{key}")
    for directory in settings.get("RuntimeDirectory", ()):
        (machine.root / "run" / directory).mkdir()
    variables = _assignments(line.replace("%d", credentials) for line in settings["Environment"])
    for file in settings["EnvironmentFile"]:  # These override `Environment`.
        text = Path(machine.translate(file)).read_text().replace(str(machine.root), "")
        variables |= _assignments(shlex.split(text, comments=True))
    return Program(machine, settings["ExecStart"][0].split(), variables)


def on_systemd(site: Site) -> Platform:
    """Install every unit on one machine, by running the `install` commands in their comments."""
    require_linux("GNU install, which the units' instructions use")
    machine = site.machine("host", LOCALHOST, f"{LOCALHOST}:5672")
    files = sorted(site.checkout.glob("deploy/systemd/*"))
    for file in files:
        for command in re.findall(r"^# +(install .*)", file.read_text(), re.MULTILINE):
            subprocess.run(machine.translate(command).split(), cwd=site.checkout, check=True)
    for file in [*machine.root.glob("etc/**/*"), *machine.root.glob("usr/**/*")]:
        if file.is_file():
            file.write_text(machine.translate(file.read_text()))
    row = re.findall(r"^\| systemd \|.*\| `(.+)` \| `(.+)` \|$", GUIDE, re.MULTILINE)[0]
    for source, target in zip(("policies", "secrets/tls"), row, strict=True):
        for file in (site.checkout / "deploy" / source).iterdir():
            shutil.copy(file, machine.translate(f"{target}/{file.name}"))

    def sudo(pattern: str) -> Program:
        _, *words = guide_command(f"sudo .*{pattern}")
        command = ["env", *(words[: words.index("<")] if "<" in words else words)]
        return Program(machine, command, {"PATH": f"/usr/local/sbin:{os.defpath}"})

    units = [_unit(machine, file.name) for file in files if file.suffix == ".service"]
    return Platform(units, sudo("doctor"), sudo("migrate"))
