"""Store the facts from each record's story that the report and the list of losses need in SQL.

The table `stories` is outside the hash chain, so a release can fill it for old records, or define a
fact anew. `verification` derives its rows again from the records.

The rows always cover one unbroken range of the chain. `fill` extends that range to each new record.
Reading all the old records can take days, during which the audit stream could expire. So a
migration reads only the newest batch, and the archiver extends the range backwards whenever it is
waiting for messages. That work is the *backfill*.
"""

import zlib
from typing import Any

import pydantic_core
import sqlalchemy as sa

from actors.archive.chain import BATCH_SIZE, decompress
from actors.archive.schema import Kind, records, stories, turn_key
from actors.explain.record import Json
from actors.explain.story import Story, read_story
from statecharts.base.time import from_rfc3339

KINDS = (Kind.TURN, Kind.LATE_DISCONNECT, Kind.LATE_RECONNECT)
"""The kinds of record that have a row."""
_EMPTY_ROW = dict.fromkeys(stories.c.keys())
# The expression makes the database walk the chain, instead of sorting all records of a kind.
_HAS_STORY = (records.c.kind + "").in_(KINDS)
_BODIES = sa.select(records.c.seq, records.c.kind, records.c.body).where(_HAS_STORY)


def derive_row(seq: int, kind: str, data: Json, story: Story | None) -> dict[str, Any]:
    """Return the row for a record, given its data and, if it is a timeline, its story."""
    row: dict[str, Any] = {**_EMPTY_ROW, "seq": seq}
    if story:
        row["outcome"] = story.ending.how.value
        row["stands"] = int(story.stands)
        row["disconnected"] = int(story.had_disconnect)
        row["loss"] = story.loss
        if link := story.replay_of:
            row["replay_of"] = turn_key({**data, "turn_id": link.turn_id})
            row["replay_of_start"] = from_rfc3339(link.started_at)
    elif kind == Kind.LATE_RECONNECT:
        row["reconnected_at"] = from_rfc3339(data["reconnected_at"])
    return row


def first_filled(db: sa.Connection) -> int:
    """Return the number of the first record that has a row, or else a number beyond the chain."""
    return db.scalar(sa.select(sa.func.min(stories.c.seq))) or 2**63 - 1


def last_filled(db: sa.Connection) -> int:
    """Return the number of the last record that has a row, or 0."""
    return db.scalar(sa.select(sa.func.max(stories.c.seq))) or 0


def fill(db: sa.Connection) -> None:
    """Add the rows of all records after the last one that has a row.

    Args:
        db: A transaction from `Archive.write`.
    """
    query = _BODIES.order_by(records.c.seq).limit(BATCH_SIZE)
    last = last_filled(db)
    while batch := db.execute(query.where(records.c.seq > last)).all():
        db.execute(stories.insert(), [_read_row(*record) for record in batch])
        last = batch[-1].seq


def find_backlog(db: sa.Connection) -> sa.Row[int, int] | None:
    """Return the `seq` and `time` of the newest record that the backfill has not reached."""
    seq = records.c.seq
    query = sa.select(seq, records.c.time).where(_HAS_STORY, seq < first_filled(db))
    return db.execute(query.order_by(seq.desc()).limit(1)).first()


def read_older(db: sa.Connection) -> list[dict[str, Any]]:
    """Return the backfill's next rows, or none if it is complete. This needs no write lock."""
    query = _BODIES.where(records.c.seq < first_filled(db))
    batch = db.execute(query.order_by(records.c.seq.desc()).limit(BATCH_SIZE)).all()
    return [_read_row(*record) for record in batch]


def add_older(db: sa.Connection, rows: list[dict[str, Any]]) -> None:
    """Store the rows from `read_older`, except any that have been added or pruned since.

    Args:
        db: A transaction from `Archive.write`.
        rows: The rows.
    """
    oldest = db.scalar(sa.select(sa.func.min(records.c.seq))) or 0
    first = first_filled(db)
    if missing := [row for row in rows if oldest <= row["seq"] < first]:
        db.execute(stories.insert(), missing)


def _read_row(seq: int, kind: str, body: bytes) -> dict[str, Any]:
    try:
        data = pydantic_core.from_json(decompress(body))["data"]
        return derive_row(seq, kind, data, read_story(data) if kind == Kind.TURN else None)
    except zlib.error, ArithmeticError, LookupError, TypeError, ValueError:
        # A damaged record must not stop the archiver or a migration. `verify` reports it.
        return {**_EMPTY_ROW, "seq": seq}
