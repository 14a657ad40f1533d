"""Delete old records and player ids, keeping the hash chain verifiable.

A *prune* deletes records from the start of the chain only. It appends a record with the number and
hash of the last deleted record, and `verification` checks the chain from there. Policy texts are
appended again, because remaining records may refer to them.

An *erasure* deletes one player's row in the table `players`, and any unreadable content that may
contain the player's id. The records themselves contain only a reference to that row (see `chain`),
so no hash changes.
"""

import json
import time
import uuid
from collections import Counter
from typing import Annotated, NamedTuple

import sqlalchemy as sa
from msgspec import to_builtins
from msgspec.structs import asdict
from pydantic import BaseModel, StringConstraints

from actors import zstd
from actors.archive import chain
from actors.archive.database import Archive, ArchiveError
from actors.archive.records import load_records
from actors.archive.schema import Kind, players, records, state, stories, unreadable
from actors.contract.audit import ErasureData, PruneData, Requester
from actors.timeline.audit_messages import decompress

BATCH_SIZE = 5000
"""The records pruned per transaction. The archiver can write between transactions."""
# The pause between two transactions of a prune, in which the archiver can take the write lock.
# SQLite's writers do not queue for the lock, but poll for it at this interval.
_PAUSE_SECONDS = 0.1
MAX_TEXT_LENGTH = 256
_Text = Annotated[
    str, StringConstraints(strip_whitespace=True, min_length=1, max_length=MAX_TEXT_LENGTH)
]


class Attribution(BaseModel, frozen=True):
    """The person who asked for a prune or an erasure, and why."""

    user: _Text
    reason: _Text


class PrunePlan(NamedTuple):
    """What a prune would delete from the start of the chain, for the cutoff time `before`."""

    before: int
    through: int
    """The `seq` of the last record to delete, or 0 if there is none."""
    removed: int
    """How many records would be deleted, not counting the policy texts, which are kept."""
    spared: int
    """How many records are dated before `before`, but are kept because they follow a newer one."""


def plan_prune(db: sa.Connection, before: int, now: int) -> PrunePlan:
    """Find what a prune at the time `now` would delete.

    A prune stops at the first record that is dated between `before` and `now`, because a hole in
    the chain could not be verified. A policy text never stops a prune.
    """
    seq = records.c.seq
    is_dated = records.c.kind.in_(set(Kind) - {Kind.POLICY})
    is_old = is_dated & (records.c.time < before)
    # A record dated in the future by a wrong clock must not hold up pruning until that day.
    is_new = is_dated & records.c.time.between(before, now)
    first_new = db.scalar(sa.select(seq).where(is_new).order_by(seq).limit(1))

    last_old = sa.select(sa.func.max(seq)).where(is_old)
    if first_new is not None:
        last_old = last_old.where(seq < first_new)
    through = db.scalar(last_old) or 0

    removed = _count(db, is_dated & (seq <= through))
    spared = _count(db, is_old & (seq > through))
    return PrunePlan(before, through, removed, spared)


def prune(archive: Archive, plan: PrunePlan, now: int, by: Attribution) -> None:
    """Delete the start of the chain, and the player ids that no remaining record refers to.

    Each transaction deletes one batch and appends its own prune record, so the chain stays valid if
    the command is interrupted.

    Args:
        archive: A writable archive.
        plan: The result of `plan_prune`.
        now: The time of the prune.
        by: Who prunes, and why.
    """
    while True:
        with archive.write() as db:
            if not _delete_batch(db, plan, now, by):
                break
        time.sleep(_PAUSE_SECONDS)
    delete_unused(archive)


def delete_unused(archive: Archive) -> None:
    """Delete the player ids that no record refers to."""
    # A timeline's body can name other players than the one in `player_ref`, so every body must be
    # searched before an id counts as unused. That scan is long, and so runs without the write lock.
    # The records that were appended meanwhile are then searched under the lock.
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


def erase(archive: Archive, player_id: str, now: int, by: Attribution) -> bool:
    """Delete a player's id and the unreadable content that may contain it, and record by whom.

    Returns:
        Whether a readable record had the id. Matching unreadable content is deleted in either
        case. It does not count here, because `_may_contain` can match even a misspelled id.

    Raises:
        ArchiveError: If a reader keeps SQLite from clearing its log. Repeat the call to clear it.
    """
    with archive.write() as db:
        ref = db.scalar(sa.select(players.c.ref).where(players.c.player_id == player_id))
        contents = db.execute(unreadable.select().execution_options(yield_per=10))
        ids = [row.id for row in contents if _may_contain(row.content, player_id)]
        for id_ in ids:
            db.execute(unreadable.delete().where(unreadable.c.id == id_))
        if ref or ids:
            db.execute(players.delete().where(players.c.ref == ref))
            affected = _count(db, records.c.player_ref == ref) if ref else 0
            data = ErasureData(**asdict(_requester(db, by)), records=affected, unreadable=ids)
            chain.append(db, [_record(Kind.ERASURE, now, data, player_ref=ref)])
        for table in (players, unreadable):
            _clear_copies(db, table)
    if archive.path and not archive.checkpoint():
        raise ArchiveError(
            "erase_incomplete",
            "the id is deleted, but stays in the files while another process is reading them;"
            " repeat this command when that export, check or backup has finished",
        )
    return ref is not None


