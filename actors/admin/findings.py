"""The input and the results of `doctor`'s checks."""

from enum import StrEnum
from typing import NamedTuple

from actors.admin.topology import Journals
from actors.broker.clock import Clock
from actors.worker.options import Options
from statecharts.policies.policy import Policies

TIMEOUT_SECONDS = 8.0
"""With start-up and the closing of stuck connections, `doctor` then takes under 15 s."""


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
    """None if they could not be loaded."""
    clock: Clock
    timeout: float = TIMEOUT_SECONDS
    """The seconds allowed for all checks together."""
    shards: int | None = None
    """SEATWARDEN_SHARDS, if it is set. Its default says nothing about an existing broker."""
    journals: Journals | None = None
    """Shared by the checks of one run. A check that runs alone restores the journals itself."""
