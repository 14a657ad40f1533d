"""The keys of a room's disconnection policy, each with what it means and what it is if left out.

The default of each key is how `adda52` has it: where its text leaves something open, a key says how
the room reads it (`reading 1`, ... in `policies/adda52.md`).
"""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import AfterValidator, Field, ValidationInfo

from statecharts.base.cards import variant_name
from statecharts.policies import grace_tiers as ladder
from statecharts.policies.durations import AnySeconds, Lasts, Seconds, is_kept
from statecharts.policies.grace_tiers import GraceStep, Keys
from statecharts.policies.limits import Advice, AllInProtection, Budget, Count, StormRule
from statecharts.policies.placed import distinct

NEVER = ("name", "source", "assumed")
"""Keys that are no rules."""

IN_PARTS = ("budget", "all_in_protection", "storm")
"""Keys whose parts can be named, with a dot."""


Variant = Annotated[str, Field(min_length=1, max_length=256), AfterValidator(variant_name)]

_ONCE_EACH = Field(json_schema_extra={"uniqueItems": True})


def _one_line(text: str, info: ValidationInfo) -> str:
    """Return a text that can stand in a line; raises ValueError."""
    if not is_kept(info) and not text.isprintable():
        raise ValueError("must be one line of text, without control characters")
    return text


def _assumable(name: str) -> str:
    """Return the name of a key that can be assumed; raises ValueError."""
    whole, dot, _ = name.partition(".")
    if whole not in PolicyKeys.model_fields or whole in NEVER or (dot and whole not in IN_PARTS):
        raise ValueError("must be a key of the file, or a part of one such as storm.share")
    return name


class PolicyKeys(Keys):
    """The keys of a policy file.  Durations are in seconds, pots in big blinds."""

    name: Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9_-]{0,63}$")]
    """The name that turns and decisions carry."""

    source: Annotated[str, AfterValidator(_one_line), Field(max_length=1000)] = ""
    """Where the room has published its policy."""

    assumed: Annotated[
        tuple[Annotated[str, AfterValidator(_assumable)], ...], AfterValidator(distinct), _ONCE_EACH
    ] = ()
    """The keys of the file that the room's text does not tell, such as `buffer_seconds`, or
    `storm.share` for one within another; what the file leaves out is assumed anyway.  It changes
    no decision: `policy explain` sets apart what must not be quoted as the room's words."""

    covers_formats: Annotated[
        tuple[Literal["cash", "tournament"], ...],
        AfterValidator(distinct),
        Field(min_length=1),
        _ONCE_EACH,
    ] = ("cash",)
    """Turns of other formats get a `turn.uncovered` notice, and the engine decides them."""

    covers_bring_ins: Annotated[bool, Field(strict=True)] = False
    """Whether the bring-in of stud games is posted for who does not act in time."""

    covers_draws: Annotated[bool, Field(strict=True)] = False
    """Whether who does not act in time in a draw game stands pat."""

    covers_discards: Annotated[tuple[Variant, ...], AfterValidator(distinct), _ONCE_EACH] = (
        "crazypineapple",
        "crazypineapplehilo",
    )
    """The variants whose discards are covered; one that names no variant is."""

    grace: Annotated[tuple[GraceStep, ...], AfterValidator(ladder.check)]
    """The disconnection time of one who is away at the turn end, by the size of the pot: the first
    step that is for it counts.  [] is no grace at all: he is decided for at the turn end.  Every
    policy file has this key."""

    grace_needs: Literal["any_chip", "voluntary_chip", "nothing"] = "any_chip"
    """What a player must have in the pot to be given the grace: `any_chip` of his, blinds and antes
    included; a `voluntary_chip`, forced bets excepted (`contributed_voluntarily` of the turn; where
    the engine does not tell it, any chip will do); or `nothing`."""

    pot_that_counts: Literal["total", "main"] = "total"
    """By which pot the ladder goes: the `total` of main and side pots, or the `main` pot alone."""

    grace_counts_from: Literal["turn_end", "loss"] = "turn_end"
    """From when its seconds count: from the turn end (or the end of the buffer after it), or from
    the `loss` of his connection, be it before that."""

    grace_uses_per_turn: Count | None = None
    """How often he may be away in the grace of one turn; null is no limit: the grace has one end,
    however often he comes and goes.  Who leaves once more is decided for at once."""

    grace_uses_per_hand: Count | None = None
    """In how many turns of a hand he may have a grace; null is no limit."""

    budget: Budget | None = None
    """How much disconnection time he has over all his turns; null is no limit."""

    all_in_protection: AllInProtection | None = None
    """Whether he is all in for what he has paid for, instead of a fold; null is not."""

    buffer_seconds: Annotated[float, Lasts(most=60, or_none=True)] = 3
    """The system's time between the turn end and the grace, in which words that were on their way
    still arrive; 0 is no buffer.  Where `grace` is empty it is 0."""

    buffer_for: Literal["everyone", "away"] = "everyone"
    """Whom the buffer is for where the grace may follow: `everyone`, since the word of a loss may
    be on its way, or only those known to be `away`."""

    free_check: Literal["at_turn_end", "after_grace", "never"] = "at_turn_end"
    """When a free check is taken for one who is away: at once `at_turn_end`, or `after_grace`: then
    the grace runs although a check is free; or `never`: he is folded, after the grace too."""

    time_bank_while_away: Literal["in_grace_branch", "with_money_in_pot", "always", "never"] = (
        "in_grace_branch"
    )
    """Whether the time bank of one who is away runs: only where the grace would follow, only where
    he has money in the pot, always, or never.  Where `grace` is empty it is `never`, unless given.
    """

    min_seconds_after_return: Seconds = 0
    """Who comes back has the rest of the grace to act, but on his first return in a turn at least
    so many seconds."""

    max_seconds_after_return: AnySeconds | None = None
    """And on his first return at most so many; null is no limit.  The same as
    `min_seconds_after_return`: he has so many fresh seconds, whatever is left of the grace."""

    away_before_turn: Literal["same", "no_grace"] = "same"
    """Who was away before his turn began and stays away: the `same` as one who left during it, or
    `no_grace` for him."""

    away_status: Literal["not_offered", "check_else_fold", "fold"] = "not_offered"
    """What is done, at once, in the turns of a player who has said that he is away
    (`player.away`), until he says that he is back, or acts: a check where it is free, else a fold;
    or always a `fold`.  Where it is `not_offered` what he says has no effect."""

    connected_but_silent: Literal["check_else_fold", "engine"] = "check_else_fold"
    """Who is connected at the turn end and has not acted: a check where it is free, else a fold; or
    nothing is decided and the turn is left to the `engine`."""

    storm: StormRule = StormRule()
    """Many players lost at once: when that is told, and whether decisions are held."""

    advice: tuple[Advice, ...] = ()
    """What the backend is advised to do with a seat whose player does not come back."""
