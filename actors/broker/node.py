"""Find RabbitMQ on this machine and run private nodes.

A node listens on loopback only, needs no root, and keeps its data in a temporary directory. Its
processes and data are removed even if the process that started it is killed.

That cleanup is done by *watchdogs*, which are small shell scripts. Each watchdog reads from a pipe
that this process holds open, and acts when the pipe closes. The pipe also closes if this process
dies.

A node's ports are drawn at random, and stay free for the seconds that it needs to boot. Another
program can take one of them meanwhile. So an open port does not show that the node or its port
mapper (epmd) is ready. Only their own logs show that.
"""

import os
import re
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Self

LOCALHOST = "127.0.0.1"
TIMEOUT_SECONDS = 120  # generous: a node starts in five seconds on an idle machine
START_ATTEMPTS = 5

# What epmd and RabbitMQ print once they listen on all their ports.
_EPMD_LISTENING = "entering the main select() loop"
_NODE_LISTENING = " completed with "
# What they print before they exit, if one of their ports is taken.
_PORT_IN_USE = re.compile(
    "already a epmd running|Address already in use|dist_port_already_used|eaddrinuse"
)

_CONFIG = """
disk_free_limit.absolute = 50MB
log.file = false
log.console = true
log.console.level = warning
"""

# Keep Erlang distribution on loopback, and stop idle schedulers from busy-waiting.
_ERLANG_ARGS = "-kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none"

_HOMEBREW_PREFIXES = ("/opt/homebrew", "/usr/local", "/home/linuxbrew/.linuxbrew")
_NOT_INSTALLED = """RabbitMQ is not installed. Use an existing broker with --amqp, or install it:
  make dev                                       (in a checkout of seatwarden)
  conda install -c conda-forge rabbitmq-server   (no root needed)
  brew install rabbitmq
  sudo apt-get install rabbitmq-server"""

# Starts a program. The shell first writes its process id to the watchdog's pipe, which it has as
# its standard input, so the program never runs without a watchdog that can kill it.
_REGISTER_AND_RUN = 'echo $$ >&0; exec "$@" </dev/null'
# A watchdog that reads the id of a process group, and kills that group when the pipe closes.
_KILL_GROUP = 'read -r group || exit; read -r _; kill -s KILL -- "-$group" 2>/dev/null'
# A watchdog that removes a directory when the pipe closes. It repeats the removal, because a dying
# node may still be writing files.
_REMOVE_DIRECTORY = """
read -r _
while [ -e "$0" ]; do rm -rf "$0"; sleep 0.05; done 2>/dev/null
"""


class NodeError(Exception):
    """RabbitMQ is missing, or a node failed to start or to run a command."""


class PortInUseError(NodeError):
    """A node or its epmd exited, because another program had taken one of its ports."""


@dataclass(frozen=True, order=True)
class Installation:
    """A RabbitMQ installation.

    Attributes:
        version: Major and minor version.
        root: The directory that contains `sbin` and `plugins`.
    """

    version: tuple[int, int]
    root: Path

    def __str__(self) -> str:
        return ".".join(map(str, self.version))

    @property
    def search_path(self) -> str:
        """A `PATH` with this installation's scripts and its Erlang."""
        directories = [self.root / "sbin", self.root.parent / "erlang" / "bin"]  # conda's layout
        if self.root.match("Cellar/rabbitmq/*"):  # Homebrew may pin an Erlang that is not on PATH
            erlangs = self.root.parents[2].glob("opt/erlang*/lib/erlang/bin")
            directories += sorted(erlangs, reverse=True)
        if erl := shutil.which("erl"):
            directories.append(Path(erl).resolve().parent)
        own = [str(directory) for directory in directories]
        return os.pathsep.join([*own, os.defpath, *os.get_exec_path()])


