"""Check the archive's hash chain."""

from __future__ import annotations

from contextlib import closing
from functools import lru_cache, partial
from typing import NamedTuple

import sqlalchemy as sa

from actors.audit import chain
from actors.audit.database import ArchiveError
from actors.audit.schema import Kind, players, records, state
from statecharts.base.time import from_rfc3339, to_rfc3339

_CACHED_PLAYERS = 100_000


class Head(NamedTuple):
    """A record's number and hash, which covers the whole chain up to it."""

    seq: int
    hash: bytes

    def __str__(self) -> str:
        return f"{self.seq}:{self.hash.hex()}"


class Pruned(NamedTuple):
    """The last record deleted from the start of the chain, and the latest cutoff time."""

    through: Head = Head(0, chain.GENESIS)
    before: int | None = None


class VerificationError(ArchiveError):
    """The chain fails verification at the record `seq`."""

    def __init__(self, code: str, seq: int, problem: str) -> None:
        super().__init__(code, f"record {seq} {problem}")
        self.seq = seq


def verify(db: sa.Connection, saved: Head | None = None) -> Head:
    """Check every record and the player ids that it refers to, and return the head.

    Args:
        db: A transaction from `Archive.read`.
        saved: The result of an earlier check, which the chain must still contain.

    Raises:
        VerificationError: For the first record that is altered or missing.
    """
    head, before = pruned = find_pruned(db)
    check_player = lru_cache(_CACHED_PLAYERS)(partial(_is_player_intact, db))
    with closing(chain.scan(db)) as batches:
        for row in (row for batch in batches for row in batch):
            head = _follow(head, row)
            if row["kind"] == Kind.TOMBSTONE and (before is None or row["time"] >= before):
                raise VerificationError(
                    "record_missing", head.seq, "was removed, but not by a prune"
                )
            if not all(map(check_player, chain.referenced_players(row))):
                raise VerificationError(
                    "player_altered", head.seq, "has a player id that was changed or deleted"
                )
            if saved and saved.seq == head.seq and saved != head:
                raise VerificationError(
                    "head_mismatch",
                    head.seq,
                    "does not have the saved hash: it or an earlier record was rewritten, or the"
                    " hash is from another archive",
                )
    _check_end(db, head, saved)
    if saved and 0 < saved.seq <= pruned.through.seq:
        raise VerificationError(
            "head_pruned",
            saved.seq,
            "was pruned, so the saved hash proves nothing about the remaining records; check that"
            " the prune was authorized, and use a more recent hash",
        )
    return head


def summarize(db: sa.Connection) -> str:
    """Describe a verified chain, including the deletions for an operator to account for."""
    kind = records.c.kind
    counts = {row[0]: row[1] for row in db.execute(sa.select(kind, sa.func.count()).group_by(kind))}
    oldest = db.scalar(sa.select(sa.func.min(records.c.time)).where(kind == Kind.TURN))
    counts.pop(Kind.TOMBSTONE, None)
    before = find_pruned(db).before
    return (
        f"Records intact: {sum(counts.values())}. Erasures: {counts.get(Kind.ERASURE, 0)}."
        + ("" if before is None else f" Pruned before: {to_rfc3339(before)}.")
        + ("" if oldest is None else f" Oldest turn: {to_rfc3339(oldest)}.")
    )


def find_pruned(db: sa.Connection) -> Pruned:
    """Return the extent of all pruning so far, which the latest prune record states."""
    latest = records.select().where(records.c.kind == Kind.PRUNE).order_by(records.c.seq.desc())
    if (row := db.execute(latest.limit(1)).mappings().first()) is None:
        return Pruned()
    _check_hash(row)
    try:
        [body] = chain.load_bodies(db, [row["body"]])
        through = Head(int(body["through"]), bytes.fromhex(body["hash"]))
        return Pruned(through, from_rfc3339(body["before"]))
    except (ArchiveError, LookupError, TypeError, ValueError):
        raise VerificationError("record_altered", row["seq"], "is not a valid prune") from None


def _follow(head: Head, row: sa.RowMapping) -> Head:
    """Check that a record is intact and directly follows `head`, and return the new head."""
    if row["seq"] > head.seq + 1:
        raise VerificationError(
            "record_missing", head.seq + 1, f"is missing; the next is {row['seq']}"
        )
    if row["seq"] <= head.seq:
        raise VerificationError("record_altered", row["seq"], "was inserted before the chain")
    _check_hash(row)
    if row["prev_hash"] != head.hash:
        raise VerificationError("record_altered", head.seq, "or the next one was replaced")
    return Head(row["seq"], row["hash"])


def _check_hash(row: sa.RowMapping) -> None:
    try:
        intact = chain.record_hash(row) == row["hash"] and (
            row["kind"] != Kind.TOMBSTONE
            or (isinstance(row["time"], int) and chain.tombstone(row) == dict(row))
        )
    except TypeError:  # SQLite accepts a value of any type in any column.
        intact = False
    if not intact:
        ids = ", ".join(
            f"{name} {row[name]!r}" for name in ("kind", "id", "table_id", "turn_id") if row[name]
        )
        raise VerificationError("record_altered", row["seq"], f"was altered; it now has {ids}")


def _is_player_intact(db: sa.Connection, ref: str) -> bool:
    """Return whether a reference matches its player id, or has an erasure record instead."""
    if player := db.execute(players.select().where(players.c.ref == ref)).first():
        return (
            isinstance(player.salt, bytes)
            and chain.player_ref(player.player_id, player.salt) == ref
        )
    return bool(
        db.scalar(
            sa.exists().where(records.c.player_ref == ref, records.c.kind == Kind.ERASURE).select()
        )
    )


def _check_end(db: sa.Connection, head: Head, saved: Head | None) -> None:
    stored = db.execute(sa.select(state.c.head_seq, state.c.head_hash)).first()
    if (saved and saved.seq > head.seq) or db.scalar(sa.select(state.c.head_seq > head.seq)):
        raise VerificationError("tail_truncated", head.seq + 1, "and any later ones are missing")
    if stored is None or Head(*stored) != head:
        raise VerificationError("record_altered", head.seq, "is not the last one that was written")
