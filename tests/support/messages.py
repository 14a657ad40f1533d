"""Builders and Hypothesis strategies for valid and corrupted input messages.

A `sole` session replaces the player's other sessions.
"""

import json
from typing import Any

from hypothesis import strategies as st

from statecharts.base.time import SECOND, from_rfc3339, to_rfc3339

START = from_rfc3339("2026-01-01T00:00:00Z")


def event(id_: str = "e1", **overrides: Any) -> bytes:
    return json.dumps(
        {
            "specversion": "1.0",
            "id": id_,
            "source": "/engine",
            "type": "seatwarden.seat.vacated.v1",
            "time": "2026-03-01T12:00:00Z",
            "subject": "t1/1",
            "data": {"player_id": "p1"},
        }
        | overrides
    ).encode()


def batch(*elements: bytes) -> bytes:
    return b"[" + b",".join(elements) + b"]"


# Favour a few ids and seats, so that the events of one run interact.
IDS = st.sampled_from(["h1"] * 12 + ["h2", "x" * 256, "é", "𝟙", " ", "\x00", "a/b", '"', "#"])
SUBJECTS = st.sampled_from(["t1/1"] * 6 + ["t1/2", "t2/1", "T.x:_-/10", "🂡" * 64 + "/0"])
TIMESTAMPS = (st.integers(-10, 10) | st.sampled_from([-700, -600, 3600])).map(
    lambda offset: to_rfc3339(START + offset * SECOND)
)
INTEGERS = st.sampled_from([0, 1, 50, 100, 499, 500, 10**38 - 1])
DECIMALS = st.sampled_from(
    ["0", "0.0", "00.50", "0.50", "1", "9" * 38, "0E-8", "1E+2", "1e-256", "5.00"]
)


def amounts(amount: st.SearchStrategy[Any]) -> st.SearchStrategy[dict[str, Any]]:
    """Generate a turn's amounts in one unit, with pots that include the player's contribution."""
    return st.fixed_dictionaries(
        {"to_call": amount, "contributed": amount, "others": st.lists(amount, max_size=3)},
        optional={"stack": amount, "contributed_voluntarily": amount},
    ).map(lambda data: {**data, "pots": [data["contributed"], *data.pop("others")]})


TURN: dict[str, st.SearchStrategy[Any]] = {
    "hand_id": IDS,
    "turn_id": IDS,
    "player_id": IDS,
    "turn_seconds": st.sampled_from([0.001, 1, 20, 600]),
    "format": st.sampled_from(["cash", "cash", "tournament"]),
}
TURN_OPTIONS: dict[str, st.SearchStrategy[Any]] = {
    "variant": st.sampled_from(["holdem", "crazy pineapple", "Crazy-Pineapple"]),
    "street": IDS,
    "policy": st.sampled_from(["adda52", "unknown policy"]),
    "connected": st.booleans(),
}
BETTING = st.builds(
    lambda turn, money, blind: {
        **turn,
        **money,
        "big_blind": blind if isinstance(money["to_call"], int) else str(blind),
    },
    st.fixed_dictionaries(
        TURN, optional={**TURN_OPTIONS, "time_bank_seconds": st.sampled_from([0, 0.5, 30, 86400])}
    ),
    amounts(INTEGERS) | amounts(DECIMALS),
    st.sampled_from([1, 100, 10**38 - 1]),
)
CARDS = st.lists(
    st.sampled_from(["As", "Kd", "7c", "#1", "é"]), min_size=2, max_size=5, unique=True
)
DISCARD = st.fixed_dictionaries(
    {**TURN, "kind": st.just("discard"), "cards": CARDS},
    optional={**TURN_OPTIONS, "chosen": st.sampled_from(["As", "2h"])},
)
SESSION = {"player_id": IDS, "session_id": IDS}
DATA: dict[str, st.SearchStrategy[dict[str, Any]]] = {
    "turn.started": BETTING | DISCARD,
    "turn.acted": st.fixed_dictionaries(
        {"hand_id": IDS, "turn_id": IDS},
        optional={"action": IDS, "by": st.sampled_from(["player", "decision", "engine"])},
    ),
    "card.chosen": st.fixed_dictionaries(
        {"hand_id": IDS, "card": st.sampled_from(["As", "Kd", "2h", None])},
        optional={"turn_id": IDS},
    ),
    "player.connected": st.fixed_dictionaries(SESSION, optional={"sole": st.booleans()}),
    "player.disconnected": st.fixed_dictionaries(SESSION, optional={"reason": IDS}),
    "seat.vacated": st.fixed_dictionaries({"player_id": IDS}),
    "hand.ended": st.fixed_dictionaries({"hand_id": IDS}, optional={"players": st.lists(IDS)}),
    "table.closed": st.just({}),
    "gateway.heartbeat": st.fixed_dictionaries({"ttl_seconds": st.floats(0.001, 600)}),
    "gateway.reset": st.fixed_dictionaries({"gateway": IDS}),
}


