"""Run migrations inside the caller's transaction."""

from alembic import context

if __spec__.name != "actors.audit.migrations.env":  # Alembic loads this file under another name.
    context.configure(connection=context.config.attributes["connection"])
    context.run_migrations()
