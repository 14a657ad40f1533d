"""Store the facts from each record's story that the report and the list of losses need in SQL.

The table `stories` is outside the hash chain, so a release can fill it for old records, or define a
fact anew. `verification` derives its rows again from the records.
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


def last_filled(db: sa.Connection) -> int:
    """Return the number of the last record that has a row, or 0."""
    return db.scalar(sa.select(sa.func.max(stories.c.seq))) or 0


def fill(db: sa.Connection) -> None:
    """Add the rows of all records after the last one that has a row.

    Args:
        db: A transaction from `Archive.write`.
    """
    column = records.c
    # The expression makes the database walk the chain, instead of sorting all records of a kind.
    query = sa.select(column.seq, column.kind, column.body).where((column.kind + "").in_(KINDS))
    query = query.order_by(column.seq).limit(BATCH_SIZE)
    last = last_filled(db)
    while batch := db.execute(query.where(column.seq > last)).all():
        db.execute(stories.insert(), [_read_row(*record) for record in batch])
        last = batch[-1].seq


def _read_row(seq: int, kind: str, body: bytes) -> dict[str, Any]:
    try:
        data = pydantic_core.from_json(decompress(body))["data"]
        return derive_row(seq, kind, data, read_story(data) if kind == Kind.TURN else None)
    except (zlib.error, ArithmeticError, LookupError, TypeError, ValueError):
        # A damaged record must not stop the archiver or a migration. `verify` reports it.
        return {**_EMPTY_ROW, "seq": seq}
