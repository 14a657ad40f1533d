"""Hypothesis strategies for policies and for the events of one seat.

Nested policy keys have dotted names here; `nested` converts them to the file's structure.
"""

from collections.abc import Mapping
from typing import Any

from hypothesis import strategies as st
from pydantic import ValidationError

from statecharts.policies.policy import Policy
from tests.property.world import keys_of
from tests.support.histories import DISCARD, TURN

ADDA52_LADDER = [{"pot_below_big_blinds": 5, "seconds": 15}, {"seconds": 25}]
LADDERS: list[list[dict[str, float]]] = [
    [],
    [{"seconds": 10}],
    [{"turn_time_factor": 2}],
    [{"pot_at_most_big_blinds": 5, "seconds": 4}, {"seconds": 8}],
    [{"pot_below_big_blinds": 5, "seconds": 0}, {"turn_time_factor": 0.5}],
]
VALUES: Mapping[str, list[Any]] = {
    "grace": [ADDA52_LADDER, *LADDERS],
    "covers_formats": [["cash"], ["tournament", "cash"]],
    "covers_bring_ins": [False, True],
    "covers_draws": [False, True],
    "covers_discards": [["Crazy Pineapple"], []],
    "grace_eligibility": ["any_chip", "voluntary_chip", "nothing"],
    "grace_pot_basis": ["total", "main"],
    "grace_starts_at": ["turn_end", "disconnect"],
    "grace_uses_per_turn": [None, 1, 2],
    "grace_uses_per_hand": [None, 1],
    "budget.per": ["hand", "session", "table"],
    "budget.seconds": [20, 6],
    "budget.refill_every_hands": [None, 1, 2, 30],
    "budget.refill_seconds": [None, 5],
    "all_in_protection.uses": [1, 2],
    "all_in_protection.not_for_reasons": [[], ["closed", "kicked"]],
    "buffer_seconds": [3, 0, 1],
    "buffer_for": ["everyone", "disconnected"],
    "free_check": ["at_turn_end", "after_grace", "never"],
    "time_bank_while_disconnected": ["if_grace_eligible", "always", "never", "with_money_in_pot"],
    "min_seconds_after_return": [0, 5],
    "max_seconds_after_return": [None, 5, 20],
    "disconnected_before_turn": ["same", "no_grace"],
    "away_status": ["not_offered", "check_else_fold", "fold"],
    "on_connected_timeout": ["check_else_fold", "engine"],
    "storm.share": [0.5, 0.7],
    "storm.within_seconds": [10, 2],
    "storm.at_least_players": [20, 2],
    "storm.hold_seconds": [0, 60],
    "advice.advise": ["sit_out", "vacate"],
    "advice.after": [{"after_decisions": 2}, {"after_decisions": 1}, {"after_hands": 2}],
    "advice.when": ["at_once", "hand_end"],
    "advice.at_most_seconds": [None, 300],
}
"""The first of each is adda52's; of a key within one that adda52 has not, what it is if another of
them is given."""
WITH_PARTS = ("budget", "all_in_protection", "storm", "advice")
NOT_MODELLED = ("covers_discards", "storm")
OF_NO_GRACE = {"buffer_seconds": 0, "time_bank_while_disconnected": "never"}
"""What keys are, if not given, where the ladder is empty: the model is told of it."""


def nested(room: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys as a file has them."""
    keys = {key: value for key, value in room.items() if "." not in key}
    for whole in WITH_PARTS:
        parts = {key: room[key] for key in room if key.startswith(f"{whole}.")}
        if not parts:
            continue
        usual = {key: values[0] for key, values in VALUES.items() if key.startswith(f"{whole}.")}
        inner = {key.partition(".")[2]: value for key, value in {**usual, **parts}.items()}
        inner |= inner.pop("after", {})
        keys[whole] = [inner] if whole == "advice" else inner
    return keys


def asks_for_the_loss(room: Mapping[str, Any]) -> bool:
    """Whether it matters when a connection was lost, and why.

    Of a session that a reset has ended no older words are kept, nor when they were: then which of
    them is heard first does matter.
    """
    protection = room.get("all_in_protection") or {}
    return room.get("grace_starts_at") == "disconnect" or bool(protection.get("not_for_reasons"))


def _is_one(room: Mapping[str, Any]) -> bool:
    try:
        Policy.model_validate(keys_of(room))
    except ValidationError:
        return False
    return True


def rooms(keys: list[str]) -> st.SearchStrategy[dict[str, Any]]:
    """Rooms that differ from adda52 in some of these keys."""
    return (
        st.fixed_dictionaries({}, optional={key: st.sampled_from(VALUES[key]) for key in keys})
        .map(nested)
        .map(lambda room: {**OF_NO_GRACE, **room} if room.get("grace") == [] else room)
        .filter(_is_one)
    )


ROOMS = rooms([key for key in VALUES if key.partition(".")[0] not in NOT_MODELLED])


TURNS = st.builds(
    lambda base, turn, **changed: {**base, **changed, "turn_id": turn, "hand_id": turn[:2]},
    st.sampled_from([TURN, {**TURN, "to_call": 0}, {**TURN, "contributed": 0}, DISCARD]),
    st.sampled_from(["h1-1", "h1-2", "h2-1"]),
    format=st.sampled_from(["cash", "cash", "cash", "tournament"]),
    turn_seconds=st.sampled_from([1, 5]),
)
SESSIONS = st.builds(
    lambda player, session: {"player_id": player, "session_id": session},
    st.sampled_from(["p9", "p9", "p1"]),
    st.sampled_from(["s1", "s2"]),
)
CHOICES = st.builds(
    lambda hand, card: {"hand_id": hand, "card": card},
    st.sampled_from(["h1", "h2"]),
    st.sampled_from(["As", "Kd", "Qh", None]),
)
DATA = {
    "turn.started": TURNS,
    "turn.acted": st.builds(
        lambda turn, by: {"hand_id": turn[:2], "turn_id": turn, "by": by},
        st.sampled_from(["h1-1", "h1-2", "h2-1"]),
        st.sampled_from(["player", "decision", "engine"]),
    ),
    "card.chosen": CHOICES,
    "player.connected": SESSIONS,
    "player.disconnected": SESSIONS,
    "seat.vacated": st.just({"player_id": "p9"}),
    "hand.ended": st.sampled_from([{"hand_id": "h1"}, {"hand_id": "h2"}]),
    "table.closed": st.just({}),
    "gateway.reset": st.just({"gateway": "/source"}),
    "interruption": st.just({}),
}
SEAT_EVENTS = st.sampled_from(
    ["turn.started"] * 4 + ["player.connected", "player.disconnected"] * 3 + sorted(DATA)
).flatmap(
    lambda name: st.tuples(
        st.just(name), DATA[name], st.sampled_from([0, 1, 4, 18]), st.sampled_from([0, 0, 2])
    )
)
