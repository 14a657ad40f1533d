"""Check the archive: its hash chain, and everything else in it that readers trust.

Someone who can write to the database could rewrite the whole chain with valid hashes. So each check
returns the chain's *head*, which is the last record's number and hash, and the operator saves it
elsewhere. A later check that finds the saved head in the chain can detect such a rewrite.
"""

import math
from collections.abc import Callable
from typing import Any, NamedTuple

import sqlalchemy as sa

from actors.archive import chain, stories
from actors.archive.records import (
    Row,
    VerificationError,
    check_hash,
    check_record,
    notice_id,
    read_content,
    read_players,
    read_text,
)
from actors.archive.schema import Kind, players, records, state, unreadable
from actors.broker.clock import SystemClock
from actors.contract.audit import ErasureData, PruneData
from statecharts.base.time import SECOND, to_rfc3339

Progress = Callable[[int, int], object]
"""Receives the numbers of items done and in total."""
_CACHED_PLAYERS = 100_000
_CLOCK_MARGIN = 3600 * SECOND
"""How far the archiver's clock may be ahead of this one."""


class Head(NamedTuple):
    """A record's number and hash, which covers the whole chain up to it."""

    seq: int
    hash: bytes

    def __str__(self) -> str:
        return f"{self.seq}:{self.hash.hex()}"


def verify(
    db: sa.Connection,
    saved: Head | None = None,
    *,
    full: bool = False,
    progress: Progress | None = None,
) -> Head:
    """Check the chain, its columns and the other tables, and return the head.

    Args:
        db: A transaction from `Archive.read`.
        saved: The result of an earlier check. The chain must still contain it, and only the
            records after it are read.
        full: Whether to check the hashes and player references of the records up to `saved` too.
        progress: Called after each batch of records.

    Raises:
        VerificationError: For the first fault found.
    """
    start = find_pruned(db)
    first = db.scalar(sa.select(sa.func.min(records.c.seq)))
    last = db.scalar(sa.select(sa.func.max(records.c.seq))) or 0
    if first is not None:
        _follow(start, _read(db, first))
    checked = 0
    if saved:
        _check_saved(db, saved, start, last)
        checked = saved.seq
        if not full:
            start = saved

    head = check_records(db, start, last, progress, checked=checked)
    _check_players(db)
    _check_contents(db)
    _check_state(db, head)
    if stories.last_filled(db) > last:  # The archiver would add no more rows.
        problem = "the table `stories` has a row without a record"
        raise VerificationError("story_altered", None, problem)
    return head


def _check_state(db: sa.Connection, head: Head) -> None:
    """Check that the table `state` has the chain's head, and does not claim to cover the future."""
    stored = db.execute(sa.select(state.c.head_seq, state.c.head_hash)).first()
    if db.scalar(sa.select(state.c.head_seq > head.seq)):
        raise _truncated(head.seq)
    if stored is None or Head(*stored) != head:
        raise VerificationError("record_altered", head.seq, "is not the last one that was written")

    until = db.scalar(sa.select(state.c.covered_until))
    if until and until > SystemClock().now() + _CLOCK_MARGIN:
        problem = f"the archive claims to cover the future, until {to_rfc3339(until)}"
        raise VerificationError("coverage_altered", None, problem)


