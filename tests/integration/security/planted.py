"""Secrets to be planted, and the search for them in all that comes out."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from urllib.parse import quote, quote_plus

from tests.integration.security.conftest import KEY_PASSWORD

PASSWORD = "s3cr3t/@:%#ärm"  # noqa: S105 - planted to be searched for
CONSOLE_TOKEN = "planted+console/token=0123"  # noqa: S105 - the same
COLLECTOR_TOKEN = "planted-collector-key-77"  # noqa: S105 - the same
SECRETS = {
    "the broker's password": PASSWORD,
    "the console's token": CONSOLE_TOKEN,
    "the collector's key": COLLECTOR_TOKEN,
    "the password of our key": KEY_PASSWORD,
}
SHORTEST = 6
"""Letters of a secret that are too many to stand anywhere by accident."""


def forms(secret: str) -> Iterator[str]:
    """Yield each form in which a secret could be written, and the larger pieces of it."""
    yield from (secret, quote(secret, safe=""), quote(secret), quote_plus(secret))
    yield from (json.dumps(secret)[1:-1], repr(secret)[1:-1], repr(secret.encode())[2:-1])
    yield secret.encode().hex()
    for user in ("", "planted", "\0planted\0"):
        joined = f"{user}:{secret}" if user == "planted" else f"{user}{secret}"
        yield base64.b64encode(joined.encode()).decode().rstrip("=")
    for part in (secret[: len(secret) // 2], secret[len(secret) // 2 :]):
        if len(part) >= SHORTEST:
            yield part


def found_in(text: str) -> list[str]:
    """Return which secrets a text gives away."""
    return [
        f"{name} as {form!r}"
        for name, secret in SECRETS.items()
        for form in forms(secret)
        if form in text
    ]
