"""Settings, read from `SEATWARDEN_*` environment variables and overridden by command-line flags."""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import fields
from difflib import get_close_matches
from pathlib import Path
from typing import Annotated, Any, Literal, Self
from urllib.parse import unquote, urlsplit

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    ValidationError,
    ValidationInfo,
    field_validator,
    model_validator,
)
from pydantic_settings import BaseSettings, SettingsConfigDict

from actors.broker.address import (
    find_url_error,
    redact_url,
    split_urls,
    tls_files,
    url_user,
    with_options,
    with_password,
    with_user,
)
from actors.broker.slots import SLOTS
from actors.broker.tls import SETTINGS, create_context
from actors.broker.topology import DEFAULT_RETENTION, Retention
from actors.cli.common import clean_setting
from actors.files import read_secret
from actors.policy import DEFAULT
from actors.worker.options import COMMIT_INTERVAL_SECONDS, Options
from actors.worker.telemetry.endpoint import parse_address
from statecharts.messages.errors import format_errors

PREFIX = "SEATWARDEN_"
CONSOLE_PREFIX = f"{PREFIX}CONSOLE"
"""Variables with this prefix are read only by `seatwarden console`."""
_ANY_CASE = BeforeValidator(str.lower)
_POSTGRESQL_URL = re.compile(r"\s*postgres[\w+]*://")


class SettingsError(Exception):
    """The settings are invalid. The message has one line per problem."""


def checked_by[T](check: Callable[[T], object]) -> AfterValidator:
    """Return a validator that keeps a value unless `check` raises a `ValueError` for it."""

    def validate(value: T) -> T:
        check(value)
        return value

    return AfterValidator(validate)


def _check_readable_directory(directory: Path) -> None:
    if not (os.access(directory, os.R_OK | os.X_OK) and directory.is_dir()):  # `is_dir` can raise.
        raise ValueError(f"{directory} is not a readable directory")


def _check_creatable_file(file: Path) -> None:
    if not (os.access(file.parent, os.W_OK) and file.parent.is_dir()):
        raise ValueError(f"{file.parent} is not a writable directory")
    if file.is_dir():
        raise ValueError(f"{file} is a directory; specify a file")


class EnvironmentSettings(BaseSettings):
    """The configuration and the checks that apply to every setting."""

    model_config = SettingsConfigDict(
        env_prefix=PREFIX, extra="ignore", frozen=True, use_attribute_docstrings=True
    )

    @field_validator("*", mode="before")
    @classmethod
    def _clean(cls, value: object) -> object:
        return clean_setting(str(value)) if isinstance(value, str | Path) else value


