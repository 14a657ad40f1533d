"""The API: JSON, by the same rules for pages and programs."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from importlib.metadata import version
from typing import Any

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from actors.console.access import Access
from actors.console.answers import PROOF, Fault, body_of
from actors.console.letters import Letters
from actors.console.live import Live
from actors.console.projections.search import Place
from actors.console.projections.view import View
from actors.console.projections.watch import Watch
from actors.console.trying import Trying
from actors.console.turns import Turns
from actors.contract.described import contract
from statecharts.base.states import State

Answer = Callable[[Request], Awaitable[Any]]

PATIENCE = 5.0
"""Seconds: so long may it take to know how all stands, after nobody has looked for a while."""
MOST_SEATS, MOST_TURNS = 1_000, 200
LONGEST_ID = 256
TRY_BYTES, REDRIVE_BYTES = 64 * 1024, 256 * 1024
_PLACE = re.compile(r"\d{1,18}\.\d{1,6}", re.ASCII)
WHY_NOT = (
    "the console has no token: set SEATWARDEN_CONSOLE_TOKEN or SEATWARDEN_CONSOLE_TOKEN_FILE, and"
    " start it again"
)


class Api:
    """All that is behind `/api/`."""

    def __init__(self, watch: Watch, access: Access) -> None:
        """The watch is the service; `access` says who may redrive."""
        self._watch = watch
        self._access = access
        self._view = View(watch)
        self._turns = Turns(watch, self._view)
        self._letters = Letters(watch)
        self._trying = Trying(watch.known)
        self._live = Live(watch, self._view)

    def routes(self) -> list[Route]:
        """Return the routes."""
        return [
            Route("/api/me", _json(self._me)),
            Route("/api/now", _json(self._now)),
            Route("/api/live", self._live.stream),
            Route("/api/seats", _json(self._seats)),
            Route("/api/chart", _json(self._chart)),
            Route("/api/turns", _json(self._find)),
            Route("/api/turn", _json(self._turn)),
            Route("/api/policies", _json(self._policies)),
            Route("/api/contract", _json(self._contract)),
            Route("/api/letters", _json(self._told_letters)),
            Route("/api/try", _json(self._try), methods=["POST"]),
            Route("/api/letters/redrive", _json(self._redrive), methods=["POST"]),
        ]

    async def _me(self, request: Request) -> dict[str, Any]:
        signed_in = bool(request.state.signed_in)
        return {
            "version": version("seatwarden"),
            "policy": self._watch.known().default.name,
            "states": [state.value for state in State],
            "may_redrive": signed_in,
            "why_not": None if signed_in else WHY_NOT,
            "needs_token": self._access.needs_token,
            "signed_in": signed_in,
        }

    async def _now(self, _: Request) -> dict[str, Any]:
        await self._settle()
        return await self._view.now()

    async def _chart(self, _: Request) -> dict[str, Any]:
        await self._settle()
        return self._view.chart()

    async def _seats(self, request: Request) -> dict[str, Any]:
        given = request.query_params.get("state", "")
        if given not in set(State):
            states = ", ".join(State)
            raise Fault(422, "unusable", "there is no such state", f"Give state, one of {states}.")
        limit = _number(request, "limit", 200, MOST_SEATS)
        await self._settle()
        return await self._view.seats(State(given), limit)

    async def _find(self, request: Request) -> dict[str, Any]:
        wanted = _id(request, "q", is_typed=True)
        limit = _number(request, "limit", 50, MOST_TURNS)
        return await self._turns.find(wanted, limit, _place(request))

    async def _turn(self, request: Request) -> dict[str, Any]:
        return await self._turns.one(_id(request, "table"), _id(request, "turn"))

    async def _policies(self, _: Request) -> dict[str, Any]:
        known = self._watch.known()
        return {
            "policies": [
                {"name": name, "title": policy.source or None}
                for name, policy in sorted(known.by_name.items())
            ],
            "default": known.default.name,
        }

    async def _contract(self, _: Request) -> dict[str, Any]:
        return contract()

    async def _told_letters(self, _: Request) -> dict[str, Any]:
        return await self._letters.told()

    async def _try(self, request: Request) -> dict[str, Any]:
        return await self._trying.run(await body_of(request, TRY_BYTES))

    async def _redrive(self, request: Request) -> dict[str, Any]:
        if not request.state.signed_in:
            raise Fault(403, "no-token", WHY_NOT, "Nothing was done.")
        if request.headers.get(PROOF) != "redrive":
            raise Fault(
                403, "no-proof", "the header X-Seatwarden-Console: redrive is missing",
                "Use the console's own page; programs send it.",
            )  # fmt: skip
        address = request.client.host if request.client else ""
        return await self._letters.redrive(await body_of(request, REDRIVE_BYTES), address)

    async def _settle(self) -> None:
        self._watch.look()
        await self._watch.settle(PATIENCE)


def _json(answer: Answer) -> Callable[[Request], Awaitable[Response]]:
    async def respond(request: Request) -> Response:
        return JSONResponse(await answer(request))

    return respond


def _id(request: Request, name: str, *, is_typed: bool = False) -> str:
    """Return an id that is asked for; what people type or paste loses the blanks around it."""
    given = request.query_params.get(name, "")
    given = given.strip() if is_typed else given
    if not given or len(given) > LONGEST_ID:
        raise Fault(
            422, "unusable", f"{name} must have 1 to {LONGEST_ID} characters", f"Give {name}."
        )
    return given


def _place(request: Request) -> Place | None:
    given = request.query_params.get("before")
    if given is None:
        return None
    if not _PLACE.fullmatch(given):
        raise Fault(
            422, "unusable", "before must be what an answer gave as older", "Leave before out."
        )
    offset, _, index = given.partition(".")
    return Place(int(offset), int(index))


def _number(request: Request, name: str, usual: int, most: int) -> int:
    given = request.query_params.get(name, str(usual))
    is_number = given.isascii() and given.isdecimal() and len(given) <= len(str(most))
    if not is_number or not 1 <= int(given) <= most:
        raise Fault(
            422, "unusable", f"{name} must be a number from 1 to {most}", f"Leave {name} out."
        )
    return int(given)
