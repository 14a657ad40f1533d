"""Create the table `stories` again, with every judgement about a turn. The archiver fills it."""

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    """Replace the table. No record changes."""
    row_id = sa.BigInteger().with_variant(sa.Integer, "sqlite")
    op.drop_table("stories")
    op.create_table(
        "stories",
        sa.Column("seq", row_id, primary_key=True, autoincrement=False),
        sa.Column("outcome", sa.Text),
        sa.Column("rule", sa.Text),
        sa.Column("action", sa.Text),
        sa.Column("stands", sa.Integer),
        sa.Column("disconnects", sa.BigInteger),
        sa.Column("returned", sa.Integer),
        sa.Column("extra_ms", sa.BigInteger),
        sa.Column("protected", sa.Integer),
        sa.Column("free_ms", sa.BigInteger),
        sa.Column("free_protection", sa.Integer),
        sa.Column("loss_time", sa.BigInteger),
        sa.Column("replay_of", sa.Text),
        sa.Column("replay_of_start", sa.BigInteger),
        sa.Column("reconnected_at", sa.BigInteger),
        sa.CheckConstraint("extra_ms BETWEEN -1000000000000 AND 1000000000000"),
        sa.CheckConstraint("free_ms BETWEEN -1000000000000 AND 1000000000000"),
    )
    for column in ("loss_time", "replay_of"):
        is_present = sa.column(column).is_not(None)
        op.create_index(
            f"stories_by_{column}",
            "stories",
            [column],
            sqlite_where=is_present,
            postgresql_where=is_present,
        )
