"""Waiting without a clock: for so many turns of the loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest

TURNS = 5000


async def until(condition: Callable[[], bool]) -> None:
    """Return when something is so, which must come of what is under way."""
    for _ in range(TURNS):
        if condition():
            return
        await asyncio.sleep(0)
    pytest.fail("it does not come to that")
