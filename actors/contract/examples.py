"""Example messages for the JSON Schemas and the AsyncAPI document.

The inputs form one sequence at table `t1`, which starts with player `p9` disconnecting and being
folded. Tests run that sequence through the service and compare the result with `EXPECTED_OUTPUTS`.
"""

from collections.abc import Mapping
from typing import Any

from statecharts.base.states import State, Trigger
from statecharts.base.time import from_rfc3339
from statecharts.messages.errors import RejectionCode
from statecharts.messages.outputs import (
    Allowance,
    ConnectionStorm,
    DecisionMade,
    EventRefused,
    Output,
    PolicyRef,
    SeatAdvice,
    SeatChanged,
    SeatState,
    TableState,
    TurnUncovered,
)
from statecharts.messages.payloads import EVENT_TYPES, Producer, Scope, full_type
from statecharts.messages.traces import TraceContext
from statecharts.policies.rules import Action, Basis, Rule

ENGINE, GATEWAY = "/engines/ring-3", "/gateways/eu-1"
DAY = "2026-03-01T"
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


def _event(
    name: str,
    event_id: str,
    time: str,
    seat: int = 4,
    data: dict[str, Any] | None = None,
    **extensions: str,
) -> dict[str, Any]:
    """Build an event. The default payload is the example in its type's declaration."""
    event_type = EVENT_TYPES[name]
    subject = f"t1/{seat}" if event_type.scope is Scope.SEAT else "t1"
    payload = data or dict(event_type.example)
    return {
        "specversion": "1.0",
        "id": event_id,
        "source": GATEWAY if Producer.GATEWAY in event_type.producers else ENGINE,
        "type": full_type(name),
        "time": f"{DAY}{time}Z",
        **({} if event_type.scope is Scope.GLOBAL else {"subject": subject}),
        **extensions,
        **({"data": payload} if payload else {}),
    }


EVENTS: tuple[dict[str, Any], ...] = (
    _event("player.connected", "g1-880", "20:14:50", seat=4),
    _event("turn.started", "9f2c-1", "20:15:00.250", seat=4),
    _event("player.disconnected", "g1-884", "20:15:07", seat=4),
    _event("turn.acted", "9f2c-2", "20:15:49", seat=4),
    _event(
        "turn.started", "9f2c-3", "20:15:49.100", seat=5,
        data={
            "hand_id": "h77", "turn_id": "h77-13", "player_id": "p2", "turn_seconds": 20,
            "format": "cash", "kind": "betting", "variant": "No Limit Hold'em", "street": "flop",
            "policy": "adda52", "connected": True, "stack": "98.50", "to_call": "0",
            "contributed": "1.00", "pots": ["5.50", "1.20"], "big_blind": "1.00",
            "contributed_voluntarily": "0.00", "time_bank_seconds": 30, "protection_left": 1,
        },
        traceparent=TRACE,
    ),
    _event("turn.extended", "9f2c-4", "20:15:55", seat=5),
    _event("table.paused", "9f2c-5", "20:15:58"),
    _event("table.resumed", "9f2c-6", "20:16:20"),
    _event("player.away", "g1-901", "20:16:25", seat=5),
    _event("player.back", "g1-903", "20:16:30", seat=5),
    _event("turn.cancelled", "9f2c-7", "20:16:40", seat=5),
    _event("hand.ended", "9f2c-8", "20:16:50"),
    _event(
        "turn.started", "9f2c-9", "20:17:00", seat=6,
        data={
            "hand_id": "h78", "turn_id": "h78-3", "player_id": "p5", "turn_seconds": 15,
            "format": "cash", "kind": "discard", "variant": "Crazy Pineapple",
            "cards": ["As", "7d", "7c"],
        },
    ),
    _event("card.chosen", "g1-910", "20:17:05", seat=6),
    _event(
        "turn.started", "9f2c-11", "20:17:30", seat=1,
        data={
            "hand_id": "h79", "turn_id": "h79-1", "player_id": "p6", "turn_seconds": 10,
            "format": "cash", "kind": "bring_in", "variant": "Seven Card Stud",
            "time_bank_seconds": 15,
        },
    ),
    _event(
        "turn.started", "9f2c-12", "20:17:40", seat=2,
        data={
            "hand_id": "h80", "turn_id": "h80-4", "player_id": "p7", "turn_seconds": 20,
            "format": "cash", "kind": "draw", "variant": "Five Card Draw",
        },
    ),
    _event("seat.vacated", "9f2c-13", "20:18:00", seat=4),
    _event("protection.reset", "9f2c-14", "20:18:10"),
    _event("gateway.reset", "g1-1", "20:18:20"),
    _event("table.closed", "9f2c-15", "20:18:30"),
)  # fmt: skip
"""The example sequence, in time order. It does not have to include every event type."""


