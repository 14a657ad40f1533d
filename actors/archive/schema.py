"""The archive's tables. Times are microseconds since the Unix epoch.

A change here needs a revision in `migrations/versions`, and a new `REVISION`.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any

import sqlalchemy as sa

from statecharts.base.digests import digest128

REVISION = "0005"


class Kind(StrEnum):
    """The kinds of record. The first nine concern one turn."""

    TURN = "turn"
    DECISION = "decision"
    LATE_DISCONNECT = "late_disconnect"
    LATE_RECONNECT = "late_reconnect"
    LATE_HOLD = "late_hold"
    REPLAY = "replay"
    COMPARISON = "comparison"
    MOVED_DEADLINE = "moved_deadline"
    REFUSAL = "refusal"
    HAND_END = "hand_end"
    POLICY = "policy"
    GAP = "gap"
    UNREADABLE = "unreadable"
    PRUNE = "prune"
    ERASURE = "erasure"


class EscapedText(sa.TypeDecorator[str]):
    """Text in which NUL is escaped, because ids may contain it and PostgreSQL rejects it."""

    impl = sa.Text
    cache_ok = True

    def process_bind_param(self, value: str | None, _dialect: sa.Dialect) -> str | None:
        if value is None or value.isprintable():
            return value
        return value.replace("\1", "\1\3").replace("\0", "\1\2")

    def process_result_value(self, value: object, _dialect: sa.Dialect) -> str | None:
        if value is None:
            return None
        return str(value).replace("\1\2", "\0").replace("\1\3", "\1")


def turn_key(data: Mapping[str, Any]) -> str:
    """Return the `turn_key` column for a record's data."""
    ids = [data.get(name) for name in ("table_id", "seat", "hand_id", "turn_id")]
    return digest128(*ids)


_TIMES = 0, 221_845_392_000_000_000  # the years 1970 to 8999
_AMOUNTS = -(10**12), 10**12
BOUNDS = {
    **dict.fromkeys(("time", "started_at", "decided_at", "pruned_before"), _TIMES),
    **dict.fromkeys(("disconnected_at", "returned_at"), _TIMES),
    **dict.fromkeys(("late_ms", "extra_ms", "free_ms", "pot", "wait_ms"), _AMOUNTS),
}
"""The range that the database enforces for each of these columns.

Without these limits, a single row could overflow the report's dates and sums.
"""

JUDGEMENTS = (
    "rule",
    "action",
    "disconnects",
    "returned",
    "extra_ms",
    "protected",
    "free_ms",
    "free_protection",
)
"""The columns of `records` that `stories` replaces for a timeline.

A timeline that release 2.0 or earlier archived has values in them. Its hash covers those values,
but nothing reads them.
"""

metadata = sa.MetaData()
_ROW_ID = sa.BigInteger().with_variant(sa.Integer, "sqlite")

records = sa.Table(
    "records",
    metadata,
    sa.Column("seq", _ROW_ID, primary_key=True, autoincrement=False),
    sa.Column("id", EscapedText, nullable=False, unique=True),
    sa.Column("kind", sa.Text, nullable=False),
    sa.Column("time", sa.BigInteger, nullable=False),
    sa.Column("turn_key", sa.Text),  # a digest of the table, seat, hand and turn
    sa.Column("started_at", sa.BigInteger),
    sa.Column("decided_at", sa.BigInteger),
    sa.Column("entry_count", sa.BigInteger),
    sa.Column("table_id", EscapedText),
    sa.Column("seat", sa.BigInteger),
    sa.Column("hand_id", EscapedText),
    sa.Column("turn_id", EscapedText),
    sa.Column("player_ref", sa.Text),
    sa.Column("policy", EscapedText),
    sa.Column("policy_digest", EscapedText),
    sa.Column("action", EscapedText),
    sa.Column("rule", EscapedText),
    sa.Column("ended_by", EscapedText),
    sa.Column("shadow", sa.Integer),  # 1 if the engine's own timer was in charge
    sa.Column("uncovered", EscapedText),  # why the turn was left to the engine
    sa.Column("disconnects", sa.Integer),
    sa.Column("returned", sa.Integer),
    sa.Column("late_ms", sa.BigInteger),
    sa.Column("extra_ms", sa.BigInteger),
    sa.Column("protected", sa.Integer),
    sa.Column("free_ms", sa.BigInteger),
    sa.Column("free_protection", sa.Integer),
    sa.Column("missed", EscapedText),  # what a late disconnect cost the player
    sa.Column("gateway", EscapedText),
    sa.Column("comparison", EscapedText),  # an `audit.ComparisonResult`
    sa.Column("engine_action", EscapedText),
    sa.Column("pot", sa.BigInteger),  # in hundredths of a big blind
    sa.Column("wait_ms", sa.BigInteger),  # how much longer the policy would have waited
    sa.Column("disconnected_at", sa.BigInteger),  # last contact, in a `cut_off` comparison
    sa.Column("returned_at", sa.BigInteger),
    sa.Column("pruned_before", sa.BigInteger),
    sa.Column("body", sa.LargeBinary, nullable=False),
    sa.Column("prev_hash", sa.LargeBinary, nullable=False),
    sa.Column("hash", sa.LargeBinary, nullable=False),
    *(
        sa.Index(f"records_by_{name}", name, "kind", "time")
        for name in ("turn_key", "turn_id", "hand_id", "table_id", "player_ref")
    ),
    sa.Index("records_by_kind", "kind", "time"),
    *(sa.CheckConstraint(sa.column(name).between(*bounds)) for name, bounds in BOUNDS.items()),
)
"""The hash chain. `seq` has no gaps.

Rows never change. Only a prune deletes rows, and only from the start of the chain.
"""


