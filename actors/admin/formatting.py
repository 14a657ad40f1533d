"""Text helpers for operator messages."""

from collections.abc import Sequence

from actors.broker.topology import Layout


def abbreviate(items: Sequence[str], limit: int) -> list[str]:
    """Return up to `limit` items, followed by `and N more` if there are others."""
    shown = list(items[:limit])
    if len(items) > limit:
        shown.append(f"and {len(items) - limit} more")
    return shown


def format_slots(layout: Layout, shard: int) -> str:
    """Return a shard's range of slots, such as `0-31`."""
    slots = layout.slots(shard)
    return f"{slots[0]}-{slots[-1]}"
