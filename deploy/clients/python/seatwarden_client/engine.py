"""The engine's side of a backend: turns, their outcomes and recovery."""

import asyncio
import math
from collections.abc import Generator, Iterable, Sequence
from datetime import UTC, datetime, timedelta
from time import monotonic
from typing import Any, Literal, Unpack
from uuid import uuid4

from seatwarden_client import events
from seatwarden_client._connection import log
from seatwarden_client._turns import CANCELLED, OpenTurn, OpenTurns, Outcome
from seatwarden_client.client import Client, Options
from seatwarden_client.errors import ClientClosedError, UnavailableError
from seatwarden_client.outputs import OutputEvent, SeatState, TableState

DEFAULT_ALLOWANCE_SECONDS = 300
PROBE_SECONDS = 2
SILENCE_SECONDS = 5


class Turn:
    """An open turn. Awaiting it returns its `Outcome`, which never changes.

    If the engine is closed first, awaiting it raises `ClientError`.

    Attributes:
        event: The event that started it.
    """

    def __init__(self, engine: "Engine", turns: OpenTurns, state: OpenTurn) -> None:
        self.event = state.event
        self._engine = engine
        self._turns = turns
        self._state = state
        self._ids = self.event.model_dump(include={"table_id", "seat", "hand_id", "turn_id"})

    def __await__(self) -> Generator[Any, None, Outcome]:
        return self.wait().__await__()

    async def wait(self) -> Outcome:
        """Wait for the outcome. Cancelling the wait leaves the turn open."""
        return await asyncio.shield(self._state.outcome)

    @property
    def fallback_at(self) -> datetime | None:
        """The earliest time for a fallback, or `None` while the table is paused."""
        left = self._state.deadline - monotonic()
        return None if left == math.inf else datetime.now(UTC) + timedelta(seconds=left)

    def act(
        self, action: str, data: object = None, *, by: Literal["player", "engine"] = "player"
    ) -> bool:
        """End the turn with an action that you have validated, but not yet applied.

        Args:
            action: Your name for the action.
            data: Any value to pass on in the outcome. It is not sent to the service.
            by: `engine` if the action is your own timeout, as in shadow mode.

        Returns:
            Whether the action counts. It does not if the turn has already ended.
        """
        return self._turns.end(self._state, Outcome(by, action, data=data))

    def cancel(self) -> bool:
        """End the turn without an action, and return whether it was still open."""
        return self._turns.end(self._state, CANCELLED)

    def extend(self, seconds: float) -> None:
        """Add time to the turn."""
        self._engine.publish(events.TurnExtended(**self._ids, seconds=seconds))

    def choose(self, card: str | None) -> None:
        """Select the card to discard if time runs out, or clear the selection."""
        self._engine.publish(events.CardChosen(**self._ids, card=card))


