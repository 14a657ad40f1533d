"""Archive the audit stream and explain how turns ended."""
