"""Certificates for tests, made with openssl: an authority, and what it has signed."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import pytest

Maker = Callable[..., "CertificateAuthority"]

_CA = """
[ca]
default_ca = own
[own]
dir = {folder}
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
[of_ca]
basicConstraints = critical,CA:TRUE
keyUsage = critical,keyCertSign,cRLSign
subjectKeyIdentifier = hash
[signed]
basicConstraints = CA:FALSE
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
"""
_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")


class KeyPair(NamedTuple):
    """A certificate and its key."""

    certificate: Path
    key: Path


class CertificateAuthority:
    """Somebody who signs certificates."""

    def __init__(self, folder: Path) -> None:
        """Make one that keeps everything in a new folder; skips the test without openssl."""
        if not (openssl := shutil.which("openssl")):
            pytest.skip("no openssl on this machine, which makes certificates")
        folder.mkdir()
        self._openssl = openssl
        self._folder = folder
        self._config = folder / "openssl.cnf"
        self._config.write_text(_CA.format(folder=folder))
        (folder / "index.txt").touch()
        (folder / "serial").write_text("1000\n")
        self.certificate, self._key = folder / "ca.pem", folder / "ca.key"
        self._run(
            "req", "-x509", *_KEY, "-noenc", "-keyout", self._key, "-out", self.certificate,
            "-subj", f"/CN={folder.name}", "-days", "3", "-extensions", "of_ca",
        )  # fmt: skip

    def sign(
        self, name: str, *, host: str | None = None, days: float = 2, password: str | None = None
    ) -> KeyPair:
        """Make a certificate for somebody, a server if it is for a `host`.

        It ends after so many days, which have passed if negative.  `password` locks its key.
        """
        pair = KeyPair(self._folder / f"{name}.pem", self._folder / f"{name}.key")
        request = self._folder / f"{name}.csr"
        lock = ("-noenc",) if password is None else ("-passout", f"pass:{password}")
        names = ("-addext", f"subjectAltName={host}") if host else ()
        self._run(
            "req", "-new", *_KEY, *lock, *names, "-keyout", pair.key, "-out", request,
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
