"""Reading the broker password from a file."""

from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

from actors.cli.settings import SettingsError, load_settings

URL = "amqps://worker@broker.example:5671/poker"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    file = tmp_path / "password"
    file.write_text("s3/cr@t:%\n")
    return file


def test_password_is_added_to_the_url(file: Path) -> None:
    parts = urlsplit(load_settings(amqp_url=URL, amqp_password_file=file).amqp_url)
    assert (parts.username, parts.hostname, parts.port) == ("worker", "broker.example", 5671)
    assert unquote(parts.password or "") == "s3/cr@t:%"


def test_password_is_redacted(file: Path) -> None:
    redacted = load_settings(amqp_url=URL, amqp_password_file=file).without_secrets()
    assert redacted["amqp_url"] == "amqps://worker:***@broker.example:5671/poker"
    assert redacted["amqp_password_file"] == file


@pytest.mark.parametrize(
    ("flag", "expected"),
    [
        ("amqp://broker/", "amqp://worker:s3%2Fcr%40t%3A%25@broker/"),
        ("amqp://ann@broker/", "amqp://ann:s3%2Fcr%40t%3A%25@broker/"),
        ("amqp://ann:own@broker/", "amqp://ann:own@broker/"),
    ],
)
def test_credentials_in_the_flag_override_the_environment(
    file: Path, flag: str, expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SEATWARDEN_AMQP_USER", "worker")
    monkeypatch.setenv("SEATWARDEN_AMQP_PASSWORD_FILE", str(file))
    assert load_settings(flag).amqp_url == expected


def test_overridden_password_file_is_not_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SEATWARDEN_AMQP_PASSWORD_FILE", "/missing")
    assert load_settings("amqp://ann:own@broker/").amqp_password_file is None


def test_user_in_two_variables_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SEATWARDEN_AMQP_USER", "worker")
    monkeypatch.setenv("SEATWARDEN_AMQP_URL", "amqp://ann@broker/")
    with pytest.raises(SettingsError, match="SEATWARDEN_AMQP_USER"):
        load_settings()


def test_empty_path_is_unset() -> None:
    assert load_settings(amqp_password_file="").amqp_password_file is None


@pytest.mark.parametrize("url", ["amqp://worker:other@broker/", "amqp://broker/"])
def test_url_needs_a_user_and_no_password(file: Path, url: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_URL:.* password") as caught:
        load_settings(amqp_url=url, amqp_password_file=file)
    assert "s3" not in str(caught.value)


@pytest.mark.parametrize("content", [b"", b"\n", b"s3cret\nmore\n", b"s3cret\xff"])
def test_malformed_file_is_rejected_without_quoting_it(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "password"
    file.write_bytes(content)
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_PASSWORD_FILE:.*password ") as caught:
        load_settings(amqp_url=URL, amqp_password_file=file)
    assert "s3cret" not in str(caught.value)


def test_missing_file_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_PASSWORD_FILE:.*No such file"):
        load_settings(amqp_url=URL, amqp_password_file=tmp_path / "none")


def test_password_file_applies_to_every_url(tmp_path: Path) -> None:
    file = tmp_path / "password"
    file.write_text("a,amqp://b\n")
    settings = load_settings(amqp_url="amqp://w@one/v, amqp://w@two/v", amqp_password_file=file)
    assert [urlsplit(url).hostname for url in settings.amqp_urls] == ["one", "two"]
    assert settings.without_secrets()["amqp_url"] == "amqp://w:***@one/v,amqp://w:***@two/v"


@pytest.mark.parametrize(
    "urls",
    [
        "amqp://w:secret@one/v,amqp://w:secret@two/other",
        "amqp://w:secret@one/v,amqp://other:secret@two/v",
        "amqp://w:secret@one/v,http://w:secret@two/v",
        "amqp://w:secret@one,two/v",
    ],
)
def test_invalid_url_list_is_rejected_without_its_password(urls: str) -> None:
    with pytest.raises(SettingsError, match="SEATWARDEN_AMQP_URL") as error:
        load_settings(amqp_url=urls)
    assert "secret" not in str(error.value)
