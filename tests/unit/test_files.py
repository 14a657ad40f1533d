"""One-line files, which the service and `passwords.py` must read alike."""

import runpy
from collections.abc import Callable
from pathlib import Path

import pytest

from actors.cli.settings import load_settings
from actors.files import read_secret
from tests.support.cli import invoke

SCRIPT = Path(__file__).parents[2] / "deploy/rabbitmq/passwords.py"
Reader = Callable[[Path], str]
readers = pytest.mark.parametrize(
    "read", [read_secret, runpy.run_path(str(SCRIPT))["read_password"]]
)


@readers
@pytest.mark.parametrize("start", [b"", b"\xef\xbb\xbf"])
@pytest.mark.parametrize("end", [b"", b"\n", b"\r\n", b"\r\n\r\n", b"\n \n\n"])
def test_line_is_read_as_saved(read: Reader, start: bytes, end: bytes, tmp_path: Path) -> None:
    file = tmp_path / "secret"
    file.write_bytes(start + "s3 crét ".encode() + end)
    assert read(file) == "s3 crét "


@readers
@pytest.mark.parametrize(
    ("content", "cause"),
    [(b"", "one line"), (b"s3cret\nmore", "one line"), ("s3cret".encode("utf-16"), "not UTF-8")],
)
def test_cause_is_named(read: Reader, content: bytes, cause: str, tmp_path: Path) -> None:
    file = tmp_path / "secret"
    file.write_bytes(content)
    with pytest.raises(ValueError, match=cause) as error:
        read(file)
    assert "s3cret" not in str(error.value).removeprefix(str(file))


@readers
def test_endless_file_is_refused(read: Reader) -> None:
    with pytest.raises(ValueError, match="size limit of 64 KiB"):
        read(Path("/dev/zero"))


@pytest.mark.parametrize("name", ["AMQP_CA_FILE", "AMQP_CERT_FILE", "ARCHIVE_URL_FILE"])
def test_settings_refuse_an_endless_file(name: str) -> None:
    settings = {"SEATWARDEN_AMQP_URL": "amqps://127.0.0.1:1/", f"SEATWARDEN_{name}": "/dev/zero"}
    result = invoke("config", stdin=None, **settings)
    assert result.exit_code == 2
    assert "exceeds the size limit" in result.stderr


def test_spaces_around_a_url_are_not_part_of_it(tmp_path: Path) -> None:
    file = tmp_path / "url"
    file.write_text(" postgresql://db/room \r\n", "utf-8-sig")
    assert load_settings(archive_url_file=file).archive_url == "postgresql://db/room"
