"""A pytest plugin with two fixtures, each of which gives a test a running service.

`virtual_seatwarden` runs the service inside the test's event loop, in virtual time. `seatwarden`
runs it on RabbitMQ: one `seatwarden dev` process serves the whole session, and each test gets a new
virtual host and worker.
"""

import asyncio
import base64
import json
import os
import selectors
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import AsyncIterator, Callable, Generator, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from importlib import import_module
from inspect import signature
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit
from urllib.request import Request, urlopen
from uuid import uuid4

import pytest

from seatwarden_client._backend import failure_listeners
from seatwarden_client._virtual import Player, VirtualSeatwarden, serve

_virtual_fixture: Callable[..., Any]
try:
    from pytest_asyncio import fixture as _async_fixture
except ImportError:  # For an async test, pytest then asks the user to install it.
    _virtual_fixture = pytest.fixture()
else:
    _virtual_fixture = _async_fixture
    # pytest loads this plugin in every project, so it must also load with pytest-asyncio 0.23.
    if "loop_scope" in signature(_async_fixture).parameters:
        _virtual_fixture = _async_fixture(loop_scope="function")

__all__ = ["Player", "Seatwarden", "VirtualSeatwarden"]

_FAILED_ASSERTIONS = pytest.StashKey[list[BaseException]]()
_OBSTACLES = pytest.StashKey[list[str]]()
"""Why a test in virtual time could not succeed."""
_LIMIT_SECONDS = 1800
_TIMEOUT_SECONDS = 150
_EXIT_INVALID_INPUT = 2
# A stall on a busy machine must not count as an outage, which would move deadlines.
_SETTINGS = {"SEATWARDEN_OUTAGE_THRESHOLD_SECONDS": "60", "SEATWARDEN_LOG_FORMAT": "console"}
_OPTIONS = {
    "policy": ("", "the default policy: a name, or a file relative to pytest's rootdir"),
    "policies": ("", "a folder of your own policies, relative to pytest's rootdir"),
    "time_scale": ("20", "with a broker, divide the durations of policies by this (default: 20)"),
    "amqp_url": (
        "",
        "use this broker; it needs the management plugin and an administrator's login",
    ),
    "management_url": ("", "its management API (default: port 15672, or 15671 with TLS)"),
    "command": ("seatwarden", "the name or path of the seatwarden command"),
}


@dataclass(frozen=True)
class Seatwarden:
    """The value of the `seatwarden` fixture: a running service that no other test uses.

    Attributes:
        amqp_url: The URL for engines and gateways.
        console_url: The web console, or None if the service was installed without the `http` extra.
        archive_url: The test's archive, for `seatwarden explain --archive`.
        policy: The name of the default policy.
        time_scale: The factor by which policy durations are divided.
    """

    amqp_url: str
    console_url: str | None
    archive_url: str
    policy: str
    time_scale: float


def pytest_addoption(parser: pytest.Parser) -> None:
    """Register the `seatwarden_*` configuration options."""
    for name, (default, description) in _OPTIONS.items():
        parser.addini(f"seatwarden_{name}", description, default=default)


def pytest_configure(config: pytest.Config) -> None:
    """Register the `seatwarden` marker."""
    config.addinivalue_line(
        "markers",
        "seatwarden(policy=..., time_scale=..., limit_seconds=...): configure this test's service",
    )


@pytest.fixture(scope="session")
def seatwarden_environment() -> Mapping[str, str]:
    """Override this fixture to set the service's environment, such as `SEATWARDEN_POLICIES`."""
    return {}


@pytest.fixture(scope="session")
def _seatwarden_process(
    pytestconfig: pytest.Config,
    tmp_path_factory: pytest.TempPathFactory,
    seatwarden_environment: Mapping[str, str],
) -> Iterator[_DevProcess]:
    log = tmp_path_factory.mktemp("seatwarden") / "log"
    with closing(_DevProcess(pytestconfig, seatwarden_environment, log)) as process:
        process.start()
        yield process


@pytest.fixture
def seatwarden(
    request: pytest.FixtureRequest, _seatwarden_process: _DevProcess
) -> Iterator[Seatwarden]:
    """Provide a running service on an empty virtual host. Its log appears in failure reports.

    An assertion that fails in a callback, such as `on_outcome` or a table's loop, fails the test.
    """
    service = _seatwarden_process.new_service(_read_marker(request.node, "time_scale"))
    with _collect_failed_assertions(request.node):
        yield service
        sys.stderr.write(_seatwarden_process.read_log())


