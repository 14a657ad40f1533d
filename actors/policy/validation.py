"""Every fault of a policy file, with its line: what is wrong there, and what is allowed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from pydantic import ValidationError

from actors.policy import documents
from actors.policy.documents import Document, DocumentError, KeyPath, Problem
from statecharts.policies import fields
from statecharts.policies.fields import GraceTier, NestedValueError
from statecharts.policies.policy import ConflictError, Policy, assumed_keys, find_conflicts, is_set

_MOST = 100
"""Faults that are told of one file."""

_ANY_LADDER = ({"pot_below_big_blinds": 1, "seconds": 1}, {"seconds": 2})
"""In the place of a `grace` that cannot be read."""


def validate_text(text: str) -> tuple[Policy | None, tuple[Problem, ...]]:
    """Read a policy file's text: the policy, or all that is wrong with it, in order of lines."""
    try:
        document = documents.load(text)
    except DocumentError as error:
        return None, (Problem(error.line, "policy", error.reason),)
    return validate_document(document)


def validate_document(
    document: Document, within: KeyPath = ()
) -> tuple[Policy | None, tuple[Problem, ...]]:
    """Make the policy of a document, or of what stands `within` it, or tell what is wrong."""
    keys = document.value
    for part in within:
        keys = keys[part]
    if not isinstance(keys, dict):
        reason = "a policy is a mapping of keys, such as `buffer_seconds: 3`"
        return None, (Problem(document.line_of(within), "policy", reason),)
    policy, found = _Reading(document, within, _with_words_as_keys(keys)).result()
    found = [*document.duplicate_keys(), *found]
    return (None if found else policy), tuple(sorted(found))


def line_of(key: str, text: str) -> int:
    """Return in which line of a policy file's text, which can be read, a key stands."""
    return documents.load(text).line_of((key,))


class _Reading:
    """One reading of a policy's keys."""

    def __init__(self, document: Document, within: KeyPath, keys: dict[str, Any]) -> None:
        self._document = document
        self._within = within
        self._keys = keys
        self._wrong: set[KeyPath] = set()

    def result(self) -> tuple[Policy | None, list[Problem]]:
        """Return the policy, or all that is wrong."""
        found = [*self._odd()]
        policy = None
        try:
            policy = Policy.model_validate(self._keys)
        except ValidationError as error:
            found += self._faults(error)
            if found:
                found += self._of_the_steps()
                found += self._contradictions()
        found += self._of_the_assumed()
        if found or policy is None:
            return None, found
        assumed = assumed_keys(policy, self._keys)
        return policy.model_copy(update={"assumed": assumed}), []

    def _odd(self) -> Iterator[Problem]:
        """Yield keys that are no words, and numbers that are not written as such."""
        for place, line, written, _ in self._document.non_string_keys(self._within):
            told = "a key is a word, and this is none"
            yield Problem(line, _named((*place, written)), told)
        for place, line, written, read in self._document.non_decimal_numbers(self._within):
            self._wrong.add(place)
            told = f"is written {written}, which YAML reads as {read}: write a plain decimal number"
            yield Problem(line, _named(place), told)

    def _fault(self, place: KeyPath, reason: str) -> Problem:
        return Problem(self._document.line_of((*self._within, *place)), _named(place), reason)

    def _faults(self, error: ValidationError) -> Iterator[Problem]:
        """Yield what each key has wrong with it, and what contradicts itself."""
        told = 0
        odd = frozenset(self._wrong)
        for one in error.errors(include_url=False):
            place: KeyPath = tuple(one["loc"])
            cause = one.get("ctx", {}).get("error")
            if isinstance(cause, ConflictError):
                for each in cause.found:
                    yield self._fault((each.key, *each.within), each.reason)
                continue
            self._wrong.add(place)
            if place in odd:
                continue
            told += 1
            if told == _MOST:
                yield self._fault(place, f"and {error.error_count() - told} more faults")
            if told >= _MOST:
                continue
            if isinstance(cause, NestedValueError):
                yield from (self._fault((*place, *inner), why) for inner, why in cause.found)
            else:
                yield self._fault(place, _reason(one, place))

    def _of_the_steps(self) -> Iterator[Problem]:
        """Yield what is wrong between steps of the ladder, if some of them cannot be read."""
        steps = self._keys.get("grace")
        inside = [place for place in self._wrong if place[:1] == ("grace",)]
        if not isinstance(steps, list) or not inside or ("grace",) in inside:
            return
        known = [_step(step) for step in steps]
        yield from (
            self._fault(("grace", *inner), why) for inner, why in fields.find_tier_problems(known)
        )

    def _contradictions(self) -> Iterator[Problem]:
        """Yield what contradicts itself among the keys that are right.

        The model only looks for that where all of them are.
        """
        wrong = {place[0] for place in self._wrong if place}
        if not wrong:
            return
        rest = {key: value for key, value in self._keys.items() if key not in wrong}
        knows_ladder = "grace" in rest
        try:
            policy = Policy.from_journal({"grace": _ANY_LADDER, **rest, "name": "x"})
        except ValidationError:  # an error of the whole: it has been told
            return
        for one in find_conflicts(policy, has_valid_tiers=knows_ladder):
            if one.other in wrong:  # whose value is not known
                continue
            yield self._fault((one.key, *one.within), one.reason)

    def _of_the_assumed(self) -> Iterator[Problem]:
        """Yield assumed keys that the file has not."""
        named = self._keys.get("assumed")
        for number, name in enumerate(named if isinstance(named, list) else []):
            place = ("assumed", number)
            if not isinstance(name, str) or place in self._wrong:
                continue
            if not is_set(name, self._keys):
                told = f"{name} does not stand in the file, and so is assumed anyway: leave it out"
                yield self._fault(place, told)