class Settings(EnvironmentSettings):
    """Settings for workers and operator commands. deploy/docs/settings.md is generated from these.

    Durations are in seconds. Field order matters: the validator of `amqp_url` adds the
    settings declared before it to each URL.
    """

    model_config = SettingsConfigDict(allow_inf_nan=False)

    amqp_user: str | None = None
    """The broker user, if the broker's URL does not contain one."""
    amqp_password_file: Annotated[Path, checked_by(read_secret)] | None = None
    """File containing the broker password, if the broker's URL does not contain one.

    It is read once, at start-up.
    """
    amqp_ca_file: Path | None = None
    """Trusted CA certificates (PEM). Defaults to the system's trust store."""
    amqp_cert_file: Path | None = None
    """Client certificate (PEM) for mutual TLS."""
    amqp_key_file: Path | None = None
    """Private key of the client certificate, if it is in a separate file."""
    amqp_key_password_file: Path | None = None
    """File containing the private key's password."""
    amqp_url: str = Field("amqp://guest:guest@127.0.0.1:5672/", validate_default=True, repr=False)
    """The broker's URL, including its virtual host.

    For a cluster, list the URL of every node, separated by commas.
    """
    policy: str = DEFAULT
    """Name or file of the policy for turns that do not specify one."""
    policies: Annotated[Path, checked_by(_check_readable_directory)] | None = None
    """Directory of policy files to load in addition to the bundled ones."""
    commit_batch_size: int = Field(256, ge=1, le=4096)
    """The most messages that a worker processes in one batch, and saves in one journal commit."""
    commit_interval_seconds: float = Field(COMMIT_INTERVAL_SECONDS, ge=0, le=0.5)
    """How long a busy shard collects events before it processes and commits them as a batch.

    A deadline that is due is processed without this wait.
    """
    max_clock_lag: float = Field(2.0, ge=0, le=600)
    """How many seconds an engine's event may take to arrive, before it counts as late.

    A turn's timer starts at the time in its `turn.started`, but at most this long before that event
    arrived. A late pause, resume or extension can make the turn impaired.
    """
    outage_threshold_seconds: float = Field(3.0, ge=0.5, le=60)
    """A gap between the broker's confirms of a shard's ticks is an outage if it exceeds this.

    A tick is a message that a worker sends itself at least once a second. So with the default, an
    interruption of a little over 2 seconds can count. After an outage, the turns' clocks stay
    stopped for this setting's number of seconds, so that the backend can reconnect to the broker. A
    shorter handover stops the clocks too, but adds no such time. Keep this setting well above 1
    second, or the ordinary gaps between ticks count as outages, and no turn times out.
    """
    heartbeat_seconds: int = Field(2, ge=1, le=60)
    """A worker's AMQP heartbeat timeout.

    RabbitMQ disconnects a worker that has sent nothing for two to three times this long. If
    RabbitMQ logs `missed heartbeats` for workers that are healthy, raise this setting. Each second
    that you add delays the handover from a frozen worker by up to 3 seconds.
    """
    lease_seconds: float = Field(5.0, ge=1, le=60)
    """A worker gives up a shard if it has committed nothing to the shard's journal for this long.

    The worker waits longer while RabbitMQ is slow to confirm a message, or blocks publishers.
    """
    shards: int = Field(8, ge=1, le=SLOTS)
    """Number of shards on a new broker.

    To change it later, use `seatwarden topology recreate`. That command empties every shard, so
    follow the guide (deploy/docs/sizing.md, "Changing the number of shards").
    """
    audit_days: int = Field(DEFAULT_RETENTION.days, ge=1, le=36_500)
    """Maximum age of records in the audit stream. Does not change an existing stream."""
    audit_gib: int = Field(DEFAULT_RETENTION.gib, ge=1, le=1_000_000)
    """Maximum size of the audit stream in GiB. Does not change an existing stream."""
    archive_url_file: Path | None = None
    """File containing the archive's URL, used unless `SEATWARDEN_ARCHIVE_URL` is set."""
    archive_url: str | None = Field(None, validate_default=True, repr=False)
    """The archive: the path of an SQLite file, or a PostgreSQL URL. Workers do not use it."""
    audit_all_turns: bool = False
    """Also record the timelines of turns that a connected player played within the turn timer."""
    all_changes: bool = False
    """Also publish `seat.changed` for the changes that an engine can work out by itself.

    These are the ordinary start of a turn, its end within the turn timer, and the closing of a turn
    that has been decided.
    """
    reconnect_timeout_seconds: float = Field(300.0, ge=0, le=86_400)
    """A worker exits if it has not been ready for this long, and is making no progress.

    Once a worker has been ready, it waits for the end of a broker outage, however long that takes.
    """
    ready_file: Annotated[Path, checked_by(_check_creatable_file)] | None = None
    """A file that exists while the worker is ready."""
    health: Annotated[str, checked_by(parse_address)] | None = None
    """The host:port that serves /live, /ready and /metrics. Requires the `http` extra."""
    log_format: Annotated[Literal["auto", "console", "json"], _ANY_CASE] = "auto"
    """`auto` selects `console` on a terminal and `json` otherwise."""
    log_level: Annotated[Literal["debug", "info", "warning", "error"], _ANY_CASE] = "info"
    """`debug`, `info`, `warning` or `error`. Logs go to standard error."""

    @field_validator("*", mode="before")
    @classmethod
    def _empty_as_none(cls, value: object, info: ValidationInfo) -> object:
        is_optional = cls.model_fields[info.field_name or ""].default is None
        if is_optional and not clean_setting(str(value)):
            return None
        return value

    @field_validator("archive_url", mode="before")
    @classmethod
    def _refuse_padded_file(cls, url: str | None) -> str | None:
        # The records may be in a file whose name has that white space. Dropping it would silently
        # start a second archive.
        if url and url != clean_setting(url) and not _POSTGRESQL_URL.match(url):
            raise ValueError("begins or ends with a space or a line break; remove it")
        return url

    @field_validator("amqp_url")
    @classmethod
    def _complete_urls(cls, text: str, info: ValidationInfo) -> str:
        urls = [cls._complete_url(url, info) for url in split_urls(text)]
        users = {url_user(url) for url in urls}
        vhosts = {unquote(urlsplit(url).path[1:]) or "/" for url in urls}
        if len(users) > 1 or len(vhosts) > 1:
            raise ValueError("all URLs must have the same user and virtual host")
        return ",".join(urls)

    @staticmethod
    def _complete_url(url: str, info: ValidationInfo) -> str:
        if problem := find_url_error(url):
            raise ValueError(f"{problem}; expected amqp://user:password@host:5672/virtual-host")
        if user := info.data.get("amqp_user"):
            url = with_user(url, user)
        file = info.data.get("amqp_password_file")
        if file is not None:
            url = with_password(url, read_secret(file))
        for option, setting in SETTINGS.items():
            path = info.data.get(setting)
            if path is not None and option in tls_files(url):
                raise ValueError(
                    f"the {option} option conflicts with {PREFIX}{setting.upper()}; set only one"
                )
            if path is not None:
                url = with_options(url, **{option: str(path)})
        if problem := find_url_error(url):
            raise ValueError(problem)
        return url

    @field_validator("archive_url")
    @classmethod
    def _read_archive_url(cls, url: str | None, info: ValidationInfo) -> str | None:
        if url:
            return url
        if file := info.data.get("archive_url_file"):
            return clean_setting(read_secret(file, "URL"))
        return None

    @model_validator(mode="after")
    def _check_tls_files(self) -> Self:
        for url in self.amqp_urls:
            if urlsplit(url).scheme == "amqps":
                create_context(url)
        return self

    @property
    def amqp_urls(self) -> list[str]:
        """The URL of each broker node."""
        return split_urls(self.amqp_url)

    @property
    def options(self) -> Options:
        """The settings that a `Worker` uses."""
        values = self.model_dump(include={option.name for option in fields(Options)})
        return Options(**values, audit=Retention(self.audit_days, self.audit_gib))

    def without_secrets(self) -> dict[str, Any]:
        """Return the settings by name, with passwords redacted."""
        values = self.model_dump()
        values["amqp_url"] = redact_url(self.amqp_url)
        if self.archive_url:
            password = r"(?is)(password\s*=).*|(?<=:)(?!//).*(?=@)"  # noqa: S105 - a pattern
            values["archive_url"] = re.sub(password, r"\1***", self.archive_url)
        return values


