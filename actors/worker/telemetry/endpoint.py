"""Listen addresses and sockets for the HTTP servers."""

import errno
import socket
from importlib.util import find_spec

HTTP_MODULES = ("starlette", "hypercorn")
"""The modules installed by the `http` extra."""
BACKLOG = 64
MAX_PORT = 65_535


class ListenError(Exception):
    """A server cannot listen on the configured address."""


def can_serve_http() -> bool:
    """Return whether the `http` extra is installed."""
    return all(find_spec(name) is not None for name in HTTP_MODULES)


def parse_address(text: str) -> tuple[str, int]:
    """Split `host:port` into its parts. Port 0 selects any free port.

    >>> parse_address("127.0.0.1:8641"), parse_address("[::1]:8641")
    (('127.0.0.1', 8641), ('::1', 8641))

    Raises:
        ValueError: If the address is malformed.
    """
    host, _, port = text.rpartition(":")
    is_number = port.isascii() and port.isdecimal() and int(port) <= MAX_PORT
    in_brackets = host.startswith("[") and host.endswith("]")
    if in_brackets:
        host = host[1:-1]
    is_ipv6 = ":" in host
    is_host = bool(host) and set(host).isdisjoint("/@[] ")
    if not is_number or not is_host or is_ipv6 != in_brackets:
        raise ValueError(
            "must be host:port, such as 127.0.0.1:8641, [::1]:8641 or 0.0.0.0:8641 (all interfaces)"
        )
    return host, int(port)


def listen(host: str, port: int, setting: str = "SEATWARDEN_HEALTH") -> socket.socket:
    """Return a listening socket.

    Raises:
        ListenError: If the address cannot be bound. The message starts with `setting`.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family, backlog=BACKLOG)
    except OSError as error:
        reason = error.strerror or str(error)
        if error.errno == errno.EADDRINUSE:
            reason = "the port is already in use"
        raise ListenError(f"{setting}: cannot listen on {host}:{port}: {reason}") from error
