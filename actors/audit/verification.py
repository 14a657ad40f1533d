"""Check the archive's hash chain, its prunes and the consistency of its records."""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from functools import lru_cache, partial
from typing import NamedTuple

import pydantic_core
import sqlalchemy as sa

from actors.audit import chain
from actors.audit.consistency import KINDS, find_contradictions
from actors.audit.database import ArchiveError
from actors.audit.records import MALFORMED, has_true_text, turn_key
from actors.audit.schema import Kind, players, records, state
from statecharts.base.time import from_rfc3339, to_rfc3339

_CACHED_PLAYERS = 100_000
_ID_COLUMNS = ("table_id", "seat", "hand_id", "turn_id")
_PRUNES = records.select().where(records.c.kind == Kind.PRUNE).order_by(records.c.seq.desc())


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


def verify(db: sa.Connection, saved: Head | None = None) -> Head:
    """Check the chain, its prunes and its player ids, and return the head.

    An intact chain can still contain false records, which `find_forgeries` looks for.

    Args:
        db: A transaction from `Archive.read`.
        saved: The result of an earlier check, which the chain must still contain.

    Raises:
        VerificationError: For the first record that is altered or missing.
    """
    head = through = find_pruned(db)
    prunes = _find_cutoffs(db)
    check_player = lru_cache(_CACHED_PLAYERS)(partial(_is_player_intact, db))
    with chain.scan(db) as rows:
        for row in rows:
            head = _follow(head, row)
            _check_removal(row, through, prunes)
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
    _check_prunes(db, prunes)
    if saved and through.seq and 0 < saved.seq <= through.seq + 1:
        raise VerificationError(
            "head_pruned",
            saved.seq,
            "was pruned, so the saved hash proves nothing about the remaining records; check that"
            " the prune was authorized, and use a more recent hash",
        )
    return head


def find_forgeries(db: sa.Connection) -> list[VerificationError]:
    """Return an error for each record of an intact chain that is false or contradicts another."""
    with chain.scan(db, records.c.kind.in_([*KINDS, Kind.POLICY])) as rows:
        errors = [error for row in rows for error in _check_content(row)]
    for refused, accepted, subject in find_contradictions(db):
        problem = f"contradicts record {accepted.seq} about {subject}"
        ids = f"table {accepted.data.get('table_id')!r}, turn {accepted.data.get('turn_id')!r}"
        errors.append(VerificationError("record_contradicts", refused.seq, f"{problem}: {ids}"))
    return sorted(errors, key=lambda error: error.seq)


def is_expired(before: int) -> sa.ColumnElement[bool]:
    """Select what a prune removes. Only the time counts, because an exception could be forged."""
    kinds = set(Kind) - {*chain.SUPPORTING_KINDS, Kind.TOMBSTONE}
    return records.c.kind.in_(kinds) & (records.c.time < before)


def summarize(db: sa.Connection) -> str:
    """Describe a verified chain, including the deletions for an operator to account for."""
    kind = records.c.kind
    counts = {row[0]: row[1] for row in db.execute(sa.select(kind, sa.func.count()).group_by(kind))}
    oldest = db.scalar(sa.select(sa.func.min(records.c.time)).where(kind == Kind.TURN))
    counts.pop(Kind.TOMBSTONE, None)
    return f"Records intact: {sum(counts.values())}. Erasures: {counts.get(Kind.ERASURE, 0)}." + (
        "" if oldest is None else f" Oldest turn: {to_rfc3339(oldest)}."
    )


def find_pruned(db: sa.Connection) -> Head:
    """Return the last record deleted from the start of the chain, as the latest prune states."""
    if (row := db.execute(_PRUNES.limit(1)).mappings().first()) is None:
        return Head(0, chain.GENESIS)
    _check_hash(row)
    try:
        [body] = chain.load_bodies(db, [row["body"]])
        return Head(int(body["data"]["through"]), bytes.fromhex(body["data"]["hash"]))
    except (ArchiveError, LookupError, TypeError, ValueError):
        raise VerificationError("record_altered", row["seq"], "is not a valid prune") from None


def _find_cutoffs(db: sa.Connection) -> dict[int, int]:
    """Return the cutoff of each prune by its number, unless a later prune covers it."""
    cutoffs: dict[int, int] = {}
    for row in db.execute(_PRUNES).mappings().all():
        _check_hash(row)
        if not isinstance(before := row["pruned_before"], int) or before > row["time"]:
            raise VerificationError("record_altered", row["seq"], "is not a valid prune")
        if not cutoffs or before > max(cutoffs.values()):
            cutoffs[row["seq"]] = before
    return cutoffs


def _check_removal(row: sa.RowMapping, through: Head, prunes: dict[int, int]) -> None:
    """Check that a later prune accounts for a tombstone, and a tombstone for a deleted start."""
    if row["kind"] == Kind.TOMBSTONE:
        if not any(seq > row["seq"] and before > row["time"] for seq, before in prunes.items()):
            raise VerificationError("record_missing", row["seq"], "was removed, but not by a prune")
    elif through.seq and row["seq"] == through.seq + 1:
        raise VerificationError("record_missing", through.seq, "was removed, but not by a prune")


def _check_prunes(db: sa.Connection, prunes: dict[int, int]) -> None:
    """Check that each prune removed everything before its cutoff, and not only chosen records."""
    for seq, before in prunes.items():
        is_earlier = records.c.seq + 0 < seq  # The addition keeps SQLite on the index by time.
        removed = sa.select(sa.func.max(records.c.time)).where(
            records.c.kind == Kind.TOMBSTONE, is_earlier
        )
        # An archiver that was behind continues after the removed records, and not among them.
        was_put_back = records.c.time < (db.scalar(removed) or 0)
        spared = sa.select(records.c.seq).where(is_expired(before), is_earlier | was_put_back)
        if (survivor := db.scalar(spared.limit(1))) is not None:
            raise VerificationError(
                "prune_selective",
                seq,
                f"claims to prune everything before {to_rfc3339(before)}, but record {survivor}"
                " was spared or put back",
            )


def _check_content(row: sa.RowMapping) -> Iterator[VerificationError]:
    """Check a policy's text, or that the columns by which a record is found match its body."""
    try:
        data = pydantic_core.from_json(zlib.decompress(row["body"]))["data"]
        if row["kind"] == Kind.POLICY:
            if not has_true_text(data):
                problem = f"has a text that is not the policy {data['digest']!r}"
                yield VerificationError("policy_mismatch", row["seq"], problem)
            return
        columns = {name: data[name] for name in _ID_COLUMNS}
        columns |= {"player_ref": data["player_id"], "turn_key": turn_key(data)}
        if row["kind"] != Kind.DECISION:
            columns["started_at"] = from_rfc3339(data["started_at"])
        if all(row[name] == value for name, value in columns.items()):
            return
    except (zlib.error, *MALFORMED):
        pass
    yield VerificationError("record_invalid", row["seq"], "has a body that does not match its ids")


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
