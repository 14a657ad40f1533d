"""Alembic migrations, which `Archive.migrate` applies."""
