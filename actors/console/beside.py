"""What is told of a turn beside its answer: whose rule it was, and which connections he had."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from actors import policy as policies
from statecharts.base.digests import short
from statecharts.policies.rules import Basis

Entry = Mapping[str, Any]
Told = dict[str, Any]


def is_published(name: str, digest: str) -> bool:
    """Say whether a policy is the published one, whose points the rules quote.

    One of the same name with other contents is a room's own.
    """
    return name == policies.DEFAULT and digest == policies.bundled().by_name[name].digest


def whose(name: str, digest: str, basis: str, point: str | None = None) -> str:
    """Say in a sentence on what a decision rests: the published text, our reading, or a policy."""
    if not is_published(name, digest):
        return f"A rule of the policy {name}."
    if basis == Basis.TEXT:
        return f"The published policy says so{f' ({point})' if point else ''}."
    return "Our reading: the published policy leaves it open."


def sessions(data: Mapping[str, Any]) -> list[Told]:
    """Return his connections known when the turn began: by their ids where a word gives them.

    Of the others a record has but a digest.
    """
    named = _named(data["entries"])
    return [
        {
            "name": named.get(one["session"]),
            "digest": one["session"][:8],
            "status": one["status"],
            "since": one["since"],
        }
        for one in data["facts"]["sessions"]
    ]


def _named(entries: list[Entry]) -> dict[str, str]:
    ids = [one["facts"]["session_id"] for one in entries if "session_id" in one.get("facts", {})]
    return {_digest(id_): id_ for id_ in ids}


def _digest(id_: str) -> str:
    return f"{short(id_):016x}"
