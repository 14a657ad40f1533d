"""Check the archive's hash chain."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, partial
from typing import NamedTuple

import sqlalchemy as sa

from actors.audit import chain
from actors.audit.database import ArchiveError
from actors.audit.schema import Kind, players, records, state
from statecharts.base.time import to_rfc3339

Progress = Callable[[int, int], object]
"""Receives the numbers of items done and in total."""
_CACHED_PLAYERS = 100_000


class Head(NamedTuple):
    """A record's number and hash, which covers the whole chain up to it."""

    seq: int
    hash: bytes

    def __str__(self) -> str:
        return f"{self.seq}:{self.hash.hex()}"


class VerificationError(ArchiveError):
    """The chain fails verification at the record `seq`."""

    def __init__(self, code: str, seq: int, problem: str) -> None:
        super().__init__(code, f"record {seq} {problem}")
        self.seq = seq


def verify(
    db: sa.Connection,
    saved: Head | None = None,
    *,
    full: bool = False,
    progress: Progress | None = None,
) -> Head:
    """Check the chain and its player ids, and return the head.

    Args:
        db: A transaction from `Archive.read`.
        saved: The result of an earlier check. The chain must still contain it, and only the
            records after it are read.
        full: Whether to read the records before `saved` too.
        progress: Called after each batch of records.

    Raises:
        VerificationError: For the first record found to be altered or missing.
    """
    start = find_pruned(db)
    first, last = (db.scalar(sa.select(end(records.c.seq))) for end in (sa.func.min, sa.func.max))
    if first is not None:
        _follow(start, _read(db, first))
    if saved:
        _check_saved(db, saved, start, last or 0)
        start = start if full else saved
    head = check_records(db, start, last or 0, progress)
    _check_erasures(db)
    stored = db.execute(sa.select(state.c.head_seq, state.c.head_hash)).first()
    if db.scalar(sa.select(state.c.head_seq > head.seq)):
        raise _truncated(head.seq)
    if stored is None or Head(*stored) != head:
        raise VerificationError("record_altered", head.seq, "is not the last one that was written")
    return head


def check_records(
    db: sa.Connection, start: Head, last: int, progress: Progress | None = None
) -> Head:
    """Check the records after `start` up to the number `last`, and return the last one's head.

    Raises:
        VerificationError: For the first record that is altered or missing.
    """
    head, check_player = start, lru_cache(_CACHED_PLAYERS)(partial(_is_player_intact, db))
    with chain.scan(db, records.c.seq > start.seq, records.c.seq <= last) as rows:
        for batch in rows.partitions():
            for row in batch:
                head = _follow(head, row)
                if not all(map(check_player, chain.referenced_players(row))):
                    raise VerificationError(
                        "player_altered", head.seq, "has a player id that was changed or deleted"
                    )
            if progress:
                progress(head.seq - start.seq, last - start.seq)
    return head


def summarize(db: sa.Connection) -> str:
    """Describe the deletions that an operator must account for."""
    kind = records.c.kind
    erasures = db.scalar(sa.select(sa.func.count()).where(kind == Kind.ERASURE))
    oldest = db.scalar(sa.select(sa.func.min(records.c.time)).where(kind == Kind.TURN))
    turn = "" if oldest is None else f" Oldest turn: {to_rfc3339(oldest)}."
    return f"Erasures: {erasures}.{turn}"


def find_pruned(db: sa.Connection) -> Head:
    """Return the last record deleted from the start of the chain, as the latest prune states."""
    # The addition keeps the database on the index by kind, instead of walking the whole chain.
    latest = db.scalar(
        sa.select(sa.func.max(records.c.seq + 0)).where(records.c.kind == Kind.PRUNE)
    )
    if latest is None:
        return Head(0, chain.GENESIS)
    _check_hash(row := _read(db, latest))
    try:
        [body] = chain.load_bodies(db, [row["body"]])
        return Head(int(body["data"]["through"]), bytes.fromhex(body["data"]["hash"]))
    except (ArchiveError, LookupError, TypeError, ValueError):
        raise VerificationError("record_altered", latest, "is not a valid prune") from None


def _read(db: sa.Connection, seq: int) -> sa.RowMapping:
    row = db.execute(records.select().where(records.c.seq == seq)).mappings().first()
    if row is None:
        raise VerificationError("record_missing", seq, "is missing")
    return row


def _check_saved(db: sa.Connection, saved: Head, pruned: Head, last: int) -> None:
    """Check that the chain contains a saved head, or continues directly from it."""
    if saved.seq > last:
        raise _truncated(last)
    if saved.seq < pruned.seq:
        raise VerificationError(
            "head_pruned",
            saved.seq,
            "was pruned, so the saved hash proves nothing about the remaining records; check that"
            " the prune was authorized, and use a more recent hash",
        )
    actual = pruned.hash
    if saved.seq > pruned.seq:
        _check_hash(row := _read(db, saved.seq))
        actual = row["hash"]
    if actual != saved.hash:
        raise VerificationError(
            "head_mismatch",
            saved.seq,
            "does not have the saved hash: it or an earlier record was rewritten, or the hash is"
            " from another archive",
        )


def _truncated(last: int) -> VerificationError:
    return VerificationError("tail_truncated", last + 1, "and any later ones are missing")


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
        intact = chain.record_hash(row) == row["hash"]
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


def _check_erasures(db: sa.Connection) -> None:
    """Check that no id has taken an erased one's place, which needs only the right to insert."""
    erasures = sa.select(records.c.seq).where(records.c.kind == Kind.ERASURE)
    if seq := db.scalar(erasures.join(players, players.c.ref == records.c.player_ref).limit(1)):
        raise VerificationError("player_altered", seq, "erased a player id, which was replaced")
