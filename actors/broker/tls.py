"""TLS to the broker: whom we trust, and by which certificate we are known.

There is no way to leave out the check of the broker's certificate or of its host name.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from pathlib import Path

from actors.broker.address import tls_files

SETTINGS: Mapping[str, str] = {
    "cafile": "amqp_ca_file",
    "certfile": "amqp_cert_file",
    "keyfile": "amqp_key_file",
    "keypasswordfile": "amqp_key_password_file",
}
"""The setting behind each option of an address."""


class TlsError(ValueError):
    """A file for TLS cannot be used; the message begins with its setting, and quotes none of it."""


def create_context(url: str) -> ssl.SSLContext:
    """Return what a connection to an amqps address needs; raises TlsError.

    The files are read anew each time, so that a renewed certificate counts from the next connection
    on.  Without `cafile` those are trusted whom the system trusts.
    """
    files = tls_files(url)
    for option in files:
        _check_readable(option, files[option])
    made = _trusting(files.get("cafile"))
    made.minimum_version = ssl.TLSVersion.TLSv1_2
    if "certfile" in files:
        _load(made, files)
    elif alone := [one for one in files if one.startswith("key")]:
        option = alone[0]
        raise TlsError(f"{SETTINGS[option]}: there is no certificate for it, amqp_cert_file")
    return made


def _trusting(cafile: str | None) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(ssl.Purpose.SERVER_AUTH, cafile=cafile)
    except (ssl.SSLError, OSError):
        raise TlsError(
            f"amqp_ca_file: {cafile} has no certificate that can be read, in PEM"
        ) from None


def _load(made: ssl.SSLContext, files: Mapping[str, str]) -> None:
    """Have a context show a certificate; raises TlsError."""
    certificate, key = files["certfile"], files.get("keyfile")
    password = _password(files["keypasswordfile"]) if "keypasswordfile" in files else None
    asked = False

    def tell() -> str:
        nonlocal asked
        asked = True
        return password or ""  # else OpenSSL would ask on the terminal

    try:
        made.load_cert_chain(certificate, key, tell)
    except (ssl.SSLError, OSError, ValueError) as error:
        setting, which = ("amqp_key_file", key) if key else ("amqp_cert_file", certificate)
        reason = getattr(error, "reason", None)
        if asked and password is None:
            told = f"{setting}: the key in {which} is encrypted, and there is no"
            raise TlsError(f"{told} amqp_key_password_file") from None
        if asked:
            told = f"amqp_key_password_file: its password does not open the key in {which}"
            raise TlsError(told) from None
        if reason == "KEY_VALUES_MISMATCH":
            told = f"{setting}: the key in {which} is not that of the certificate in {certificate}"
            raise TlsError(told) from None
        _check_certificate(certificate)
        raise TlsError(f"{setting}: {which} has no private key that can be read, in PEM") from None


def _check_certificate(file: str) -> None:
    """Raise TlsError for a file without a certificate."""
    try:
        ssl.create_default_context(cafile=file)
    except (ssl.SSLError, OSError):
        told = f"amqp_cert_file: {file} has no certificate that can be read, in PEM"
        raise TlsError(told) from None


def _check_readable(option: str, file: str) -> None:
    try:
        with Path(file).open("rb"):
            pass
    except (OSError, ValueError) as error:
        told = error.strerror if isinstance(error, OSError) else "that is no path"
        raise TlsError(f"{SETTINGS[option]}: {file} cannot be read: {told}") from None


def _password(file: str) -> str:
    try:
        lines = Path(file).read_text().splitlines()
    except UnicodeDecodeError:
        raise TlsError(f"amqp_key_password_file: {file} is no text") from None
    if len(lines) != 1 or not lines[0]:
        raise TlsError(f"amqp_key_password_file: {file} must have one line, the password")
    return lines[0]
