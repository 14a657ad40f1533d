"""Turns as the API tells them: records are the real ones of turns played."""

from __future__ import annotations

from actors.console import turns
from actors.policy import parse, with_default
from actors.shard.shard import Shard
from tests.support import histories as stories
from tests.support.console.pieces import (
    Json,
)

NIGHT = """\
name: night
buffer_seconds: 3
grace: [{seconds: 15}]
storm: {at_least_players: 1, share: 0.1, within_seconds: 5, hold_seconds: 40}
"""
"""A room's own policy, under which one lost player is a storm."""


def record_of(*entries: stories.Told, policy: str | None = None) -> Json:
    """Return the data of the record of a turn that was played, by a policy's text or the usual."""
    played = stories.Played()
    if policy is not None:
        known = with_default(parse(policy, "own.yaml"))
        played = stories.Played(Shard(known, timelines=True), Shard(known))
    data: Json = played.tell(*entries).end().records[-1]["data"]
    return data


def told(record: Json) -> Json:
    """Return what the API tells of a record."""
    return turns.told(record)


def found_turn(record: Json) -> Json:
    """Return a turn as the search lists it."""
    decision: Json = next((one for one in record["entries"] if one["what"] == "decision"), {})
    names = ("table_id", "seat", "hand_id", "turn_id", "player_id")
    decided = {name: decision.get(name) for name in ("action", "rule", "late_ms")}
    at = record["entries"][-1]["at"]
    return {**{name: record[name] for name in names}, "at": at, **decided, "open": False}


def ids_of(record: Json) -> set[str]:
    return {record[name] for name in ("table_id", "hand_id", "turn_id", "player_id")}
