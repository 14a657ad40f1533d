"""The policy model: its keys, consistency checks and assumptions.

A policy is data that parameterizes the statechart's guards and durations. Defaults follow
`adda52`; `adda52.md` explains how its published text is interpreted. A key that would have no
effect is an error, because its author expects it to have one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import Annotated, Any, Literal, NamedTuple, Self

from pydantic import AfterValidator, Field, ValidationInfo, model_validator

from statecharts.base.digests import digest128
from statecharts.base.money import in_big_blinds
from statecharts.base.time import from_seconds
from statecharts.policies.fields import (
    JOURNAL_CONTEXT,
    Advice,
    AllInProtection,
    Budget,
    Count,
    Duration,
    GraceTier,
    PositiveSeconds,
    Seconds,
    Section,
    StormRule,
    check_tiers,
    check_unique,
    is_from_journal,
    normalize_variant,
)

NO_GRACE_DEFAULTS: Mapping[str, object] = {
    "buffer_seconds": 0,
    "time_bank_while_disconnected": "never",
}
"""Defaults that apply when `grace` is empty."""

METADATA_KEYS = ("name", "source", "assumed")
"""Metadata keys, which cannot be listed under `assumed`."""

SECTIONS = ("budget", "all_in_protection", "storm")
"""Sections whose keys can be listed under `assumed` with a dotted name."""


NO_GRACE = "`grace` is empty"
_BUFFER = "buffer_seconds"

Variant = Annotated[str, Field(min_length=1, max_length=256), AfterValidator(normalize_variant)]

_UNIQUE_ITEMS = Field(json_schema_extra={"uniqueItems": True})


def _check_one_line(text: str, info: ValidationInfo) -> str:
    """Validate that text is a single printable line."""
    if not is_from_journal(info) and not text.isprintable():
        raise ValueError("must be one line of text, without control characters")
    return text


def _check_assumable(name: str) -> str:
    """Validate an entry of `assumed`."""
    whole, dot, _ = name.partition(".")
    if (
        whole not in PolicyKeys.model_fields
        or whole in METADATA_KEYS
        or (dot and whole not in SECTIONS)
    ):
        raise ValueError("must be a key of the file, or a part of one such as storm.share")
    return name


class PolicyKeys(Section):
    """The keys of a policy file.  Durations are in seconds, pots in big blinds."""

    name: Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9_-]{0,63}$")]
    """The name that turns and decisions carry."""

    source: Annotated[str, AfterValidator(_check_one_line), Field(max_length=1000)] = ""
    """Where the room has published its policy."""

    assumed: Annotated[
        tuple[Annotated[str, AfterValidator(_check_assumable)], ...],
        AfterValidator(check_unique),
        _UNIQUE_ITEMS,
    ] = ()
    """The keys of the file that the room's text does not tell, such as `buffer_seconds`, or
    `storm.share` for one within another; what the file leaves out is assumed anyway.  It changes
    no decision: `policy explain` sets apart what must not be quoted as the room's words."""

    covers_formats: Annotated[
        tuple[Literal["cash", "tournament"], ...],
        AfterValidator(check_unique),
        Field(min_length=1),
        _UNIQUE_ITEMS,
    ] = ("cash",)
    """Turns of other formats get a `turn.uncovered` notice, and the engine decides them."""

    covers_bring_ins: Annotated[bool, Field(strict=True)] = False
    """Whether the bring-in of stud games is posted for who does not act in time."""

    covers_draws: Annotated[bool, Field(strict=True)] = False
    """Whether who does not act in time in a draw game stands pat."""

    covers_discards: Annotated[tuple[Variant, ...], AfterValidator(check_unique), _UNIQUE_ITEMS] = (
        "crazypineapple",
        "crazypineapplehilo",
    )
    """The variants whose discards are covered; one that names no variant is."""

    grace: Annotated[tuple[GraceTier, ...], AfterValidator(check_tiers)]
    """The disconnection time of one who is away at the turn end, by the size of the pot: the first
    step that is for it counts.  [] is no grace at all: he is decided for at the turn end.  Every
    policy file has this key."""

    grace_eligibility: Literal["any_chip", "voluntary_chip", "nothing"] = "any_chip"
    """What a player must have in the pot to be given the grace: `any_chip` of his, blinds and antes
    included; a `voluntary_chip`, forced bets excepted (`contributed_voluntarily` of the turn; where
    the engine does not tell it, any chip will do); or `nothing`."""

    grace_pot_basis: Literal["total", "main"] = "total"
    """By which pot the ladder goes: the `total` of main and side pots, or the `main` pot alone."""

    grace_starts_at: Literal["turn_end", "disconnect"] = "turn_end"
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

    buffer_seconds: Annotated[float, Duration(maximum=60, allow_zero=True)] = 3
    """The system's time between the turn end and the grace, in which words that were on their way
    still arrive; 0 is no buffer.  Where `grace` is empty it is 0."""

    buffer_for: Literal["everyone", "disconnected"] = "everyone"
    """Whom the buffer is for where the grace may follow: `everyone`, since the word of a loss may
    be on its way, or only those known to be `away`."""

    free_check: Literal["at_turn_end", "after_grace", "never"] = "at_turn_end"
    """When a free check is taken for one who is away: at once `at_turn_end`, or `after_grace`: then
    the grace runs although a check is free; or `never`: he is folded, after the grace too."""

    time_bank_while_disconnected: Literal[
        "if_grace_eligible", "with_money_in_pot", "always", "never"
    ] = "if_grace_eligible"
    """Whether the time bank of one who is away runs: only where the grace would follow, only where
    he has money in the pot, always, or never.  Where `grace` is empty it is `never`, unless given.
    """

    min_seconds_after_return: Seconds = 0
    """Who comes back has the rest of the grace to act, but on his first return in a turn at least
    so many seconds."""

    max_seconds_after_return: PositiveSeconds | None = None
    """And on his first return at most so many; null is no limit.  The same as
    `min_seconds_after_return`: he has so many fresh seconds, whatever is left of the grace."""

    disconnected_before_turn: Literal["same", "no_grace"] = "same"
    """Who was away before his turn began and stays away: the `same` as one who left during it, or
    `no_grace` for him."""

    away_status: Literal["not_offered", "check_else_fold", "fold"] = "not_offered"
    """What is done, at once, in the turns of a player who has said that he is away
    (`player.away`), until he says that he is back, or acts: a check where it is free, else a fold;
    or always a `fold`.  Where it is `not_offered` what he says has no effect."""

    on_connected_timeout: Literal["check_else_fold", "engine"] = "check_else_fold"
    """Who is connected at the turn end and has not acted: a check where it is free, else a fold; or
    nothing is decided and the turn is left to the `engine`."""

    storm: StormRule = StormRule()
    """Many players lost at once: when that is told, and whether decisions are held."""

    advice: tuple[Advice, ...] = ()
    """What the backend is advised to do with a seat whose player does not come back."""


