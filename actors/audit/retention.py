"""Delete old records and player ids, keeping the hash chain verifiable."""

from __future__ import annotations

import json
import time
import uuid
from collections import deque
from itertools import takewhile
from typing import Annotated

import sqlalchemy as sa
import zstandard
from pydantic import BaseModel, StringConstraints

from actors.audit import chain
from actors.audit.database import Archive, ArchiveError
from actors.audit.schema import Kind, players, records, state, unreadable
from actors.audit.verification import Head, find_pruned, is_expired
from actors.shard.audit_messages import decompress

BATCH_SIZE = 5000
"""The records pruned per transaction. The archiver can write between transactions."""
_PAUSE_SECONDS = 0.1  # SQLite's writers do not queue for the lock, but poll at this interval.
MAX_TEXT_LENGTH = 256
_Text = Annotated[
    str, StringConstraints(strip_whitespace=True, min_length=1, max_length=MAX_TEXT_LENGTH)
]


class Attribution(BaseModel, frozen=True):
    """The person who asked for a prune or an erasure, and why."""

    user: _Text
    reason: _Text


def count_expired(db: sa.Connection, before: int) -> int:
    """Return the number of records that `prune` would delete."""
    return db.scalar(sa.select(sa.func.count()).select_from(records).where(is_expired(before))) or 0


def prune(archive: Archive, before: int, now: int, by: Attribution) -> None:
    """Delete the records dated before a time, and the player ids that only they contain.

    Every transaction is a complete prune with an earlier cutoff. So an interrupted prune leaves a
    valid chain and can be repeated, and a forged one cannot pose as an interrupted one.

    Args:
        archive: A writable archive.
        before: The cutoff, which must not be later than `now`.
        now: The time of the prune.
        by: Who prunes, and why.
    """
    with archive.read() as db:
        cutoffs = _plan_cutoffs(db, before)
    for cutoff in cutoffs:
        with archive.write() as db:
            _remove_expired(db, cutoff, now, by)
        time.sleep(_PAUSE_SECONDS)
    delete_unused(archive)


def delete_unused(archive: Archive) -> None:
    """Delete the player ids and the unreadable content that no record refers to."""
    # A timeline can name a second player, so only the bodies show that an id is unused. That scan
    # is long, and runs without the write lock.
    with archive.read() as db:
        scanned = db.scalar(sa.select(state.c.head_seq))
        has_turns = sa.exists().where(records.c.player_ref == players.c.ref)
        unused = set(db.scalars(sa.select(players.c.ref).where(~has_turns)))
        _discard_referenced(db, unused)
    with archive.write() as db:
        _discard_referenced(db, unused, records.c.seq > scanned)
        if unused:
            db.execute(
                players.delete().where(players.c.ref == sa.bindparam("unused")),
                [{"unused": ref} for ref in unused],
            )
        db.execute(unreadable.delete().where(~sa.exists().where(records.c.id == unreadable.c.id)))


def erase(archive: Archive, player_id: str, now: int, by: Attribution) -> bool:
    """Delete a player's id and the unreadable content that may contain it, and record by whom.

    Returns:
        Whether anything was deleted.

    Raises:
        ArchiveError: If a reader keeps SQLite from clearing its log. Repeat the call to clear it.
    """
    with archive.write() as db:
        ref = db.scalar(sa.select(players.c.ref).where(players.c.player_id == player_id))
        contents = db.execute(unreadable.select().execution_options(yield_per=10))
        ids = [row.id for row in contents if _may_contain(row.content, player_id)]
        for id_ in ids:
            db.execute(unreadable.delete().where(unreadable.c.id == id_))
        if found := bool(ref or ids):
            db.execute(players.delete().where(players.c.ref == ref))
            count = sa.select(sa.func.count()).where(records.c.player_ref == ref)
            affected = {"records": db.scalar(count) if ref else 0, "unreadable": ids}
            record = _record(db, Kind.ERASURE, now, by, **affected)
            chain.append(db, [{**record, "player_ref": ref}])
        for table in (players, unreadable):
            _clear_copies(db, table)
    if archive.path:
        with archive.transaction() as db:
            if db.exec_driver_sql("PRAGMA wal_checkpoint(TRUNCATE)").scalar():
                raise ArchiveError(
                    "erase_incomplete",
                    "the id is deleted, but stays in the files while another process is reading"
                    " them; repeat this command when that export, check or backup has finished",
                )
    return found


