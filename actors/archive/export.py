"""Export archive records as JSON Lines or CSV."""

import codecs
import csv
import json
from collections.abc import Iterator, Sequence
from enum import StrEnum
from operator import itemgetter
from typing import Any, BinaryIO

import msgspec
import sqlalchemy as sa

from actors.archive import chain, stories
from actors.archive.queries import hide_cards
from actors.archive.records import MALFORMED, Row, Stored, invalid_record, read_records, skip
from actors.archive.schema import JUDGEMENTS, Kind, records
from statecharts.base.formatting import escape_unprintable
from statecharts.base.time import to_rfc3339

OTHER_PLAYER = "[another player]"
_PERSONAL_FIELDS = ("player_id", "session_id")
_COLUMNS = [column.name for column in records.c if column.name not in {"turn_key", "prev_hash"}]
_FIELDS = ["player_id" if name == "player_ref" else name for name in _COLUMNS]
_get_columns = itemgetter(*_COLUMNS)
_TIMES = ("time", "started_at", "decided_at", "disconnected_at", "returned_at", "pruned_before")
_FORMULA_PREFIXES = tuple("=+-@'\uff1d\uff0b\uff0d\uff20")
"""The first characters for which `escape_cell` escapes a CSV cell with an apostrophe.

They are the characters that start a spreadsheet formula, and their full-width forms. The apostrophe
itself is included, so that a reader can reverse the escaping.
"""


class Format(StrEnum):
    """The export formats, which have the same fields."""

    JSONL = "jsonl"
    CSV = "csv"


def export(
    db: sa.Connection,
    file: BinaryIO,
    format_: Format,
    *where: sa.ColumnElement[bool],
    player: str | None = None,
) -> int:
    """Write the matching records in chain order, and return their number.

    Cards are hidden unless their hand has ended. An altered or invalid record is left out, and
    added to `skipped_records`. If the export is for a `player`, all other players are masked.
    """
    out = codecs.getwriter("utf-8")(file)
    # Quote all text. Otherwise a spreadsheet that splits cells at semicolons could find a formula
    # in the middle of a value.
    writer = csv.writer(out, quoting=csv.QUOTE_NONNUMERIC)

    # A file holds the ids exactly. On a terminal, their control characters would be commands.
    to_cell = _to_visible_cell if file.isatty() else escape_cell

    count = 0
    with chain.scan_batches(db, *where) as batches:
        # Write the header only after the query has started the transaction's snapshot. Any output
        # then shows that the set of exported records is fixed.
        if format_ is Format.CSV:
            writer.writerow(_FIELDS)
        for batch in batches:
            for fields in _read_batch(db, batch):
                if player is not None:
                    _mask_others(fields["body"], player)
                if format_ is Format.CSV:
                    writer.writerow(
                        [None if value is None else to_cell(value) for value in fields.values()]
                    )
                else:
                    file.write(_encode(fields) + b"\n")
                count += 1
    return count


def _read_batch(db: sa.Connection, rows: Sequence[Row]) -> Iterator[dict[str, Any]]:
    judged = stories.find_rows(db, [row["seq"] for row in rows])
    for stored in read_records(db, rows):
        row = stored.row
        try:
            fields = _to_fields(db, stored)
        except MALFORMED as error:
            skip(db, row, invalid_record(row, error))
            continue
        if row["kind"] == Kind.TURN:
            story = judged.get(row["seq"]) or stories.derive_row(stored.value)
            fields |= {name: story[name] for name in JUDGEMENTS}
        yield fields


def _to_fields(db: sa.Connection, stored: Stored) -> dict[str, Any]:
    row, body, _ = stored
    data = body.get("data", {})
    hide_cards(db, data)

    fields = dict(zip(_FIELDS, _get_columns(row), strict=True))
    for name in _TIMES:
        if row[name] is not None:
            fields[name] = to_rfc3339(row[name])
    fields["player_id"] = data.get("player_id")
    fields["body"] = body
    fields["hash"] = row["hash"].hex()
    return fields


def _encode(value: object) -> bytes:
    """Encode JSON in ASCII, so that no character of an id can be a command for a terminal."""
    text = msgspec.json.encode(value)
    # msgspec is much faster, but cannot escape other characters.
    return text if text.isascii() else json.dumps(value, separators=(",", ":")).encode()


def _mask_others(value: object, player: str) -> None:
    """Replace the ids of other players, and of their sessions, anywhere in a JSON value."""
    if isinstance(value, list):
        for item in value:
            _mask_others(item, player)
    elif isinstance(value, dict):
        if value.get("player_id", player) != player:
            value.update({name: OTHER_PLAYER for name in _PERSONAL_FIELDS if name in value})
        for item in value.values():
            _mask_others(item, player)


def escape_cell(value: object) -> object:
    """Convert a value so that a spreadsheet cannot run it as a formula."""
    if isinstance(value, dict):
        return _encode(value).decode()
    if isinstance(value, str) and _resembles_formula(value):
        return f"'{value}"
    return value


def _to_visible_cell(value: object) -> object:
    cell = escape_cell(value)
    return escape_unprintable(cell) if isinstance(cell, str) else cell


def _resembles_formula(text: str) -> bool:
    return not text[:1].isprintable() or text.lstrip().startswith(_FORMULA_PREFIXES)
