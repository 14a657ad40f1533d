"""Calls that both clients must accept or refuse alike.

Each case names a call, gives its arguments by their Python names, and says whether it is accepted.
For the fields of an event, the service's own checks give the answer.
"""

import json
from collections.abc import Iterator
from typing import Any, NamedTuple

from actors.contract import examples
from statecharts.base import money
from statecharts.messages.errors import EventRefusedError
from statecharts.messages.events import decode
from statecharts.messages.payloads import BettingTurn, DiscardTurn
from tests.support.clients import UNREACHABLE

EVENT_TYPES = (
    *("turn.started", "turn.extended", "card.chosen"),
    *("hand.ended", "seat.vacated", "protection.reset"),
)
# JavaScript cannot tell 1.0 from 1, or hold an integer above 2**53, so there are no such values.
BOUNDARY_VALUES: list[object] = [
    *(None, True, -1, 0, 1, 1.5, 600, 601, 3601, 10**6 + 1, 10**9 + 1),
    *("", "0", "0.00", "0.50", "1\n", "+1", "-1", "-0", ".5", "1.", ".", "١", "NaN"),
    *("1e3", "0E-8", "0e9999", "1E+37", "1E+38", "1e-256", "1e-257", "1e00000"),
    *("9" * 38, "9" * 39, "0." + "9" * 39, "0" * 255 + "1", "0" * 256 + "1"),
    *("x" * 9, "x" * 256, "x" * 257, "🂡" * 256, "\ud800"),
    *("cash", "tournament", "player", "decision", "fallback", "engine", "As", "as"),
    *([], [1], [1000], [0.5], ["1000"], [""], ["As", "As"], ["As", "Kd"], list("abcdef")),
]
IDS = ["x", "x" * 256, "🂡" * 256], ["", "x" * 257, "\ud800", 7, None, ["x"]]
TABLE_IDS = ["t 1", "桌" * 64, "🂡" * 64], ["", "a/b", "t\n", "x" * 65, "\ud800", 7, None]
FLAGS = [True, False, None], ["no", 1]
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
TABLE: list[tuple[str, str, list[Any], list[Any]]] = [
    # The call, one of its arguments, the values that it accepts, and those that it refuses.
    ("Engine", "url", ["amqps://u:p@h/v", ["amqp://a", "amqp://b"]], ["", "h", "amqp://", [], 7]),
    ("Engine", "url", [], ["http://h", "amqp://h:0", "amqps://h/?no_verify_ssl=1", [7], None]),
    ("Engine", "name", ["eu-1.a_b", None], ["", "a b", "é", "a\n", "x" * 65, 7]),
    ("Engine", "user_id", ["engine", None], ["", 7]),
    ("Engine", "max_pending", [1], [0, 0.5, 1.5, "1", True]),
    ("Engine", "allowance_seconds", [0, 0.5, 7200], [-1, 7201, "1", True]),
    ("Engine", "shadow", *FLAGS),
    ("Engine", "on_event", [None], ["handle"]),
    ("Engine", "find_paused", [None], ["read", ["t1"]]),
    ("Engine", "misspelt", [], [1]),
    ("Gateway", "time_scale", [1, 2.5, 1000], [-1, 0, 0.99, 1001, "1", True]),
    ("Gateway", "heartbeat_seconds", [], [1]),
    ("start_turn", "traceparent", [TRACE, None], ["", "abc", TRACE.upper(), 7]),
    ("start_turn", "on_deadline", [None], ["show"]),
    ("act", "action", *IDS),
    ("act", "by", ["player", "engine"], ["decision", "", 7]),
    ("act", "card", ["As", None], ["2c", "", 7, 0, False]),
    ("extend", "seconds", [0.5, 600], [0, 601, "1", True, None]),
    ("choose", "card", ["As", "", None], ["2c", 7, 0, False]),
    ("open_table", "table_id", *TABLE_IDS),
    ("open_table", "is_new", [True], ["no", 1]),
    ("release_table", "table_id", ["never-opened"], TABLE_IDS[1]),
    ("query", "table_id", [], TABLE_IDS[1]),
    ("watch", "player_id", *IDS),
    ("join", "table_id", *TABLE_IDS),
    ("join", "seat", [0, 10], [-1, 11, 0.5, "1", True, None]),
    ("join", "sole", *FLAGS),
    ("leave", "table_id", *TABLE_IDS),
    # Closing must not fail for a text that the backend does not control.
    ("close", "reason", ["server-restart", "", None, "x" * 257, "🂡" * 257], [1001, 0, "\ud800"]),
]
DEFAULTS: dict[str, dict[str, object]] = {
    "Engine": {"url": UNREACHABLE},
    "Gateway": {"url": UNREACHABLE},
    "open_table": {"table_id": "t1", "is_new": True},
    "act": {"action": "discard"},
    "join": {"table_id": "t1", "seat": 1},
}


class Case(NamedTuple):
    """A call, which is a constructor, a method or the type of an event to send."""

    call: str
    arguments: dict[str, Any]
    is_accepted: bool


def cases() -> Iterator[Case]:
    """Yield every case."""
    for call, argument, accepted, refused in TABLE:
        for values in (accepted, refused):
            for value in values:
                yield Case(call, DEFAULTS.get(call, {}) | {argument: value}, values is accepted)
    for name in EVENT_TYPES:
        for example in examples.input_examples(name):
            subject = {"table_id": "t1"} | ({"seat": 1} if "/" in example["subject"] else {})
            for data in variants(example, BOUNDARY_VALUES):
                yield Case(name, subject | data, _is_valid({**example, "data": data}))


def variants(event: dict[str, Any], values: list[object]) -> Iterator[dict[str, Any]]:
    """Yield the event's payload with each field in turn changed or omitted."""
    data = event.get("data", {})
    for field in sorted(decode(json.dumps(event).encode()).data.model_dump().keys() - {"kind"}):
        yield from ({**data, field: value} for value in values)
        yield {key: value for key, value in data.items() if key != field}


def is_valid_payload(event: dict[str, Any]) -> bool:
    """Return whether the service accepts an event, and a client has no reason to doubt it."""
    try:
        data = decode(json.dumps(event).encode()).data
    except EventRefusedError:
        return False
    if isinstance(data, BettingTurn) and data.stack is not None and money.is_zero(data.stack):
        return False  # The service refuses this after decoding it.
    if isinstance(data, DiscardTurn) and data.chosen not in (None, *data.cards):
        return False  # And this.
    # The clients take a time bank of over an hour for one in milliseconds.
    return getattr(data, "time_bank_seconds", 0) <= 3600


def _is_valid(event: dict[str, Any]) -> bool:
    # The engine sets these. It would silently replace the backend's values.
    own = {"shadow", "batch_decision", "batch_changes", "if_uncovered", "opened_us", "step"} & {
        k for k, v in event["data"].items() if v not in (None, "")
    }
    return not own and is_valid_payload(event)