def _plan_cutoffs(db: sa.Connection, before: int) -> list[int]:
    """Return increasing cutoffs that each expire about a batch of records."""
    times = sa.select(records.c.time).where(is_expired(before)).order_by(records.c.time)
    with db.execute(times.execution_options(stream_results=True)) as result:
        steps = {batch[-1] + 1 for batch in result.scalars().partitions(BATCH_SIZE)}
    return [*sorted(steps)[:-1], before]


def _remove_expired(db: sa.Connection, before: int, now: int, by: Attribution) -> None:
    """Remove all that is expired at a cutoff, and record it."""
    count_by_kind = sa.select(records.c.kind, sa.func.count()).group_by(records.c.kind)
    removed = {row[0]: row[1] for row in db.execute(count_by_kind.where(is_expired(before)))}
    if not removed:
        return
    through = _delete_start(db, before) or find_pruned(db)
    expired = records.select().where(is_expired(before)).limit(BATCH_SIZE)
    while rows := db.execute(expired).mappings().all():
        db.execute(records.delete().where(records.c.seq.in_(row["seq"] for row in rows)))
        db.execute(records.insert(), [chain.tombstone(row) for row in rows])
    body = {"removed": removed, "through": through.seq, "hash": through.hash.hex()}
    chain.append(db, [{**_record(db, Kind.PRUNE, now, by, **body), "pruned_before": before}])
    since = sa.case((state.c.covered_until < before, state.c.covered_until), else_=before)
    db.execute(state.update().where(state.c.covered_since < before).values(covered_since=since))


def _delete_start(db: sa.Connection, before: int) -> Head | None:
    """Delete the start of the chain and move its policies to the end. Return the last deleted.

    One expired record remains. Its tombstone proves that the deletion stopped before the cutoff.
    """
    removable = sa.or_(
        is_expired(before),
        records.c.kind == Kind.POLICY,
        records.c.kind.in_([Kind.PRUNE, Kind.ERASURE, Kind.TOMBSTONE]) & (records.c.time < before),
    )
    query = sa.select(records.c.seq, records.c.kind, records.c.prev_hash, removable.label("is_old"))
    with db.execute(query.order_by(records.c.seq).execution_options(stream_results=True)) as result:
        start = takewhile(lambda row: row.is_old, result)
        last = deque((row for row in start if row.kind not in chain.SUPPORTING_KINDS), maxlen=1)
    if not last:
        return None
    is_deleted = records.c.seq < last[0].seq
    is_text = (records.c.kind == Kind.POLICY) & (records.c.id == records.c.policy_digest)
    policies = db.execute(records.select().where(is_deleted, is_text)).mappings().all()
    db.execute(records.delete().where(is_deleted))
    bodies = chain.load_bodies(db, (row["body"] for row in policies))
    chain.append(db, ({**row, "body": body} for row, body in zip(policies, bodies, strict=True)))
    return Head(last[0].seq - 1, last[0].prev_hash)


def _record(
    db: sa.Connection, kind: Kind, now: int, by: Attribution, **details: object
) -> chain.Record:
    login = None if db.dialect.name == "sqlite" else db.scalar(sa.select(sa.func.session_user()))
    body = {"data": {**by.model_dump(), "login": login, **details}}
    return {"id": f"{kind}-{uuid.uuid4().hex}", "kind": kind.value, "time": now, "body": body}


def _discard_referenced(db: sa.Connection, refs: set[str], *where: sa.ColumnElement[bool]) -> None:
    if refs:
        for row in chain.scan(db, *where):
            refs -= chain.referenced_players(row)


def _may_contain(content: bytes, player_id: str) -> bool:
    """Search unreadable content for an id. Content that does not yield text may contain any."""
    try:
        is_compressed = content.startswith(zstandard.FRAME_HEADER)
        text = (decompress(content) if is_compressed else content).decode()
    except ValueError:
        return True
    escaped = (json.dumps(player_id, ensure_ascii=flag)[1:-1] for flag in (True, False))
    return any(form in text for form in (player_id, *escaped))


def _clear_copies(db: sa.Connection, table: sa.Table) -> None:
    """Remove the copies of deleted values that the database keeps for itself."""
    if db.dialect.name != "sqlite":
        db.exec_driver_sql(f"ANALYZE {table.name}")  # The planner's statistics hold sample values.
        return
    # `secure_delete` misses copies left by page splits. Emptying the table zeroes all its pages,
    # without rewriting the whole archive as VACUUM would.
    copy = sa.table("remaining", *map(sa.column, table.c.keys()))
    db.exec_driver_sql(f"CREATE TEMPORARY TABLE remaining AS {table.select()}")
    db.execute(table.delete())
    db.execute(table.insert().from_select(table.c.keys(), copy.select()))
    db.exec_driver_sql("DROP TABLE remaining")
