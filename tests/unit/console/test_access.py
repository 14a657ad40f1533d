"""Host and origin rules, sessions and rate limiting."""

import pytest
import structlog

from actors.console.access import (
    FAILURE_WINDOW_SECONDS,
    MAX_ADDRESSES,
    MAX_SESSIONS,
    SESSION_SECONDS,
    WILDCARD_HOSTS,
    Access,
    RateLimiter,
)
from tests.support.console.client import HOST, ORIGIN, TOKEN

LOG = structlog.wrap_logger(structlog.ReturnLogger())


@pytest.mark.parametrize(
    ("listens", "host", "allowed"),
    [
        ("127.0.0.1", "127.0.0.1:8642", True),
        ("127.0.0.1", "localhost:8642", True),
        ("127.0.0.1", "LOCALHOST:1", True),
        ("127.0.0.1", "[::1]:8642", True),
        ("127.0.0.1", "evil.example:8642", False),
        ("127.0.0.1", "127.0.0.1.evil.example", False),
        ("127.0.0.1", "localhost.evil.example:8642", False),
        ("127.0.0.1", "evil.example@127.0.0.1", False),
        ("127.0.0.1", "127.0.0.1/x", False),
        ("127.0.0.1", "127.0.0.1:x", False),
        ("127.0.0.1", "10.0.0.1:8642", False),
        ("127.0.0.1", "", False),
        ("127.0.0.1", "[::1", False),
        ("127.0.0.1", "console.example.org", True),
        ("127.0.0.1", "console.example.org:8642", False),
        (WILDCARD_HOSTS[0], "10.0.0.1:8642", True),
        (WILDCARD_HOSTS[0], "[2001:db8::1]:8642", True),
        (WILDCARD_HOSTS[0], "localhost:8642", True),
        (WILDCARD_HOSTS[0], "evil.example:8642", False),
        ("::", "10.0.0.1", True),
        ("10.0.0.1", "10.0.0.1:8642", True),
        ("10.0.0.1", "10.0.0.2:8642", False),
        ("10.0.0.1", "localhost", False),
        ("worker-1", "worker-1:8642", True),
        ("worker-1", "worker-2:8642", False),
    ],
)
def test_host_header(listens: str, host: str, allowed: bool) -> None:
    access = Access(listens, TOKEN, ("https://console.example.org",))
    assert access.allows_host(host) is allowed


@pytest.mark.parametrize(
    ("origin", "allowed"),
    [
        (ORIGIN, True),
        ("https://console.example.org", True),
        ("null", False),
        ("", False),
        (f"https://{HOST}", False),
        ("http://127.0.0.1:3000", False),
        ("http://evil.example", False),
        ("https://console.example.org.evil.example", False),
    ],
)
def test_origin_header(origin: str, allowed: bool) -> None:
    access = Access("127.0.0.1", TOKEN, ("https://console.example.org",))
    assert access.allows_origin(origin, HOST) is allowed


def test_rate_limit_is_per_address_and_expires() -> None:
    now = 0.0
    limiter = RateLimiter(LOG, lambda: now)
    for _ in range(10):
        assert not limiter.retry_after("10.0.0.9")
        limiter.record_failure("10.0.0.9")
        now += 1
    assert limiter.retry_after("10.0.0.9") == FAILURE_WINDOW_SECONDS - 10
    assert not limiter.retry_after("10.0.0.8")
    now = FAILURE_WINDOW_SECONDS
    assert not limiter.retry_after("10.0.0.9")


def test_rate_limiter_memory_is_bounded() -> None:
    limiter = RateLimiter(LOG, lambda: 0)
    for _ in range(10):
        limiter.record_failure("10.9.9.9")
    for number in range(MAX_ADDRESSES):
        assert limiter.retry_after("10.9.9.9")
        limiter.record_failure(f"10.0.{number // 256}.{number % 256}")
    assert not limiter.retry_after("10.9.9.9")


@pytest.mark.parametrize(("age", "valid"), [(SESSION_SECONDS, True), (SESSION_SECONDS + 1, False)])
def test_session_lifetime(age: int, valid: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    access = Access("127.0.0.1", TOKEN)
    monkeypatch.setattr("actors.console.access.monotonic", lambda: 100)
    session = access.create_session()
    monkeypatch.setattr("actors.console.access.monotonic", lambda: 100 + age)
    assert access.is_valid_session(session) is valid


def test_only_the_latest_sessions_of_this_console_are_valid() -> None:
    access = Access("127.0.0.1", TOKEN)
    oldest, *others = (access.create_session() for _ in range(MAX_SESSIONS + 1))
    assert all(map(access.is_valid_session, others))
    foreign = Access("127.0.0.1", TOKEN).create_session()
    assert not any(map(access.is_valid_session, (oldest, foreign, others[0][:-1], "", "\u00e9")))
