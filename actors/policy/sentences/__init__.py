"""A policy in plain sentences, with its numbers in them, for who does not know the keys.

Each sentence knows on which keys it rests: so what the room has told can be kept apart from what
is assumed, and is nobody's words but ours.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from actors.policy.sentences import beyond, extra_time, games, turn_end
from actors.policy.sentences.words import Sentences
from statecharts.policies.policy import Policy

ASSUMED = " (assumed)"
"""Stands behind a sentence that is assumed, where it stands among others."""

HEADINGS: Mapping[str, Callable[[Policy], Sentences]] = {
    "Games": games.games,
    "Extra time": extra_time.extra_time,
    "Budget": extra_time.budget,
    "Limits": extra_time.uses,
    "Buffer": extra_time.buffer,
    "Money in the pot": extra_time.money,
    "Time bank": turn_end.time_bank,
    "On return": turn_end.on_return,
    "When it is over": turn_end.over,
    "All-in protection": turn_end.protection,
    "Away before the turn": turn_end.away_before,
    "Connected but silent": turn_end.silent,
    "Says he is away": turn_end.away_status,
    "Discards": games.discards,
    "Bring-ins and draws": games.others,
    "Afterwards": beyond.advice,
    "Many at once": beyond.storm,
}
"""In the order in which a turn meets them; a heading that does not concern a policy is empty."""


def explained(policy: Policy, *, assumed: bool) -> Iterator[tuple[str, str]]:
    """Yield what each heading says that is assumed, or that is not; without empty ones."""
    for heading, tell in HEADINGS.items():
        told = [one.text for one in tell(policy) if one.is_assumed(policy) is assumed]
        if told:
            yield heading, " ".join(told)


def under(heading: str, policy: Policy) -> str:
    """Return all that a heading says, what is assumed marked as such; `-` for nothing."""
    told = [
        f"{one.text.removesuffix('.')}{ASSUMED}." if one.is_assumed(policy) else one.text
        for one in HEADINGS[heading](policy)
    ]
    return " ".join(told) or "-"