def describe_unknown_variables(environment: Iterable[str]) -> list[str]:
    """Return a warning for each `SEATWARDEN_*` variable that matches no setting.

    >>> describe_unknown_variables(["SEATWARDEN_SHRADS", "SEATWARDEN_POLICY", "HOME"])
    ['unknown environment variable SEATWARDEN_SHRADS (did you mean SEATWARDEN_SHARDS?)']
    >>> describe_unknown_variables(["SEATWARDEN_XYZ"])
    ['unknown environment variable SEATWARDEN_XYZ']
    """
    names = {name.upper() for name in Settings.model_fields}
    warnings = []
    for variable in sorted(environment):
        if not variable.startswith(PREFIX) or variable.startswith(CONSOLE_PREFIX):
            continue
        name = variable.removeprefix(PREFIX)
        if name not in names:
            matches = get_close_matches(name, names, 1)
            hint = f" (did you mean {PREFIX}{matches[0]}?)" if matches else ""
            warnings.append(f"unknown environment variable {variable}{hint}")
    return warnings


def load_settings(amqp_url: str | None = None, **flags: Any) -> Settings:  # noqa: ANN401 - validated by Settings
    """Load the settings from the environment.

    Args:
        amqp_url: The value of --amqp. Its user, password and TLS files override their variables.
        **flags: Other overrides by field name. Values of None are ignored.

    Raises:
        SettingsError: If any setting is invalid.
    """
    flags["amqp_url"] = amqp_url
    given = {name: value for name, value in flags.items() if value is not None}
    unset = dict.fromkeys(_settings_in_urls(amqp_url or ""))
    overrides = unset | given
    try:
        return Settings(**overrides)
    except ValidationError as error:
        raise SettingsError(describe_errors(error)) from None


def _settings_in_urls(text: str) -> Iterator[str]:
    """Yield the name of each setting for which the comma-separated URLs already have a value."""
    for url in split_urls(text):
        if find_url_error(url):
            continue  # Validation reports it.
        if urlsplit(url).username is not None:
            yield "amqp_user"
        if urlsplit(url).password is not None:
            yield "amqp_password_file"
        yield from (SETTINGS[option] for option in tls_files(url))


def describe_errors(error: ValidationError) -> str:
    """Return one line per invalid setting, starting with its environment variable."""
    # An error from a model validator belongs to no field, so `format_errors` labels it "settings".
    # Remove that label: such a message itself starts with the name of the invalid setting.
    messages = [problem.removeprefix("settings: ") for problem in format_errors(error, "settings")]
    parts = [message.partition(":") for message in messages]
    return "\n".join(f"{PREFIX}{name.upper()}:{reason}" for name, _, reason in parts)
