"""The journal: a stream to which a shard commits its state and outputs before publishing."""

from actors.worker.journal.reader import JournalError
from actors.worker.journal.records import Outgoing, Owner, Record
from actors.worker.journal.writer import Journal, LeaseLost, Loss, begin, is_readable

__all__ = [
    "Journal", "JournalError", "LeaseLost", "Loss", "Outgoing", "Owner", "Record", "begin",
    "is_readable",
]  # fmt: skip
