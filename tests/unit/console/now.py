"""What may be asked of the page `now`, as the API tells it."""

from __future__ import annotations

from typing import Any


def at_rest(now: dict[str, Any]) -> bool:
    return not now["problems"]


def brief(now: dict[str, Any]) -> list[tuple[str, int | None]]:
    """What is wrong, and in which shard; each with what to do, and where the runbook has more."""
    for one in now["problems"]:
        assert one["next"], one
        assert one["code"] == "reading" or one["runbook"].startswith("deploy/README.md#"), one
    return [(one["text"], one["shard"]) for one in now["problems"]]


def of_code(now: dict[str, Any], code: str) -> list[dict[str, Any]]:
    return [one for one in now["problems"] if one["code"] == code]


def in_state(state: str, seats: int = 1) -> Any:
    return lambda now: at_rest(now) and now["states"][state] == seats