@st.composite
def valid_events(draw: st.DrawFn) -> dict[str, Any]:
    """Generate a valid event, sometimes with boundary values."""
    name = draw(st.sampled_from([*sorted(DATA), *["turn.started"] * 4]))
    subject = draw(SUBJECTS)
    is_table_event = name in ("hand.ended", "table.closed")
    return {
        "specversion": "1.0",
        "id": draw(IDS),
        "source": draw(st.sampled_from(["/engine", "h1", "é"])),
        "type": f"seatwarden.{name}.v1",
        "time": draw(TIMESTAMPS),
        "subject": subject.partition("/")[0] if is_table_event else subject,
        "data": draw(DATA[name]),
    }


# Text with lone surrogates, unicode digits and the like.
TEXT = st.text(st.characters(exclude_categories=()), max_size=12) | st.sampled_from(
    ["\ud800", "٣", "５０", "-1", "1e3", "+1", "1_0", " 1", "1 ", "1.", ".5", "0x1", "NaN",
     "1" * 19, "0." + "0" * 255, "t1/11", "t1/0", "t1/01", "/1", "t1/1/1", "t1/1\n", "a" * 257,
     "2026-01-01T00:00:00", "2016-12-31T23:59:60Z", "0001-01-01T00:00:00+23:59"]
)  # fmt: skip
NUMBERS = (
    st.integers()
    | st.floats()
    | st.sampled_from([10**38, -(10**38), 2**63, 2**64, 10**309, -0.0, 1e308, 5e-324, 10**4000])
)
JSON_VALUES = st.recursive(
    st.none() | st.booleans() | NUMBERS | TEXT,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXT, inner, max_size=3),
    max_leaves=6,
)


@st.composite
def mutated_bodies(draw: st.DrawFn) -> bytes:
    """Generate the body of a valid event with up to three random changes."""
    message = draw(valid_events())
    for _ in range(draw(st.integers(1, 3))):
        target = message
        if isinstance(message.get("data"), dict) and message["data"] and draw(st.integers(0, 3)):
            target = message["data"]
        key = draw(st.sampled_from([*target, "arrival", "unknown"]))
        change = draw(st.sampled_from(["remove", "replace", "replace", "replace", "wrap"]))
        if change == "remove":
            target.pop(key, None)
        elif change == "wrap":
            target[key] = [target.get(key)]
        else:
            target[key] = draw(JSON_VALUES)
    body = json.dumps(message, ensure_ascii=draw(st.booleans())).encode("utf-8", "surrogatepass")
    return draw(st.sampled_from([_unchanged] * 8 + [_duplicate_key, _truncate, _corrupt_utf8]))(
        body
    )


def _unchanged(body: bytes) -> bytes:
    return body


def _duplicate_key(body: bytes) -> bytes:
    return body.replace(b'"data":', b'"data": {"hand_id": 1}, "data":', 1)


def _truncate(body: bytes) -> bytes:
    return body[: len(body) * 2 // 3]


def _corrupt_utf8(body: bytes) -> bytes:
    return body.replace(b"e", b"\xff", 1)


BODIES = (
    valid_events().map(lambda event: json.dumps(event).encode()) | mutated_bodies() | st.binary()
)


@st.composite
def boundary_timestamps(draw: st.DrawFn) -> str:
    """Generate valid and nearly valid RFC 3339 timestamps from boundary values."""
    year = draw(st.sampled_from(["0000", "0001", "1969", "1970", "2026", "8999", "9000", "9999"]))
    day = draw(st.sampled_from(["01-01", "12-31", "02-29", "00-10", "13-01", "02-30"]))
    time = draw(st.sampled_from(["00:00:00", "23:59:59", "23:59:60", "24:00:00", "12:60:00"]))
    fraction = draw(st.sampled_from(["", ".", ".5", ".000001", ".999999", ".9999999", ".25" * 2]))
    offset = draw(
        st.sampled_from(["Z", "z", "", "+00:00", "-00:00", "+23:59", "-23:59", "+24:00", "+0100",
                         "+01", "+00:60", "-99:99", "+14:00:30"])
    )  # fmt: skip
    return f"{year}-{day}{draw(st.sampled_from(['T', 't', ' ', '']))}{time}{fraction}{offset}"
