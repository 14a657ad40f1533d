"""Nothing secret comes out: secrets are planted, and all output of many runs is searched."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from actors.broker.clock import SystemClock
from actors.broker.rabbitmq import RabbitTransport
from actors.broker.slots import routing_key
from actors.broker.topology import EVENTS
from actors.broker.transport import Message, Published
from actors.cli.settings import effective
from tests.integration.security.conftest import KEY_PASSWORD, Secured
from tests.integration.security.planted import (
    COLLECTOR_TOKEN,
    CONSOLE_TOKEN,
    PASSWORD,
    SECRETS,
    found_in,
)
from tests.support import service
from tests.support.otlp import collecting
from tests.support.rabbitmq.certificates import Authority, Pair
from tests.support.rabbitmq.ports import LOCALHOST, free_ports
from tests.support.service import Service
from tests.support.workers import TURN, encode_event
from tests.unit.cli.test_commands import call

ENCODED = quote(PASSWORD, safe="")
A_WHILE = 60
"""What a worker and a command say hangs on no version of the broker."""
UNREACHABLE = f"amqp://planted:{ENCODED}@127.0.0.1:1/"
PATHS = ("/live", "/ready", "/metrics", "/nowhere")
PAGES = ("/", "/sign-in", "/api/now", "/api/chart", "/api/letters", "/api/policies", "/nowhere")


@pytest.fixture(scope="module")
def locked(authority: Authority) -> Pair:
    return authority.sign("planted", password=KEY_PASSWORD)


@pytest.fixture(scope="module")
def planted(secured: Secured) -> Secured:
    """Give a node with a user whose password is planted."""
    password = ",".join(map(str, PASSWORD.encode()))
    all_of_it = ", ".join(['<<".*">>'] * 3)
    secured.node.eval(
        f'ok = rabbit_auth_backend_internal:add_user(<<"planted">>, <<{password}>>, <<"tests">>),'
        f' ok = rabbit_auth_backend_internal:set_permissions(<<"planted">>, <<"/">>,'
        f' {all_of_it}, <<"tests">>)'
    )
    return secured


@pytest.fixture
def environment(locked: Pair, authority: Authority, tmp_path: Path) -> dict[str, str]:
    """All secrets that can be set, from files where that is possible."""
    files = {"key": KEY_PASSWORD, "token": CONSOLE_TOKEN, "password": PASSWORD}
    for name, secret in files.items():
        (tmp_path / name).write_text(f"{secret}\n")
    return {
        "SEATWARDEN_AMQP_CA_FILE": str(authority.certificate),
        "SEATWARDEN_AMQP_CERT_FILE": str(locked.certificate),
        "SEATWARDEN_AMQP_KEY_FILE": str(locked.key),
        "SEATWARDEN_AMQP_KEY_PASSWORD_FILE": str(tmp_path / "key"),
        "SEATWARDEN_HEALTH": f"{LOCALHOST}:0",
        "SEATWARDEN_CONSOLE": f"{LOCALHOST}:0",
        "SEATWARDEN_CONSOLE_TOKEN": CONSOLE_TOKEN,
        "SEATWARDEN_TRACES": "otlp",
        "SEATWARDEN_SHARDS": "1",
        "OTEL_EXPORTER_OTLP_HEADERS": f"authorization=Bearer%20{COLLECTOR_TOKEN}",
    }


def clean(text: str, what: str) -> None:
    assert (found := found_in(text)) == [], f"{what}: {found}"


async def ask(port: int, path: str, token: str | None) -> str:
    """Ask a page, and return its head and body."""
    reader, writer = await asyncio.open_connection(LOCALHOST, port)
    authorization = "" if token is None else f"Authorization: Bearer {token}\r\n"
    try:
        request = f"GET {path} HTTP/1.1\r\nHost: {LOCALHOST}:{port}\r\n{authorization}"
        writer.write(f"{request}Connection: close\r\n\r\n".encode())
        return (await reader.read()).decode(errors="replace")
    finally:
        writer.close()


async def use(url: str, turn_id: str) -> None:
    """Have a worker take a turn, and what it must refuse."""
    connection = await RabbitTransport(effective(amqp_url=url).amqp_url).connect()
    turn = traced_turn().replace(b'"u1"', json.dumps(turn_id).encode())
    for body in (turn, b"{", b"[" * 300):
        message = Message(EVENTS, routing_key("t1"), body)
        assert await connection.publish(message) is Published.CONFIRMED
    await connection.close()


@asynccontextmanager
async def running(
    url: str, environment: Mapping[str, str], args: tuple[str, ...] = ()
) -> AsyncIterator[Service]:
    """Run the service, and search all that it says, whatever becomes of it."""
    async with Service(url, environment, args) as worker:
        yield worker
        text = worker.log.read_text()
        assert "starting" in text or "Traceback" in text
        clean(text, "the log")


# -- The service


@pytest.mark.parametrize(
    ("level", "form"),
    [("debug", "json"), ("debug", "console"), ("info", "json"), ("warning", "console"),
     ("error", "json")],
)  # fmt: skip
async def test_a_run_tells_no_secret(
    planted: Secured, environment: dict[str, str], level: str, form: str
) -> None:
    url = planted.url(user=f"planted:{ENCODED}")
    ports = free_ports(2)
    more = {
        "SEATWARDEN_LOG_LEVEL": level, "SEATWARDEN_LOG_FORMAT": form,
        "SEATWARDEN_HEALTH": f"{LOCALHOST}:{ports[0]}",
        "SEATWARDEN_CONSOLE": f"{LOCALHOST}:{ports[1]}",
    }  # fmt: skip
    if level == "debug":  # all that Python can be made to tell
        more |= {"PYTHONASYNCIODEBUG": "1", "PYTHONFAULTHANDLER": "1", "PYTHONDEVMODE": "1"}
    with collecting() as received, pytest.MonkeyPatch.context() as patched:
        for name, value in environment.items():
            if name.startswith("SEATWARDEN_AMQP"):
                patched.setenv(name, value)
        async with Service(url, {**environment, **more}) as worker:
            await _says(ports[0], "/ready", '"ready":true')
            await use(url, f"{level}-{form}")
            for path in PATHS:
                clean(await ask(ports[0], path, None), path)
            for path in PAGES:
                clean(await ask(ports[1], path, None), path)
                clean(await ask(ports[1], path, CONSOLE_TOKEN), path)
            assert "401" in (await ask(ports[1], "/api/now", CONSOLE_TOKEN + "x")).split("\r\n")[0]
            await _says(ports[0], "/metrics", "seatwarden_decisions_total{")
            assert await worker.stop() == 0
            clean(worker.log.read_text(), "the log")
        assert received
        clean(repr([(path, request) for path, _, request in received]), "what the collector gets")


async def _says(port: int, path: str, word: str) -> None:
    """Wait until a page has a word."""
    async with asyncio.timeout(A_WHILE):
        while True:
            with suppress(OSError):
                if word in await ask(port, path, None):
                    return
            await asyncio.sleep(0.1)


async def test_nobody_tells_his_password_when_it_is_wrong(
    planted: Secured, environment: dict[str, str]
) -> None:
    url = planted.url(user=f"guest:{ENCODED}")
    more = {"SEATWARDEN_GIVE_UP_SECONDS": "1", "SEATWARDEN_LOG_LEVEL": "debug"}
    async with running(url, {**environment, **more}) as worker:
        told = await worker.wait_for("cannot reach the broker")
        assert "wrong user name or password" in told["reason"]
        assert await worker.ended() == 1


CRASHES = {
    "in-the-worker": "import actors.worker.worker as m\nm.Worker._serve = broken",
    "while-connecting": "import actors.broker.rabbitmq.connection as m\nm.RabbitTransport._connect = broken",
    "in-the-library": "import aiormq.connection as m\nm.Connection.connect = broken",
    "in-a-task": "import actors.worker.lease as m\nm.Lease._take_group = broken",
    "with-its-locals": "import actors.cli.run as m\nm.serve = broken",
    "in-the-settings": "import actors.broker.tls as m\nm._load = lambda made, files: 1 / 0",
}
SURVIVED = "in-a-task"
"""What costs a lease, and not the worker."""
TRIED_AGAIN = {"while-connecting", "in-the-library"}
"""What the worker takes for a broker that is away."""
_CRASH = """
import faulthandler
faulthandler.enable()
async def broken(*arguments, **options):
    held = arguments, options
    raise RuntimeError("planted crash")
{crash}
from actors.__main__ import main
main()
"""


@pytest.mark.parametrize("crash", CRASHES)
async def test_a_crash_tells_no_secret(
    planted: Secured, environment: dict[str, str], crash: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "_MAIN", _CRASH.format(crash=CRASHES[crash]))
    url = planted.url(user=f"planted:{ENCODED}")
    more = {
        "SEATWARDEN_LOG_LEVEL": "debug",
        "SEATWARDEN_GIVE_UP_SECONDS": "1" if crash in TRIED_AGAIN else "60",
        "PYTHONASYNCIODEBUG": "1", "PYTHONDEVMODE": "1", "SEATWARDEN_TRACES": "",
    }  # fmt: skip
    async with running(url, {**environment, **more}) as worker:
        if crash == SURVIVED:
            await worker.wait_for("a fault of ours ended the lease", A_WHILE)
            worker.kill()
        else:
            assert await worker.ended(A_WHILE)
        text = worker.log.read_text()
        assert "planted crash" in text or "division by zero" in text


# -- The commands


COMMANDS: dict[str, tuple[str, ...]] = {
    "config": ("config",),
    "doctor": ("doctor",),
    "doctor --json": ("doctor", "--json"),
    "explain": ("explain", "--turn", "u1"),
    "shards": ("shards",),
    "topology show": ("topology", "show"),
    "topology check": ("topology", "check"),
    "dead-letters": ("dead-letters", "list"),
    "redrive": ("dead-letters", "redrive"),
    "reshard": ("reshard", "2"),
    "run": ("run",),
}
ADDRESSES = {
    "nobody-there": UNREACHABLE,
    "not-encoded": f"amqp://planted:{PASSWORD}@127.0.0.1:1/",
    "no-port": f"amqp://planted:{ENCODED}@127.0.0.1:{ENCODED}/",
    "no-host": f"amqp://planted:{ENCODED}@/",
    "another-scheme": f"http://planted:{ENCODED}@127.0.0.1/",
    "no-scheme": f"planted:{ENCODED}@127.0.0.1",
    "in-the-query": f"amqp://planted@127.0.0.1:1/?password={ENCODED}&no_verify_ssl=1",
    "with-tls": f"amqps://planted:{ENCODED}@127.0.0.1:1/?cafile=/nowhere/ca.pem",
    "twice": f"amqp://planted:{ENCODED}@planted:{ENCODED}@127.0.0.1:1/",
}


EVERY = ("config", "doctor", "run")
"""The commands that are tried with every address; of the others two will do."""


@pytest.mark.parametrize(
    ("command", "address"),
    [
        (command, address)
        for command in COMMANDS
        for address in ADDRESSES
        if command in EVERY or address in {"nobody-there", "not-encoded"}
    ],
)
def test_no_command_tells_a_secret_of_its_settings(command: str, address: str) -> None:
    for given in (("--amqp", ADDRESSES[address]), ()):
        if given and command == "config":
            continue
        done = call(
            *COMMANDS[command], *given,
            SEATWARDEN_AMQP_URL=ADDRESSES[address], SEATWARDEN_CONSOLE_TOKEN=CONSOLE_TOKEN,
            SEATWARDEN_GIVE_UP_SECONDS="0", SEATWARDEN_LOG_LEVEL="debug",
            OTEL_EXPORTER_OTLP_HEADERS=f"authorization={COLLECTOR_TOKEN}",
        )  # fmt: skip
        assert done.output
        clean(done.output + repr(done.exception), f"{command} with {address}")


@pytest.mark.parametrize(
    "wrong",
    [
        {"SEATWARDEN_CONSOLE_TOKEN": f"{CONSOLE_TOKEN} with a space"},
        {"SEATWARDEN_CONSOLE_TOKEN": CONSOLE_TOKEN[:15]},
        {"SEATWARDEN_SHARDS": PASSWORD},
        {"SEATWARDEN_LOG_LEVEL": PASSWORD},
        {"SEATWARDEN_TRACES": PASSWORD},
    ],
)
def test_what_is_wrong_with_a_setting_is_told_without_it(wrong: dict[str, str]) -> None:
    done = call("config", **wrong)
    assert done.exit_code == 2
    clean(done.output, "config")


def test_files_with_secrets_are_never_quoted(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    for name in ("AMQP_PASSWORD_FILE", "CONSOLE_TOKEN_FILE", "AMQP_KEY_PASSWORD_FILE"):
        for secret in SECRETS.values():
            for text in (secret, f"{secret}\n{secret}\n", f"{secret}\x00"):
                file.write_text(text)
                clean(call("config", **{f"SEATWARDEN_{name}": str(file)}).output, name)
    file.write_bytes(b"\xff" + PASSWORD.encode())
    clean(call("config", SEATWARDEN_AMQP_PASSWORD_FILE=str(file)).output, "no text")


def test_the_settings_show_no_secret_in_a_debugger() -> None:
    """Whoever prints them, or a traceback that shows values, has the token masked."""
    shown: dict[str, Any] = effective(
        amqp_url=UNREACHABLE, console_token=CONSOLE_TOKEN
    ).without_secrets()
    clean(json.dumps(shown, default=str), "without_secrets")
    clean(repr(effective(amqp_url=UNREACHABLE, console_token=CONSOLE_TOKEN)), "repr")
    clean(str(effective(amqp_url=UNREACHABLE, console_token=CONSOLE_TOKEN)), "str")


def traced_turn() -> bytes:
    data = {**TURN, "turn_id": "u1", "turn_seconds": 1, "to_call": 0, "connected": False}
    trace = f"00-{'a' * 32}-{'1' * 16}-01"
    return encode_event("turn.started", "1", data, "t1/1", SystemClock().now(), traceparent=trace)
