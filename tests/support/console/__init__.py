"""What a console's API may answer, made up.

There are an empty service, a quiet one, a crowded one, one in trouble, and one whose every text was
chosen by somebody hostile.  The shapes are the server's (`actors/console`).
"""

from __future__ import annotations

from tests.support.console.evenings import crowded, empty, usual
from tests.support.console.hostility import HOSTILE, hostile
from tests.support.console.pieces import (
    interruption,
    letters_of,
    problem,
    seat,
    shard,
    shards,
    stamp,
)
from tests.support.console.records import NIGHT, found_turn, record_of, told
from tests.support.console.troubles import beginning, cut_off, deserted, stormy, troubled
from tests.support.console.world import World

__all__ = [
    "HOSTILE",
    "NIGHT",
    "World",
    "beginning",
    "crowded",
    "cut_off",
    "deserted",
    "empty",
    "found_turn",
    "hostile",
    "interruption",
    "letters_of",
    "problem",
    "record_of",
    "seat",
    "shard",
    "shards",
    "stamp",
    "stormy",
    "told",
    "troubled",
    "usual",
]
