"""The `seatwarden console` command and its settings."""

from __future__ import annotations

import asyncio
import logging
import re
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Self
from urllib.parse import urlsplit

import typer
from pydantic import SecretStr, ValidationError, field_validator, model_validator
from pydantic_settings import BaseSettings, SettingsConfigDict
from structlog.typing import FilteringBoundLogger

from actors.audit.archiver import Archiver
from actors.audit.database import Archive, ArchiveError
from actors.broker.clock import Clock, SystemClock
from actors.broker.failover import check_subscribes
from actors.broker.transport import Transport
from actors.cli.archive import ArchiveOption
from actors.cli.common import EXIT_FAILURE, exit_with_error
from actors.cli.connection import AmqpOption, create_transport, require_policies
from actors.cli.settings import PREFIX, Settings, SettingsError, describe_errors, load_settings
from actors.worker.telemetry.endpoint import ListenError, listen, parse_address
from actors.worker.telemetry.logs import StructlogHandler, create_logger

DEFAULT_HOST = "127.0.0.1"
DEFAULT_PORT = 8642
DEFAULT_ADDRESS = f"{DEFAULT_HOST}:{DEFAULT_PORT}"
REQUIRED_PACKAGES = ("starlette", "hypercorn")
MIN_TOKEN_LENGTH = 16
TOKEN_VARIABLES = f"{PREFIX}CONSOLE_TOKEN or {PREFIX}CONSOLE_TOKEN_FILE"


class ConsoleSettings(BaseSettings):
    """Where the console listens and who may use it."""

    model_config = SettingsConfigDict(
        env_prefix=PREFIX,
        env_ignore_empty=True,
        extra="ignore",
        frozen=True,
        use_attribute_docstrings=True,
    )

    console: str = DEFAULT_ADDRESS
    """The host:port to listen on."""
    console_token: SecretStr | None = None
    """An access token of 16 or more characters. Required unless the console listens on loopback."""
    console_token_file: Path | None = None
    """A file that contains the access token."""
    console_origin: str = ""
    """Additional comma-separated origins, such as that of a reverse proxy."""
    console_user_header: str = ""
    """The header in which an authenticating proxy names the user."""
    console_viewers: str = ""
    """The comma-separated users who may view the console, or `*` for all."""
    console_redrivers: str = ""
    """The comma-separated users who may also redrive, or `*` for all."""

    @field_validator("console")
    @classmethod
    def _validate_address(cls, address: str) -> str:
        parse_address(address)
        return address

    @field_validator("console_token")
    @classmethod
    def _validate_token(cls, token: SecretStr | None) -> SecretStr | None:
        return None if token is None else SecretStr(_parse_token(token.get_secret_value()))

    @field_validator("console_token_file")
    @classmethod
    def _validate_token_file(cls, file: Path | None) -> Path | None:
        if file is not None:
            _read_token(file)
        return file

    @field_validator("console_origin")
    @classmethod
    def _validate_origins(cls, text: str) -> str:
        _parse_origins(text)
        return text

    @field_validator("console_user_header")
    @classmethod
    def _validate_header(cls, name: str) -> str:
        if not re.fullmatch(r"[\w-]*", name, re.ASCII) or name.lower() == "authorization":
            raise ValueError("must be the name of a header, such as X-Forwarded-User")
        return name

    @model_validator(mode="after")
    def _validate_proxy(self) -> Self:
        has_users = _parse_users(self.console_viewers) or _parse_users(self.console_redrivers)
        if self.console_user_header and self.token is None:
            raise ValueError(
                f"console_user_header: set {TOKEN_VARIABLES} too. The proxy must send that token,"
                " or any client could name a user"
            )
        if bool(self.console_user_header) != bool(has_users):
            raise ValueError(
                f"console_user_header: set it together with {PREFIX}CONSOLE_VIEWERS or"
                f" {PREFIX}CONSOLE_REDRIVERS, or set none of them"
            )
        return self

    @model_validator(mode="after")
    def _validate_authentication(self) -> Self:
        from actors.console.access import is_loopback  # noqa: PLC0415 - needs the http extra

        if self.console_token is not None and self.console_token_file is not None:
            raise ValueError(f"console_token: set either {TOKEN_VARIABLES}, not both")
        host, _ = parse_address(self.console)
        if self.token is None and not is_loopback(host):
            raise ValueError(
                f"console: {self.console} is reachable from other hosts, so it needs a token:"
                f" set {TOKEN_VARIABLES}, or listen on 127.0.0.1"
            )
        return self

    @property
    def token(self) -> str | None:
        """The access token, from whichever setting provides it."""
        if self.console_token_file is not None:
            return _read_token(self.console_token_file)
        return None if self.console_token is None else self.console_token.get_secret_value()


