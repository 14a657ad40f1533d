"""The input and the results of `doctor`'s checks."""

from enum import StrEnum
from typing import NamedTuple

from actors.admin.topology import Journals
from actors.broker.clock import Clock
from actors.worker.options import Options
from statecharts.policies.policy import Policies

TIMEOUT_SECONDS = 8.0
"""The default time for all of `doctor`'s checks together.

With this value the command takes under 15 s, including its start-up and the closing of stuck
connections.
"""


class Level(StrEnum):
    """The severity of a finding."""

    OK = "ok"
    SKIPPED = "skipped"
    """The check did not run, or had nothing to examine. It has neither passed nor failed."""
    WARNING = "warning"
    """The service works, but a guarantee is weakened or something needs attention."""
    ERROR = "error"
    """The service cannot work correctly."""


class Finding(NamedTuple):
    """The result of a check, with a suggested fix for warnings and errors."""

    check: str
    level: Level
    message: str
    remedy: str = ""

    @property
    def is_problem(self) -> bool:
        """Whether this is a warning or an error."""
        return self.level in (Level.WARNING, Level.ERROR)


class CheckContext(NamedTuple):
    """The worker configuration that the broker is checked against."""

    options: Options
    policies: Policies | None
    """The configured policies, or None if they could not be loaded."""
    clock: Clock
    timeout: float = TIMEOUT_SECONDS
    """The seconds allowed for all checks together."""
    shards: int | None = None
    """The value of SEATWARDEN_SHARDS, or None if that variable is not set.

    `doctor` warns if the broker has another number of shards. It does not use `options.shards` for
    that, because an existing broker need not have the default number.
    """
    journals: Journals | None = None
    """The restored journals, which the checks of one run share.

    If this is None, a check that needs the journals restores them itself.
    """
