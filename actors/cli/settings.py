"""The settings: environment variables `SEATWARDEN_...`, overridden by the flags of a command."""

from __future__ import annotations

import os
from collections.abc import Iterable
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Literal, Self
from urllib.parse import urlsplit

from pydantic import (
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
    tls_files,
    url_user,
    with_options,
    with_password,
)
from actors.broker.slots import SLOTS
from actors.broker.tls import SETTINGS, create_context
from actors.broker.topology import DEFAULT_RETENTION, Retention
from actors.policy import DEFAULT
from actors.worker.options import COMMIT_INTERVAL_SECONDS, STALL_THRESHOLD_SECONDS, Options
from actors.worker.permissions import Publishers, parse_publishers
from actors.worker.telemetry.endpoint import parse_address
from statecharts.messages.errors import format_errors

PREFIX = "SEATWARDEN_"
CONSOLE_PREFIX = f"{PREFIX}CONSOLE"
"""Variables with this prefix are read only by `seatwarden console`."""


class SettingsError(Exception):
    """Settings that cannot be used; the message names each key and the reason."""


class Settings(BaseSettings):
    """Durations are in seconds."""

    model_config = SettingsConfigDict(env_prefix=PREFIX, extra="ignore", frozen=True)

    amqp_password_file: Path | None = None
    """A file with the password that is left out of `amqp_url`, as secrets are handed to services;
    read once."""
    amqp_ca_file: Path | None = None
    """Whose certificates are trusted, in PEM; without it, those whom the system trusts."""
    amqp_cert_file: Path | None = None
    """The certificate that is shown to the broker, in PEM, if it wants one."""
    amqp_key_file: Path | None = None
    """The key of that, unless it stands in the same file."""
    amqp_key_password_file: Path | None = None
    """A file with the password of the key."""
    amqp_url: str = Field("amqp://guest:guest@127.0.0.1:5672/", validate_default=True, repr=False)
    """The broker: amqp:// or amqps://, with user, password and virtual host."""
    publishers: str | None = None
    """Which users of the broker may say what, like engine:turns,gateway:sessions."""
    policy: str = DEFAULT
    """The policy of turns that name none: one of those at hand, or a policy file."""
    policies: Path | None = None
    """A folder of policy files, which are at hand beside the bundled ones."""
    prefetch: int = Field(1000, ge=2, le=65_535)
    """How many messages the broker gives unacknowledged; one of them an owner always holds."""
    commit_batch_size: int = Field(256, ge=1, le=4096)
    """How many messages are taken, written and confirmed together at the most."""
    commit_interval_seconds: float = Field(
        COMMIT_INTERVAL_SECONDS, ge=0, le=0.5, allow_inf_nan=False
    )
    """A shard that has just taken messages takes the next ones so much later, all together: one
    commit for many.  What comes to a shard at rest is taken at once."""
    trust_broker_timestamps: bool = False
    """The broker stamps each message and overwrites what a publisher put there (RabbitMQ 3.12 and
    later, message_interceptors.incoming.set_header_timestamp.overwrite = true).  Believed only if
    set."""
    max_clock_lag: float = Field(2.0, ge=0, le=600, allow_inf_nan=False)
    """How far before its arrival a turn's start may count, at most."""
    outage_threshold_seconds: float = Field(3.0, ge=0.5, le=60, allow_inf_nan=False)
    """A silence longer than this is an interruption; deadlines in it move to this long after it."""
    lease_seconds: float = Field(5.0, ge=1, le=60, allow_inf_nan=False)
    """A shard is given up after so long without a committed record."""
    shards: int = Field(8, ge=1, le=SLOTS)
    """How many shards there are to be; `seatwarden reshard` changes it later."""
    audit_days: int = Field(DEFAULT_RETENTION.days, ge=1, le=36_500)
    """For how long the audit stream keeps what was decided, and why; see `audit_gib`."""
    audit_gib: int = Field(DEFAULT_RETENTION.gib, ge=1, le=1_000_000)
    """How much the audit stream keeps at the most, in GiB; a closed turn takes about 2 KB."""
    all_changes: bool = False
    """Publish the changes between idle and acting or discarding too."""
    reconnect_timeout_seconds: float = Field(300.0, ge=0, le=86_400, allow_inf_nan=False)
    """Exit when the broker cannot be reached for so long."""
    ready_file: Path | None = None
    """A file that exists while the worker is ready."""
    health: str | None = None
    """host:port on which the worker answers /live, /ready and /metrics; needs the extra `http`."""
    traces: Literal["otlp"] | None = None
    """`otlp`: export spans of what is traced; needs the extra `traces`.  OTEL_EXPORTER_OTLP_... say
    where to."""
    loop: Literal["auto", "asyncio", "uvloop"] = "auto"
    """The event loop: uvloop's, asyncio's, or (`auto`) uvloop's where that is installed."""
    log_format: Literal["auto", "console", "json"] = "auto"
    """`auto`: for people on a terminal, JSON otherwise."""
    log_level: Literal["debug", "info", "warning", "error"] = "info"

    @field_validator(
        "amqp_password_file", *SETTINGS.values(), "publishers", "policies", "traces", mode="before"
    )
    @classmethod
    def _empty_as_none(cls, value: object) -> object:
        return None if value == "" else value

    @field_validator("amqp_password_file")
    @classmethod
    def _has_a_password(cls, file: Path | None) -> Path | None:
        if file is not None:
            _password_in(file)
        return file

    @field_validator("amqp_url")
    @classmethod
    def _is_amqp(cls, url: str, others: ValidationInfo) -> str:
        if fault := find_url_error(url):
            raise ValueError(f"{fault}; like amqp://user:password@host:5672/virtual-host")
        file = others.data.get("amqp_password_file")
        if file is not None:
            url = with_password(url, _password_in(file))
        for option, setting in SETTINGS.items():
            named = others.data.get(setting)
            if named is not None and option in tls_files(url):
                raise ValueError(f"names a {option} although there is {setting}: leave one out")
            if named is not None:
                url = with_options(url, **{option: str(named)})
        if fault := find_url_error(url):
            raise ValueError(fault)
        return url

    @field_validator("publishers")
    @classmethod
    def _are_publishers(cls, text: str | None, others: ValidationInfo) -> str | None:
        if text is None or "amqp_url" not in others.data:
            return text
        return str(parse_publishers(text, url_user(others.data["amqp_url"])))

    @field_validator("policies")
    @classmethod
    def _can_be_read(cls, folder: Path | None) -> Path | None:
        if folder is not None and not (folder.is_dir() and os.access(folder, os.R_OK | os.X_OK)):
            raise ValueError(f"{folder} is no folder that can be read")
        return folder

    @field_validator("ready_file")
    @classmethod
    def _can_be_made(cls, file: Path | None) -> Path | None:
        if file is not None and not os.access(file.parent, os.W_OK):
            raise ValueError(f"{file.parent} is no folder that can be written to")
        return file

    @field_validator("health")
    @classmethod
    def _is_endpoint(cls, text: str | None) -> str | None:
        if not text:
            return None
        parse_address(text)
        return text

    @model_validator(mode="after")
    def _can_be_opened(self) -> Self:
        if urlsplit(self.amqp_url).scheme == "amqps":
            create_context(self.amqp_url)
        return self

    @property
    def audit(self) -> Retention:
        """How much the audit stream keeps."""
        return Retention(self.audit_days, self.audit_gib)

    @property
    def options(self) -> Options:
        """What of it is for the worker."""
        return Options(
            prefetch=self.prefetch,
            commit_batch_size=self.commit_batch_size,
            commit_interval_seconds=self.commit_interval_seconds,
            trust_broker_timestamps=self.trust_broker_timestamps,
            max_clock_lag=self.max_clock_lag,
            lease_seconds=self.lease_seconds,
            shards=self.shards,
            audit=self.audit,
            outage_threshold_seconds=self.outage_threshold_seconds,
            all_changes=self.all_changes,
            reconnect_timeout_seconds=self.reconnect_timeout_seconds,
            publishers=None if self.publishers is None else self._publishers(self.publishers),
            stall_threshold_seconds=STALL_THRESHOLD_SECONDS,
        )

    def _publishers(self, text: str) -> Publishers:
        return parse_publishers(text, url_user(self.amqp_url))

    def without_secrets(self) -> dict[str, Any]:
        """Return the effective settings, fit to be shown."""
        return {**self.model_dump(), "amqp_url": redact_url(self.amqp_url)}