def _delete_batch(db: sa.Connection, plan: PrunePlan, now: int, by: Attribution) -> bool:
    """Delete the next batch of records, and append its policy texts to the chain again.

    Return False if no record was left to delete.
    """
    column = records.c
    before = plan.before
    query = sa.select(column.seq, column.kind, column.hash).where(column.seq <= plan.through)
    rows = db.execute(query.order_by(column.seq).limit(BATCH_SIZE)).all()
    if not rows:
        return False

    is_deleted = column.seq <= rows[-1].seq
    is_policy = column.kind == Kind.POLICY
    policies = db.execute(records.select().where(is_deleted, is_policy)).mappings().all()
    notices = sa.select(column.id).where(is_deleted, column.kind == Kind.UNREADABLE)
    db.execute(unreadable.delete().where(unreadable.c.id.in_(notices)))
    db.execute(stories.delete().where(stories.c.seq <= rows[-1].seq))
    db.execute(records.delete().where(is_deleted))
    kept = [{**row, "body": body} for row, body, _ in load_records(db, policies)]
    chain.append(db, kept)

    removed = Counter(row.kind for row in rows if row.kind != Kind.POLICY)
    data = PruneData(
        **asdict(_requester(db, by)),
        removed=dict(removed),
        through=rows[-1].seq,
        hash=rows[-1].hash.hex(),
    )
    chain.append(db, [_record(Kind.PRUNE, now, data, pruned_before=before)])

    since = sa.case((state.c.covered_until < before, state.c.covered_until), else_=before)
    db.execute(state.update().where(state.c.covered_since < before).values(covered_since=since))
    return True


def _count(db: sa.Connection, condition: sa.ColumnElement[bool]) -> int:
    return db.execute(sa.select(sa.func.count()).where(condition)).scalar_one()


def _requester(db: sa.Connection, by: Attribution) -> Requester:
    login = None
    if db.dialect.name != "sqlite":
        login = db.scalar(sa.select(sa.func.session_user()))
    return Requester(user=by.user, reason=by.reason, login=login)


def _record(kind: Kind, now: int, data: PruneData | ErasureData, **columns: object) -> chain.Record:
    id_ = f"{kind}-{uuid.uuid4().hex}"
    return {
        "id": id_,
        "kind": kind.value,
        "time": now,
        "body": {"data": to_builtins(data)},
        **columns,
    }


def _discard_referenced(db: sa.Connection, refs: set[str], *where: sa.ColumnElement[bool]) -> None:
    if refs:
        for row in chain.scan(db, *where):
            refs -= chain.referenced_players(row)


def _may_contain(content: bytes, player_id: str) -> bool:
    """Return whether unreadable content may contain an id. If it cannot be decoded, it may."""
    try:
        if content.startswith(zstd.MAGIC):
            content = decompress(content)
        text = content.decode()
    except ValueError:
        return True
    in_ascii_json = json.dumps(player_id)[1:-1]
    in_unicode_json = json.dumps(player_id, ensure_ascii=False)[1:-1]
    return any(form in text for form in (player_id, in_ascii_json, in_unicode_json))


def _clear_copies(db: sa.Connection, table: sa.Table) -> None:
    """Remove the copies of deleted values that the database keeps for itself."""
    if db.dialect.name != "sqlite":
        # PostgreSQL's planner statistics contain sample values, so collect the statistics again.
        db.exec_driver_sql(f"ANALYZE {table.name}")
        return
    # In some builds of SQLite, ANALYZE keeps sample values too.
    if db.exec_driver_sql("SELECT 1 FROM sqlite_master WHERE name = 'sqlite_stat4'").scalar():
        db.exec_driver_sql("DELETE FROM sqlite_stat4")
    # SQLite's `secure_delete` misses the copies that page splits have left behind. So empty the
    # table, which zeroes all its pages, and insert the remaining rows again. VACUUM would also
    # work, but would rewrite the whole archive.
    columns = [sa.column(column.name, column.type) for column in table.c]
    copy = sa.table("remaining", *columns)
    db.exec_driver_sql(f"CREATE TEMPORARY TABLE remaining AS {table.select()}")
    db.execute(table.delete())
    db.execute(table.insert().from_select(table.c.keys(), copy.select()))
    db.exec_driver_sql("DROP TABLE remaining")
