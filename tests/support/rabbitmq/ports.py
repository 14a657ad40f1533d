"""TCP ports on loopback."""

import random
import socket

LOCALHOST = "127.0.0.1"


def free_ports(count: int) -> list[int]:
    """Return unused ports below the ephemeral range.

    With an ephemeral port, a client retrying a stopped broker could be assigned the broker's port
    as its source port and connect to itself.
    """
    free: list[int] = []
    while len(free) < count:
        port = random.randrange(20_000, 32_000)
        if port not in free and not is_open(port):
            free.append(port)
    return free


def is_open(port: int) -> bool:
    """Return whether the port accepts connections."""
    with socket.socket() as probe:
        return probe.connect_ex((LOCALHOST, port)) == 0