def check_records(
    db: sa.Connection, start: Head, last: int, progress: Progress | None = None, *, checked: int = 0
) -> Head:
    """Check the records after `start` up to the number `last`, and return the last one's head.

    Args:
        db: A transaction from `Archive.read`.
        start: The head before the first record.
        last: The number of the last record.
        progress: Called after each batch of records.
        checked: The `seq` of a head that an earlier check returned, if its hash is unchanged.
            That hash covers every column and body up to that record. So for the records up to
            `checked`, the hashes are checked again, but only the bodies that have a row in
            `stories` are read. That table and player ids are outside the chain, and are always
            checked.

    Raises:
        VerificationError: For the first record that is altered, invalid or missing.
    """
    head = start
    filled = range(stories.first_filled(db), stories.last_filled(db) + 1)
    limits = _PlayerLimits(db)
    with chain.scan_batches(db, records.c.seq > start.seq, records.c.seq <= last) as batches:
        for batch in batches:
            story_rows = stories.find_rows(db, [row["seq"] for row in batch])
            limits.prefetch({row["player_ref"] for row in batch})
            for row in batch:
                head = _follow(head, row)
                story_row = story_rows.get(head.seq)
                has_story = row["kind"] in stories.KINDS and head.seq in filled
                is_new = head.seq > checked
                if is_new or has_story or story_row:
                    refs = _check_body(row, story_row, has_story=has_story, is_new=is_new)
                else:
                    refs = chain.referenced_players(row)
                if any(head.seq > limits.find(ref) for ref in refs):
                    raise VerificationError(
                        "player_altered", head.seq, "has a player id that was changed or deleted"
                    )
            if progress:
                progress(head.seq - start.seq, last - start.seq)
    return head


def _check_body(row: Row, story_row: Row | None, *, has_story: bool, is_new: bool) -> set[str]:
    """Check that a record's row in `stories` follows from its body.

    Args:
        row: The record.
        story_row: Its stored row in `stories`, if any.
        has_story: Whether it should have such a row.
        is_new: Whether no earlier check has compared its columns with its body.

    Returns:
        The record's player references.
    """
    text = read_text(row)
    expected = None
    if is_new:
        record = read_content(row, text, row["player_ref"]).value
        expected = stories.derive_row(record) | {"seq": row["seq"]} if has_story else None
    elif has_story:
        expected = stories.read_row(row["seq"], row["kind"], text)
    if story_row != expected:
        problem = "does not match its row in the table `stories`"
        raise VerificationError("story_altered", row["seq"], problem)
    return {row["player_ref"], *read_players(row, text)} - {None}


def summarize(db: sa.Connection) -> str:
    """Describe the deletions that an operator must account for."""
    kind = records.c.kind
    erasures = db.scalar(sa.select(sa.func.count()).where(kind == Kind.ERASURE))
    oldest = db.scalar(sa.select(sa.func.min(records.c.time)).where(kind == Kind.TURN))
    summary = f"Erasures: {erasures}."
    if oldest is not None:
        summary += f" Oldest turn: {to_rfc3339(oldest)}."
    return summary


def describe_unread(db: sa.Connection, saved: Head) -> str | None:
    """Name the records that a check from a saved head leaves out, if there are any."""
    seq = records.c.seq
    query = sa.select(seq, records.c.time).where(seq < saved.seq)
    first = db.execute(query.order_by(seq).limit(1)).first()
    if first is None:
        return None
    last = db.execute(query.order_by(seq.desc()).limit(1)).one()
    return (
        f"Not read: records {first.seq} to {last.seq}, from about {to_rfc3339(first.time)} to"
        f" {to_rfc3339(last.time)}. An edit to them goes unnoticed without --full."
    )


def find_pruned(db: sa.Connection) -> Head:
    """Return the last record deleted from the start of the chain, as the latest prune states."""
    # `+ 0` makes the database use the index by kind. For a plain `max(seq)`, it would walk
    # backwards through the whole chain until it found a prune.
    latest = db.scalar(
        sa.select(sa.func.max(records.c.seq + 0)).where(records.c.kind == Kind.PRUNE)
    )
    if latest is None:
        return Head(0, chain.GENESIS)
    data: PruneData = check_record(_read(db, latest)).data
    try:
        return Head(data.through, bytes.fromhex(data.hash))
    except ValueError:
        raise VerificationError("record_invalid", latest, "is not a valid prune") from None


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
        row = _read(db, saved.seq)
        check_hash(row)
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


