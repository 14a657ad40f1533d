"""Alembic migrations, which `open_archive` applies."""
