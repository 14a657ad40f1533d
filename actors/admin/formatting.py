"""Text helpers for operator messages."""


def pluralize(count: int, noun: str) -> str:
    """Return a count followed by a regular noun, such as `1 worker` or `2 workers`."""
    return f"{count} {noun}{'' if count == 1 else 's'}"
