"""How the cost of each command grows with its input.

The cost is CPU time, including that of PostgreSQL, but not that of the broker or the worker. It
includes the program's start-up, so a command that is linear in its input grows less than tenfold.
The elapsed time is also reported, because it shows a command that waits.
"""

import asyncio
import json
import resource
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple
from urllib.request import ProxyHandler, Request, build_opener

from actors.broker.node import free_ports
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import ENGINE_EVENTS
from actors.broker.transport import Message
from actors.policy import load_bundled
from actors.timeline import audit_messages
from statecharts.base.time import from_rfc3339, to_rfc3339
from tests.bench.command_inputs import Inputs, hand_history, scenario_file, tiered_policy
from tests.bench.harness import (
    EXECUTABLE,
    POLL_SECONDS,
    STALL_SECONDS,
    Service,
    cpu_seconds,
    environment,
    install_node_program,
    wait_for,
)
from tests.bench.report import BenchmarkError, Result, show_progress
from tests.support.archiver import simulated_records
from tests.support.postgres import Postgres, find_postgres

ENGINES = Path(__file__).with_name("engines")
RECORDS_PER_MESSAGE = 20
SAMPLE_CPU_SECONDS = 0.2
"""A request is repeated until it has used this much, because /proc counts in steps of 10 ms."""

Command = Sequence[str | Path]


class Cost(NamedTuple):
    """What one run of a command took, in seconds, and a description of its input."""

    size: str
    cpu: float
    elapsed: float


def measure(
    open_service: Callable[[], AbstractContextManager[Service]], small: Inputs
) -> Iterator[Result]:
    """Run every command on the small inputs and on the large ones, and yield its growth."""
    if (programs := find_postgres()) is None:
        raise BenchmarkError("PostgreSQL is not installed; run `tests/setup.sh postgresql`")
    runs = []
    with tempfile.TemporaryDirectory() as root, Postgres.running(programs) as postgres:
        engines = _install_engines(Path(root))
        for label, inputs in (("small", small), ("large", small.enlarged())):
            show_progress(f"  {label} inputs")
            directory = Path(root, label)
            directory.mkdir()
            with open_service() as service:
                run = Run(inputs, directory, service, postgres)
                run.time_everything(engines)
            runs.append(run.costs)
    yield from describe(*runs)


def describe(small: Mapping[str, Cost], large: Mapping[str, Cost]) -> Iterator[Result]:
    """Yield each command's costs, and their growth if the command has an input."""
    for name, first in small.items():
        second = large[name]
        if not first.size:
            yield Result(name, min(first.cpu, second.cpu) * 1000, "ms of CPU")
            continue
        yield Result(f"{name}: {first.size}", first.cpu * 1000, "ms of CPU")
        yield Result(f"{name}: {second.size}", second.cpu * 1000, "ms of CPU")
        yield Result(f"{name}: {second.size}", second.elapsed * 1000, "ms elapsed")
        yield Result(f"{name}: growth", second.cpu / first.cpu, "times the CPU")


