"""Ports for servers that start slowly."""

import socket
from contextlib import AsyncExitStack, ExitStack


def reserve_port(stack: ExitStack | AsyncExitStack) -> int:
    """Return a port for a server, and keep other tests from choosing it until the stack closes.

    A server takes seconds to start. If its port came from `free_ports`, a parallel test could
    choose the same port meanwhile. The server would then fail, or its clients would reach that
    test's server.
    """
    holder = stack.enter_context(socket.socket())
    # The server can still bind the port, because this socket never listens.
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    port: int = holder.getsockname()[1]
    return port
