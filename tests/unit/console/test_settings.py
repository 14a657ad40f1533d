"""Where the console may listen, and the token that it needs there."""

from __future__ import annotations

from pathlib import Path

import pytest

from actors.cli.settings import SettingsError, effective
from tests.support.service import Service
from tests.unit.cli.test_commands import call
from tests.unit.console.asking import TOKEN

NOWHERE = "amqp://127.0.0.1:1/"
ELSEWHERE = ["0.0.0.0:8642", "[::]:8642", "10.0.0.1:8642", "worker-1:8642", "[2001:db8::1]:1"]


@pytest.mark.parametrize("address", ELSEWHERE)
@pytest.mark.parametrize("command", [["run"], ["console"], ["config"]])
def test_what_others_can_reach_does_not_start_without_a_token(
    address: str, command: list[str]
) -> None:
    result = call(*command, SEATWARDEN_CONSOLE=address, SEATWARDEN_AMQP_URL=NOWHERE)
    assert result.exit_code == 2
    assert result.stderr == (
        f"seatwarden: SEATWARDEN_CONSOLE: {address} can be reached from elsewhere, so it needs a"
        " token: set SEATWARDEN_CONSOLE_TOKEN or SEATWARDEN_CONSOLE_TOKEN_FILE (at least 16"
        " characters), or listen on 127.0.0.1\n"
    )


def test_the_flag_is_checked_as_the_setting_is() -> None:
    result = call("console", "--listen", "0.0.0.0:8642")
    assert result.exit_code == 2
    assert "needs a token" in result.stderr
    result = call("console", "--listen", "here")
    assert (result.exit_code, "must be host:port" in result.stderr) == (2, True)


@pytest.mark.parametrize("address", ELSEWHERE)
def test_with_a_token_it_may(address: str, tmp_path: Path) -> None:
    assert effective(console=address, console_token=TOKEN).token == TOKEN
    file = tmp_path / "token"
    file.write_text(f"{TOKEN}\n")
    assert effective(console=address, console_token_file=file).token == TOKEN


@pytest.mark.parametrize("address", ["127.0.0.1:0", "localhost:8642", "[::1]:8642", "127.9.9.9:1"])
def test_on_loopback_none_is_needed(address: str) -> None:
    assert effective(console=address).token is None


def test_it_is_off_unless_asked_for() -> None:
    settings = effective(console="", console_token="", console_token_file="", console_origin="")
    assert (settings.console, settings.token, settings.console_origin) == (None, None, None)


@pytest.mark.parametrize("token", ["short", " " * 20, "fifteen letters", "t" * 15 + " ", "ü" * 20])
def test_a_token_that_can_be_guessed_or_sent_by_nobody_is_refused(
    token: str, tmp_path: Path
) -> None:
    with pytest.raises(SettingsError, match="SEATWARDEN_CONSOLE_TOKEN: must have") as found:
        effective(console_token=token)
    assert token.strip() == "" or token.strip() not in str(found.value)
    file = tmp_path / "token"
    file.write_text(token)
    with pytest.raises(SettingsError, match="SEATWARDEN_CONSOLE_TOKEN_FILE: must have"):
        effective(console_token_file=file)


def test_a_token_file_that_cannot_be_read_is_told(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match=r"TOKEN_FILE: .*none cannot be read: No such file"):
        effective(console_token_file=tmp_path / "none")
    (tmp_path / "binary").write_bytes(b"\xff" * 30)
    with pytest.raises(SettingsError, match="is no text"):
        effective(console_token_file=tmp_path / "binary")


def test_two_tokens_are_one_too_many(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text(TOKEN)
    with pytest.raises(SettingsError, match=r"SEATWARDEN_CONSOLE_TOKEN: give either .* not both"):
        effective(console_token=TOKEN, console_token_file=file)


@pytest.mark.parametrize(
    "text",
    ["console.example.org", "https://", "ftp://a", "https://a/", "https://a/b", "https://u@a",
     "https://a,b", "*", "null", "https://a:x", "https://a b"],
)  # fmt: skip
def test_what_is_no_origin_is_refused(text: str) -> None:
    with pytest.raises(SettingsError, match=r"SEATWARDEN_CONSOLE_ORIGIN: .* is no origin"):
        effective(console_origin=text)


def test_the_token_is_not_shown() -> None:
    result = call("config", SEATWARDEN_CONSOLE_TOKEN=TOKEN)
    assert "SEATWARDEN_CONSOLE_TOKEN=***\n" in result.stdout
    assert TOKEN not in result.stdout + result.stderr + repr(effective(console_token=TOKEN))


def test_the_extra_that_is_missing_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "actors.worker.telemetry.endpoint.NEEDS", ("starlette", "seatwarden_without")
    )
    for arguments in (["config"], ["console"]):
        result = call(*arguments, SEATWARDEN_CONSOLE="127.0.0.1:0")
        assert result.exit_code == 2
        assert "pip install '.[http]'" in result.stderr


@pytest.mark.parametrize("command", ["run", "console"])
async def test_where_the_port_is_taken_it_does_not_start(command: str) -> None:
    environment = {"SEATWARDEN_CONSOLE": "127.0.0.1:0", "SEATWARDEN_CONSOLE_TOKEN": TOKEN}
    async with Service(NOWHERE, environment, command="console") as first:
        port = (await first.wait_for("shows the console"))["port"]
        taken = {**environment, "SEATWARDEN_CONSOLE": f"127.0.0.1:{port}"}
        async with Service(NOWHERE, taken, command=command) as second:
            assert await second.ended() == 1
            (told,) = second.log_lines()
            assert told["text"] == (
                f"seatwarden: SEATWARDEN_CONSOLE: cannot listen on 127.0.0.1:{port}: another"
                " program listens there"
            )
        assert await first.stop() == 0
        assert TOKEN not in first.log.read_text()
