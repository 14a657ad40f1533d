"""What was found, in words and for programs."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any

from actors.contract.conformance.checker import Found
from actors.contract.conformance.explained import EXPLAINED
from actors.contract.conformance.findings import Finding
from actors.contract.conformance.roles import Role

_WIDTH = 96
_WHO = {Role.ENGINE: "engines", Role.GATEWAY: "gateways", Role.BOTH: "engines and gateways"}


def lines(found: Found, role: Role, *, is_whole: bool = True) -> Iterator[str]:
    """Yield the lines for people; `is_whole`: it was listened to the end."""
    yield f"{many(found.heard, 'event')} of {_WHO[role]} heard"
    for _, group in groupby(found.findings, key=lambda one: one.rule):
        yield from _of_rule(list(group))
    yield ""
    for hint in found.hints:
        yield from _wrapped(f"hint: {_printable(hint)}", indent="")
    going_on = [many(count, name.removesuffix("s")) for name, count in found.open.items() if count]
    if going_on:
        still = ", ".join(going_on)
        yield f"still open at the end: {still}; what is yet to come of them is not judged"
    if found.findings:
        until = "" if is_whole else " until then"
        yield f"{many(len(found.findings), 'thing')} against the contract{until}"
    elif not is_whole:
        yield "not judged to the end, so nothing is proved"
    elif found.heard:
        yield "nothing against the contract"


def as_json(found: Found, role: Role, *, lost: str | None = None) -> dict[str, Any]:
    """Return the same as JSON types; `lost`: why the connection was lost before the end."""
    return {
        "role": role.value,
        "events": found.heard,
        "others": found.others,
        "open": found.open,
        "findings": [finding.as_json() for finding in found.findings],
        "hints": found.hints,
        "lost": lost,
    }


def many(count: int, what: str) -> str:
    """Return so many of what has that name."""
    return f"{count} {what}" if count == 1 else f"{count} {what}s"


def _of_rule(found: Sequence[Finding]) -> Iterator[str]:
    """Yield the findings of one rule: what they have in common once, before the first examples."""
    todo = None
    for finding in found:
        times = "" if finding.count == 1 else f", {finding.count} times"
        yield ""
        yield f"{finding.rule.value}  {_printable(finding.source)}{times}"
        if todo is None:
            yield from _wrapped(EXPLAINED[finding.rule].why)
        if finding.todo != todo:
            yield from _wrapped(f"Do: {finding.todo}")
        todo = finding.todo
        for example in finding.examples:
            yield from _wrapped(f"- {_printable(example)}")
        if (more := finding.count - len(finding.examples)) > 0:
            yield f"  - and {more} more"


def _wrapped(text: str, indent: str = "  ") -> list[str]:
    """Return a text in lines; ids stay whole, however long, so that they can be copied."""
    return textwrap.wrap(
        text,
        _WIDTH,
        initial_indent=indent,
        subsequent_indent="  ",
        break_on_hyphens=False,
        break_long_words=False,
    )


def _printable(text: str) -> str:
    """Escape what a terminal might obey: others have written it."""
    return "".join(one if one.isprintable() else f"\\u{ord(one):04x}" for one in text)