def _index_present(column: str) -> sa.Index:
    is_present = sa.column(column).is_not(None)
    name = f"stories_by_{column}"
    return sa.Index(name, column, sqlite_where=is_present, postgresql_where=is_present)


stories = sa.Table(
    "stories",
    metadata,
    sa.Column("seq", _ROW_ID, primary_key=True, autoincrement=False),
    sa.Column("outcome", sa.Text),  # a `How`
    sa.Column("rule", EscapedText),  # of the decision, unless the turn had ended before it
    sa.Column("action", EscapedText),
    sa.Column("stands", sa.Integer),  # 1 if the engine applied the decision
    sa.Column("disconnects", sa.BigInteger),
    sa.Column("returned", sa.Integer),  # 1 if the player came back in time
    sa.Column("extra_ms", sa.BigInteger),
    sa.Column("protected", sa.Integer),  # 1 if the player's own disconnect earned protection
    sa.Column("free_ms", sa.BigInteger),  # the uncharged time that an impaired turn gave
    sa.Column("free_protection", sa.Integer),  # 1 if an impaired turn gave protection
    sa.Column("loss_time", sa.BigInteger),  # the record's time, if its turn may be a loss
    sa.Column("replay_of", sa.Text),  # the `turn_key` of a turn that was played again
    sa.Column("replay_of_start", sa.BigInteger),
    sa.Column("reconnected_at", sa.BigInteger),  # in a late reconnect
    sa.Column("fault", EscapedText),  # its cause, if the timeline shows a loss
    sa.Column("certain", sa.Integer),  # 1 if that fault is certain
    _index_present("loss_time"),
    _index_present("replay_of"),
    *(sa.CheckConstraint(sa.column(name).between(*_AMOUNTS)) for name in ("extra_ms", "free_ms")),
)
"""What the record with the same `seq` shows by itself. See the module `stories`."""

players = sa.Table(
    "players",
    metadata,
    sa.Column("ref", sa.Text, primary_key=True),
    sa.Column("player_id", EscapedText, nullable=False, unique=True),
    sa.Column("salt", sa.LargeBinary, nullable=False),
)
"""Player ids. Records hold only `ref`, so deleting a row erases an id without changing a hash."""

unreadable = sa.Table(
    "unreadable",
    metadata,
    sa.Column("id", sa.Text, primary_key=True),
    sa.Column("content", sa.LargeBinary, nullable=False),
)
"""The content of each unreadable record. It is outside the chain because it may need erasing."""

state = sa.Table(
    "state",
    metadata,
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("head_seq", sa.BigInteger, nullable=False),
    sa.Column("head_hash", sa.LargeBinary, nullable=False),
    sa.Column("broker", sa.Text),
    sa.Column("stream_offset", sa.BigInteger),
    sa.Column("stream_digest", sa.Text),  # of the message at that offset
    sa.Column("covered_since", sa.BigInteger),
    sa.Column("covered_until", sa.BigInteger),
    sa.CheckConstraint("id = 1"),
    sa.CheckConstraint(sa.column("covered_since").between(*_TIMES)),
    sa.CheckConstraint(sa.column("covered_until").between(*_TIMES)),
)
"""One row: the end of the chain, the last message archived and the period covered."""
