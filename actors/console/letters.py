"""The dead letters: shown by code, and published again."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from typing import Annotated, Any, TypeVar

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from actors.admin.dead_letters import (
    MAY_GET_BETTER,
    CannotHold,
    Letter,
    Stopped,
    Wanted,
    groups,
    hold,
    planned,
    redrive,
    refused_again,
)
from actors.broker.topology import DEAD_LETTERS
from actors.broker.transport import Connection, ConnectionLost, TransportError
from actors.console.answers import Fault
from actors.console.projections.watch import Away, Watch
from actors.console.turns import away
from statecharts.messages.errors import faults

Told = dict[str, Any]
T = TypeVar("T")

MOST_LETTERS = 2_000
"""More are not taken into a worker's memory: the command, a process of its own, takes them."""
OF_A_CODE = 20
BODY_BYTES = 4_096
KEPT = 2.0
"""Seconds: looking again so soon is told the same."""
WHAT = {
    "malformed": "The message is no CloudEvent that can be read.",
    "unknown-type": "Nobody here knows a message of this type.",
    "invalid": "A field is missing, or holds what it must not.",
    "too-large": "The message is larger than is taken.",
    "unknown-card": "A card was chosen that no open discard had.",
    "stale": "A turn's start came so late that it is no longer true.",
    "no-decision-to-make": "A turn was opened for a player who has no chips to act with.",
    "forbidden-publisher": "Its publisher is not among those who may say this.",
    "failed": "A fault of ours kept us from taking it.",
}
Id = Annotated[str, Field(min_length=1, max_length=256)]


class Ask(BaseModel):
    """Which letters are to be published again."""

    model_config = ConfigDict(extra="forbid", strict=True)

    code: Id | None = None
    ids: Annotated[list[Id], Field(min_length=1, max_length=MOST_LETTERS)] | None = None

    @model_validator(mode="after")
    def _names_them(self) -> Ask:
        if (self.code is None) == (self.ids is None):
            raise ValueError("give either code or ids")
        return self


class Letters:
    """One look at a time: two would change their order."""

    def __init__(self, watch: Watch) -> None:
        """Each look has a connection of its own."""
        self._watch = watch
        self._looking = asyncio.Lock()
        self._known: tuple[float, Told] | None = None

    async def told(self) -> Told:
        """Return the letters by code; raises Fault."""
        async with self._looking:
            now = asyncio.get_running_loop().time()
            if self._known is None or now - self._known[0] > KEPT:
                self._known = now, await self._on_broker(self._look)
            return self._known[1]

    async def redrive(self, body: bytes, address: str) -> Told:
        """Publish letters again, in their order; raises Fault.

        The log is told what was asked, `address` being from where, and what was done.
        """
        try:
            ask = Ask.model_validate_json(body)
        except ValidationError as error:
            raise Fault(
                422, "unusable", faults(error, "body")[0],
                'Send {"code": ...} or {"ids": [...]}.',
            ) from None  # fmt: skip
        wanted = Wanted(tuple(ask.ids or ()), () if ask.code is None else (ask.code,))

        async def act(connection: Connection) -> Told:
            if (count := await _count(connection)) > MOST_LETTERS:
                raise _too_many(count)
            async with hold(connection, wanted) as held:
                # As the command does it: what was redriven once is left, whatever was asked.
                plan = planned(held.letters, wanted, self._watch.clock.now(), again=False)
                done = await redrive(connection, held.consumer, plan.to_send)
                return {
                    "redriven": done,
                    "left": held.looked_at + held.beyond - done,
                    "told": [
                        *_counted("{} left where they lie: {}", plan.skipped),
                        *_counted("{} will be refused again: {}", plan.hopeless),
                        *(["There are no letters of that kind."] if not held.letters else []),
                    ],
                }

        async with self._looking:
            self._known = None
            # What has begun is done: a letter is acknowledged once its event is in a queue.
            return await asyncio.shield(self._noted(ask, address, self._on_broker(act)))

    async def _noted(self, ask: Ask, address: str, done: Awaitable[Told]) -> Told:
        log = self._watch.log.bind(address=address, code=ask.code, ids=len(ask.ids or ()))
        try:
            told = await done
        except Fault as fault:
            log.warning("redriving dead letters from the console failed", reason=fault.detail)
            raise
        log.info(
            "dead letters redriven from the console", redriven=told["redriven"], left=told["left"]
        )
        return told

    async def _look(self, connection: Connection) -> Told:
        count = await _count(connection)
        if count > MOST_LETTERS:
            why = _too_many(count)
            return {"total": count, "not_looked_at": count, "codes": [],
                    "why": f"{why.detail}. {why.do}"}  # fmt: skip
        async with hold(connection, Wanted()) as held:
            letters = list(held.letters)
            beyond = held.beyond
        by_code: dict[str, list[Letter]] = {}
        for letter in letters:
            by_code.setdefault(letter.code, []).append(letter)
        now = self._watch.clock.now()
        return {
            "total": len(letters) + beyond,
            "not_looked_at": beyond,
            "codes": [
                {
                    "code": group["code"],
                    "count": group["letters"],
                    "redriven": group["redriven"],
                    "what": WHAT.get(group["code"], "A code that this version does not know."),
                    "do": group["to_do"],
                    "gets_better": group["code"] in MAY_GET_BETTER,
                    "refused_again": sum(
                        1
                        for one in by_code[group["code"]]
                        if not one.redriven and refused_again(one, now)
                    ),
                    "letters": [_told(one, now) for one in by_code[group["code"]][:OF_A_CODE]],
                }
                for group in groups(letters)
            ],
        }

    async def _on_broker(self, act: Callable[[Connection], Awaitable[T]]) -> T:
        try:
            connection = await self._watch.connect()
            try:
                return await act(connection)
            finally:
                await connection.close()
        except (CannotHold, Stopped) as error:
            raise Fault(409, "not-now", str(error), "Try again in a moment.") from error
        except (Away, ConnectionLost, TransportError) as error:
            raise away(error) from error


async def _count(connection: Connection) -> int:
    survey = await connection.survey(DEAD_LETTERS)
    return survey.messages if survey else 0


def _too_many(count: int) -> Fault:
    return Fault(
        409, "too-many-letters",
        f"there are {count} letters, and the page looks at {MOST_LETTERS} at the most",
        "`seatwarden dead-letters` looks at them in a process of its own.",
    )  # fmt: skip


def _counted(sentence: str, letters: Iterable[tuple[Letter, str]]) -> list[str]:
    reasons = Counter(why for _, why in letters)
    return [sentence.format(count, why) for why, count in reasons.items()]


def _told(letter: Letter, now: int) -> Told:
    said = letter.attributes
    return {
        "id": letter.name,
        "received": letter.received or None,
        "source": said.get("source"),
        "type": said.get("type"),
        "event_id": said.get("id"),
        "time": said.get("time"),
        "table_id": letter.table,
        "detail": letter.detail,
        "redriven": letter.redriven,
        "first_refused": letter.first_refused or None,
        "refused_again": refused_again(letter, now),
        "body": letter.body[:BODY_BYTES].decode(errors="replace"),
    }
