"""Add the table `stories`, which the archiver then fills."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade() -> None:
    """Create the table. No record changes."""
    row_id = sa.BigInteger().with_variant(sa.Integer, "sqlite")
    is_replay = sa.column("replay_of").is_not(None)
    op.create_table(
        "stories",
        sa.Column("seq", row_id, primary_key=True, autoincrement=False),
        sa.Column("outcome", sa.Text),
        sa.Column("stands", sa.Integer),
        sa.Column("disconnected", sa.Integer),
        sa.Column("loss", sa.Text),
        sa.Column("replay_of", sa.Text),
        sa.Column("replay_of_start", sa.BigInteger),
        sa.Column("reconnected_at", sa.BigInteger),
        sa.Index(
            "stories_by_replay_of", "replay_of", sqlite_where=is_replay, postgresql_where=is_replay
        ),
    )
