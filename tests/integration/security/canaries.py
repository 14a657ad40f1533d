"""Canary secrets, and a search for them in any common encoding."""

import base64
import json
from collections.abc import Iterator
from urllib.parse import quote, quote_plus

from tests.integration.security.conftest import KEY_PASSWORD

PASSWORD = "s3cr3t/@:%#ärm"  # noqa: S105 - test value
CONSOLE_TOKEN = "canary+console/token=0123"  # noqa: S105 - test value
SECRETS = {
    "the broker's password": PASSWORD,
    "the console's token": CONSOLE_TOKEN,
    "the client key's password": KEY_PASSWORD,
}
MIN_FRAGMENT_LENGTH = 6
"""Shorter fragments of a secret could appear by coincidence."""


def encodings(secret: str) -> Iterator[str]:
    """Yield the encodings in which a secret could leak, and its two halves."""
    yield from (secret, quote(secret, safe=""), quote(secret), quote_plus(secret))
    yield from (json.dumps(secret)[1:-1], repr(secret)[1:-1], repr(secret.encode())[2:-1])
    yield secret.encode().hex()
    for user in ("", "canary", "\0canary\0"):
        joined = f"{user}:{secret}" if user == "canary" else f"{user}{secret}"
        yield base64.b64encode(joined.encode()).decode().rstrip("=")
    for part in (secret[: len(secret) // 2], secret[len(secret) // 2 :]):
        if len(part) >= MIN_FRAGMENT_LENGTH:
            yield part


def find_leaks(text: str) -> list[str]:
    """Return a description of each secret that appears in the text."""
    return [
        f"{name} as {form!r}"
        for name, secret in SECRETS.items()
        for form in encodings(secret)
        if form in text
    ]
