"""A gateway notices SIGTERM, without changing what the signal does."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from unittest.mock import Mock

import pytest

from seatwarden_client import Gateway
from tests.support.clients import CLIENTS
from tests.unit.client.test_outcomes import UNREACHABLE
from tests.unit.client.test_sync import PATCHES, run_backend


@pytest.fixture
def handler() -> Iterator[Mock]:
    handler = Mock()
    previous = signal.signal(signal.SIGTERM, handler)
    yield handler
    signal.signal(signal.SIGTERM, previous)


def lose_a_socket(gateway: Gateway) -> str | None:
    session = gateway.watch("p1", Mock())
    session.close()
    return session._reason  # noqa: SLF001


@pytest.mark.extended
@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize(
    ("kind", "how"),
    [
        ("asyncio", "signal"),
        ("asyncio", "asyncio"),
        ("asyncio", "uvloop"),
        ("threads", "signal"),
        ("gevent", "signal"),
    ],
)
def test_only_sockets_lost_after_the_signal_are_the_servers_doing(
    kind: str, how: str, when: str
) -> None:
    concurrency = kind if kind in PATCHES else "threads"
    output = run_backend("signalled_backend", concurrency, kind, how, when)
    assert output == ["1", "None", "server-restart", "server-restart"]


@pytest.mark.extended
@pytest.mark.parametrize("when", ["before", "after"])
def test_gevents_own_handler_still_runs(when: str) -> None:
    calls, *_ = run_backend("signalled_backend", "gevent", "gevent", "gevent", when)
    assert calls == "1"


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["asyncio", "threads"])
def test_process_without_a_handler_dies(kind: str) -> None:
    command = [sys.executable, "-m", f"{__package__}.signalled_backend", kind, "none", "before"]
    result = subprocess.run(command, cwd=CLIENTS.parents[1], timeout=120, check=False)
    assert result.returncode == -signal.SIGTERM


async def test_shutdown_counts_for_a_limited_time(
    handler: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with Gateway(UNREACHABLE, drain_seconds=0) as gateway:
        signal.raise_signal(signal.SIGTERM)
        assert lose_a_socket(gateway) == "server-restart"
        monkeypatch.setattr("seatwarden_client._shutdown.SHUTDOWN_SECONDS", 0)
        assert lose_a_socket(gateway) is None
    handler.assert_called_once()


async def test_handler_is_wrapped_until_the_last_gateway_closes(handler: Mock) -> None:
    async with Gateway(UNREACHABLE, drain_seconds=0) as outer:
        async with Gateway(UNREACHABLE, drain_seconds=0):
            pass
        signal.raise_signal(signal.SIGTERM)
        assert lose_a_socket(outer) == "server-restart"
    assert signal.getsignal(signal.SIGTERM) is handler

    async with Gateway(UNREACHABLE, drain_seconds=0) as later:
        assert lose_a_socket(later) is None
    handler.assert_called_once()
