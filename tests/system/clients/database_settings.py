"""The database settings that callbacks.md gives."""

import re
from typing import Any

from psycopg.conninfo import conninfo_to_dict

from tests.support.clients import CLIENTS


def connection_settings() -> dict[str, Any]:
    """Return the page's settings, as psycopg's keyword arguments."""
    page = (CLIENTS.parent / "docs/callbacks.md").read_text()
    settings = re.findall(r"`((?:target|connect|tcp)_\w+=.*?)`", page)
    return conninfo_to_dict(" ".join(settings))


def pool_settings() -> dict[str, Any]:
    """Return the page's keyword arguments for a connection pool."""
    page = (CLIENTS.parent / "docs/callbacks.md").read_text()
    options = " ".join(re.findall(r"`(reconnect_timeout=.*?)`", page))
    timeouts = {name: int(seconds) for name, seconds in re.findall(r"(\w+)=(\d+)", options)}
    return {"kwargs": connection_settings(), **timeouts}
