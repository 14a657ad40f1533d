"""A service whose every text was chosen by somebody hostile."""

from __future__ import annotations

import copy
from collections.abc import Iterable, Iterator

from tests.support.console.pieces import (
    Json,
    interruption,
    problem,
)
from tests.support.console.troubles import troubled
from tests.support.console.world import World

HOSTILE = (
    "<img src=x onerror=\"window.hit=1;alert('hit')\">",
    "</td></script><script>window.hit=1;alert(2)</script>",
    "javascript:window.hit=1",
    "\u202egnp.exe\u2066\u200b\x1b[31m\u0000",
    "x" * 256,
    "&lt;b&gt;' \" ` ${window.hit=1} {{window.hit=1}}",
)


def hostile() -> World:
    """Every text that can be chosen by others is hostile, one after the other."""
    world = troubled()
    texts = _round(HOSTILE)
    world.interruptions = [interruption(38, 60, [0, 1])]
    world.interruptions[0]["tables"] = [*HOSTILE]
    for one in (*world.seats, *world.shards, *world.storms):
        _poison(one, texts, {"table_id", "player_id", "hand_id", "turn_id", "policy"})
        _poison(one, texts, {"owner", "problem", "gateway"})
    for one in world.seats[:3]:
        one["next"] = {**one["next"], "rule": next(texts), "sentence": next(texts)}
        one["next"]["action"] = next(texts)
    world.problems = [problem(text, shard) for shard, text in enumerate(HOSTILE)]
    world.by_minute[50] = dict.fromkeys(HOSTILE, 1)
    world.lines = {text: {"taken": 3, "late": 1} for text in HOSTILE}
    assert world.record is not None
    world.record = copy.deepcopy(world.record)
    ids = {"table_id", "player_id", "hand_id", "turn_id", "id", "source", "session_id"}
    chosen = {"reason", "name", "why", "sentence", "point", "rule", "trigger", "code", "digest"}
    _poison(world.record, texts, ids | chosen)
    for entry in world.record["entries"]:
        if entry["what"] == "input":
            entry["type"] = next(texts)
            entry["facts"][next(texts)] = next(texts)
    world.letters = [
        _poison(copy.deepcopy(one), texts, {"code", "what", "do", "detail", "body", "source"})
        for one in world.letters
    ]
    for one in world.letters:
        _poison(one, texts, {"id", "type", "event_id", "table_id", "received"})
    world.policy = HOSTILE[0]
    world.why_not = HOSTILE[1]
    return world


def _poison(value: Json, texts: Iterator[str], names: Iterable[str]) -> Json:
    for name, one in value.items():
        if isinstance(one, dict):
            _poison(one, texts, names)
        elif isinstance(one, list):
            for each in one:
                if isinstance(each, dict):
                    _poison(each, texts, names)
        elif name in names and isinstance(one, str):
            value[name] = next(texts)
    return value


def _round(texts: tuple[str, ...]) -> Iterator[str]:
    while True:
        yield from texts