@_virtual_fixture  # type: ignore[untyped-decorator]
async def virtual_seatwarden(request: pytest.FixtureRequest) -> AsyncIterator[VirtualSeatwarden]:
    """Provide a service that runs in the test's event loop, and make that loop's time virtual.

    An assertion that fails in a callback, such as `on_outcome` or a table's loop, fails the test.
    """
    try:
        for module in ("actors.embedded", "looptime"):
            import_module(module)
    except ImportError as error:
        raise pytest.fail.Exception(
            f"virtual_seatwarden needs the service's package in this environment: {error}. Run"
            " `pip install 'path/to/seatwarden[testing]'`, and check that no module of your own is"
            " named `actors` or `statecharts`",
            pytrace=False,
        ) from None
    if not isinstance(asyncio.get_running_loop(), asyncio.BaseEventLoop):
        pytest.fail("virtual_seatwarden needs asyncio's own event loop", pytrace=False)
    if _shares_loop(request.node):
        # The service would stand still during the test, which would wait for it in real time.
        pytest.fail(
            "virtual_seatwarden needs a test with its own event loop. Mark the test with"
            " @pytest.mark.asyncio(loop_scope='function')",
            pytrace=False,
        )

    options = _read_marker(request.node, "limit_seconds")
    root = request.config.rootpath
    policy = str(options.get("policy") or request.config.getini("seatwarden_policy") or "adda52")
    if (root / policy).is_file():
        policy = str(root / policy)
    folder = request.config.getini("seatwarden_policies")
    policies = root / folder if folder else None
    limit_seconds = options.get("limit_seconds", _LIMIT_SECONDS)

    obstacles: list[str] = []
    request.node.stash[_OBSTACLES] = obstacles
    with _collect_failed_assertions(request.node):
        async with serve(policy, policies, limit_seconds, obstacles.append) as service:
            yield service


def _shares_loop(item: pytest.Item) -> bool:
    """Return whether pytest-asyncio will run a test in an event loop that other tests use too."""
    marker = item.get_closest_marker("asyncio")
    if marker is None:
        return False
    default = "function"
    with suppress(ValueError):  # Before version 0.26, pytest-asyncio has no such option.
        default = item.config.getini("asyncio_default_test_loop_scope")
    scope: str = marker.kwargs.get("loop_scope") or marker.kwargs.get("scope") or default
    return scope != "function"


def _read_marker(item: pytest.Item, option: str) -> dict[str, Any]:
    """Return the options of a test's markers, which may be `policy` and the fixture's own."""
    options: dict[str, Any] = {}
    for marker in item.iter_markers("seatwarden"):
        if marker.args or marker.kwargs.keys() - {"policy", option}:
            pytest.fail(f"the seatwarden marker takes only policy= and {option}=", pytrace=False)
        options = {**marker.kwargs, **options}  # The closest marker comes first.
    return options


