"""Validate a policy file and report all of its errors with their line numbers.

A policy's `assumed` list names the keys whose values the poker room has not published.
"""

from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any

from pydantic import ValidationError

from actors.policy.documents import Document, KeyPath, PolicyError, Problem, Scalar
from actors.policy.reference import describe_values, find_schema
from statecharts.policies.fields import GraceTier, NestedValueError, find_tier_problems
from statecharts.policies.policy import Policy, find_conflicts, is_set

_MAX_REPORTED_ERRORS = 100

_PLACEHOLDER_TIERS = ({"pot_below_big_blinds": 1, "seconds": 1}, {"seconds": 2})
"""Valid tiers that replace an invalid `grace`, so that other keys can be checked for conflicts."""


def validate(document: Document, within: KeyPath = ()) -> Policy:
    """Return the policy at the path `within` of a document.

    Raises:
        PolicyError: With all problems, in line order.
    """
    keys = document.value
    for part in within:
        keys = keys[part]
    if not isinstance(keys, dict):
        reason = "must be a mapping with at least the keys name and grace"
        raise PolicyError(Problem(document.file, document.line_of(within), "policy", reason))
    return _Validator(document, within, _drop_non_string_keys(keys)).validate()


def find_misread_numbers(document: Document) -> Iterator[Problem]:
    """Yield a problem for each number that YAML reads in another base, such as 0500."""
    for number in document.non_decimal_numbers():
        yield _number_problem(document, number)


def describe_unknown_key(key: str, valid: Sequence[str]) -> str:
    """Return the reason for refusing a key, with the nearest valid key or else all of them."""
    similar = get_close_matches(key, valid, 1)
    if similar:
        return f"unknown key; did you mean {similar[0]}?"
    return f"unknown key; valid keys: {', '.join(valid)}"


def _number_problem(document: Document, number: Scalar) -> Problem:
    reason = f"YAML reads {number.text} as {number.value}; write a plain decimal number"
    return Problem(document.file, number.line, _format_path(number.path), reason)


class _Validator:
    """Collects all errors in one pass, including those that pydantic skips after a failure."""

    def __init__(self, document: Document, within: KeyPath, keys: dict[str, Any]) -> None:
        self._document = document
        self._within = within
        self._keys = keys
        self._invalid: set[KeyPath] = set()

    def validate(self) -> Policy:
        problems = [*self._document.duplicate_keys, *self._check_scalars()]
        policy = None
        try:
            policy = Policy.from_keys(self._keys)
        except ValidationError as error:
            problems += self._convert_errors(error)
            problems += self._check_remaining_tiers()
            problems += self._check_remaining_keys()
        problems += self._check_assumed()
        if problems or policy is None:
            raise PolicyError(*sorted(problems))
        return policy

    def _problem(self, path: KeyPath, reason: str, line: int | None = None) -> Problem:
        line = line or self._document.line_of((*self._within, *path))
        return Problem(self._document.file, line, _format_path(path), reason)

    def _check_scalars(self) -> Iterator[Problem]:
        """Yield keys and numbers that YAML interprets in a surprising way."""
        for path, line, text, _ in self._document.non_string_keys(self._within):
            yield self._problem((*path, text), "unknown key; keys must be strings", line)
        for number in self._document.non_decimal_numbers(self._within):
            self._invalid.add(number.path)
            yield _number_problem(self._document, number)

    def _convert_errors(self, error: ValidationError) -> Iterator[Problem]:
        count = 0
        already_reported = frozenset(self._invalid)
        for detail in error.errors(include_url=False):
            path: KeyPath = tuple(detail["loc"])
            cause = detail.get("ctx", {}).get("error")
            self._invalid.add(path)
            if path in already_reported:
                continue
            count += 1
            if count == _MAX_REPORTED_ERRORS:
                yield self._problem(path, f"invalid; {error.error_count() - count} more errors")
            if count >= _MAX_REPORTED_ERRORS:
                continue
            if isinstance(cause, NestedValueError):
                for nested_path, reason, _ in cause.problems:
                    yield self._problem((*path, *nested_path), reason)
            else:
                yield self._problem(path, _describe_error(detail, path))

    def _check_remaining_tiers(self) -> Iterator[Problem]:
        """Check the valid grace tiers against each other when some tiers are invalid."""
        tiers = self._keys.get("grace")
        invalid = [path for path in self._invalid if path[:1] == ("grace",)]
        if not isinstance(tiers, list) or not invalid or ("grace",) in invalid:
            return
        for path, reason, _ in find_tier_problems([_parse_tier(tier) for tier in tiers]):
            yield self._problem(("grace", *path), reason)

    def _check_remaining_keys(self) -> Iterator[Problem]:
        """Check the valid keys for conflicts when some keys are invalid."""
        invalid = {path[0] for path in self._invalid if path}
        if not invalid:
            return
        valid = {key: value for key, value in self._keys.items() if key not in invalid}
        try:
            policy = Policy.from_journal({"grace": _PLACEHOLDER_TIERS, **valid, "name": "partial"})
        except ValidationError:  # Already reported by `_convert_errors`.
            return
        for conflict in find_conflicts(policy, has_valid_tiers="grace" in valid):
            if conflict.other not in invalid:
                yield self._problem(conflict.path, conflict.reason)

    def _check_assumed(self) -> Iterator[Problem]:
        """Yield entries of `assumed` that name a key that the file does not set."""
        names = self._keys.get("assumed")
        if not isinstance(names, list):
            return
        for index, name in enumerate(names):
            path = ("assumed", index)
            if isinstance(name, str) and path not in self._invalid and not is_set(name, self._keys):
                reason = f"{name} is not set, and omitted keys are always assumed; remove the entry"
                yield self._problem(path, reason)


def _parse_tier(keys: object) -> GraceTier | None:
    try:
        return GraceTier.model_validate(keys)
    except ValidationError:
        return None


def _drop_non_string_keys(value: Any) -> Any:  # noqa: ANN401 - arbitrary YAML data
    """Remove non-string keys recursively. They are reported separately."""
    if isinstance(value, dict):
        return {
            key: _drop_non_string_keys(item) for key, item in value.items() if isinstance(key, str)
        }
    if isinstance(value, list):
        return [_drop_non_string_keys(item) for item in value]
    return value


def _describe_error(error: Mapping[str, Any], path: KeyPath) -> str:
    allowed = describe_values(find_schema(path))
    match error["type"]:
        case "extra_forbidden":
            keys = list(find_schema(path[:-1]).get("properties", {}))
            return describe_unknown_key(str(path[-1]), keys)
        case "missing":
            hint = "; use [] for no grace period" if path == ("grace",) else ""
            return f"is required and must be {allowed}{hint}"
        case "string_too_short":
            return "must not be empty"
    return f"must be {allowed}{_milliseconds_hint(error['input'], path)}"


def _milliseconds_hint(value: object, path: KeyPath) -> str:
    """Return a hint if an excessive duration would be valid when read as milliseconds."""
    maximum = find_schema(path).get("maximum")
    if not maximum or "seconds" not in str(path[-1]) or not isinstance(value, int | float):
        return ""
    if not maximum < value <= maximum * 1000:
        return ""
    return f"; for {value:g} milliseconds, write {value / 1000:g}"


def _format_path(path: KeyPath) -> str:
    """Format a path as in `grace[0].seconds`."""
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        else:
            text += f".{part}"
    return text.removeprefix(".") or "policy"
