"""Revisions of the archive's schema."""
