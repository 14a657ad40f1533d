"""Access rules: allowed hosts and origins, the token, users, sessions and rate limiting.

If a token is configured, every client needs it. Even requests from a loopback address need it,
because behind a reverse proxy every request comes from such an address.

With an authenticating proxy, only the proxy has the token. A request that has the token must
therefore come from the proxy, so the user's name in its header can be trusted.

A *session* here is a browser's sign-in, not a player's connection. Sessions are kept in the
console's memory, so that signing out can end them. A restart of the console ends them all.
"""

import hashlib
import hmac
import secrets
from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from ipaddress import ip_address
from time import monotonic
from typing import NamedTuple
from urllib.parse import urlsplit

from structlog.typing import FilteringBoundLogger

SESSION_SECONDS = 12 * 3600
MAX_SESSIONS = 1_000
MAX_FAILURES = 10
FAILURE_WINDOW_SECONDS = 60.0
MAX_ADDRESSES = 1_000
WILDCARD_HOSTS = ("0.0.0.0", "::")  # noqa: S104 - compared with, not bound to
EVERYONE = "*"
ANONYMOUS = "[anonymous]"
"""The user of the console of `demo` or `dev`, which has no token and no real records."""
TOKEN_HOLDER = "[token]"  # noqa: S105 - a user's name
"""The user of a request that has the token or a session, if there is no authenticating proxy."""


class Proxy(NamedTuple):
    """The header in which a proxy names the user, and the users who may view the console."""

    header: str
    viewers: frozenset[str]

    def allows(self, user: str) -> bool:
        """Return whether a user may view the console."""
        return user in self.viewers or EVERYONE in self.viewers


class Access:
    """The access rules of one console."""

    def __init__(
        self,
        host: str,
        token: str | None,
        origins: tuple[str, ...] = (),
        proxy: Proxy | None = None,
    ) -> None:
        """Set up the rules.

        Args:
            host: The host that the console listens on.
            token: The access token, or None for unauthenticated access.
            origins: Additional origins under which the console is reachable.
            proxy: The authenticating proxy, if any. It needs a token.
        """
        self.proxy = proxy
        self._host = host.lower()
        # Browsers omit a default port, but a proxy may add it to the header `Host`.
        self._origins = frozenset(origins) | {_omit_default_port(origin) for origin in origins}
        self._origin_hosts = {urlsplit(origin).netloc for origin in self._origins}
        self._token = token
        self._sessions: OrderedDict[bytes, float] = OrderedDict()
        """The expiry of each session by the digest of its cookie, oldest first."""

    @property
    def requires_token(self) -> bool:
        """Whether clients must authenticate."""
        return self._token is not None

    def allows_host(self, header: str) -> bool:
        """Return whether a `Host` header names this console. This prevents DNS rebinding."""
        header = header.lower()
        if header in self._origin_hosts:
            return True
        try:
            parts = urlsplit(f"//{header}")
            _ = parts.port  # Reading the port validates it.
        except ValueError:
            return False

        name = parts.hostname
        if not name or parts.netloc != header or "@" in header or parts.path:
            return False
        if is_loopback(name):
            return is_loopback(self._host) or self._host in WILDCARD_HOSTS
        if is_loopback(self._host):
            return False
        return name == self._host or (self._host in WILDCARD_HOSTS and _is_ip_address(name))

    def allows_origin(self, origin: str, host: str) -> bool:
        """Return whether an `Origin` header belongs to this console, given the `Host` header.

        A configured origin must match in scheme too: a page loaded over plain HTTP may have been
        modified in transit.
        """
        if origin in self._origins:
            return True
        host = host.lower()
        return host not in self._origin_hosts and origin.lower() == f"http://{host}"

    def is_valid_token(self, candidate: str) -> bool:
        """Compare a candidate with the token in constant time."""
        if self._token is None:
            return False
        return hmac.compare_digest(_digest(candidate), _digest(self._token))

    def create_session(self) -> str:
        """Start a session, ending the oldest if there are too many, and return its cookie."""
        cookie = secrets.token_urlsafe(32)
        self._sessions[_digest(cookie)] = monotonic() + SESSION_SECONDS
        if len(self._sessions) > MAX_SESSIONS:
            self._sessions.popitem(last=False)
        return cookie

    def is_valid_session(self, cookie: str) -> bool:
        """Return whether a cookie belongs to a session that has neither ended nor expired."""
        expiry = self._sessions.get(_digest(cookie))
        return expiry is not None and monotonic() <= expiry

    def end_session(self, cookie: str) -> None:
        """End a session, if it exists."""
        self._sessions.pop(_digest(cookie), None)


@dataclass(slots=True)
class _Failures:
    times: deque[float] = field(default_factory=lambda: deque(maxlen=MAX_FAILURES))
    last_logged: dict[str, float] = field(default_factory=dict)


class RateLimiter:
    """Counts and logs failed authentication attempts per client address."""

    def __init__(self, log: FilteringBoundLogger, time: Callable[[], float] = monotonic) -> None:
        """Create a limiter that reads the time, in seconds, from `time`."""
        self._log = log
        self._time = time
        self._failures: OrderedDict[str, _Failures] = OrderedDict()

    def record_failure(self, address: str) -> None:
        """Count a wrong token. Each log event is written at most once per address and window."""
        now = self._time()
        failures = self._failures.setdefault(address, _Failures())
        failures.times.append(now)
        self._failures.move_to_end(address)
        if len(self._failures) > MAX_ADDRESSES:
            self._failures.popitem(last=False)
        event = "console_rate_limited" if self.retry_after(address) else "console_token_rejected"
        last_logged = failures.last_logged.get(event)
        if last_logged is None or now - last_logged >= FAILURE_WINDOW_SECONDS:
            failures.last_logged[event] = now
            self._log.warning(event, address=address)

    def retry_after(self, address: str) -> float:
        """Return the seconds until an address is below the limit again, or 0 if it is now."""
        failures = self._failures.get(address)
        if failures is None or len(failures.times) < MAX_FAILURES:
            return 0.0
        return max(0.0, failures.times[0] + FAILURE_WINDOW_SECONDS - self._time())


def is_loopback(host: str) -> bool:
    """Return whether a host is reachable only from this machine.

    >>> is_loopback("127.0.0.1"), is_loopback("localhost"), is_loopback("::1"), is_loopback("db")
    (True, True, True, False)
    """
    return host.lower() == "localhost" or (_is_ip_address(host) and ip_address(host).is_loopback)


def _omit_default_port(origin: str) -> str:
    return origin.removesuffix(":443" if origin.startswith("https:") else ":80")


def _is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _digest(secret: str) -> bytes:
    return hashlib.sha256(secret.encode()).digest()