@contextmanager
def _collect_failed_assertions(item: pytest.Item) -> Iterator[None]:
    failed_assertions: list[BaseException] = []
    item.stash[_FAILED_ASSERTIONS] = failed_assertions

    def collect(error: BaseException) -> None:
        if isinstance(error, BaseExceptionGroup):
            for each in error.exceptions:
                collect(each)
        elif isinstance(error, AssertionError | pytest.fail.Exception):
            failed_assertions.append(error)

    failure_listeners.append(collect)
    try:
        yield
    finally:
        failure_listeners.remove(collect)
    _raise_failed_assertion(item)  # A callback may have run while a fixture was closing.


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Fail a test that could not finish, or in whose callback an assertion has failed."""
    __tracebackhide__ = True
    try:
        yield
    finally:
        if obstacles := item.stash.get(_OBSTACLES, None):
            _raise_failed_assertion(item)  # It may be what the test was waiting for.
            pytest.fail(obstacles[0])
    _raise_failed_assertion(item)


def _raise_failed_assertion(item: pytest.Item) -> None:
    __tracebackhide__ = True
    if failed_assertions := item.stash.get(_FAILED_ASSERTIONS, None):
        first = failed_assertions[0]
        failed_assertions.clear()
        raise first


class _DevProcess:
    """A `seatwarden dev --stdin` process. It also exits when pytest is killed."""

    def __init__(self, config: pytest.Config, environment: Mapping[str, str], log: Path) -> None:
        self._options: dict[str, str] = {
            name: config.getini(f"seatwarden_{name}") for name in _OPTIONS
        }
        self._root = config.rootpath
        # Do not inherit PYTHONPATH. If the backend has its own module called `actors`, that module
        # would replace the service's.
        inherited = {
            name: value
            for name, value in os.environ.items()
            if name != "PYTHONPATH" and not name.startswith("SEATWARDEN_")
        }
        self._environment = {**inherited, **_SETTINGS, **environment}
        self._log = log
        self._log_offset = 0
        self._process: subprocess.Popen[bytes] | None = None
        self._vhosts = ExitStack()

    def _find_command(self) -> str:
        path = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
        name = self._options["command"]
        program = self._root / name if os.sep in name else name
        command = shutil.which(program, path=path)
        if command is None:
            pytest.fail(
                f"the command {name} was not found: install the service with"
                " `pipx install 'path/to/seatwarden[http]'`, or set seatwarden_command",
                pytrace=False,
            )
        return command

    def start(self) -> None:
        """Start the process and wait until it is ready."""
        command = self._find_command()
        flags = {
            "--time-scale": self._options["time_scale"],
            "--policy": self._options["policy"],
            "--policies": self._options["policies"],
            "--amqp": self._new_vhost(),
        }
        arguments = [f"{flag}={value}" for flag, value in flags.items() if value]

        with self._log.open("ab") as log:
            self._process = subprocess.Popen(  # noqa: S603 - configured by the user
                [command, "dev", "--json", "--stdin", *arguments],
                bufsize=0,
                cwd=self._root,
                env=self._environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,  # Ctrl-C must leave the service up for test teardown.
            )
        self._exchange("")

    def new_service(self, options: Mapping[str, object]) -> Seatwarden:
        """Replace the worker with one on a new virtual host."""
        if self._process is None or self._process.poll() is not None:
            self.close()
            self.start()

        # The previous virtual host is deleted only once its worker has been replaced.
        with self._vhosts.pop_all():
            url = self._new_vhost()
            line = json.dumps({**options, "amqp_url": url}, default=os.fspath)
            reply = json.loads(self._exchange(line + "\n"))
        return Seatwarden(
            url or reply["amqp_url"],
            reply["console_url"],
            reply["archive_url"],
            reply["policy"],
            reply["time_scale"],
        )

    def read_log(self) -> str:
        """Return what the process has logged since the last call."""
        with self._log.open("rb") as log:
            log.seek(self._log_offset)
            text = log.read()
            self._log_offset = log.tell()
        return text.decode(errors="replace")

    def close(self) -> None:
        """Stop the process and delete its virtual host."""
        process = self._process
        self._process = None
        with self._vhosts:
            if process is not None:
                with process:
                    try:
                        process.communicate(timeout=_TIMEOUT_SECONDS)
                    finally:
                        process.kill()

    def _exchange(self, line: str) -> bytes:
        """Send a line and return the reply. Without one, stop the process and fail the test."""
        process = self._process
        reply = b""
        try:
            if process and process.stdin and process.stdout:
                with selectors.DefaultSelector() as selector, suppress(BrokenPipeError):
                    process.stdin.write(line.encode())
                    selector.register(process.stdout, selectors.EVENT_READ)
                    if selector.select(_TIMEOUT_SECONDS):
                        reply = process.stdout.readline()
        finally:
            # Stop the process even if the wait was interrupted, as by a test's timeout. Otherwise
            # the next test would read the reply that was meant for this test.
            if not reply:
                self.close()
        if not reply:
            cause = self.read_log()
            if process and process.returncode == _EXIT_INVALID_INPUT:
                _, _, cause = cause.rpartition("\nseatwarden: ")  # Omit the previous test's log.
            pytest.fail(f"`seatwarden dev` did not become ready:\n{cause.strip()}", pytrace=False)
        return reply

    def _new_vhost(self) -> str | None:
        """Return the URL of a new virtual host on the configured broker, if there is one."""
        if url := self._options["amqp_url"]:
            return self._vhosts.enter_context(_vhost(url, self._options["management_url"]))
        return None


@contextmanager
def _vhost(amqp_url: str, management_url: str) -> Iterator[str]:
    """Create a temporary virtual host through the management API, and yield its URL."""
    broker = urlsplit(amqp_url)
    name = f"seatwarden-test-{uuid4().hex}"
    if management_url:
        api = management_url.rstrip("/")
    elif broker.scheme == "amqps":
        api = f"https://{broker.hostname}:15671"
    else:
        api = f"http://{broker.hostname}:15672"

    user = unquote(broker.username or "guest")
    password = unquote(broker.password or "guest")
    credentials = base64.b64encode(f"{user}:{password}".encode()).decode()
    headers = {
        "authorization": f"Basic {credentials}",
        "content-type": "application/json",
    }

    def call(method: str) -> None:
        try:
            request = Request(f"{api}/api/vhosts/{name}", b"{}", headers, method=method)  # noqa: S310
            urlopen(request, timeout=_TIMEOUT_SECONDS).close()  # noqa: S310 - the user's own URL
        except (OSError, ValueError) as error:
            raise pytest.fail.Exception(
                f"cannot manage virtual hosts at {api}: {error}. seatwarden_amqp_url needs the"
                " management plugin (see seatwarden_management_url) and an administrator's login",
                pytrace=False,
            ) from None

    call("PUT")  # RabbitMQ gives the creator full permissions.
    try:
        yield broker._replace(path=f"/{name}").geturl()
    finally:
        call("DELETE")
