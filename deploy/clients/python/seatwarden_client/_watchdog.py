"""Warns of an `on_deadline` call that keeps a newer deadline from the player.

A turn's calls run one at a time, so that an old deadline never overwrites a newer one. A call that
does not return therefore hides all the turn's later countdowns.

The wait is counted in short steps, and a step that runs late counts only as its nominal length.
With a single timer, a stalled or overloaded backend would get the warning for a correct callback.
"""

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from seatwarden_client._backend import Backend
from seatwarden_client._clock import monotonic
from seatwarden_client._log import log
from seatwarden_client._open_turn import OpenTurn, Phase
from seatwarden_client._tasks import Tasks

WAIT_SECONDS = 2
STEP_SECONDS = 0.1
WARNING_INTERVAL_SECONDS = 60

OnDeadline = Callable[[datetime | None], object]


@dataclass
class _Call:
    """A call in progress, and the number of steps for which a newer deadline has waited."""

    function: OnDeadline
    deadline: datetime | None
    steps: int = 0


class DeadlineWatchdog:
    """Makes an engine's calls of `on_deadline`, and watches those that are in progress."""

    def __init__(self, backend: Backend, tasks: Tasks) -> None:
        self._backend = backend
        self._tasks = tasks
        self._calls: dict[OpenTurn, _Call] = {}
        self._watcher: asyncio.Task[None] | None = None
        self._warned_at = -math.inf

    async def call(self, turn: OpenTurn, function: OnDeadline, deadline: datetime | None) -> None:
        """Pass a turn's deadline to the backend's function, and wait until that returns."""
        self._calls[turn] = _Call(function, deadline)
        if self._watcher is None or self._watcher.done():
            self._watcher = self._tasks.start(self._watch())
        try:
            await self._backend.call(function, deadline)
        finally:
            self._calls.pop(turn, None)

    async def _watch(self) -> None:
        while self._calls:
            await asyncio.sleep(STEP_SECONDS)
            # Under gevent, the backend can stall while this event loop keeps running.
            await self._backend.wait_until_running()
            self._count_step()

    def _count_step(self) -> None:
        for turn, call in list(self._calls.items()):
            if turn.countdown.date != call.deadline:
                call.steps += 1
            if turn.phase is Phase.ENDED:
                del self._calls[turn]
            elif call.steps * STEP_SECONDS > WAIT_SECONDS:
                del self._calls[turn]
                self._warn(turn, call.function)

    def _warn(self, turn: OpenTurn, function: OnDeadline) -> None:
        if monotonic() < self._warned_at + WARNING_INTERVAL_SECONDS:
            return
        self._warned_at = monotonic()
        log.warning(
            "on_deadline (%s) has not returned in turn %s at table %s, and a newer deadline has"
            " waited %g seconds for it. Send the countdown without waiting for a player. This"
            " warning appears at most once a minute",
            _name_of(function),
            turn.event.turn_id,
            turn.event.table_id,
            WAIT_SECONDS,
        )


def _name_of(function: object) -> str:
    # Do not use `repr`. It shows the arguments of a `partial`, which may include a player's cards.
    if isinstance(function, partial):
        function = function.func
    return getattr(function, "__qualname__", type(function).__name__)