class Engine(Client):
    """Starts turns and ends each of them exactly once, even while the service is down.

    Args:
        url: The broker's `amqp://` or `amqps://` URL, or one for each node of a cluster.
        source: The name of this process, such as `/engines/1`, or a list from which it takes the
            first that no other process is using.
        shadow: Only report turns. Decisions are ignored and there is no fallback, so your own
            timer must call `Turn.act` with `by="engine"`.
        allowance_seconds: The most that your policies add after the turn and the time bank. It is
            used only until the service has answered once. The default covers the bundled policies.
        **options: See `Options`.
    """

    _role = "engine"

    def __init__(
        self,
        url: str | Sequence[str],
        source: str | Sequence[str],
        *,
        shadow: bool = False,
        allowance_seconds: float = DEFAULT_ALLOWANCE_SECONDS,
        **options: Unpack[Options],
    ) -> None:
        super().__init__(url, source, **options)
        self._shadow = shadow
        self._turns = OpenTurns(
            self._publisher, self.query, allowance_seconds=allowance_seconds, shadow=shadow
        )

    @property
    def is_answering(self) -> bool:
        """Whether the service has answered a query in the last 5 seconds. One is sent every 2."""
        return monotonic() - self._answered_at < SILENCE_SECONDS

    def start_turn(self, event: events.TurnStarted) -> Turn:
        """Report a turn and start its timeout. This never waits for the broker.

        Raises:
            ValueError: If this turn is already open.
            ClientClosedError: If the client is not open.
        """
        self._check_open()
        if self._turns.find(event.table_id, event.seat, event.turn_id):
            raise ValueError(f"turn {event.turn_id} is already open; use a new turn_id")
        state = self._turns.add(event)
        state.start_id = uuid4().hex
        event = event.model_copy(update={"shadow": self._shadow or None})
        if self._publisher.publish(event, event_id=state.start_id).done():
            state.is_reported = False  # The buffer is full.
        return Turn(self, self._turns, state)

    def publish(
        self, event: events.InputEvent, *, time: datetime | None = None, event_id: str | None = None
    ) -> asyncio.Future[str]:
        """Publish an event, as `Client.publish` does, and apply it to the open turns.

        Pauses and extensions move their fallback. Ending a hand, vacating a seat or closing a table
        cancels them.
        """
        self._check_open()
        if isinstance(event, events.TurnStarted):
            raise TypeError("use start_turn, or the turn would have no outcome")
        force = isinstance(event, events.TableResumed)
        confirmation = self._publisher.publish(event, time=time, event_id=event_id, force=force)
        if isinstance(event, events.TableEvent):
            self._turns.observe_input(event, time)
        return confirmation

    async def recover(
        self,
        table_id: str,
        turns: Iterable[events.TurnStarted] = (),
        *,
        down_since: datetime | None = None,
        paused: bool = False,
    ) -> list[Turn]:
        """Take over a table after a restart, or from an engine that has stopped.

        A turn keeps the time that it had at `down_since`, and a decision from before then still
        applies. Any other turn starts again with a new `turn_id`, as all do if the service does not
        answer. The table's other turns are cancelled.

        Args:
            table_id: The table.
            turns: The `event` of each turn that is open according to your own storage.
            down_since: When actions were last accepted. If in doubt, use an earlier time.
            paused: Leave the table paused, as during a break.

        Returns:
            One turn for each of `turns`, in order. Store their `event` again.
        """
        wanted = {(turn.seat, turn.turn_id): turn for turn in turns}
        self.publish(events.TableClaimed(table_id=table_id))  # Only the owner can pause the table.
        self.publish(events.TablePaused(table_id=table_id), time=down_since)
        try:
            table = await self.query(table_id, timeout_seconds=5 if self.is_answering else 2)
            states = {(state.seat, state.turn_id): state for state in table.seats if state.turn_id}
        except UnavailableError as error:
            log.warning("restarting the turns of table %s: %s", table_id, error)
            states = {}
        kept = {key for key in wanted.keys() & states if _can_continue(states[key], down_since)}
        for seat, turn_id in (wanted.keys() | states.keys()) - kept:
            self.publish(events.TurnCancelled(table_id=table_id, seat=seat, turn_id=turn_id))
        if not paused:
            self.publish(events.TableResumed(table_id=table_id))
        return [
            self._continue_turn(event, states[key])
            if key in kept
            else self.start_turn(event.model_copy(update={"turn_id": uuid4().hex}))
            for key, event in wanted.items()
        ]

    def _continue_turn(self, event: events.TurnStarted, seat: SeatState) -> Turn:
        state = self._turns.add(event)
        state.expected = monotonic()  # Only the service knows how much time is left.
        if seat.decision:
            self._turns.observe_output(seat.decision)
        return Turn(self, self._turns, state)

    async def _run_role(self, source: str, ready: asyncio.Event) -> None:
        ready.set()
        was_answering = True
        while True:
            await asyncio.sleep(PROBE_SECONDS)
            if self.is_answering != was_answering:
                was_answering = not was_answering
                state = "answering again" if was_answering else "not answering"
                log.warning("%s: the service is %s", source, state)
            await self._probe()

    def _observe(self, event: OutputEvent) -> None:
        super()._observe(event)
        self._turns.observe_output(event)

    def _observe_reply(self, reply: OutputEvent) -> None:
        super()._observe_reply(reply)
        if isinstance(reply, TableState):
            self._turns.learn_allowances(reply)

    def _stop_role(self) -> None:
        self._turns.abandon(self._failure or ClientClosedError("the engine closed during the turn"))


def _can_continue(seat: SeatState, down_since: datetime | None) -> bool:
    """Return whether the downtime has cost the player nothing."""
    return down_since is not None and not (seat.decision and seat.decision.deadline > down_since)
