"""TLS configuration for broker connections.

The broker's certificate and host name are always verified; there is no option to disable that.
"""

import ssl
from collections.abc import Mapping
from pathlib import Path

from actors.broker.address import tls_files
from actors.files import MIB, FileError, read_bytes, read_secret

MAX_FILE_SIZE = 4 * MIB
SETTINGS: Mapping[str, str] = {
    "cafile": "amqp_ca_file",
    "certfile": "amqp_cert_file",
    "keyfile": "amqp_key_file",
    "keypasswordfile": "amqp_key_password_file",
}
"""The setting that corresponds to each URL option."""


class TlsError(ValueError):
    """A TLS file is unusable. The message names the setting and never quotes file contents."""


def create_context(url: str) -> ssl.SSLContext:
    """Create the TLS context for a connection.

    The files are read on every call, so a renewed certificate is used for the next connection.

    Args:
        url: An `amqps://` URL. Without its `cafile` option, the system's CAs are trusted.

    Raises:
        TlsError: If a certificate, key or password file cannot be used.
    """
    files = tls_files(url)
    for option, file in files.items():
        try:
            read_bytes(Path(file), MAX_FILE_SIZE)
        except FileError as error:
            raise TlsError(f"{SETTINGS[option]}: {file} {error}") from None
    context = _create_verifying_context(files.get("cafile"), "amqp_ca_file")
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if "certfile" in files:
        _load_client_certificate(context, files)
    elif key_options := [name for name in files if name.startswith("key")]:
        option = key_options[0]
        raise TlsError(f"{SETTINGS[option]}: requires a client certificate; set amqp_cert_file")
    return context


def _create_verifying_context(cafile: str | None, setting: str) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(ssl.Purpose.SERVER_AUTH, cafile=cafile)
    except ssl.SSLError, OSError:
        raise TlsError(f"{setting}: {cafile} contains no valid PEM certificate") from None


def _load_client_certificate(context: ssl.SSLContext, files: Mapping[str, str]) -> None:
    """Load the client certificate and key, or raise a `TlsError` that names the faulty file."""
    certificate = files["certfile"]
    key = files.get("keyfile")
    password = None
    if password_file := files.get("keypasswordfile"):
        try:
            password = read_secret(Path(password_file))
        except ValueError as error:
            raise TlsError(f"amqp_key_password_file: {error}") from None
    is_encrypted = False

    def get_password() -> str:
        nonlocal is_encrypted
        is_encrypted = True
        return password or ""  # Without this callback, OpenSSL would prompt on the terminal.

    try:
        context.load_cert_chain(certificate, key, get_password)
    except (ssl.SSLError, OSError, ValueError) as error:
        setting = "amqp_key_file" if key else "amqp_cert_file"
        key_path = key or certificate
        if is_encrypted and password is None:
            detail = f"{setting}: the key in {key_path} is encrypted; set amqp_key_password_file"
        elif is_encrypted:
            detail = f"amqp_key_password_file: wrong password for the key in {key_path}"
        elif getattr(error, "reason", None) == "KEY_VALUES_MISMATCH":
            detail = f"{setting}: the key in {key_path} does not match {certificate}"
        else:
            # The certificate file may be the faulty one. If so, this call raises an error that
            # names it.
            _create_verifying_context(certificate, "amqp_cert_file")
            detail = f"{setting}: {key_path} contains no valid PEM private key"
        raise TlsError(detail) from None
