"""The actions and rules that decisions carry, and their explanations for players.

Clause labels such as `I.i` refer to adda52's published policy; see `adda52.md`. The explanations
must hold under every policy, whatever the cause of a disconnect.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum


class Action(StrEnum):
    """An automatic action taken on a player's behalf."""

    CHECK = "check"
    FOLD = "fold"
    DISCARD = "discard"
    POST = "post"
    STAND_PAT = "stand_pat"
    PROTECT = "protect"
    """All-in protection. It is not named `all_in`, which an engine would take to mean a bet of the
    whole stack."""


_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|[^\sA-Za-z_.:-]+")
_QUALIFIERS = {"action", "auto", "player", "type"}
_SYNONYMS = {"allin": Action.PROTECT.value}


def is_name_of(name: str, action: str) -> bool:
    """Return whether an engine's name for an action certainly means this `Action`.

    "All in" matches `protect`, because that is what an engine means when it applies it to a player
    who has timed out.

    >>> [is_name_of(name, "protect") for name in ("PROTECT", "all-in", "PlayerAction.ALL_IN")]
    [True, True, True]
    >>> [is_name_of(name, "fold") for name in ("ACTION_CALL", "check_fold", "no fold", "muck")]
    [False, False, False, False]
    """
    words = (word.lower() for word in _WORD.findall(name))
    bare = "".join(word for word in words if word not in _QUALIFIERS)
    return _SYNONYMS.get(bare, bare) == action.replace("_", "")


def is_named_in(name: str, action: str) -> bool:
    """Return whether an engine's name for an action is this one, or has it among its words.

    >>> [is_named_in(name, "raise") for name in ("re-raise", "RaiseTo 300", "R", "praise")]
    [True, True, False, False]
    """
    return is_name_of(name, action) or action in (word.lower() for word in _WORD.findall(name))


class Basis(StrEnum):
    """Whether a decision follows from the poker room's published text or from an assumption."""

    PUBLISHED = "published"
    ASSUMED = "assumed"


class Rule(StrEnum):
    """The reason for a decision, published in its `rule` field."""

    CHECK_AVAILABLE = "check-available"
    NOTHING_IN_POT = "nothing-in-pot"
    GRACE_EXPIRED = "grace-expired"
    TURN_TIMEOUT = "turn-timeout"
    AWAY_BEFORE_TURN = "away-before-turn"
    NO_GRACE = "no-grace"
    CHECK_AFTER_GRACE = "check-after-grace"
    NO_FREE_CHECK = "no-free-check"
    CHOSEN_CARD = "chosen-card"
    RIGHTMOST_CARD = "rightmost-card"
    BRING_IN_POSTED = "bring-in-posted"
    STOOD_PAT = "stood-pat"
    GRACE_USED_UP = "grace-used-up"
    ALL_IN_PROTECTED = "all-in-protected"


ASSUMPTION = "assumption"
CITED_DIGEST = "e907eb11ad61dd63"
"""The digest of the bundled policy `adda52`.

Clauses are cited only for a policy with this digest, and not even for a modified copy of it.
"""


@dataclass(frozen=True, slots=True)
class Rationale:
    """The justification for a rule."""

    sentence: str
    """An explanation addressed to the player.

    It omits that contact was lost, which `explain_to_player` adds where that applies.
    """
    source: str = ASSUMPTION
    """The clause of adda52's published policy, if one applies."""


RATIONALES: Mapping[Rule, Rationale] = {
    Rule.CHECK_AVAILABLE: Rationale(
        "There was no bet to call when your time ran out, so you checked automatically.",
        source="I.i",
    ),
    Rule.NOTHING_IN_POT: Rationale(
        "You were facing a bet when your time ran out. You had no money of your own in the pot "
        "that qualified for a grace period, so your hand was folded.",
        source="I.ii.A",
    ),
    Rule.GRACE_EXPIRED: Rationale(
        "You were facing a bet when the extra time ran out, so your hand was folded.",
        source="I.ii.B",
    ),
    Rule.TURN_TIMEOUT: Rationale(
        "Your time ran out. The automatic action is to check if possible and otherwise fold."
    ),
    Rule.AWAY_BEFORE_TURN: Rationale(
        "No grace period applies if you are away for the whole turn, so your hand was folded."
    ),
    Rule.NO_GRACE: Rationale(
        "You were facing a bet when your time ran out. This game has no grace period, so your hand "
        "was folded."
    ),
    Rule.CHECK_AFTER_GRACE: Rationale(
        "There was no bet to call when the extra time ran out, so you checked automatically."
    ),
    Rule.NO_FREE_CHECK: Rationale(
        "Your time ran out while you were away, so your hand was folded. In this game, that "
        "applies even when there is no bet to call."
    ),
    Rule.CHOSEN_CARD: Rationale(
        "Your discard time ran out, so the card that you had chosen was discarded.",
        source="D6a",
    ),
    Rule.RIGHTMOST_CARD: Rationale(
        "Your discard time ran out with no card chosen in time, so your rightmost card was "
        "discarded.",
        source="D6b",
    ),
    Rule.BRING_IN_POSTED: Rationale(
        "Your time ran out, so your bring-in was posted automatically."
    ),
    Rule.STOOD_PAT: Rationale("Your time to draw ran out, so you kept your cards."),
    Rule.GRACE_USED_UP: Rationale(
        "You were facing a bet when your time ran out. You had no grace time left, so your hand "
        "was folded."
    ),
    Rule.ALL_IN_PROTECTED: Rationale(
        "You were facing a bet when your time ran out. All-in protection kept you in the hand for "
        "the part of the pot that you had matched."
    ),
}

RULES_FOR_ANY_PRESENCE = frozenset(
    {Rule.TURN_TIMEOUT, Rule.CHOSEN_CARD, Rule.RIGHTMOST_CARD, Rule.BRING_IN_POSTED, Rule.STOOD_PAT}
)
"""The rules that can also apply to a connected player. All others imply that contact was lost."""

_SENTENCES_BY_ACTION: Mapping[tuple[Rule, Action], str] = {
    (Rule.TURN_TIMEOUT, Action.CHECK): (
        "Your time ran out. There was no bet to call, so you checked automatically."
    ),
    (Rule.TURN_TIMEOUT, Action.FOLD): ("Your time ran out, so your hand was folded."),
}


def explain_to_player(rule: Rule, action: Action, *, is_loss_stated: bool = False) -> str:
    """Return an explanation of a decision that can be shown to the player.

    Args:
        rule: The decision's rule.
        action: Its action.
        is_loss_stated: Whether the text before it already states that contact was lost.
    """
    sentence = _SENTENCES_BY_ACTION.get((rule, action), RATIONALES[rule].sentence)
    if is_loss_stated or rule in RULES_FOR_ANY_PRESENCE:
        return sentence
    return f"We had lost contact with you. {sentence}"