class Policy(PolicyKeys):
    """The keys of a policy file.  Durations are in seconds, pots in big blinds."""

    @model_validator(mode="before")
    @classmethod
    def _without_grace(cls, keys: Any) -> Any:  # noqa: ANN401 - whatever a file holds
        if isinstance(keys, Mapping) and keys.get("grace") in ([], ()):
            return {**NO_GRACE_DEFAULTS, **keys}
        return keys

    @model_validator(mode="after")
    def _check_consistency(self, info: ValidationInfo) -> Self:
        if is_from_journal(info):
            return self
        if found := tuple(find_conflicts(self)):
            raise ConflictError(found)
        return self

    @classmethod
    def from_journal(cls, keys: Mapping[str, object]) -> Self:
        """Load a policy from the journal, skipping checks that may have become stricter since.

        Raises:
            ValidationError: If a key is unknown or has the wrong type.
        """
        return cls.model_validate(keys, context=JOURNAL_CONTEXT)

    @cached_property
    def digest(self) -> str:
        """A fingerprint of the policy's name and rules."""
        # Defaults are excluded so that adding a key does not change existing digests.
        return digest128(
            self.model_dump_json(exclude={"source", "assumed"}, exclude_defaults=True)
        )[:16]

    @cached_property
    def buffer(self) -> int:
        """The buffer in microseconds."""
        return from_seconds(self.buffer_seconds)

    @cached_property
    def min_after_reconnect(self) -> int:
        """The least time to act after a return, in microseconds."""
        return from_seconds(self.min_seconds_after_return)

    def deadline_after_reconnect(self, reconnected_at: int, grace_end: int) -> int:
        """Return the deadline after a player's first reconnect, in microseconds."""
        until = (
            max(grace_end, reconnected_at + self.min_after_reconnect)
            if self.min_after_reconnect
            else grace_end
        )
        if self.max_seconds_after_return is None:
            return until
        return min(until, reconnected_at + from_seconds(self.max_seconds_after_return))

    def grace_period(self, pot: int, big_blind: int, turn_time: int) -> int:
        """Return the grace in microseconds for a pot and a turn time.

        `pot` is the one that counts, in the unit of the big blind; 0 where the ladder is empty.
        """
        size = in_big_blinds(pot, big_blind)
        return next((step.duration(turn_time) for step in self.grace if step.applies_to(size)), 0)

    def uncovered_reason(self, format_: str, kind: str, variant: str | None) -> str | None:
        """Return why a turn is not covered: `format`, `kind` or `variant`; None if it is."""
        if format_ not in self.covers_formats:
            return "format"
        if (kind == "bring_in" and not self.covers_bring_ins) or (
            kind == "draw" and not self.covers_draws
        ):
            return "kind"
        if kind == "discard" and variant and normalize_variant(variant) not in self.covers_discards:
            return "variant"
        return None


