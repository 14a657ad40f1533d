"""A private PostgreSQL server on the loopback interface."""

import copy
import os
import secrets
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

import psycopg

from actors.broker.node import LOCALHOST, ProcessGroup, free_ports
from tests.support.tools import require_linux

TIMEOUT_SECONDS = 60

# PostgreSQL refuses to run as root.
_NOBODY = 65534
_UNPRIVILEGED = ("setpriv", f"--reuid={_NOBODY}", f"--regid={_NOBODY}", "--clear-groups")


def find_postgres() -> Path | None:
    """Return the directory of the server's programs, if PostgreSQL is installed."""
    cache = Path(os.environ.get("SEATWARDEN_TEST_CACHE") or Path.home() / ".cache/seatwarden")
    debian = sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    path = os.pathsep.join(map(str, [*debian, cache / "postgresql/bin", *os.get_exec_path()]))
    server = shutil.which("postgres", path=path)
    return Path(server).resolve().parent if server else None


class Postgres:
    """A server that requires passwords and exits with the test process."""

    def __init__(self, programs: Path, directory: Path) -> None:
        self.programs = programs
        self._directory = directory
        (self.port,) = free_ports(1)
        self._password = secrets.token_hex()
        self._process: ProcessGroup | None = None

    @classmethod
    @contextmanager
    def running(cls, programs: Path) -> Iterator[Self]:
        """Create and start a server, and remove it afterwards."""
        with tempfile.TemporaryDirectory(prefix="seatwarden-postgres-") as directory:
            server = cls(programs, Path(directory))
            server._initialize()
            try:
                server._start_on_a_free_port()
                yield server
            finally:
                server.stop()

    @property
    def pid(self) -> int:
        """The id of the running server's main process."""
        assert self._process is not None
        return self._process.leader.pid

    def url(self, database: str = "postgres") -> str:
        """Return the superuser's URL."""
        return f"postgresql://postgres:{self._password}@{LOCALHOST}:{self.port}/{database}"

    def create_database(self) -> str:
        """Create an empty database and return its URL."""
        name = f"test_{secrets.token_hex(8)}"
        with psycopg.connect(self.url(), autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {name}")
        return self.url(name)

    def start(self) -> None:
        """Start the server, if it is stopped, and wait until it accepts connections."""
        if self._process is not None:
            return
        log = self._directory / "log"
        command = self._command("postgres", "-h", LOCALHOST, "-p", str(self.port), "-k", "")
        self._process = ProcessGroup(command, {"LC_ALL": "C"}, log)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while subprocess.call([self.programs / "pg_isready", "--quiet", "--dbname", self.url()]):
            assert self._process.leader.poll() is None, log.read_text()
            assert time.monotonic() < deadline, log.read_text()
            time.sleep(0.05)

    def _start_on_a_free_port(self) -> None:
        """Start the server. Another test's server can take the port after it has been drawn."""
        while True:
            try:
                return self.start()
            except AssertionError as error:
                if "Address already in use" not in str(error):
                    raise
            self.stop()
            (self._directory / "log").unlink()
            (self.port,) = free_ports(1)

    def stop(self) -> None:
        """Stop without a checkpoint, so that the next start is a crash recovery."""
        process, self._process = self._process, None
        if process is not None:
            process.leader.send_signal(signal.SIGQUIT)
            process.leader.wait(TIMEOUT_SECONDS)
            process.kill()

    @contextmanager
    def switched_over(self, port: int) -> Iterator[None]:
        """Restart as a standby, and run a copy as the primary on another port."""
        self.stop()
        primary = copy.copy(self)
        primary.port, primary._directory = port, self._directory / "primary"  # noqa: SLF001
        (self._directory / "primary").mkdir()
        subprocess.run(["/bin/cp", "-Rp", "data", "primary"], cwd=self._directory, check=True)
        (self._directory / "data/standby.signal").touch()
        try:
            self.start()
            primary.start()
            yield
        finally:
            primary.stop()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend the server's processes. Its connections stay open, and nothing is answered."""
        require_linux("the list of child processes in /proc")
        assert self._process is not None
        os.kill(leader := self._process.leader.pid, signal.SIGSTOP)
        # Each child has a process group of its own.
        children = [*map(int, Path(f"/proc/{leader}/task/{leader}/children").read_text().split())]
        try:
            for pid in children:
                os.kill(pid, signal.SIGSTOP)
            yield
        finally:
            for pid in (*children, leader):
                os.kill(pid, signal.SIGCONT)

    def _initialize(self) -> None:
        password = self._directory / "password"
        password.write_text(self._password)
        if os.geteuid() == 0:
            for path in (self._directory, password):
                shutil.chown(path, _NOBODY)
        options = ("--auth=scram-sha-256", "--encoding=UTF8", "--no-locale", "--no-sync")
        command = self._command("initdb", "--username=postgres", f"--pwfile={password}", *options)
        subprocess.run(command, cwd=self._directory, stdout=subprocess.DEVNULL, check=True)

    def _command(self, program: str, *arguments: str) -> list[str]:
        prefix = _UNPRIVILEGED if os.geteuid() == 0 else ()
        return [*prefix, str(self.programs / program), "-D", "data", *arguments]