def _step(keys: object) -> GraceTier | None:
    try:
        return GraceTier.model_validate(keys)
    except ValidationError:
        return None


def _with_words_as_keys(value: Any) -> Any:  # noqa: ANN401 - whatever a file holds
    """Return a value without keys that are no words: they are told by themselves."""
    if isinstance(value, dict):
        return {k: _with_words_as_keys(v) for k, v in value.items() if isinstance(k, str)}
    if isinstance(value, list):
        return [_with_words_as_keys(one) for one in value]
    return value


def _reason(error: Mapping[str, Any], place: KeyPath) -> str:
    key = place[-1] if place else ""
    match error["type"]:
        case "extra_forbidden":
            known = [*_schema(place[:-1]).get("properties", {})]
            close = get_close_matches(str(key), known, 1)
            hint = f"did you mean {close[0]}?" if close else f"the keys are {', '.join(known)}"
            return f"there is no such key; {hint}"
        case "missing":
            more = "; [] is no extra time" if place == ("grace",) else ""
            return f"is missing; it must be {allowed(place)}{more}"
        case "value_error":
            return str(error["msg"]).removeprefix("Value error, ")
    return f"must be {allowed(place) or error['msg']}{_in_seconds(error['input'], place)}"


def _in_seconds(given: object, place: KeyPath) -> str:
    """Return a hint for who has written milliseconds."""
    most = _schema(place).get("maximum")
    if "seconds" not in str(place[-1]) or not most or not isinstance(given, int | float):
        return ""
    if not most < given <= most * 1000:
        return ""
    return f"; {given:g} looks like milliseconds, which are {given / 1000:g} seconds"


# -- What is allowed, from the schema that editors use too


def allowed(place: KeyPath) -> str:
    """Return in words what may stand at a place.

    >>> allowed(("buffer_seconds",))
    '0, or a number from 0.001 to 60'
    """
    return _in_words(_schema(place))


def _schema(place: KeyPath) -> Mapping[str, Any]:
    schema: Mapping[str, Any] = _SCHEMA
    for part in place:
        schema = _resolved(schema)
        if isinstance(part, int):
            schema = schema.get("items", {})
        else:
            schema = schema.get("properties", {}).get(part, {})
    return _resolved(schema)


def _resolved(schema: Mapping[str, Any]) -> Mapping[str, Any]:
    if "$ref" in schema:
        name = str(schema["$ref"]).rpartition("/")[2]
        return _resolved(_SCHEMA["$defs"][name])
    for one in schema.get("anyOf", ()):
        if one.get("type") != "null":
            return _resolved(one)
    return schema


def _in_words(schema: Mapping[str, Any]) -> str:
    if "enum" in schema:
        return " or ".join(map(str, schema["enum"]))
    match schema.get("type"):
        case "number" | "integer":
            return _number_in_words(schema)
        case "array":
            return f"a list, each {_in_words(_resolved(schema['items']))}"
        case "string":
            return _NAME if "pattern" in schema else "text"
        case "boolean" | "object" as type_:
            return "true or false" if type_ == "boolean" else "a mapping of keys"
    return ""


def _number_in_words(schema: Mapping[str, Any]) -> str:
    number = "a number" if schema["type"] == "number" else "a whole number"
    if "not" in schema:
        return f"0, or {number} from {schema['not']['exclusiveMaximum']:g} to {schema['maximum']:g}"
    over, below = schema.get("exclusiveMinimum"), schema.get("exclusiveMaximum")
    if over is None:
        return f"{number} from {schema['minimum']:g} to {schema['maximum']:.16g}"
    most = f"at most {schema['maximum']:.16g}" if below is None else f"below {below:g}"
    return f"{number} above {over:g} and {most}"


_SCHEMA = Policy.model_json_schema()
_NAME = "text of small letters, digits, - and _, 64 at the most, beginning with a letter or digit"


def _named(place: KeyPath) -> str:
    """Write a place for people, who count from one."""
    parts = (f"number {part + 1}" if isinstance(part, int) else str(part) for part in place)
    return ", ".join(parts) or "policy"
