"""What of a policy is ours, and not the room's: names of keys, for who must answer a complaint."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from statecharts.policies.keys import IN_PARTS, NEVER, PolicyKeys


def stands_in(name: str, keys: Mapping[Any, Any]) -> bool:
    """Say whether a file has the key of that name."""
    whole, _, part = name.partition(".")
    if not part:
        return whole in keys
    parts = keys.get(whole)
    return isinstance(parts, Mapping) and part in parts


def in_effect(policy: PolicyKeys, keys: Mapping[Any, Any]) -> tuple[str, ...]:
    """Return the names of all that is assumed: what a file's keys say, and what they leave out."""
    named, told = set(policy.assumed), []
    for key in type(policy).model_fields:
        if key in NEVER:
            continue
        if key in named or key not in keys:
            told.append(key)
        elif key in IN_PARTS and (value := getattr(policy, key)) is not None:
            parts = (f"{key}.{part}" for part in type(value).model_fields)
            told += [name for name in parts if name in named or not stands_in(name, keys)]
    return tuple(told)


def is_assumed(policy: PolicyKeys, names: Iterable[str]) -> bool:
    """Say whether any of these keys, or the whole that it is a part of, is assumed."""
    return any(one in policy.assumed or one.partition(".")[0] in policy.assumed for one in names)
