"""Hypothesis strategies for policies and for the events of one seat.

A "config" is a dictionary of the policy keys that differ from the default policy, adda52.
"""

from collections.abc import Mapping
from typing import Any

from hypothesis import strategies as st
from pydantic import ValidationError

from statecharts.policies.policy import Policy
from tests.property.harness import build_policies, policy_file

ADDA52_TIERS = [{"pot_below_big_blinds": 5, "seconds": 15}, {"seconds": 25}]
OTHER_TIERS: list[list[dict[str, float]]] = [
    [],
    [{"seconds": 10}],
    [{"turn_time_factor": 2}],
    [{"pot_at_most_big_blinds": 5, "seconds": 4}, {"seconds": 8}],
    [{"pot_below_big_blinds": 5, "seconds": 0}, {"turn_time_factor": 0.5}],
]
KEY_VALUES: Mapping[str, list[Any]] = {
    "grace": [ADDA52_TIERS, *OTHER_TIERS],
    "covers_formats": [["cash"], ["tournament", "cash"]],
    "covers_bring_ins": [False, True],
    "covers_draws": [False, True],
    "covers_discards": [["Crazy Pineapple"], []],
    "discard_choice": ["before_timer", "latest"],
    "grace_eligibility": ["any_chip", "voluntary_chip", "nothing"],
    "grace_pot_basis": ["total", "main"],
    "grace_starts_at": ["turn_end", "disconnect"],
    "grace_uses_per_hand": [None, 1],
    "consecutive_grace_seconds": [[], [8, 2], [4, 0]],
    "budget.per": ["hand", "sitting", "table"],
    "budget.seconds": [20, 6],
    "budget.refill_every_hands": [None, 1, 2, 30],
    "budget.refill_seconds": [None, 5],
    "all_in_protection.uses": [1, 2],
    "all_in_protection.not_for_reasons": [[], ["closed", "kicked"]],
    "buffer_seconds": [3, 0, 1],
    "buffer_for": ["everyone", "disconnected"],
    "disconnect_report_seconds": [3, 0, 8],
    "free_check": ["at_turn_end", "after_grace", "never"],
    "time_bank_while_disconnected": ["always", "if_grace_eligible", "never", "with_money_in_pot"],
    "min_seconds_after_return": [0, 5],
    "max_seconds_after_return": [None, 5, 20],
    "disconnected_before_turn": ["same", "no_grace"],
    "advice.advise": ["sit_out", "vacate"],
    "advice.after": [{"after_decisions": 2}, {"after_decisions": 1}, {"after_hands": 2}],
    "advice.timeouts": ["disconnected", "all"],
    "advice.when": ["at_once", "hand_end"],
    "advice.at_most_seconds": [None, 300],
}
"""The values to try for each key. The first is the default. Nested keys have dotted names."""
SECTIONS = ("budget", "all_in_protection", "advice")


def nest_keys(config: Mapping[str, Any]) -> dict[str, Any]:
    """Convert dotted keys to the nested structure of a policy file."""
    keys = {key: value for key, value in config.items() if "." not in key}
    for section in SECTIONS:
        parts = {key: config[key] for key in config if key.startswith(f"{section}.")}
        if not parts:
            continue
        defaults = {
            key: values[0] for key, values in KEY_VALUES.items() if key.startswith(f"{section}.")
        }
        section_keys = {
            key.partition(".")[2]: value for key, value in {**defaults, **parts}.items()
        }
        section_keys |= section_keys.pop("after", {})
        keys[section] = [section_keys] if section == "advice" else section_keys
    return keys


def is_valid(config: Mapping[str, Any]) -> bool:
    try:
        Policy.model_validate(policy_file(config))
    except ValidationError:
        return False
    return True


def policy_configs(keys: list[str]) -> st.SearchStrategy[dict[str, Any]]:
    """Generate valid configs that set some of these keys."""
    optional = {key: st.sampled_from(KEY_VALUES[key]) for key in keys}
    return (
        st.fixed_dictionaries({}, optional=optional)
        .map(_drop_keys_that_need_grace)
        .map(nest_keys)
        .filter(is_valid)
    )


def _drop_keys_that_need_grace(config: dict[str, Any]) -> dict[str, Any]:
    """Most keys conflict with an empty `grace`, so the filter would reject nearly all of those."""
    if config.get("grace") != []:
        return config
    kept: dict[str, Any] = {"grace": []}
    # The last keys come first, because they decide whether `grace_eligibility` has an effect.
    for key in reversed(list(KEY_VALUES)):
        if key in config and is_valid(nest_keys({**kept, key: config[key]})):
            kept[key] = config[key]
    return kept


CUSTOM_POLICIES = policy_configs([*KEY_VALUES]).map(lambda config: build_policies(config).default)

TURN = {
    "player_id": "p9", "to_call": 100, "contributed": 50, "pots": [450, 120], "big_blind": 100,
}  # fmt: skip
DISCARD = {"player_id": "p9", "kind": "discard", "cards": ["As", "Kd", "7c"]}
TURNS = st.builds(
    lambda base, turn, **overrides: {**base, **overrides, "turn_id": turn, "hand_id": turn[:2]},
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
PAYLOADS = {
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
    "outage": st.just({}),
}
# (event type, payload, seconds since the previous event, delivery delay in seconds)
SEAT_EVENTS = st.sampled_from(
    ["turn.started"] * 4 + ["player.connected", "player.disconnected"] * 3 + sorted(PAYLOADS)
).flatmap(
    lambda name: st.tuples(
        st.just(name), PAYLOADS[name], st.sampled_from([0, 1, 4, 18]), st.sampled_from([0, 0, 2])
    )
)