class Policies:
    """The available policies, by name and by digest, and the default."""

    def __init__(self, policies: Mapping[str, Policy], default: str) -> None:
        """`default` must be among `policies`."""
        self.by_name = dict(policies)
        self.by_digest = {policy.digest: policy for policy in policies.values()}
        self.default = self.by_name[default]

    def get(self, name: str | None) -> Policy | None:
        """Return the policy of that name, the default for None, None for an unknown name."""
        return self.default if name is None else self.by_name.get(name)


class Conflict(NamedTuple):
    """A key that conflicts with another, and the reason."""

    key: str
    reason: str
    within: tuple[str | int, ...] = ()
    """The path within the key's value, if the conflict concerns only a part."""
    other: str = ""
    """The key that it contradicts, if that is not `grace`."""


class ConflictError(ValueError):
    """All the contradictions of a policy."""

    def __init__(self, found: tuple[Conflict, ...]) -> None:
        """`found` must not be empty."""
        super().__init__("; ".join(f"{item.key}: {item.reason}" for item in found))
        self.found = found


def find_conflicts(policy: PolicyKeys, *, has_valid_tiers: bool = True) -> Iterator[Conflict]:
    """Yield the keys that conflict with each other or have no effect.

    Args:
        policy: Keys that are individually valid.
        knows_ladder: False if `grace` is a placeholder for tiers that failed to parse. Checks that
            depend on their values are then skipped.
    """
    if not has_valid_tiers:
        yield from _check_with_grace(policy)
    elif policy.grace:
        yield from _check_with_grace(policy)
        yield from _check_tiers(policy)
    else:
        yield from _check_without_grace(policy)
    yield from _check_budget(policy)
    yield from _check_advice(policy)


def _check_with_grace(policy: PolicyKeys) -> Iterator[Conflict]:
    if policy.buffer_for == "disconnected" and not policy.buffer_seconds:
        yield Conflict("buffer_for", "there is no buffer: `buffer_seconds` is 0", other=_BUFFER)
    maximum = policy.max_seconds_after_return
    if maximum is not None and maximum < policy.buffer_seconds:
        yield Conflict(
            "max_seconds_after_return",
            f"{maximum:g} is below buffer_seconds, {policy.buffer_seconds:g}: who comes back in "
            "the buffer would be decided for before it is over",
            other=_BUFFER,
        )
    if maximum is not None and maximum < policy.min_seconds_after_return:
        yield Conflict(
            "max_seconds_after_return",
            f"{maximum:g} is below min_seconds_after_return, {policy.min_seconds_after_return:g}",
            other="min_seconds_after_return",
        )
    if policy.grace_starts_at == "disconnect" and policy.buffer_seconds:
        yield Conflict(
            "grace_starts_at",
            "counted from the loss the grace runs already when the buffer begins: set "
            "buffer_seconds to 0",
            other=_BUFFER,
        )
    if policy.budget and policy.min_seconds_after_return:
        yield Conflict(
            "min_seconds_after_return",
            "would give time beyond the end of a `budget` that is used up: leave one of them out",
            other="budget",
        )


