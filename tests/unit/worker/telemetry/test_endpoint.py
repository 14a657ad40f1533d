"""The health endpoint's listen address."""

import socket

import pytest

from actors.broker.node import LOCALHOST
from actors.cli.settings import SettingsError, load_settings
from actors.worker.telemetry.endpoint import ListenError, listen
from tests.support.cli import invoke
from tests.support.service import Service

UNREACHABLE_BROKER = "amqp://127.0.0.1:1/"


@pytest.mark.parametrize(
    "text",
    [
        "8641",
        ":8641",
        "localhost",
        "localhost:",
        "localhost:x",
        "a:70000",
        "::1:8641",
        "[a]:1",
        "http://localhost:8641",
        "user@localhost:8641",
        "local host:1",
        "localhost:-1",
        "a:²",
    ],
)
def test_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_HEALTH: .*must be host:port"):
        load_settings(health=text)


@pytest.mark.parametrize("text", ["127.0.0.1:8641", "[::1]:8641", "localhost:0", "a.b:65535"])
def test_valid_address_is_accepted(text: str) -> None:
    assert load_settings(health=text).health == text


def test_disabled_by_default() -> None:
    assert load_settings().health is None
    assert load_settings(health="").health is None


def test_non_local_address_is_an_error() -> None:
    with pytest.raises(ListenError, match=r"cannot listen on 192\.0\.2\.1:1234"):
        listen("192.0.2.1", 1234)


async def test_service_exits_if_port_is_in_use() -> None:
    with socket.create_server((LOCALHOST, 0)) as listener:
        health = f"{LOCALHOST}:{listener.getsockname()[1]}"
        async with Service(UNREACHABLE_BROKER, {"SEATWARDEN_HEALTH": health}) as service:
            assert await service.wait_for_exit() == 1
            (line,) = service.log_lines()
            assert all(part in line["text"] for part in ("SEATWARDEN_HEALTH", health, "in use"))


def test_missing_extra_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "actors.worker.telemetry.endpoint.HTTP_MODULES", ("starlette", "missing_module")
    )
    result = invoke("config", SEATWARDEN_HEALTH="127.0.0.1:8641")
    assert result.exit_code == 2
    assert "pip install 'path/to/seatwarden[http]'" in result.stderr
    assert invoke("config").exit_code == 0
