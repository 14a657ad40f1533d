"""The console's settings: what makes an address, a token and origins usable.  No HTTP here."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlsplit

from actors.console.access import is_loopback
from actors.worker.telemetry.endpoint import endpoint

SHORTEST = 16
"""Characters of a token; who guesses would need for ever."""
KEYS = "SEATWARDEN_CONSOLE_TOKEN or SEATWARDEN_CONSOLE_TOKEN_FILE"


def check_token(token: str) -> str:
    """Return a token without the blanks around it; raises ValueError, without the token."""
    token = token.strip()
    if len(token) < SHORTEST:
        raise ValueError(
            f"must have at least {SHORTEST} characters; make one with `openssl rand -hex 32`"
        )
    if not token.isascii() or not token.isprintable() or " " in token:
        raise ValueError("must have printable ASCII characters alone, without blanks")
    return token


def token_in(file: Path) -> str:
    """Return the token in a file; raises ValueError, without the token."""
    try:
        return check_token(file.read_text("utf-8"))
    except UnicodeDecodeError:
        raise ValueError(f"{file} is no text") from None
    except OSError as error:
        raise ValueError(f"{file} cannot be read: {error.strerror}") from None


def origins_in(text: str) -> tuple[str, ...]:
    """Return the origins in a text; raises ValueError.

    >>> origins_in("https://console.example.org, http://10.0.0.1:8080")
    ('https://console.example.org', 'http://10.0.0.1:8080')
    """
    origins = tuple(one.strip().lower() for one in text.split(",") if one.strip())
    for one in origins:
        try:
            parts = urlsplit(one)
            is_origin = one == f"{parts.scheme}://{parts.netloc}" and bool(parts.hostname)
            _ = parts.port
        except ValueError:
            is_origin = False
        if not is_origin or parts.scheme not in ("http", "https") or set(one) & set("@ "):
            raise ValueError(
                f"{one!r} is no origin: like https://console.example.org, without a path;"
                " several are parted by commas"
            )
    return origins


def check_open(address: str, *, has_token: bool) -> None:
    """Raise ValueError where others could look in without a token."""
    host, _ = endpoint(address)
    if not has_token and not is_loopback(host):
        raise ValueError(
            f"{address} can be reached from elsewhere, so it needs a token: set {KEYS} (at least"
            f" {SHORTEST} characters), or listen on 127.0.0.1"
        )
