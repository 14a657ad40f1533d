"""For which games and turns a policy is."""

from __future__ import annotations

from collections.abc import Mapping

from actors.policy.sentences.words import OURS, Sentence, Sentences
from statecharts.policies.policy import Policy

FORMATS: Mapping[str, str] = {"cash": "cash games", "tournament": "tournaments"}

_VARIANTS: Mapping[str, str] = {
    "crazypineapple": "Crazy Pineapple",
    "crazypineapplehilo": "Crazy Pineapple Hi/Lo",
}


def games(policy: Policy) -> Sentences:
    """The formats that are covered."""
    covered = [words for name, words in FORMATS.items() if name in policy.covers_formats]
    others = [words for name, words in FORMATS.items() if name not in policy.covers_formats]
    told = f"{' and '.join(covered).capitalize()}."
    if others:
        told += f" In {others[0]} nothing is decided: the game server does what it does."
    yield Sentence(told, ("covers_formats",))


def discards(policy: Policy) -> Sentences:
    """Which card goes."""
    what = "the card that was chosen goes, else the rightmost"
    key = ("covers_discards",)
    if not policy.covers_discards:
        told = f"Decided only where the game server does not name the game: then {what}."
        yield Sentence(told, key)
        return
    named = " and ".join(_VARIANTS.get(one, one) for one in policy.covers_discards)
    yield Sentence(f"In {named}, when the time is over, {what}.", key)
    yield Sentence("Also where the game server does not name the game.", (OURS,))


def others(policy: Policy) -> Sentences:
    """Turns that are no bets."""
    if policy.covers_bring_ins:
        yield Sentence("A bring-in is posted when the time is over.", ("covers_bring_ins",))
    if policy.covers_draws:
        yield Sentence("Who does not draw in time stands pat.", ("covers_draws",))