def _follow(head: Head, row: Row) -> Head:
    """Check that a record is intact and directly follows `head`, and return the new head."""
    if row["seq"] > head.seq + 1:
        raise VerificationError(
            "record_missing", head.seq + 1, f"is missing; the next is {row['seq']}"
        )
    if row["seq"] <= head.seq:
        raise VerificationError("record_altered", row["seq"], "was inserted before the chain")
    check_hash(row)
    if row["prev_hash"] != head.hash:
        raise VerificationError("record_altered", head.seq, "or the next one was replaced")
    return Head(row["seq"], row["hash"])


class _PlayerLimits:
    """Finds the greatest number of a record that may have a player's reference."""

    def __init__(self, db: sa.Connection) -> None:
        self._db = db
        self._limits: dict[str, float] = {}

    def prefetch(self, refs: set[str]) -> None:
        """Look up many references in one query."""
        if len(self._limits) > _CACHED_PLAYERS:
            self._limits.clear()
        unknown = [ref for ref in refs if ref and ref not in self._limits]
        for player in chain.look_up(self._db, unknown, *players.c):
            self._limits[player.ref] = math.inf if _is_intact(player) else 0

    def find(self, ref: str) -> float:
        if ref not in self._limits:
            self.prefetch({ref})
        if ref not in self._limits:
            # The reference has no row in `players`, so it is valid only in records up to its
            # erasure. If an erased player plays again, they get a new reference. A later record
            # with the old one would show "[erased]", although nobody has erased its player.
            is_erasure = (records.c.player_ref == ref) & (records.c.kind == Kind.ERASURE)
            erased_at = sa.select(sa.func.min(records.c.seq + 0)).where(is_erasure)
            self._limits[ref] = self._db.scalar(erased_at) or 0
        return self._limits[ref]


def _is_intact(player: sa.Row[*tuple[Any, ...]]) -> bool:
    salt = player.salt
    return isinstance(salt, bytes) and chain.player_ref(player.player_id, salt) == player.ref


def _check_players(db: sa.Connection) -> None:
    """Check that no row of `players` is forged. A forger needs only the right to insert."""
    erasures = sa.select(records.c.seq).where(records.c.kind == Kind.ERASURE)
    if seq := db.scalar(erasures.join(players, players.c.ref == records.c.player_ref).limit(1)):
        raise VerificationError("player_altered", seq, "erased a player id, which was replaced")
    with db.execute(players.select().execution_options(yield_per=chain.BATCH_SIZE)) as rows:
        for player in rows:
            if _is_intact(player):
                continue
            problem = f"the player id with the reference {player.ref!r} was changed or inserted"
            raise VerificationError("player_altered", None, problem)


def _check_contents(db: sa.Connection) -> None:
    """Check that the table `unreadable` matches the chain's records of unreadable content.

    Each such record must have its unchanged content in the table, unless an erasure deleted it. The
    table must contain nothing else.
    """
    erased: set[str] = set()
    with chain.scan(db, records.c.kind == Kind.ERASURE) as rows:
        for row in rows:
            erasure: ErasureData = check_record(row).data
            erased.update(erasure.unreadable)

    is_notice = records.c.kind == Kind.UNREADABLE
    with chain.scan(db, is_notice) as rows:
        for row in rows:
            content = db.scalar(sa.select(unreadable.c.content).where(unreadable.c.id == row["id"]))
            is_intact = row["id"] in erased
            if isinstance(content, bytes):
                is_intact = notice_id(Kind.UNREADABLE, check_record(row), content) == row["id"]
            if not is_intact:
                problem = "names unreadable content that was changed or deleted"
                raise VerificationError("content_altered", row["seq"], problem)
    has_notice = sa.exists().where(is_notice, records.c.id == unreadable.c.id)
    if row_id := db.execute(sa.select(unreadable.c.id).where(~has_notice).limit(1)).first():
        problem = f"no record names the unreadable content {row_id.id!r}"
        raise VerificationError("content_altered", None, problem)
