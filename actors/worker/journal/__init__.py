"""The journal: what a shard has done, in a stream, before anybody is told of it."""

from actors.worker.journal.journal import Journal, LeaseLost, Loss, begin, is_readable
from actors.worker.journal.reading import JournalError
from actors.worker.journal.records import Outgoing, Owner, Record

__all__ = [
    "Journal", "JournalError", "LeaseLost", "Loss", "Outgoing", "Owner", "Record", "begin",
    "is_readable",
]  # fmt: skip
