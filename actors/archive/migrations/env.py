"""Run migrations inside the caller's transaction."""

from alembic import context

# Run only when Alembic loads this file, which it does under another module name. An ordinary import
# must have no effect.
if __spec__.name != "actors.archive.migrations.env":
    context.configure(connection=context.config.attributes["connection"])
    context.run_migrations()
