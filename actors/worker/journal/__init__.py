"""The journal: a stream to which a shard commits its state and outputs before publishing."""

from actors.worker.journal.reader import JournalError
from actors.worker.journal.records import OutboxEntry, Owner, Record
from actors.worker.journal.writer import (
    Journal,
    LeaseLossReason,
    LeaseLostError,
    is_readable,
)

__all__ = [
    "Journal",
    "JournalError",
    "LeaseLossReason",
    "LeaseLostError",
    "OutboxEntry",
    "Owner",
    "Record",
    "is_readable",
]  # fmt: skip