def _password_in(file: Path) -> str:
    """Return the first line of a file; raises ValueError, which quotes none of it."""
    try:
        lines = file.read_text().splitlines()
    except OSError as error:
        raise ValueError(f"{file} cannot be read: {error.strerror}") from None
    except UnicodeDecodeError:
        raise ValueError(f"{file} is no text") from None
    if len(lines) != 1 or not lines[0]:
        raise ValueError(f"{file} must have one line, the password")
    return lines[0]


def describe_unknown_variables(environment: Iterable[str]) -> list[str]:
    """Return what is called like a setting and is none, with what may have been meant.

    >>> unknown(["SEATWARDEN_SETLE_SECONDS", "SEATWARDEN_SHARDS", "HOME"])
    ['SEATWARDEN_SETLE_SECONDS is no setting; there is SEATWARDEN_OUTAGE_THRESHOLD_SECONDS']
    """
    known = {f"{PREFIX}{name.upper()}" for name in Settings.model_fields}
    told = []
    for name in sorted(set(environment) - known):
        if name.startswith(PREFIX) and not name.startswith(CONSOLE_PREFIX):
            near = get_close_matches(name, known, 1)
            told.append(f"{name} is no setting{f'; there is {near[0]}' if near else ''}")
    return told


def load_settings(**flags: Any) -> Settings:  # noqa: ANN401 - the flags' types are those of the settings
    """Return the settings, flags first where they are not None; raises SettingsError."""
    try:
        return Settings(**{name: value for name, value in flags.items() if value is not None})
    except ValidationError as error:
        raise SettingsError(describe_errors(error)) from None


def describe_errors(error: ValidationError) -> str:
    """Return one line per invalid setting, starting with its environment variable."""
    # A model validator starts its message with the name of the setting at fault.
    messages = [fault.removeprefix("settings: ") for fault in format_errors(error, "settings")]
    parts = [message.partition(":") for message in messages]
    return "\n".join(f"{PREFIX}{name.upper()}:{reason}" for name, _, reason in parts)