@dataclass
class Run:
    """Times the commands on inputs of one size."""

    inputs: Inputs
    directory: Path
    service: Service
    postgres: Postgres
    costs: dict[str, Cost] = field(default_factory=dict)

    def time_everything(self, engines: Mapping[str, Command]) -> None:
        self._time_start_up()
        self._time_policies()
        self._time_demo()

        events = self.inputs.events()
        file = self._write("events.jsonl", "\n".join(event.body.decode() for event in events))
        self._time("simulate", f"{self.inputs.turns:,} turns", ["simulate", file])

        records = simulated_records(events)
        # A prune stops at the first newer record, so it would delete little in any other order.
        records.sort(key=lambda record: from_rfc3339(record["time"]))
        asyncio.run(_publish(self.service, _audit_messages(records)))
        asyncio.run(self.service.start_worker())
        self._time_archive("SQLite", str(self.directory / "archive.db"), records)
        self._time_archive("PostgreSQL", self.postgres.create_database(), records)
        self._time_clients(engines)
        self._time_broker_commands()

    def _time_start_up(self) -> None:
        for command in ("--version", "--help", "config", "schema", "policy list"):
            self._time(command, "", command.split())
        self._time("a mistyped command", "", ["explian"], statuses=(2,))

    def _time_policies(self) -> None:
        tiers = self.inputs.tiers
        old = self._write("old.yaml", tiered_policy("old", tiers, shortest_seconds=10))
        new = self._write("new.yaml", tiered_policy("new", tiers, shortest_seconds=12))
        size = f"{tiers} tiers"
        for command in ("check", "show", "explain"):
            self._time(f"policy {command}", size, ["policy", command, old])
        self._time("policy diff", size, ["policy", "diff", old, new])
        self._time("diagram", size, ["diagram", "--policy", old, "--format", "dot"])

        scenarios = self.inputs.scenarios
        file = self._write("scenarios.yaml", scenario_file(scenarios))
        self._time("policy test", f"{scenarios:,} scenarios", ["policy", "test", file])

    def _time_demo(self) -> None:
        hands = self.inputs.hands
        file = self._write("hands.phhs", hand_history(hands))
        self._time("demo --hands", f"{hands:,} hands", ["demo", "--hands", file, "--speed=10000"])

    def _time_archive(self, database: str, url: str, records: list[Any]) -> None:
        """Fill an archive from the audit stream, read it, and finally delete from it."""
        size = f"{self.inputs.turns:,} turns"
        turn = records[0]["data"]
        player = turn["player_id"]
        halfway = to_rfc3339(self.inputs.halfway)
        confirmed = ["--reason=benchmark", "--user=benchmark", "--yes"]

        def time_command(name: str, *arguments: str, statuses: Sequence[int] = (0,)) -> None:
            command = [*name.split(), *arguments]
            self._time(f"{name}, {database}", size, command, statuses, SEATWARDEN_ARCHIVE_URL=url)

        self._execute([EXECUTABLE, "archive", "migrate", "--archive", url])
        time_command("archive run", "--once")
        time_command("explain --hand", turn["hand_id"])
        time_command("explain --player", player)
        time_command("explain --since", halfway)
        time_command("archive report")
        time_command("archive verify")
        time_command("archive export")
        time_command("archive export --format csv")
        # The benchmark's broker is not set up for production, so `doctor` may find errors.
        time_command("doctor", f"--timeout={STALL_SECONDS}", statuses=(0, 1))
        self._time_console(database, url, size, player)
        time_command("archive erase", "--player", player, *confirmed)
        time_command("archive prune", "--before", halfway, *confirmed)

    def _time_console(self, database: str, url: str, size: str, player: str) -> None:
        with _open_console(url, self._environment()) as console:
            search = f"/api/turns?q={player}"
            if not console.request(search)["turns"]:
                raise BenchmarkError(f"the console found no turn of {player}")
            self._time_request(f"console's search, {database}", size, console, search)
            self._time_request(f"console's report, {database}", size, console, "/api/report")

            if database == "SQLite":  # Once is enough, because the simulator reads no archive.
                scenarios = self.inputs.console_scenarios
                body = {"scenario": scenario_file(scenarios)}
                size = f"{scenarios} scenarios"
                self._time_request("console's simulator", size, console, "/api/simulate", body)

    def _time_clients(self, engines: Mapping[str, Command]) -> None:
        turns = self.inputs.live_turns
        for client, engine in engines.items():
            with self._timing(f"{client} client", f"{turns:,} turns"):
                output = self._execute([*engine, self.service.url, str(turns)])
            outcomes = output.splitlines()
            if outcomes != ["fold by decision"] * turns:
                raise BenchmarkError(f"the {client} client's turns ended wrongly: {set(outcomes)}")

    def _time_broker_commands(self) -> None:
        for command in ("shards", "topology check"):
            self._time(command, "", command.split())
        count = self.inputs.dead_letters
        asyncio.run(_cause_dead_letters(self.service, count))
        self._time("dead-letters list", f"{count:,} messages", ["dead-letters", "list"])

    def _time(
        self,
        name: str,
        size: str,
        arguments: Command,
        statuses: Sequence[int] = (0,),
        **settings: str,
    ) -> None:
        with self._timing(name, size):
            self._execute([EXECUTABLE, *arguments], statuses, **settings)

    @contextmanager
    def _timing(self, name: str, size: str) -> Iterator[None]:
        """Record the cost of the programs that run to their end within the block."""

        def used() -> float:
            children = resource.getrusage(resource.RUSAGE_CHILDREN)
            return children.ru_utime + children.ru_stime + _family_cpu_seconds(self.postgres.pid)

        used_before = used()
        started = time.monotonic()
        yield
        self.costs[name] = Cost(size, used() - used_before, time.monotonic() - started)

    def _time_request(
        self, name: str, size: str, console: WebConsole, path: str, body: object = None
    ) -> None:
        def used() -> float:
            return cpu_seconds(console.pid) + _family_cpu_seconds(self.postgres.pid)

        console.request(path, body)  # The first request also imports modules and connects.
        used_before = used()
        started = time.monotonic()
        requests = 0
        cpu = 0.0
        while cpu < SAMPLE_CPU_SECONDS:
            console.request(path, body)
            requests += 1
            cpu = used() - used_before
        self.costs[name] = Cost(size, cpu / requests, (time.monotonic() - started) / requests)

    def _execute(self, command: Command, statuses: Sequence[int] = (0,), **settings: str) -> str:
        variables = self._environment() | {"SEATWARDEN_AMQP_URL": self.service.url} | settings
        return _execute(command, self.directory, variables, statuses)

    def _environment(self) -> dict[str, str]:
        return environment(self.service.shards)

    def _write(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.write_text(text, encoding="utf-8")
        return path


class WebConsole(NamedTuple):
    """A running `seatwarden console`."""

    pid: int
    origin: str
    token: str

    def request(self, path: str, body: object = None) -> Any:
        """Return the response to a GET request, or to a POST request if there is a body."""
        headers = {"Authorization": f"Bearer {self.token}", "Origin": self.origin}
        data = None if body is None else json.dumps(body).encode()
        request = Request(self.origin + path, data, headers)  # noqa: S310 - on loopback
        with build_opener(ProxyHandler({})).open(request, timeout=STALL_SECONDS) as response:
            return json.load(response)


@contextmanager
def _open_console(archive_url: str, variables: dict[str, str]) -> Iterator[WebConsole]:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    token = secrets.token_hex()
    command = [EXECUTABLE, "console", "--listen", address, "--archive", archive_url]
    variables = variables | {"SEATWARDEN_CONSOLE_TOKEN": token}
    with (
        tempfile.TemporaryFile("a+") as log,
        subprocess.Popen(command, env=variables, stdout=log, stderr=log) as process,
    ):
        try:
            console = WebConsole(process.pid, f"http://{address}", token)
            _wait_until_serving(console, process)
            yield console
        except OSError as error:
            log.seek(0)
            raise BenchmarkError(f"the console failed: {error}\n{log.read()[-2000:]}") from error
        finally:
            process.kill()


def _wait_until_serving(console: WebConsole, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + STALL_SECONDS
    while True:
        try:
            console.request("/api/info")
        except OSError:
            if process.poll() is not None or time.monotonic() > deadline:
                raise
            time.sleep(POLL_SECONDS)
        else:
            return


def _install_engines(directory: Path) -> dict[str, Command]:
    """Return the program that plays turns through each client."""
    engines: dict[str, Command] = {"Python": [sys.executable, ENGINES / "engine.py"]}
    if shutil.which("npm"):
        engines["Node.js"] = ["node", install_node_program(ENGINES / "engine.mjs", directory)]
    else:
        show_progress("  skipping Node.js, which is not installed; run `tests/setup.sh node`")
    return engines


def _execute(
    command: Command, directory: Path, variables: Mapping[str, str], statuses: Sequence[int] = (0,)
) -> str:
    """Return a program's output. Raise `BenchmarkError` if its exit status is not expected."""
    result = subprocess.run(
        command, cwd=directory, env=variables, capture_output=True, text=True, check=False
    )
    if result.returncode not in statuses:
        name = " ".join(map(str, command[:3]))
        output = (result.stdout + result.stderr)[-2000:]
        raise BenchmarkError(f"{name} exited with status {result.returncode}:\n{output}")
    return result.stdout


def _family_cpu_seconds(pid: int) -> float:
    """Return the CPU time of a process and its children, including those that have exited."""
    children = Path(f"/proc/{pid}/task/{pid}/children")
    while True:
        # A child that exits during the reading would be counted twice or not at all.
        with suppress(FileNotFoundError, ProcessLookupError):
            members = children.read_text()
            total = cpu_seconds(pid, with_exited_children=True)
            total += sum(cpu_seconds(int(child)) for child in members.split())
            if children.read_text() == members:
                return total
        if not children.exists():
            raise BenchmarkError("PostgreSQL has exited")


def _audit_messages(records: list[Any]) -> list[Message]:
    policies = load_bundled().by_digest
    messages = []
    for first in range(0, len(records), RECORDS_PER_MESSAGE):
        messages += audit_messages.encode(records[first : first + RECORDS_PER_MESSAGE], policies)
    return messages


async def _publish(service: Service, messages: list[Message]) -> None:
    connection = await RabbitTransport(service.url).connect()
    try:
        for message in messages:
            await connection.publish(message)
    finally:
        await connection.close()


async def _cause_dead_letters(service: Service, count: int) -> None:
    """Publish invalid events, and wait until the worker has refused them all."""
    bodies = (f"not an event {number}".encode() for number in range(count))
    await _publish(service, [Message(ENGINE_EVENTS, routing_key("t1"), body) for body in bodies])
    await wait_for(lambda: service.metrics()["refused_events_total"] >= count, "the dead letters")