def installations() -> Iterator[Installation]:
    """Yield the installations on `PATH`, then those of conda, Homebrew, the system and `make`."""
    for root in _possible_roots():
        if not os.access(root, os.X_OK):
            continue
        for application in root.glob("plugins/rabbit-*.*.*"):
            major, minor, *_ = application.name.removeprefix("rabbit-").split(".")
            yield Installation((int(major), int(minor)), root.resolve())


def _possible_roots() -> Iterator[Path]:
    prefixes = [Path(os.environ.get("CONDA_PREFIX") or sys.prefix)]
    if server := shutil.which("rabbitmq-server"):
        prefixes.insert(0, Path(server).resolve().parent.parent)
    for prefix in prefixes:
        yield prefix
        yield prefix / "lib/rabbitmq"
    for homebrew in _HOMEBREW_PREFIXES:
        yield Path(homebrew, "opt/rabbitmq")
    # Search Debian's directory directly. Its command on PATH is only a wrapper, which switches to
    # the rabbitmq user.
    yield from Path("/usr/lib/rabbitmq/lib").glob("rabbitmq_server-*")
    # tests/setup.sh installs here.
    cache = Path(os.environ.get("SEATWARDEN_TEST_CACHE") or Path.home() / ".cache" / "seatwarden")
    yield from sorted(cache.glob("rabbitmq-*/lib/rabbitmq"), reverse=True)


def find_installation() -> Installation:
    """Return the first of `installations`, or raise `NodeError` with installation instructions."""
    for installation in installations():
        return installation
    raise NodeError(_NOT_INSTALLED)


def _start_watchdog(script: str, *arguments: str) -> subprocess.Popen[bytes]:
    """Run a script in its own session, where signals for other process groups do not reach it."""
    argv = ["/bin/sh", "-c", script, *arguments]
    return subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True)


