"""The audit record of a period whose events a shard has lost."""

from enum import StrEnum
from typing import Any, NamedTuple

from msgspec import to_builtins

from actors.contract.audit import GapData
from statecharts.base.digests import digest128
from statecharts.base.time import to_rfc3339
from statecharts.messages.outputs import to_cloudevent

TYPE = "seatwarden.gap.v1"


class GapReason(StrEnum):
    """What the broker has lost. The values are metric labels."""

    JOURNAL_ROLLED_BACK = "journal_rolled_back"
    QUEUE_LOST = "queue_lost"


class Gap(NamedTuple):
    """A gap in one shard. Times are microseconds since the Unix epoch."""

    reason: GapReason
    queue: str
    since: int | None
    """The time of the last tick in the journal, or None if the journal is empty."""
    until: int

    def data(self) -> dict[str, Any]:
        """Return the fields for the log and the archive."""
        since = None if self.since is None else to_rfc3339(self.since)
        until = to_rfc3339(self.until)
        gap = GapData(reason=self.reason, since=since, until=until, queue=self.queue)
        fields: dict[str, Any] = to_builtins(gap)
        return fields

    def as_json(self) -> dict[str, Any]:
        """Return the CloudEvent, as JSON types."""
        id_ = digest128(TYPE, self.queue, self.until)
        return to_cloudevent(TYPE, id_, self.until, None, self.data())
