"""Delete old records and player ids, keeping the hash chain verifiable."""

from __future__ import annotations

import json
import time
import uuid
import zlib
from itertools import takewhile

import sqlalchemy as sa

from actors.audit import chain
from actors.audit.database import Archive, ArchiveError
from actors.audit.schema import Kind, players, records, state, unreadable
from actors.audit.verification import Head, find_pruned
from actors.shard.audit_messages import MAX_BYTES
from statecharts.base.time import to_rfc3339

BATCH_SIZE = 5000
"""The records pruned per transaction. The archiver can write between transactions."""
_PAUSE_SECONDS = 0.1  # SQLite's writers do not queue for the lock, but poll at this interval.


def count_expired(db: sa.Connection, before: int) -> int:
    """Return the number of records that `prune` would delete."""
    return db.scalar(sa.select(sa.func.count()).select_from(records).where(_expired(before))) or 0


def prune(archive: Archive, before: int, now: int) -> None:
    """Delete the records dated before a time, and the player ids that only they contain.

    Every transaction leaves a valid chain, so an interrupted prune can be repeated.

    Args:
        archive: A writable archive.
        before: The cutoff, which must not be later than `now`.
        now: The time of the prune.
    """
    for step in (_delete_start, _write_tombstones):
        while True:
            with archive.write() as db:
                if step(db, before, now) < BATCH_SIZE:
                    break
            time.sleep(_PAUSE_SECONDS)
    delete_unused(archive)


def delete_unused(archive: Archive) -> None:
    """Delete the player ids and the unreadable content that no record refers to."""
    # A history can name a second player, so only the bodies show that an id is unused. That scan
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


def erase(archive: Archive, player_id: str, now: int) -> bool:
    """Delete a player's id and the unreadable content that may contain it.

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
            chain.append(db, [{**_record(Kind.ERASURE, now, unreadable=ids), "player_ref": ref}])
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


def _expired(before: int) -> sa.ColumnElement[bool]:
    """Select old records, except those of a turn that also has a newer record."""
    newer = records.alias()
    return sa.and_(
        records.c.kind.in_(set(Kind) - {*chain.SUPPORTING_KINDS, Kind.TOMBSTONE}),
        records.c.time < before,
        ~sa.exists().where(
            newer.c.turn_key == records.c.turn_key,
            newer.c.time >= before,
            newer.c.started_at <= records.c.time,  # not a later turn that reuses the ids
        ),
    )


def _delete_start(db: sa.Connection, before: int, now: int) -> int:
    """Delete a batch from the start of the chain, and move the policies in it to the end."""
    removable = sa.or_(
        _expired(before),
        records.c.kind.in_([Kind.POLICY, Kind.TOMBSTONE]),
        records.c.kind.in_([Kind.PRUNE, Kind.ERASURE]) & (records.c.time < before),
    )
    query = sa.select(records, removable.label("removable")).order_by(records.c.seq)
    rows = list(takewhile(lambda row: row.removable, db.execute(query.limit(BATCH_SIZE)).all()))
    policies = [row for row in rows if row.kind == Kind.POLICY]
    if len(policies) == len(rows):
        return 0
    _record_prune(db, before, now, Head(rows[-1].seq, rows[-1].hash))
    db.execute(records.delete().where(records.c.seq <= rows[-1].seq))
    for row in policies:
        [body] = chain.load_bodies(db, [row.body])
        chain.append(
            db, [{column.name: getattr(row, column.name) for column in records.c} | {"body": body}]
        )
    return len(rows)


def _write_tombstones(db: sa.Connection, before: int, now: int) -> int:
    """Replace a batch of old records that were archived after a newer one."""
    rows = db.execute(records.select().where(_expired(before)).limit(BATCH_SIZE)).mappings().all()
    if rows:
        _record_prune(db, before, now)
        db.execute(records.delete().where(records.c.seq.in_(row["seq"] for row in rows)))
        db.execute(records.insert(), [chain.tombstone(row) for row in rows])
    return len(rows)


def _record_prune(db: sa.Connection, before: int, now: int, through: Head | None = None) -> None:
    previous = find_pruned(db)
    seq, digest = through or previous.through
    cutoff = to_rfc3339(max(before, previous.before or before))
    chain.append(db, [_record(Kind.PRUNE, now, before=cutoff, through=seq, hash=digest.hex())])
    since = sa.case((state.c.covered_until < before, state.c.covered_until), else_=before)
    db.execute(state.update().where(state.c.covered_since < before).values(covered_since=since))


def _record(kind: Kind, now: int, **body: object) -> chain.Record:
    return {"id": f"{kind}-{uuid.uuid4().hex}", "kind": kind.value, "time": now, "body": body}


def _discard_referenced(db: sa.Connection, refs: set[str], *where: sa.ColumnElement[bool]) -> None:
    if refs:
        for batch in chain.scan(db, *where):
            refs.difference_update(*map(chain.referenced_players, batch))


def _may_contain(content: bytes, player_id: str) -> bool:
    """Search unreadable content for an id. Content that cannot be decompressed may contain any."""
    if content.startswith(b"\x1f\x8b"):
        gzip = zlib.decompressobj(16 + zlib.MAX_WBITS)
        try:
            content = gzip.decompress(content, MAX_BYTES)
        except zlib.error:
            return True
        if gzip.unconsumed_tail or gzip.unused_data:
            return True
    escaped = (json.dumps(player_id, ensure_ascii=flag)[1:-1] for flag in (True, False))
    return any(text.encode() in content for text in (player_id, *escaped))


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
