"""A room's disconnection policy, as data, and what it comes to for a turn.

A policy parametrises the guards and durations of the one chart; it is no code.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Any, Self

from pydantic import ValidationInfo, model_validator

from statecharts.base.cards import variant_name
from statecharts.base.digests import long
from statecharts.base.pots import in_big_blinds
from statecharts.base.time import from_seconds
from statecharts.policies.consistency import Contradictions, contradictions
from statecharts.policies.durations import KEPT, is_kept
from statecharts.policies.keys import PolicyKeys

WITHOUT_GRACE: Mapping[str, object] = {"buffer_seconds": 0, "time_bank_while_away": "never"}
"""What keys are where the ladder is empty, if the file does not give them."""


class Policy(PolicyKeys):
    """The keys of a policy file.  Durations are in seconds, pots in big blinds."""

    @model_validator(mode="before")
    @classmethod
    def _without_grace(cls, keys: Any) -> Any:  # noqa: ANN401 - whatever a file holds
        if isinstance(keys, Mapping) and keys.get("grace") in ([], ()):
            return {**WITHOUT_GRACE, **keys}
        return keys

    @model_validator(mode="after")
    def _can_be(self, info: ValidationInfo) -> Self:
        if is_kept(info):
            return self
        if found := tuple(contradictions(self)):
            raise Contradictions(found)
        return self

    @classmethod
    def kept(cls, keys: Mapping[str, object]) -> Self:
        """Return a policy that a journal has kept; raises ValidationError.

        It was fine when its turn began, whatever is asked of policy files since then.
        """
        return cls.model_validate(keys, context=KEPT)

    @cached_property
    def digest(self) -> str:
        """A fingerprint of the rules: two policies that decide alike by their keys share it."""
        # Without what is as it is where nothing is said, so that a key more changes no digest.
        return long(self.model_dump_json(exclude={"source", "assumed"}, exclude_defaults=True))[:16]

    @cached_property
    def buffer(self) -> int:
        """The buffer in microseconds."""
        return from_seconds(self.buffer_seconds)

    @cached_property
    def after_return(self) -> int:
        """The least time to act after a return, in microseconds."""
        return from_seconds(self.min_seconds_after_return)

    def until_after_return(self, returned: int, grace_end: int) -> int:
        """Return until when one who is back for the first time may act, in microseconds."""
        until = max(grace_end, returned + self.after_return) if self.after_return else grace_end
        if self.max_seconds_after_return is None:
            return until
        return min(until, returned + from_seconds(self.max_seconds_after_return))

    def grace_for(self, pot: int, big_blind: int, turn_time: int) -> int:
        """Return the grace in microseconds for a pot and a turn time.

        `pot` is the one that counts, in the unit of the big blind; 0 where the ladder is empty.
        """
        size = in_big_blinds(pot, big_blind)
        return next((step.lasts(turn_time) for step in self.grace if step.is_for(size)), 0)

    def uncovered(self, format_: str, kind: str, variant: str | None) -> str | None:
        """Return why a turn is not covered: `format`, `kind` or `variant`; None if it is."""
        if format_ not in self.covers_formats:
            return "format"
        if (kind == "bring_in" and not self.covers_bring_ins) or (
            kind == "draw" and not self.covers_draws
        ):
            return "kind"
        if kind == "discard" and variant and variant_name(variant) not in self.covers_discards:
            return "variant"
        return None


class Policies:
    """The policies at hand by name, and the one for turns that name none."""

    def __init__(self, policies: Mapping[str, Policy], default: str) -> None:
        """`default` must be among `policies`."""
        self.by_name = dict(policies)
        self.by_digest = {policy.digest: policy for policy in policies.values()}
        self.default = self.by_name[default]

    def named(self, name: str | None) -> Policy | None:
        """Return the policy of that name, the default for None, None for an unknown name."""
        return self.default if name is None else self.by_name.get(name)