def _check_tiers(policy: PolicyKeys) -> Iterator[Conflict]:
    if policy.grace_pot_basis == "main" and len(policy.grace) == 1:
        yield Conflict(
            "grace_pot_basis", "`grace` has one step, so the size of the pot decides nothing"
        )
    longest = [step.seconds for step in policy.grace]
    maximum = policy.max_seconds_after_return
    if maximum is None or None in longest:  # the length depends on the turn time
        return
    rest = policy.buffer_seconds + max(item or 0 for item in longest)
    if maximum >= rest and maximum > policy.min_seconds_after_return:
        yield Conflict(
            "max_seconds_after_return",
            f"has no effect: who comes back has {rest:g} seconds left at the most, with "
            "buffer_seconds and the longest step of `grace`",
            other=_BUFFER,
        )


def _check_budget(policy: PolicyKeys) -> Iterator[Conflict]:
    budget = policy.budget
    if budget is None:
        return
    if budget.per == "hand" and (budget.refill_every_hands or budget.refill_seconds):
        key = "refill_every_hands" if budget.refill_every_hands else "refill_seconds"
        message = "a budget that is new for each hand is never refilled: leave it out"
        yield Conflict("budget", message, (key,))
    elif budget.refill_seconds is not None and budget.refill_every_hands is None:
        yield Conflict("budget", "needs refill_every_hands", ("refill_seconds",))
    elif budget.refill_seconds is not None and budget.refill_seconds >= budget.seconds:
        yield Conflict("budget", "is all of it: leave it out", ("refill_seconds",))


def _check_advice(policy: PolicyKeys) -> Iterator[Conflict]:
    for number, item in enumerate(policy.advice):
        for other, before in enumerate(policy.advice):
            if number == other or not before.comes_before(item):
                continue
            if item.comes_before(before) and number < other:  # report only the second of two equals
                continue
            if before.advise in (item.advise, "vacate"):
                then = "sits out" if before.advise == "sit_out" else "has lost his seat"
                message = f"has no effect: he {then} by then, as number {other + 1} says"
                yield Conflict("advice", message, (number,))
                break


def _check_without_grace(policy: PolicyKeys) -> Iterator[Conflict]:
    if policy.buffer_seconds:
        yield Conflict(
            "buffer_seconds",
            f"the buffer stands before the grace, and {NO_GRACE}: 0, or leave the key out",
        )
    if policy.free_check == "after_grace":
        yield Conflict("free_check", f"{NO_GRACE}: use at_turn_end or never")
    if policy.time_bank_while_disconnected == "if_grace_eligible":
        yield Conflict(
            "time_bank_while_disconnected", f"{NO_GRACE}: use always, never or with_money_in_pot"
        )
    for key in (
        "grace_eligibility",
        "grace_pot_basis",
        "buffer_for",
        "min_seconds_after_return",
        "max_seconds_after_return",
        "disconnected_before_turn",
        "grace_starts_at",
        "grace_uses_per_turn",
        "grace_uses_per_hand",
        "budget",
    ):
        if getattr(policy, key) != type(policy).model_fields[key].default:
            yield Conflict(key, f"has no effect, since {NO_GRACE}: leave the key out")


def is_set(name: str, keys: Mapping[Any, Any]) -> bool:
    """Return whether a policy file sets a key, which may be dotted."""
    whole, _, part = name.partition(".")
    if not part:
        return whole in keys
    parts = keys.get(whole)
    return isinstance(parts, Mapping) and part in parts


def assumed_keys(policy: PolicyKeys, keys: Mapping[Any, Any]) -> tuple[str, ...]:
    """Return all assumed keys: those listed under `assumed` and those that the file omits."""
    named, assumed = set(policy.assumed), []
    for key in type(policy).model_fields:
        if key in METADATA_KEYS:
            continue
        if key in named or key not in keys:
            assumed.append(key)
        elif key in SECTIONS and (value := getattr(policy, key)) is not None:
            parts = (f"{key}.{part}" for part in type(value).model_fields)
            assumed += [name for name in parts if name in named or not is_set(name, keys)]
    return tuple(assumed)


def is_assumed(policy: PolicyKeys, names: Iterable[str]) -> bool:
    """Return whether any of these keys, or its section, is assumed."""
    return any(item in policy.assumed or item.partition(".")[0] in policy.assumed for item in names)
