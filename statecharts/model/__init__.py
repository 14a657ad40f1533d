"""The state of a seat and its table."""
