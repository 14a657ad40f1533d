"""Validation of the TLS settings, and safe loading of YAML."""

import ast
from pathlib import Path
from typing import Any

import pytest

from actors.cli.settings import SettingsError, load_settings
from tests.support.rabbitmq.certificates import CertificateAuthority, KeyPair

ROOT = Path(__file__).parents[3]
URL = "amqps://seat%40warden:s3cret@broker.example/"
KEY_PASSWORD = "test key p4ss"  # noqa: S105 - protects a generated test key


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> CertificateAuthority:
    return CertificateAuthority(tmp_path_factory.mktemp("tls") / "CA")


@pytest.fixture(scope="module")
def pair(authority: CertificateAuthority) -> KeyPair:
    return authority.sign("worker")


@pytest.fixture(scope="module")
def encrypted(authority: CertificateAuthority) -> KeyPair:
    return authority.sign("encrypted", password=KEY_PASSWORD)


def settings_error(**settings: Any) -> str:
    with pytest.raises(SettingsError) as caught:
        load_settings(**{"amqp_url": URL, **settings})
    message = str(caught.value)
    assert "\n" not in message
    assert "s3cret" not in message
    assert KEY_PASSWORD not in message
    assert "PRIVATE KEY" not in message
    return message


def test_valid_tls_files(pair: KeyPair, authority: CertificateAuthority) -> None:
    settings = load_settings(
        amqp_url=URL,
        amqp_ca_file=authority.certificate,
        amqp_cert_file=pair.certificate,
        amqp_key_file=pair.key,
    )
    assert settings.without_secrets()["amqp_url"] == "amqps://seat%40warden:***@broker.example/"


def test_certificate_and_key_in_one_file(pair: KeyPair, tmp_path: Path) -> None:
    both = tmp_path / "both.pem"
    both.write_text(pair.key.read_text() + pair.certificate.read_text())
    assert load_settings(amqp_url=URL, amqp_cert_file=both).amqp_cert_file == both


def test_empty_tls_settings_are_unset() -> None:
    assert load_settings(amqp_ca_file="", amqp_cert_file="", amqp_key_file="").amqp_ca_file is None


def test_missing_file(tmp_path: Path, pair: KeyPair) -> None:
    missing = tmp_path / "none.pem"
    for name, others in (
        ("amqp_ca_file", {}),
        ("amqp_cert_file", {}),
        ("amqp_key_file", {"amqp_cert_file": pair.certificate}),
    ):
        message = settings_error(**{name: missing}, **others)
        assert message == (
            f"SEATWARDEN_{name.upper()}: {missing} cannot be read: No such file or directory"
        )


def test_file_with_the_wrong_content(pair: KeyPair) -> None:
    assert settings_error(amqp_ca_file=pair.key).startswith("SEATWARDEN_AMQP_CA_FILE: ")
    assert settings_error(amqp_cert_file=pair.key).startswith("SEATWARDEN_AMQP_CERT_FILE: ")
    message = settings_error(amqp_cert_file=pair.certificate, amqp_key_file=pair.certificate)
    assert message.startswith("SEATWARDEN_AMQP_KEY_FILE: ")
    assert message.endswith("no valid PEM private key")


def test_mismatched_key(pair: KeyPair, authority: CertificateAuthority) -> None:
    other = authority.sign("other")
    message = settings_error(amqp_cert_file=pair.certificate, amqp_key_file=other.key)
    assert "does not match" in message


def test_key_without_a_certificate(pair: KeyPair) -> None:
    message = settings_error(amqp_key_file=pair.key)
    assert message == "SEATWARDEN_AMQP_KEY_FILE: requires a client certificate; set amqp_cert_file"


def test_encrypted_key_needs_its_password(encrypted: KeyPair, tmp_path: Path) -> None:
    files = {"amqp_cert_file": encrypted.certificate, "amqp_key_file": encrypted.key}
    assert settings_error(**files).endswith("is encrypted; set amqp_key_password_file")
    password = tmp_path / "password"
    password.write_text("another password\n")
    message = settings_error(**files, amqp_key_password_file=password)
    assert "wrong password" in message
    assert "another password" not in message
    password.write_bytes(b"\xff\xfe")
    assert "not UTF-8" in settings_error(**files, amqp_key_password_file=password)
    password.write_text("one\ntwo\n")
    assert settings_error(**files, amqp_key_password_file=password).endswith("on one line")
    password.write_text(KEY_PASSWORD + "\n")
    assert load_settings(amqp_url=URL, **files, amqp_key_password_file=password)


@pytest.mark.parametrize("url", ["amqp://worker:s3cret@broker.example/", None])
def test_tls_files_require_amqps(url: str | None, authority: CertificateAuthority) -> None:
    with pytest.raises(SettingsError, match="cafile requires amqps://; amqp:// is not encrypted"):
        load_settings(amqp_url=url, amqp_ca_file=authority.certificate)


def test_file_in_both_url_and_setting(authority: CertificateAuthority) -> None:
    message = settings_error(amqp_url=f"{URL}?cafile=/x.pem", amqp_ca_file=authority.certificate)
    assert "cafile option conflicts with SEATWARDEN_AMQP_CA_FILE" in message


@pytest.mark.parametrize("option", ["no_verify_ssl=1", "no_verify_ssl=0", "no_verify_ssl"])
def test_verification_cannot_be_disabled(option: str) -> None:
    assert "no_verify_ssl is not supported" in settings_error(amqp_url=f"{URL}?{option}")


@pytest.mark.parametrize("option", ["capath=/etc", "cadata=AAAA"])
def test_unsupported_url_options(option: str) -> None:
    assert "?cafile=" in settings_error(amqp_url=f"{URL}?{option}")


UNSAFE = {
    "load", "load_all", "unsafe_load", "unsafe_load_all", "full_load", "full_load_all", "Loader",
    "UnsafeLoader", "FullLoader", "CLoader", "CUnsafeLoader", "CFullLoader", "Dumper",
}  # fmt: skip


def test_only_the_safe_yaml_loader_is_used() -> None:
    for folder in ("actors", "statecharts"):
        for file in (ROOT / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(file.read_text())):
                if isinstance(node, ast.ImportFrom):
                    assert node.module != "yaml", file
                if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
                    assert node.value.id != "yaml" or node.attr not in UNSAFE, (file, node.attr)
