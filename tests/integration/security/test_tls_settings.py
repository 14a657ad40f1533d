"""Settings for TLS: what cannot be used is told at the start, with its name, and never quoted."""

from __future__ import annotations

from pathlib import Path

import pytest

from actors.cli.settings import SettingsError, effective
from tests.integration.security.conftest import KEY_PASSWORD
from tests.support.rabbitmq.certificates import Authority, Pair

URL = "amqps://worker:hush@broker.example/poker"


@pytest.fixture(scope="module")
def pair(authority: Authority) -> Pair:
    return authority.sign("usual")


@pytest.fixture(scope="module")
def locked(authority: Authority) -> Pair:
    return authority.sign("shut", password=KEY_PASSWORD)


def refused(**settings: str | Path) -> str:
    with pytest.raises(SettingsError) as caught:
        effective(**{"amqp_url": URL, **settings})
    told = str(caught.value)
    assert "\n" not in told
    assert "hush" not in told
    assert KEY_PASSWORD not in told
    assert "PRIVATE KEY" not in told
    return told


def test_files_that_fit_are_taken(pair: Pair, authority: Authority) -> None:
    settings = effective(
        amqp_url=URL,
        amqp_ca_file=authority.certificate,
        amqp_cert_file=pair.certificate,
        amqp_key_file=pair.key,
    )
    assert settings.without_secrets()["amqp_url"] == "amqps://worker:***@broker.example/poker"


def test_a_certificate_and_its_key_may_stand_in_one_file(pair: Pair, tmp_path: Path) -> None:
    both = tmp_path / "both.pem"
    both.write_text(pair.key.read_text() + pair.certificate.read_text())
    assert effective(amqp_url=URL, amqp_cert_file=both).amqp_cert_file == both


def test_settings_that_are_left_empty_are_none() -> None:
    assert effective(amqp_ca_file="", amqp_cert_file="", amqp_key_file="").amqp_ca_file is None


def test_a_missing_file_is_named(tmp_path: Path, pair: Pair) -> None:
    none = tmp_path / "none.pem"
    for name, others in (
        ("amqp_ca_file", {}),
        ("amqp_cert_file", {}),
        ("amqp_key_file", {"amqp_cert_file": pair.certificate}),
    ):
        told = refused(**{name: none}, **others)
        assert told == (
            f"SEATWARDEN_{name.upper()}: {none} cannot be read: No such file or directory"
        )


def test_a_file_without_a_certificate_is_named(pair: Pair) -> None:
    assert refused(amqp_ca_file=pair.key).startswith("SEATWARDEN_AMQP_CA_FILE: ")
    assert refused(amqp_cert_file=pair.key).startswith("SEATWARDEN_AMQP_CERT_FILE: ")
    told = refused(amqp_cert_file=pair.certificate, amqp_key_file=pair.certificate)
    assert told.startswith("SEATWARDEN_AMQP_KEY_FILE: ")
    assert told.endswith("has no private key that can be read, in PEM")


def test_a_key_of_another_certificate_is_called_that(pair: Pair, authority: Authority) -> None:
    other = authority.sign("somebody-else")
    told = refused(amqp_cert_file=pair.certificate, amqp_key_file=other.key)
    assert "is not that of the certificate" in told


def test_a_key_without_its_certificate_is_refused(pair: Pair) -> None:
    told = refused(amqp_key_file=pair.key)
    assert told == "SEATWARDEN_AMQP_KEY_FILE: there is no certificate for it, amqp_cert_file"


def test_a_locked_key_needs_its_password(locked: Pair, tmp_path: Path) -> None:
    files = {"amqp_cert_file": locked.certificate, "amqp_key_file": locked.key}
    assert refused(**files).endswith("is encrypted, and there is no amqp_key_password_file")
    password = tmp_path / "password"
    password.write_text("another password\n")
    told = refused(**files, amqp_key_password_file=password)
    assert "its password does not open the key" in told
    assert "another password" not in told
    password.write_bytes(b"\xff\xfe")
    assert refused(**files, amqp_key_password_file=password).endswith("is no text")
    password.write_text("one\ntwo\n")
    assert refused(**files, amqp_key_password_file=password).endswith("one line, the password")
    password.write_text(KEY_PASSWORD + "\n")
    assert effective(amqp_url=URL, **files, amqp_key_password_file=password)


@pytest.mark.parametrize("url", ["amqp://worker:hush@broker.example/", None])
def test_files_for_tls_without_tls_are_refused(url: str | None, authority: Authority) -> None:
    with pytest.raises(SettingsError, match="cafile is for amqps://; amqp:// is not encrypted"):
        effective(amqp_url=url, amqp_ca_file=authority.certificate)


def test_a_file_that_is_given_twice_is_refused(authority: Authority) -> None:
    told = refused(amqp_url=f"{URL}?cafile=/x.pem", amqp_ca_file=authority.certificate)
    assert "names a cafile although there is amqp_ca_file" in told


@pytest.mark.parametrize("option", ["no_verify_ssl=1", "no_verify_ssl=0", "no_verify_ssl"])
def test_no_option_takes_the_check_away(option: str) -> None:
    assert "no_verify_ssl is not taken" in refused(amqp_url=f"{URL}?{option}")


@pytest.mark.parametrize("option", ["capath=/etc", "cadata=AAAA"])
def test_other_options_of_the_library_are_not_silently_ignored(option: str) -> None:
    assert "put the certificates into one file" in refused(amqp_url=f"{URL}?{option}")
