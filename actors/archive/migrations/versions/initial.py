"""Create the archive."""

import sqlalchemy as sa
from alembic import op

revision = "0001"
down_revision = None

# On PostgreSQL, this trigger enforces two rules for new records. First, a record must follow all
# existing ones. Readers trust a turn's first record, so inserting a record before it would in
# effect change the turn, and a prune leaves low numbers free for such an insert. Second, only a
# role that may delete can insert a prune or erasure record, because `verify` accepts the deletions
# that such a record describes.
_APPEND_ONLY = """
CREATE FUNCTION check_append() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF NEW.seq <= (SELECT coalesce(max(seq), 0) FROM records) THEN
        RAISE 'record % is not after the last one; run `seatwarden archive verify`', NEW.seq;
    END IF;
    IF NEW.kind IN ('prune', 'erasure') AND NOT has_table_privilege(TG_RELID, 'DELETE') THEN
        RAISE insufficient_privilege USING MESSAGE = 'only the owner records prunes and erasures';
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER append_only BEFORE INSERT ON records FOR EACH ROW EXECUTE FUNCTION check_append()
"""
# On PostgreSQL, this trigger lets the archiver only extend the end of the period covered. Readers
# quote that period as the reason why a turn is missing, and no hash protects it.
_EXTEND_ONLY = """
CREATE FUNCTION check_state() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF (OLD.covered_since <> coalesce(NEW.covered_since, -1)
        OR OLD.covered_until > coalesce(NEW.covered_until, -1))
        AND NOT has_table_privilege(TG_RELID, 'DELETE') THEN
        RAISE insufficient_privilege USING MESSAGE = 'the period covered can only be continued';
    END IF;
    RETURN NEW;
END $$;
CREATE TRIGGER extend_only BEFORE UPDATE ON state FOR EACH ROW EXECUTE FUNCTION check_state()
"""
_IS_TIME = "{} BETWEEN 0 AND 221845392000000000"
_IS_AMOUNT = "{} BETWEEN -1000000000000 AND 1000000000000"
# SQLite gathers no statistics by itself. Without them it expects ten records of each kind, and
# prefers the index by kind, so a lookup by id and period would read every turn in the period. These
# statements store an estimate of 10,000 records of each kind instead.
# https://www.sqlite.org/optoverview.html#manual_control_of_query_plans_using_sqlite_stat_tables
_STATISTICS = (
    "ANALYZE sqlite_master",  # creates sqlite_stat1
    "INSERT INTO sqlite_stat1 VALUES ('records', 'records_by_kind', '1000000 10000 1')",
    "ANALYZE sqlite_master",  # reloads it
)


def upgrade() -> None:
    """Create the tables and an empty chain."""
    row_id = sa.BigInteger().with_variant(sa.Integer, "sqlite")
    op.create_table(
        "records",
        sa.Column("seq", row_id, primary_key=True, autoincrement=False),
        sa.Column("id", sa.Text, nullable=False, unique=True),
        sa.Column("kind", sa.Text, nullable=False),
        sa.Column("time", sa.BigInteger, nullable=False),
        sa.Column("turn_key", sa.Text),
        sa.Column("started_at", sa.BigInteger),
        sa.Column("decided_at", sa.BigInteger),
        sa.Column("entry_count", sa.BigInteger),
        sa.Column("table_id", sa.Text),
        sa.Column("seat", sa.BigInteger),
        sa.Column("hand_id", sa.Text),
        sa.Column("turn_id", sa.Text),
        sa.Column("player_ref", sa.Text),
        sa.Column("policy", sa.Text),
        sa.Column("policy_digest", sa.Text),
        sa.Column("action", sa.Text),
        sa.Column("rule", sa.Text),
        sa.Column("ended_by", sa.Text),
        sa.Column("shadow", sa.Integer),
        sa.Column("uncovered", sa.Text),
        sa.Column("disconnects", sa.Integer),
        sa.Column("returned", sa.Integer),
        sa.Column("late_ms", sa.BigInteger),
        sa.Column("extra_ms", sa.BigInteger),
        sa.Column("protected", sa.Integer),
        sa.Column("free_ms", sa.BigInteger),
        sa.Column("free_protection", sa.Integer),
        sa.Column("missed", sa.Text),
        sa.Column("gateway", sa.Text),
        sa.Column("comparison", sa.Text),
        sa.Column("engine_action", sa.Text),
        sa.Column("pot", sa.BigInteger),
        sa.Column("wait_ms", sa.BigInteger),
        sa.Column("disconnected_at", sa.BigInteger),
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
        *_check(
            _IS_TIME,
            "time",
            "started_at",
            "decided_at",
            "disconnected_at",
            "returned_at",
            "pruned_before",
        ),
        *_check(_IS_AMOUNT, "late_ms", "extra_ms", "free_ms", "pot", "wait_ms"),
    )
    op.create_table(
        "players",
        sa.Column("ref", sa.Text, primary_key=True),
        sa.Column("player_id", sa.Text, nullable=False, unique=True),
        sa.Column("salt", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "unreadable",
        sa.Column("id", sa.Text, primary_key=True),
        sa.Column("content", sa.LargeBinary, nullable=False),
    )
    state = op.create_table(
        "state",
        sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("head_seq", sa.BigInteger, nullable=False),
        sa.Column("head_hash", sa.LargeBinary, nullable=False),
        sa.Column("broker", sa.Text),
        sa.Column("stream_offset", sa.BigInteger),
        sa.Column("stream_digest", sa.Text),
        sa.Column("covered_since", sa.BigInteger),
        sa.Column("covered_until", sa.BigInteger),
        sa.CheckConstraint("id = 1"),
        *_check(_IS_TIME, "covered_since", "covered_until"),
    )
    op.bulk_insert(state, [{"id": 1, "head_seq": 0, "head_hash": bytes(32)}])
    is_postgresql = op.get_bind().dialect.name == "postgresql"
    statements = (_APPEND_ONLY, _EXTEND_ONLY) if is_postgresql else _STATISTICS
    for statement in statements:
        op.execute(statement)


def _check(condition: str, *columns: str) -> list[sa.CheckConstraint]:
    return [sa.CheckConstraint(condition.format(column)) for column in columns]
