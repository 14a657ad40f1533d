"""Generate test certificates with openssl."""

import shutil
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import pytest

_OPENSSL_CONFIG = """
[ca]
default_ca = test_ca
[test_ca]
dir = {directory}
database = $dir/index.txt
serial = $dir/serial
new_certs_dir = $dir
default_md = sha256
policy = any
copy_extensions = copy
unique_subject = no
[any]
commonName = supplied
[req]
distinguished_name = name
[name]
[ca_extensions]
basicConstraints = critical,CA:TRUE
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
[signed]
basicConstraints = CA:FALSE
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
"""
_KEY_OPTIONS = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")


class KeyPair(NamedTuple):
    """A certificate and its key."""

    certificate: Path
    key: Path


class CertificateAuthority:
    """A temporary self-signed CA."""

    def __init__(self, directory: Path) -> None:
        """Create the CA in a new directory, or skip the test if openssl is missing."""
        if not (openssl := shutil.which("openssl")):
            pytest.skip("openssl is not installed")
        directory.mkdir()
        self._openssl = openssl
        self._directory = directory
        self._config = directory / "openssl.cnf"
        self._config.write_text(_OPENSSL_CONFIG.format(directory=directory))
        (directory / "index.txt").touch()
        (directory / "serial").write_text("1000\n")
        self.certificate, self._key = directory / "ca.pem", directory / "ca.key"
        self._run(
            "req", "-x509", *_KEY_OPTIONS, "-noenc", "-keyout", self._key, "-out", self.certificate,
            "-subj", f"/CN={directory.name}", "-days", "3", "-extensions", "ca_extensions",
        )  # fmt: skip

    def sign(
        self, name: str, *, host: str | None = None, days: float = 2, password: str | None = None
    ) -> KeyPair:
        """Issue a certificate.

        Args:
            name: The common name, also used for the file names.
            host: The subject alternative name of a server, such as `DNS:localhost`.
            days: Days until expiry. A negative value gives an expired certificate.
            password: Encrypts the private key.
        """
        pair = KeyPair(self._directory / f"{name}.pem", self._directory / f"{name}.key")
        request = self._directory / f"{name}.csr"
        encryption = ("-noenc",) if password is None else ("-passout", f"pass:{password}")
        names = ("-addext", f"subjectAltName={host}") if host else ()
        self._run(
            "req", "-new", *_KEY_OPTIONS, *encryption, *names, "-keyout", pair.key, "-out", request,
            "-subj", f"/CN={name}",
        )  # fmt: skip
        now = datetime.now(UTC)
        begin, end = (f"{at:%Y%m%d%H%M%SZ}" for at in (now - timedelta(9), now + timedelta(days)))
        self._run(
            "ca", "-batch", "-notext", "-in", request, "-out", pair.certificate, "-cert",
            self.certificate, "-keyfile", self._key, "-startdate", begin, "-enddate", end,
            "-extensions", "signed",
        )  # fmt: skip
        return pair

    def _run(self, *arguments: str | Path) -> None:
        command = (self._openssl, *arguments[:1], "-config", self._config, *arguments[1:])
        subprocess.run(command, check=True, capture_output=True)