def input_examples(name: str) -> list[dict[str, Any]]:
    """Return at least one complete example of an event type."""
    events = [event for event in EVENTS if event["type"] == full_type(name)]
    return events or [_event(name, "9f2c-20", "20:15:10")]


BATCH = [event for event in EVENTS if event["id"] in ("9f2c-2", "9f2c-3")]
"""A typical batch: one turn's action and the start of the next turn."""

_ADDA52 = PolicyRef(name="adda52", digest="e907eb11ad61dd63")
_HOUSE = PolicyRef(name="house", digest="5d41402abc4b2a76")
_P9: dict[str, Any] = {
    "table_id": "t1", "seat": 4, "hand_id": "h77", "turn_id": "h77-12", "player_id": "p9",
}  # fmt: skip


def _p9_turn(hand: str, turn: str) -> dict[str, Any]:
    return {**_P9, "hand_id": hand, "turn_id": turn}


_P5: dict[str, Any] = {
    "table_id": "t1", "seat": 6, "hand_id": "h78", "turn_id": "h78-3", "player_id": "p5",
}  # fmt: skip
_NO_SEAT: dict[str, Any] = {"table_id": None, "seat": None}


def _at(time: str) -> int:
    return from_rfc3339(f"{DAY}{time}Z")


_FOLDED = DecisionMade(
    at=_at("20:15:48.250"), **_P9, seq=4, action=Action.FOLD, card=None, rule=Rule.GRACE_EXPIRED,
    basis=Basis.TEXT, policy=_ADDA52, connected=False, to_call=100, time_bank_used_ms=0, late_ms=0,
)  # fmt: skip
_DISCARDED = DecisionMade(
    at=_at("20:17:18"), **_P5, seq=3, action=Action.DISCARD, card="7d", rule=Rule.CHOSEN_CARD,
    basis=Basis.ASSUMPTION, policy=_ADDA52, connected=True, to_call=None, time_bank_used_ms=0,
    late_ms=0,
)  # fmt: skip
_ALL_IN = DecisionMade(
    at=_at("21:02:10"), **_p9_turn("h91", "h91-7"), seq=31, action=Action.ALL_IN,
    card=None, rule=Rule.ALL_IN_PROTECTED, basis=Basis.ASSUMPTION, policy=_HOUSE, connected=False,
    to_call="2.50", time_bank_used_ms=4_000, late_ms=2, budget_left_ms=61_500, protection_left=0,
    trace=TraceContext(TRACE).with_span("f" * 16),
)  # fmt: skip
_TO_BUFFER = SeatChanged(
    at=_at("20:15:20.250"), **_P9, seq=2, from_=State.ACTING, to=State.BUFFER,
    trigger=Trigger.DEADLINE, until=_at("20:15:23.250"), act_by=_at("20:15:48.250"),
    connected=False,
)  # fmt: skip
_DECIDED = SeatChanged(
    at=_at("20:15:48.250"), **_P9, seq=5, from_=State.DISCONNECTION_GRACE, to=State.AUTO_ACTION,
    trigger=Trigger.DEADLINE, until=None, act_by=None, connected=False, time_bank_used_ms=0,
)  # fmt: skip
_CLOSED = SeatChanged(
    at=_at("21:01:03.120"), **_p9_turn("h91", "h91-2"), seq=28, from_=State.RETURNED,
    to=State.IDLE, trigger=Trigger.TURN_ACTED, until=None, act_by=None, connected=True,
    time_bank_used_ms=12_250, budget_left_ms=97_870,
)  # fmt: skip
_UNCOVERED = TurnUncovered(
    at=_at("20:17:40"), table_id="t1", seat=2, hand_id="h80", turn_id="h80-4", player_id="p7",
    seq=1, policy=_ADDA52, reason="kind",
)  # fmt: skip
_SIT_OUT = SeatAdvice(
    at=_at("20:15:48.250"), **_P9, seq=6, policy=_HOUSE, advice="sit_out", when="hand_end",
    decisions=2, hands=2, at_most_seconds=600,
)  # fmt: skip
_VACATE = SeatAdvice(
    at=_at("20:31:12"), **_p9_turn("h84", "h84-6"), seq=19, policy=_HOUSE, advice="vacate",
    when="at_once", decisions=9, hands=5, at_most_seconds=None,
)  # fmt: skip
_GATEWAY_STORM = ConnectionStorm(
    at=_at("20:15:07.400"), **_NO_SEAT, policy=_HOUSE, gateway=GATEWAY, lost=23, open_turns=40,
    within_seconds=10, held_until=_at("20:16:02.150"), one_of_them="t1/4",
)  # fmt: skip
_SHARD_STORM = ConnectionStorm(
    at=_at("20:15:07.400"), **_NO_SEAT, policy=_ADDA52, gateway=None, lost=61, open_turns=104,
    within_seconds=10, held_until=None, one_of_them="t1/4",
)  # fmt: skip
_REJECTED = EventRefused(
    at=_at("20:15:00.262"), table_id="t1", seat=4, refused_source=ENGINE, refused_id="9f2c-0",
    hand_id="h77", turn_id="h77-12", player_id="p9", code=RejectionCode.INVALID,
    detail='data.to_call: must be an integer in minor units or a decimal string such as "0.50"'
    ", not a JSON float",
    body_digest="", recipient=ENGINE, refused_user="engine",
)  # fmt: skip
_UNREADABLE = EventRefused(
    at=_at("20:15:00.262"), **_NO_SEAT, refused_source=None, refused_id=None, hand_id=None,
    turn_id=None, player_id=None, code=RejectionCode.MALFORMED,
    detail="not a JSON object; send a CloudEvent in structured mode", body_digest="",
)  # fmt: skip
_IN_BUFFER = SeatState(
    seat=4, state=State.BUFFER, seq=2, hand_id="h77", turn_id="h77-12", player_id="p9",
    engine=ENGINE, connected=False, until=f"{DAY}20:15:23.250000Z", act_by=f"{DAY}20:15:48.250000Z",
)  # fmt: skip
_TABLE = TableState(
    at=_at("20:15:21"), table_id="t1", seat=None, paused=False, seats=(_IN_BUFFER,),
    default_policy="adda52",
    allowances=(Allowance(policy="adda52", seconds=28, turn_time_factor=0),),
)  # fmt: skip

OUTPUT_EXAMPLES: Mapping[str, tuple[Output, ...]] = {
    DecisionMade.name: (_FOLDED, _DISCARDED, _ALL_IN),
    SeatChanged.name: (_TO_BUFFER, _DECIDED, _CLOSED),
    SeatAdvice.name: (_SIT_OUT, _VACATE),
    ConnectionStorm.name: (_GATEWAY_STORM, _SHARD_STORM),
    TurnUncovered.name: (_UNCOVERED,),
    EventRefused.name: (_REJECTED, _UNREADABLE),
    TableState.name: (_TABLE,),
}
"""Examples of each output. The schemas infer optional and nullable fields from them.

Every field must be set in one example and, where that is possible, omitted or null in another.
"""
EXPECTED_OUTPUTS: tuple[Output, ...] = (_TO_BUFFER, _FOLDED, _DECIDED, _DISCARDED, _UNCOVERED)
"""The examples that `EVENTS` produces under the default policy."""

DEAD_LETTER: dict[str, Any] = {
    "code": RejectionCode.INVALID.value,
    "detail": _REJECTED.detail,
    "received": f"{DAY}20:15:00.262000Z",
    "seatwarden-redriven": 1,
}
