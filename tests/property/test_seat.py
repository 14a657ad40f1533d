"""Drive seats with random events and compare them with the reference model after each one.

The buffer is a short wait for delayed events before the grace period.

A `sole` session replaces the player's other sessions.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from tests.property.harness import Harness, check_forecasts, is_outside_model
from tests.property.model import SECOND, ModelEvent, seconds, turns
from tests.property.strategies import MODELLED_CONFIGS, uses_disconnect_details

MAX_TURNS = 16
"""The number of turns, and of extensions, that a seat is guaranteed to retain."""
CARDS = ["As", "Kd", "7c"]

SEATS = st.sampled_from([1, 1, 1, 1, 2])
HANDS = st.sampled_from(["h1", "h1", "h2", "h3"])
ENGINES = st.sampled_from(["/engine", "/engine", "/engine", "/engine-2"])
# The first letter of a session id identifies its gateway.
SESSIONS = st.sampled_from(["a1", "a1", "a2", "b1"])
GATEWAYS = {"a": "/gateway-a", "b": "/gateway-b"}
REASONS: list[dict[str, str]] = [{}, {"reason": "closed"}, {"reason": "ping-timeout"}]
PLAYERS = st.sampled_from(["p", "p", "p", "p", "p", "q"])

# Whole and half seconds, so that timestamps, arrivals and deadlines often coincide.
WAITS = st.sampled_from([0, 0, 0.5, 1, 1, 2, 3, 4, 5, 15, 20, "deadline", "deadline", "just after"])
DELAYS = st.sampled_from([0, 0, 0, 0, 0, 0, 0.5, 1, 1, 2, 3, 5, 10, 30, -1, -5, "turn end"])

# In the last six, the player has contributed and faces a bet, with a pot near five big blinds.
AMOUNTS: st.SearchStrategy[dict[str, Any]] = st.sampled_from(
    [
        {"to_call": 0, "contributed": 50, "pots": [150], "big_blind": 100},
        {"to_call": 0, "contributed": 0, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 0, "pots": [150], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [499], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [300, 199], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "pots": [300, 200], "big_blind": 100},
        {"to_call": 100, "contributed": 50, "contributed_voluntarily": 0, "pots": [499, 1]}
        | {"big_blind": 100},
        {"to_call": "0.1", "contributed": "0.05", "pots": ["0.49"], "big_blind": "0.10"},
        {"to_call": "0.1", "contributed": "0.05", "pots": ["0.4", "0.1"], "big_blind": "0.10"},
    ]
)
OPTIONS = st.sampled_from(
    [
        *[{}] * 6,
        {"connected": True},
        {"connected": False},
        {"time_bank_seconds": 2},
        {"time_bank_seconds": 30},
        {"time_bank_seconds": 2, "connected": False},
        {"time_bank_seconds": 0, "stack": 0},
        {"format": "tournament"},
        {"protection_left": 0},
        {"protection_left": 1},
    ]
)


def _is_discard_of(hand: str, event: ModelEvent) -> bool:
    return event.data["hand_id"] == hand and "cards" in event.data


def _counts_by_hand(config: Mapping[str, Any]) -> bool:
    return bool(config.get("grace_uses_per_hand") or config.get("budget") or config.get("advice"))


class SeatMachine(RuleBasedStateMachine):
    """Sends every event type, including late, duplicate and out-of-order events.

    Each rule first advances the clock by `wait`, then sends an event dated `delay` seconds ago.
    """

    _harness: Harness | None = None

    @initialize(
        lag=st.sampled_from([None, None, 2 * SECOND]),
        config=st.one_of(st.just({}), MODELLED_CONFIGS, MODELLED_CONFIGS),
    )
    def begin(self, lag: int | None, config: dict[str, Any]) -> None:
        self._harness = Harness(lag, config)
        self.turns: dict[int, list[ModelEvent]] = {1: [], 2: []}
        self.extensions = {1: 0, 2: 0}
        # Create both seats, because `table.closed` reaches only seats that exist.
        for seat in self.turns:
            turn = {"hand_id": "h0", "turn_id": f"{seat}-0"}
            self._harness.send(ModelEvent("turn.acted", self._harness.now, turn, seat=seat))

    @property
    def harness(self) -> Harness:
        assert self._harness is not None
        return self._harness

    # -- Helpers

    def _wait(self, wait: float | str) -> None:
        harness = self.harness
        if isinstance(wait, str):
            last = [harness.model.steps("t1", seat, harness.now)[-1:] for seat in (1, 2)]
            earliest = min(
                (step.until for steps in last for step in steps if step.until), default=harness.now
            )
            harness.wait(earliest + (wait == "just after"))
        else:
            harness.wait(harness.now + seconds(wait))

    def _timestamp(self, delay: float | str, seat: int) -> int:
        if isinstance(delay, str):
            model = self.harness.model
            ends = [
                turns.start_time(model, turn) + seconds(turn.event.data["turn_seconds"])
                for turn in turns.opened_turns(model, "t1", seat or 1)
            ]
            return ends[-1] if ends else self.harness.now
        return self.harness.now - seconds(delay)

    def _emit(self, type_: str, delay: float | str, source: str, seat: int, **data: Any) -> None:
        self._send(ModelEvent(type_, self._timestamp(delay, seat), data, "t1", seat, source))

    def _send(self, event: ModelEvent) -> None:
        if not is_outside_model(self.harness, event):
            self.harness.send(event)

    # -- Turns

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, hand=HANDS, player=PLAYERS, source=ENGINES,
          amounts=AMOUNTS, turn=st.sampled_from([1, 5, 20, 20]), options=OPTIONS)  # fmt: skip
    def turn_started(
        self, wait: Any, delay: Any, seat: int, hand: str, player: str, source: str,
        amounts: dict[str, Any], turn: int, options: dict[str, Any],
    ) -> None:  # fmt: skip
        self._start(wait, delay, seat, source, hand_id=hand, player_id=f"{player}{seat}",
                    turn_seconds=turn, **{"format": "cash"} | amounts | options)  # fmt: skip

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, hand=HANDS, source=ENGINES,
          turn=st.sampled_from([1, 5, 20]), chosen=st.sampled_from([None, *CARDS]))  # fmt: skip
    def discard_started(self, wait: Any, delay: Any, seat: int, hand: str, source: str, turn: int,
                        chosen: str | None) -> None:  # fmt: skip
        # A hand has one discard, which the engine may restart until it is decided.
        self._wait(wait)
        discards = {
            start.data["turn_id"]: start
            for start in self.turns[seat]
            if _is_discard_of(hand, start)
        }
        steps = self.harness.model.steps("t1", seat, self.harness.now)
        decided = any(step.decision for step in steps if step.turn_id in discards)
        if not decided and not any(start.data["chosen"] for start in discards.values()):
            self._start(0, delay, seat, source, hand_id=hand, player_id=f"p{seat}",
                        turn_seconds=turn, format="cash", kind="discard", cards=CARDS,
                        chosen=chosen)  # fmt: skip

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, hand=HANDS, player=PLAYERS, source=ENGINES,
          turn=st.sampled_from([1, 5, 20]), kind=st.sampled_from(["bring_in", "draw"]),
          options=OPTIONS)  # fmt: skip
    def bring_in_or_draw_started(
        self, wait: Any, delay: Any, seat: int, hand: str, player: str, source: str,
        turn: int, kind: str, options: dict[str, Any],
    ) -> None:  # fmt: skip
        self._start(wait, delay, seat, source, hand_id=hand, player_id=f"{player}{seat}",
                    turn_seconds=turn, kind=kind, **{"format": "cash"} | options)  # fmt: skip

    def _start(self, wait: Any, delay: Any, seat: int, source: str, **data: Any) -> None:
        if len(self.turns[seat]) >= MAX_TURNS:
            return
        self._wait(wait)
        if _counts_by_hand(self.harness.config):  # hands must then be in order
            data["hand_id"] = max(
                [data["hand_id"], *(start.data["hand_id"] for start in self.turns[seat])]
            )
        turn_id = f"{seat}-{len(self.turns[seat]) + 1}"
        timestamp = self._timestamp(delay, seat)
        event = ModelEvent(
            "turn.started", timestamp, {"turn_id": turn_id, **data}, "t1", seat, source
        )
        self.turns[seat].append(event)
        self._send(event)

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, age=st.sampled_from([0, 0, 0, 0, -1, 1, 2, 3]),
          by=st.sampled_from(["player", "player", "decision", "engine", "cancelled"]),
          source=ENGINES)  # fmt: skip
    def turn_acted(self, wait: Any, delay: Any, seat: int, age: int, by: str, source: str) -> None:
        self._wait(wait)
        turn = {"hand_id": "h1", "turn_id": self._turn_id(seat, age)}
        if by == "cancelled":
            self._emit("turn.cancelled", delay, source, seat, **turn)
        else:
            self._emit("turn.acted", delay, source, seat, **turn, by=by)

    def _turn_id(self, seat: int, age: int) -> str:
        """Return the id of the current turn (age 0), an earlier one, or the next one (age -1)."""
        return f"{seat}-{max(1, len(self.turns[seat]) - age)}"

    # -- Extensions and pauses

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, age=st.sampled_from([0, 0, 0, -1, 1]),
          extension=st.sampled_from([1, 5, 30]), source=ENGINES)  # fmt: skip
    def turn_extended(self, wait: Any, delay: Any, seat: int, age: int, extension: int,
                      source: str) -> None:  # fmt: skip
        self._wait(wait)
        self.extensions[seat] += 1
        if self.extensions[seat] <= MAX_TURNS:
            turn_id = self._turn_id(seat, age)
            self._emit("turn.extended", delay, source, seat, turn_id=turn_id, seconds=extension)

    @rule(action=st.sampled_from(["table.paused", "table.resumed", "table.resumed"]), wait=WAITS,
          delay=DELAYS, source=ENGINES)  # fmt: skip
    def paused_or_resumed(self, action: str, wait: Any, delay: Any, source: str) -> None:
        self._wait(wait)
        self._emit(action, delay, source, 0)

    # -- Player choices

    @precondition(lambda self: self.harness.config.get("away_status"))
    @rule(action=st.sampled_from(["player.away", "player.back"]), wait=WAITS, delay=DELAYS,
          seat=SEATS, player=PLAYERS, source=ENGINES)  # fmt: skip
    def away_status_changed(
        self, action: str, wait: Any, delay: Any, seat: int, player: str, source: str
    ) -> None:
        self._wait(wait)
        self._emit(action, delay, source, seat, player_id=f"{player}{seat}")

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, hand=HANDS, source=ENGINES,
          card=st.sampled_from([*CARDS, None, "2h"]))  # fmt: skip
    def card_chosen(self, wait: Any, delay: Any, seat: int, hand: str, source: str,
                    card: str | None) -> None:  # fmt: skip
        self._wait(wait)
        self._emit("card.chosen", delay, source, seat, hand_id=hand, card=card)

    # -- Presence

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, player=PLAYERS, session=SESSIONS,
          sole=st.sampled_from([False, False, True]))  # fmt: skip
    def connected(self, wait: Any, delay: Any, seat: int, player: str, session: str,
                  sole: bool) -> None:  # fmt: skip
        self._wait(wait)
        self._emit("player.connected", delay, GATEWAYS[session[0]], seat,
                  player_id=f"{player}{seat}", session_id=session, sole=sole)  # fmt: skip

    @rule(wait=WAITS, delay=DELAYS, seat=SEATS, player=PLAYERS, session=SESSIONS)
    def disconnected(self, wait: Any, delay: Any, seat: int, player: str, session: str) -> None:
        self._wait(wait)
        timestamp = self._timestamp(delay, seat)
        # Simultaneous disconnects get the same reason, so that their order does not matter.
        reason = REASONS[min(timestamp, self.harness.now) // SECOND % len(REASONS)]
        payload = {"player_id": f"{player}{seat}", "session_id": session, **reason}
        self._send(
            ModelEvent("player.disconnected", timestamp, payload, "t1", seat, GATEWAYS[session[0]])
        )

    # -- Resets and closures
    # They share one Hypothesis rule, which makes them rare enough for most turns to be decided.

    @rule(action=st.sampled_from(["reset", "reset", "hand", "vacated", "closed", "protection"]),
          wait=WAITS, delay=DELAYS, seat=SEATS, player=PLAYERS, hand=HANDS, source=ENGINES,
          players=st.sampled_from([None, ["p1", "q1"], ["p2"]]),
          gateway=st.sampled_from([*GATEWAYS.values()]))  # fmt: skip
    def reset_or_closed(self, action: str, wait: Any, delay: Any, seat: int, player: str, hand: str,
              source: str, players: list[str] | None, gateway: str) -> None:  # fmt: skip
        self._wait(wait)
        if action == "reset":
            if not uses_disconnect_details(self.harness.config):
                self._emit("gateway.reset", delay, gateway, 0, gateway=gateway)
        elif action == "hand":
            participants = {} if players is None else {"players": players}
            self._emit("hand.ended", delay, source, 0, hand_id=hand, **participants)
        elif action == "protection":
            target = {} if players is None else {"player_id": players[0]}
            self._emit("protection.reset", delay, source, 0, **target)
        elif action == "vacated":
            self._emit("seat.vacated", delay, source, seat, player_id=f"{player}{seat}")
        else:
            self._emit("table.closed", delay, source, 0)

    # -- Duplicates and restarts

    @precondition(lambda self: self.harness.sent)
    @rule(wait=WAITS, age=st.integers(0, 50), new_id=st.booleans())
    def duplicate(self, wait: Any, age: int, new_id: bool) -> None:
        self._wait(wait)
        event, _ = self.harness.sent[-1 - age % len(self.harness.sent)]
        self._send(replace(event, id="") if new_id else event)

    @rule(wait=WAITS)
    def time_passes(self, wait: Any) -> None:
        self._wait(wait)

    @rule()
    def restarted(self) -> None:
        self.harness.restart()

    @invariant()
    def matches_model(self) -> None:
        if self._harness is not None:
            self._harness.check()
            check_forecasts(self._harness.shard)

    def teardown(self) -> None:
        if self._harness is not None and not self._harness.disagreed:
            self._harness.finish()


test_seats_match_the_model = SeatMachine.TestCase


# One turn with many connects and disconnects, to exercise the buffer and the grace period.

PRESENCE_STEPS = st.lists(
    st.tuples(
        st.sampled_from([0, 0, 0.5, 1, 1, 2, 2, 3, 5, 14, 15]),  # wait
        st.sampled_from([0, 0, 0, 0.5, 1, 1, 1.5, 2, 3, 4, -1]),  # delay
        st.sampled_from(
            [
                "disconnect",
                "disconnect",
                "connect",
                "connect",
                "connect_sole",
                "reset",
                "restart",
                "acted",
            ]
        ),
        st.sampled_from(["a1", "a1", "a2", "b1"]),
    ),
    max_size=14,
)


def _make_event(action: str, session: str, timestamp: int) -> ModelEvent:
    gateway = GATEWAYS[session[0]]
    payload = {"player_id": "p1", "session_id": session}
    match action:
        case "acted":
            return ModelEvent("turn.acted", timestamp, {"hand_id": "h1", "turn_id": "1-1"}, seat=1)
        case "reset":
            return ModelEvent("gateway.reset", timestamp, {"gateway": gateway}, source=gateway)
        case "disconnect":
            return ModelEvent("player.disconnected", timestamp, payload, seat=1, source=gateway)
    connect = {**payload, "sole": action == "connect_sole"}
    return ModelEvent("player.connected", timestamp, connect, seat=1, source=gateway)


@given(
    steps=PRESENCE_STEPS,
    start_index=st.integers(0, 4),
    delay=st.sampled_from([0, 0, 1]),
    amounts=AMOUNTS,
    config=st.one_of(st.just({}), MODELLED_CONFIGS),
    bank=st.sampled_from([0, 0, 2]),
    engine_presence=st.sampled_from([{}, {}, {"connected": True}, {"connected": False}]),
)
def test_buffer_and_grace_match_the_model(
    steps: list[tuple[float, float, str, str]],
    start_index: int,
    delay: float,
    amounts: dict[str, Any],
    config: dict[str, Any],
    bank: int,
    engine_presence: dict[str, bool],
) -> None:
    harness = Harness(config=config)
    data = {"hand_id": "h1", "turn_id": "1-1", "player_id": "p1", "turn_seconds": 2,
            "format": "cash", "time_bank_seconds": bank, **engine_presence, **amounts}  # fmt: skip
    for number, (wait, event_delay, action, session) in enumerate(steps):
        if number == start_index:
            harness.send(ModelEvent("turn.started", harness.now - seconds(delay), data, seat=1))
            harness.check()
        harness.wait(harness.now + seconds(wait))
        if action == "restart":
            harness.restart()
            continue
        event = _make_event(action, session, harness.now - seconds(event_delay))
        # An action ends the turn, so most of them are skipped.
        if not is_outside_model(harness, event) and (action != "acted" or session == "b1"):
            harness.send(event)
        harness.check()
    harness.finish()