def console(
    address: Annotated[
        str | None,
        typer.Option("--listen", help=f"The host:port to listen on. Default: {DEFAULT_ADDRESS}."),
    ] = None,
    amqp_url: AmqpOption = None,
    archive_url: ArchiveOption = None,
) -> None:
    """Serve the web console until interrupted.

    Live pages need the broker. Past turns, statistics and the report need the archive. Given only
    an archive, the console does not connect to a broker.
    """
    require_console_packages()
    try:
        options = ConsoleSettings(console=address) if address else ConsoleSettings()
        settings = load_settings(amqp_url=amqp_url, archive_url=archive_url)
    except ValidationError as error:
        exit_with_error(describe_errors(error))
    except SettingsError as error:
        exit_with_error(str(error))
    try:
        with Archive(settings.archive_url) if settings.archive_url else nullcontext() as archive:
            asyncio.run(_serve(settings, options, archive))
    except ArchiveError as error:
        exit_with_error(str(error))
    except ListenError as error:
        exit_with_error(str(error), EXIT_FAILURE)


def require_console_packages() -> None:
    """Exit with installation instructions if the console's dependencies are missing."""
    if not all(find_spec(name) for name in REQUIRED_PACKAGES):
        exit_with_error("the console needs the http extra: pip install 'path/to/seatwarden[http]'")


@asynccontextmanager
async def temporary_archive(
    transport: Transport, clock: Clock, log: FilteringBoundLogger, parent: Path | None = None
) -> AsyncIterator[Archive]:
    """Run an archiver on a new SQLite file under `parent`, and delete the file on exit."""
    with (
        TemporaryDirectory(prefix="seatwarden-", dir=parent) as directory,
        Archive(Path(directory, "archive.db"), writable=True) as archive,
    ):
        ready = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            archiver = tasks.create_task(Archiver(archive, log, clock, ready=ready).run(transport))
            await ready.wait()
            yield archive
            archiver.cancel()


async def _serve(settings: Settings, options: ConsoleSettings, archive: Archive | None) -> None:
    from actors.console.access import Access, Proxy  # noqa: PLC0415 - needs the http extra
    from actors.console.app import serve_console  # noqa: PLC0415 - needs the http extra

    log = create_logger(settings.log_format, settings.log_level)
    for library in ("asyncio", "hypercorn"):
        logging.getLogger(library).addHandler(StructlogHandler(log))
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    host, port = parse_address(options.console)
    users = map(_parse_users, (options.console_viewers, options.console_redrivers))
    proxy = Proxy(options.console_user_header, *users) if options.console_user_header else None
    access = Access(host, options.token, _parse_origins(options.console_origin), proxy)
    has_broker = archive is None or "amqp_url" in settings.model_fields_set
    transport = create_transport(settings, "console", check_subscribes) if has_broker else None
    policies = require_policies(settings)
    listener = listen(host, port, f"{PREFIX}CONSOLE")
    async with serve_console(listener, access, transport, archive, policies, SystemClock(), log):
        await stopping.wait()


def _parse_token(text: str) -> str:
    """Strip and validate a token. Error messages never quote it."""
    token = text.strip()
    if len(token) < MIN_TOKEN_LENGTH:
        raise ValueError(
            f"must have at least {MIN_TOKEN_LENGTH} characters;"
            " generate one with `openssl rand -hex 32`"
        )
    if not token.isascii() or not token.isprintable() or " " in token:
        raise ValueError("must have only printable ASCII characters, without spaces")
    return token


def _read_token(file: Path) -> str:
    try:
        return _parse_token(file.read_text("utf-8"))
    except UnicodeDecodeError:
        raise ValueError(f"{file} is not a text file") from None
    except OSError as error:
        raise ValueError(f"{file} cannot be read: {error.strerror}") from None


def _parse_users(text: str) -> frozenset[str]:
    return frozenset(name.strip() for name in text.split(",")) - {""}


def _parse_origins(text: str) -> tuple[str, ...]:
    origins = tuple(part.strip().lower() for part in text.split(",") if part.strip())
    for origin in origins:
        if not _is_origin(origin):
            raise ValueError(
                f"{origin!r} is not an origin: use the form https://console.example.org, without"
                " a path, and separate several with commas"
            )
    return origins


def _is_origin(text: str) -> bool:
    try:
        parts = urlsplit(text)
        _ = parts.port  # Raises ValueError if the port is invalid.
    except ValueError:
        return False
    return (
        text in (f"http://{parts.netloc}", f"https://{parts.netloc}")
        and bool(parts.hostname)
        and not set(text) & set("@ ")
    )
