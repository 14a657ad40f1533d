"""Empty the table `stories`, because fewer lost actions are certain. The archiver fills it."""

from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Empty the table. No record changes."""
    is_sqlite = op.get_bind().dialect.name == "sqlite"
    op.execute("DELETE FROM stories" if is_sqlite else "TRUNCATE stories")
