"""The broker's password in a file of its own."""

from __future__ import annotations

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


def test_the_password_goes_into_the_address(file: Path) -> None:
    parts = urlsplit(load_settings(amqp_url=URL, amqp_password_file=file).amqp_url)
    assert (parts.username, parts.hostname, parts.port) == ("worker", "broker.example", 5671)
    assert unquote(parts.password or "") == "s3/cr@t:%"


def test_what_is_shown_has_the_file_and_not_what_is_in_it(file: Path) -> None:
    shown = load_settings(amqp_url=URL, amqp_password_file=file).without_secrets()
    assert shown["amqp_url"] == "amqps://worker:***@broker.example:5671/poker"
    assert shown["amqp_password_file"] == file


def test_a_file_that_is_not_named_is_none() -> None:
    assert load_settings(amqp_password_file="").amqp_password_file is None


@pytest.mark.parametrize("url", ["amqp://worker:other@broker/", "amqp://broker/"])
def test_an_address_with_a_password_or_without_a_user_is_refused(file: Path, url: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_URL:.* password") as caught:
        load_settings(amqp_url=url, amqp_password_file=file)
    assert "s3" not in str(caught.value)


@pytest.mark.parametrize("held", [b"", b"\n", b"s3cret\nmore\n", b"s3cret\xff"])
def test_a_file_that_is_no_password_is_refused_and_not_quoted(tmp_path: Path, held: bytes) -> None:
    file = tmp_path / "password"
    file.write_bytes(held)
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_PASSWORD_FILE:.*password ") as caught:
        load_settings(amqp_url=URL, amqp_password_file=file)
    assert "s3cret" not in str(caught.value)


def test_a_file_that_cannot_be_read_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_AMQP_PASSWORD_FILE:.*No such file"):
        load_settings(amqp_url=URL, amqp_password_file=tmp_path / "none")