class ProcessGroup:
    """A program and its children, which are killed at the latest when this process exits."""

    def __init__(self, argv: Sequence[str], environment: Mapping[str, str], log: Path) -> None:
        """Start the program in the directory of `log`, to which its output is appended."""
        self._watchdog = _start_watchdog(_KILL_GROUP)
        self._log = log
        with log.open("ab") as output:
            self._log_offset = output.tell()
            self.leader = subprocess.Popen(
                ["/bin/sh", "-c", _REGISTER_AND_RUN, "sh", *argv],
                env=environment,
                cwd=log.parent,
                stdin=self._watchdog.stdin,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    @property
    def output(self) -> str:
        """What the processes have written, without the earlier contents of the log."""
        return self._log.read_bytes()[self._log_offset :].decode(errors="replace")

    def kill(self) -> None:
        """Send SIGKILL to every process that is left."""
        self._watchdog.communicate()
        self.leader.wait()


def _check_running(processes: ProcessGroup, name: str) -> None:
    """Raise `PortInUseError` or `NodeError`, with the program's output, if it has exited."""
    if processes.leader.poll() is None:
        return
    output = processes.output
    if _PORT_IN_USE.search(output):
        raise PortInUseError(
            f"{name} exited, because one of its ports is in use:\n{output[-5000:]}"
        )
    raise NodeError(f"{name} exited:\n{output[-5000:]}")


@dataclass(frozen=True)
class Home:
    """What the nodes of a cluster share: a directory, an Erlang cookie and a port mapper (epmd)."""

    installation: Installation
    directory: Path
    environment: Mapping[str, str]


@contextmanager
def home(installation: Installation) -> Iterator[Home]:
    """Create a temporary home for nodes and run its epmd."""
    directory = Path(tempfile.mkdtemp(prefix="seatwarden-node-"))
    with _start_watchdog(_REMOVE_DIRECTORY, str(directory)):
        cookie = directory / ".erlang.cookie"
        cookie.write_text(secrets.token_hex(16))
        cookie.chmod(0o400)
        (port,) = free_ports(1)
        # Nothing is inherited, so the user's own RabbitMQ and Erlang settings have no effect.
        environment = {
            "PATH": installation.search_path,
            "LANG": "C.UTF-8",
            "HOME": str(directory),
            "ERL_EPMD_ADDRESS": LOCALHOST,
            "ERL_EPMD_PORT": str(port),
        }
        # Start epmd here. Erlang would otherwise start it as a daemon that outlives the node.
        # It reports that it is listening only at the second debug level.
        epmd = ProcessGroup(["epmd", "-d", "-d"], environment, directory / "epmd.log")

        def is_listening() -> bool:
            _check_running(epmd, "epmd")
            return _EPMD_LISTENING in epmd.output

        try:
            wait_until(is_listening, "epmd to start")
            yield Home(installation, directory, environment)
        finally:
            epmd.kill()


class Node:
    """One RabbitMQ node. Methods block, so async code should call the slow ones in a thread.

    Attributes:
        directory: Holds the data, `rabbitmq.conf` and `enabled_plugins`.
        port: The AMQP port, which stays the same across restarts.
    """

    def __init__(
        self, home: Home, name: str = "rabbit", extra_config: str = "", port: int | None = None
    ) -> None:
        """Prepare a node without starting it. `extra_config` is appended to rabbitmq.conf."""
        self.name = f"{name}@localhost"
        self.installation = home.installation
        self.directory = home.directory / name
        free_port, distribution_port = free_ports(2)
        self.port = port or free_port
        self._processes: ProcessGroup | None = None

        self.directory.mkdir()
        (self.directory / "rabbitmq.conf").write_text(_CONFIG + extra_config)
        (self.directory / "enabled_plugins").write_text("[].\n")
        self.environment = {
            **home.environment,
            "RABBITMQ_NODENAME": self.name,
            "RABBITMQ_NODE_IP_ADDRESS": LOCALHOST,
            "RABBITMQ_NODE_PORT": str(self.port),
            "RABBITMQ_DIST_PORT": str(distribution_port),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": _ERLANG_ARGS,
            "RABBITMQ_CTL_ERL_ARGS": _ERLANG_ARGS,
            "RABBITMQ_MNESIA_BASE": f"{self.directory}/mnesia",
            "RABBITMQ_LOG_BASE": f"{self.directory}/log",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.directory}/enabled_plugins",
            "RABBITMQ_CONFIG_FILE": f"{self.directory}/rabbitmq.conf",
            "RABBITMQ_ADVANCED_CONFIG_FILE": f"{self.directory}/advanced.config",
            "RABBITMQ_CONF_ENV_FILE": os.devnull,
            "ERL_CRASH_DUMP": f"{self.directory}/erl_crash.dump",
        }

    @classmethod
    @contextmanager
    def running(
        cls, installation: Installation, extra_config: str = "", port: int | None = None
    ) -> Iterator[Self]:
        """Run a temporary node in its own home. If a drawn port is taken, start again on others.

        Args:
            installation: The RabbitMQ to run.
            extra_config: Appended to rabbitmq.conf.
            port: The AMQP port. By default, it is drawn like the node's other ports.

        Raises:
            NodeError: If `port` is in use, or the node fails to start.
        """
        for attempt in range(1, START_ATTEMPTS + 1):
            # Check before each attempt, because this port may be the one that made the last fail.
            if port and is_open(port):
                raise NodeError(f"port {port} is already in use; choose another")
            with ExitStack() as stack:
                try:
                    node_home = stack.enter_context(home(installation))
                    node = cls(node_home, extra_config=extra_config, port=port)
                    stack.callback(node.kill)
                    node.launch()
                    node.wait()
                except PortInUseError:
                    if attempt == START_ATTEMPTS:
                        raise
                else:
                    yield node
                    return

    @property
    def url(self) -> str:
        """The URL of the default virtual host."""
        return f"amqp://guest:guest@{LOCALHOST}:{self.port}/"

    @property
    def log(self) -> str:
        """Everything the node has logged."""
        return (self.directory / "node.log").read_text(errors="replace")

    def launch(self) -> None:
        """Start the node without waiting."""
        log = self.directory / "node.log"
        self._processes = ProcessGroup(["rabbitmq-server"], self.environment, log)

    def wait(self) -> None:
        """Wait until the node has booted and all its listeners accept connections.

        Raises:
            PortInUseError: If another program has taken one of the node's ports.
            NodeError: If the node exits or takes too long. The message includes its log.
        """
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (self._is_listening() and self.eval("rabbit:is_booted()") == "true"):
            self.check_running()
            if time.monotonic() > deadline:
                raise NodeError(f"{self.name} timed out during start-up:\n{self.log[-5000:]}")
            time.sleep(0.05)

    def check_running(self) -> None:
        """Raise `NodeError` with the node's log if it has exited."""
        if self._processes is None:
            raise NodeError(f"the RabbitMQ node {self.name} is not running")
        _check_running(self._processes, f"the RabbitMQ node {self.name}")

    def kill(self) -> None:
        """Kill the node with SIGKILL, if it is running. Its data is kept."""
        was_listening = self._is_listening()
        processes = self._processes
        self._processes = None
        if processes is not None:
            processes.kill()
        # The Erlang VM is a grandchild of this process, which cannot wait for it directly. Wait for
        # its port to close instead. If the node was not listening, the port may belong to another
        # program, and never close.
        if was_listening:
            wait_until(lambda: not is_open(self.port), f"{self.name} to exit")

    def eval(self, expression: str) -> str:
        """Evaluate Erlang in the node and return the result as text. Takes milliseconds.

        Raises:
            NodeError: If the expression raises or the node cannot be reached.
        """
        caller = f"caller-{secrets.token_hex(8)}"  # concurrent callers need distinct names
        reply = self._run("erl_call", "-h", caller, "-n", self.name, "-e", stdin=f"{expression}.\n")
        if not reply.startswith("{ok, "):
            raise NodeError(f"{expression}: {reply}")
        return reply.removeprefix("{ok, ").removesuffix("}")

    def add_vhost(self) -> str:
        """Create a virtual host and return its name."""
        name = f"test-{secrets.token_hex(6)}"
        self.eval(
            f'Name = <<"{name}">>, All = <<".*">>, User = <<"guest">>,'
            " ok = rabbit_vhost:add(Name, User),"
            " ok = rabbit_auth_backend_internal:set_permissions(User, Name, All, All, All, User),"
            " ok = rabbit_vhost:await_running_on_all_nodes(Name, 60_000)"
        )
        return name

    def delete_vhost(self, name: str) -> None:
        """Delete a virtual host with its queues, and close its connections."""
        self.eval(f'rabbit_vhost:delete(<<"{name}">>, <<"guest">>)')

    def _is_listening(self) -> bool:
        if self._processes is None or self._processes.leader.poll() is not None:
            return False
        return _NODE_LISTENING in self._processes.output

    def _run(self, *argv: str, stdin: str = "") -> str:
        try:
            return subprocess.check_output(
                argv,
                env=self.environment,
                input=stdin,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=TIMEOUT_SECONDS,
            ).strip()
        except FileNotFoundError:
            raise NodeError(f"{argv[0]} was not found; add Erlang's bin folder to PATH") from None
        except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
            raise NodeError(f"{error}\n{error.output}") from None


def wait_until(condition: Callable[[], bool], description: str) -> None:
    """Poll until `condition` holds.

    Raises:
        NodeError: After `TIMEOUT_SECONDS`.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise NodeError(f"timed out waiting for {description}")
        time.sleep(0.05)


def free_ports(count: int) -> list[int]:
    """Return unused ports below the ephemeral range.

    With an ephemeral port, a client retrying a stopped broker could be assigned the broker's port
    as its source port and connect to itself.
    """
    free: list[int] = []
    while len(free) < count:
        port = secrets.choice(range(20_000, 32_000))
        if port not in free and not is_open(port):
            free.append(port)
    return free


def is_open(port: int) -> bool:
    """Return whether the port accepts connections."""
    with socket.socket() as probe:
        return probe.connect_ex((LOCALHOST, port)) == 0
