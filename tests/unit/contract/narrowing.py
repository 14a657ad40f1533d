"""Whether a newer schema takes all that an older one took, told from what both say.

Careful rather than clever: of two that cannot be compared it says that something has narrowed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

Schema = Mapping[str, Any]

SAYS_NOTHING = {"$schema", "title", "description", "default", "examples", "format"}
LOWEST = ("minimum", "exclusiveMinimum", "minLength", "minItems")
HIGHEST = ("maximum", "exclusiveMaximum", "maxLength", "maxItems")
BRANCHES = ("anyOf", "oneOf")
ALSO = {"integer": {"integer", "number"}}
"""What a value of a type is too."""


def narrowed(old: Schema, new: Schema, at: str = "", *, may_grow: bool = False) -> list[str]:
    """Return where the newer schema may refuse what the older one takes.

    A field that is new and not required is no narrowing, although it was ignored before.  With
    `may_grow` values may leave an enumeration: for outputs, held the other way round, by which a
    list of values has grown.
    """
    return [*_narrowed(_bare(old), _bare(new), at or "the message", may_grow)]


def _bare(value: Any) -> Any:
    """Leave out what says nothing of what is valid; the names of properties are no keywords."""
    if isinstance(value, list):
        return [_bare(one) for one in value]
    if not isinstance(value, Mapping):
        return value
    return {
        name: {key: _bare(one) for key, one in inner.items()}
        if name == "properties"
        else _bare(inner)
        for name, inner in value.items()
        if name not in SAYS_NOTHING
    }


def _narrowed(old: Schema, new: Schema, at: str, may_grow: bool) -> Iterator[str]:
    if old == new:
        return
    branch = next((name for name in BRANCHES if name in old), None)
    if branch is not None and not any(name in new for name in BRANCHES):
        rest = {name: one for name, one in old.items() if name != branch}
        for number, one in enumerate(old[branch]):
            yield from _narrowed({**rest, **one}, new, f"{at}, branch {number}", may_grow)
        return
    for name, wanted in new.items():
        check = _CHECKS.get(name, _same)
        yield from check(name, wanted, old, at, may_grow)


def _same(name: str, wanted: Any, old: Schema, at: str, _: bool) -> Iterator[str]:
    if old.get(name) != wanted:
        yield f"{at}: {name} is {wanted!r}, was {old.get(name)!r}"


def _type(_name: str, wanted: Any, old: Schema, at: str, _: bool) -> Iterator[str]:
    before, now = _types(old.get("type")), _types(wanted)
    if not before or not all(ALSO.get(one, {one}) & now for one in before):
        yield f"{at}: the type is {sorted(now)}, was {sorted(before)}"


def _types(given: Any) -> set[str]:
    return {given} if isinstance(given, str) else set(given or ())


def _values(name: str, wanted: Any, old: Schema, at: str, may_grow: bool) -> Iterator[str]:
    now = [wanted] if name == "const" else wanted
    before = [old["const"]] if "const" in old else old.get("enum")
    if before is None or (not may_grow and any(one not in now for one in before)):
        yield f"{at}: one of {now}, was {before}"


def _lowest(name: str, wanted: Any, old: Schema, at: str, _: bool) -> Iterator[str]:
    if name not in old or old[name] < wanted:
        yield f"{at}: {name} is {wanted}, was {old.get(name)}"


def _highest(name: str, wanted: Any, old: Schema, at: str, _: bool) -> Iterator[str]:
    if name not in old or old[name] > wanted:
        yield f"{at}: {name} is {wanted}, was {old.get(name)}"


def _required(_name: str, wanted: Any, old: Schema, at: str, _: bool) -> Iterator[str]:
    for name in wanted:
        if name not in old.get("required", ()):
            yield f"{at}: {name} is required now"


def _properties(_name: str, wanted: Any, old: Schema, at: str, may_grow: bool) -> Iterator[str]:
    for name, new in wanted.items():
        if name in old.get("properties", {}):
            yield from _narrowed(old["properties"][name], new, f"{at}.{name}", may_grow)


def _items(_name: str, wanted: Any, old: Schema, at: str, may_grow: bool) -> Iterator[str]:
    yield from _narrowed(old.get("items", {}), wanted, f"{at}[]", may_grow)


def _one_of(name: str, wanted: Any, old: Schema, at: str, may_grow: bool) -> Iterator[str]:
    """Each branch of the older one must fit into one of the newer, or what has none into one."""
    branch = next((one for one in BRANCHES if one in old), None)
    for number, before in enumerate([old] if branch is None else old[branch]):
        found = [[*_narrowed(before, now, at, may_grow)] for now in wanted]
        if all(found):
            yield f"{at}: {name} has nothing for what was branch {number}: {min(found, key=len)}"


def _all_of(_name: str, wanted: Any, old: Schema, at: str, may_grow: bool) -> Iterator[str]:
    for now in wanted:
        if now not in old.get("allOf", ()):
            yield from _narrowed(old, now, at, may_grow)


_CHECKS: Mapping[str, Callable[[str, Any, Schema, str, bool], Iterator[str]]] = {
    "type": _type,
    "const": _values,
    "enum": _values,
    "required": _required,
    "properties": _properties,
    "items": _items,
    "anyOf": _one_of,
    "oneOf": _one_of,
    "allOf": _all_of,
    **dict.fromkeys(LOWEST, _lowest),
    **dict.fromkeys(HIGHEST, _highest),
}
