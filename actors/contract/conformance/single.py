"""What is wrong with one event by itself."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

from actors.broker.slots import TO_ALL, is_addressed_right, slot_of
from actors.contract.conformance.rules import Rule
from actors.contract.conformance.words import Word
from statecharts.base import money
from statecharts.base.states import Trigger
from statecharts.messages import events
from statecharts.messages.errors import Code, Refusal
from statecharts.messages.payloads import OF_A_TABLE, BettingTurn

_NAIVE = re.compile(r"\d{4}-\d{2}-\d{2}[Tt ]\d{2}:\d{2}(:\d{2}([.,]\d+)?)?", re.ASCII)
_AMOUNTS = ("to_call", "contributed", "pots", "big_blind", "stack", "contributed_voluntarily")
_OF_AMOUNTS = re.compile(r"data\.(amounts|" + "|".join(_AMOUNTS) + r")\b")
_RULES = {
    Code.MALFORMED: Rule.MALFORMED,
    Code.UNKNOWN_TYPE: Rule.UNKNOWN_TYPE,
    Code.TOO_LARGE: Rule.TOO_LARGE,
}
_ANY_TIME = "2000-01-01T00:00:00Z"

Fault = tuple[Rule, str]


def faults(word: Word) -> Iterator[Fault]:
    """Yield what is wrong, each fault once, with words for whoever looks for it."""
    if word.caught.persistent is False:
        yield Rule.NOT_PERSISTENT, f"{word}: delivery mode 1 or none"
    if word.is_binary:
        yield Rule.BINARY_MODE, f"{word}: its attributes are headers"
        return
    if word.refusal is not None:
        yield from _refused(word, word.refusal)
    elif is_without_chips(word):
        yield Rule.NO_DECISION_TO_MAKE, f"{word}: a betting turn with stack 0"
    elif word.event is not None and isinstance(word.event.data, BettingTurn):
        yield from _amounts(word, word.event.data)
    yield from _slot(word)


def _amounts(word: Word, data: BettingTurn) -> Iterator[Fault]:
    """Tell of amounts that the service takes and that cannot be."""
    pairs = (("to_call", "stack"), ("contributed_voluntarily", "contributed"))
    for name, bound in pairs:
        amount, most = getattr(data, name), getattr(data, bound)
        if None not in (amount, most) and is_less(most, amount):
            yield Rule.IMPOSSIBLE_MONEY, f"{word}: {name} is {amount}, and {bound} {most}"


def _slot(word: Word) -> Iterator[Fault]:
    if word.name is Trigger.GATEWAY_RESET:
        wanted, table = TO_ALL, ""
    elif word.name is not None and (word.seat is None) is not (word.name in OF_A_TABLE):
        return  # the subject is wrong, which is told: whose slot is meant cannot be known
    elif word.table is not None:
        wanted, table = f"{slot_of(word.table)}.<anything>", word.table
    else:
        return
    key = word.caught.routing_key
    if not is_addressed_right(key, table):
        yield Rule.WRONG_SLOT, f"{word}: routing key {key[:80]!r}, must be {wanted}"


def _refused(word: Word, refusal: Refusal) -> Iterator[Fault]:
    """Tell each of the faults that have names of their own, and then what is left."""
    raw = dict(word.raw)  # which reading uses up
    if not raw:
        yield _RULES.get(refusal.code, Rule.MALFORMED), _example(word, refusal)
        return
    if word.id is None:
        yield Rule.MISSING_ID, f"{word}: {_told(word.raw, 'id')}"
        raw["id"] = "x"
    if word.stamp is None:
        time = word.raw.get("time")
        naive = isinstance(time, str) and _NAIVE.fullmatch(time)
        yield Rule.NAIVE_TIME if naive else Rule.BAD_TIME, f"{word}: {_told(word.raw, 'time')}"
        raw["time"] = _ANY_TIME
    floats = list(_floats(raw.get("data")))
    if floats:
        yield Rule.FLOAT_MONEY, f"{word}: {', '.join(floats)}"
    try:
        events.read(raw)
    except Refusal as left:
        if floats and _OF_AMOUNTS.search(left.detail):
            return  # what else is wrong with the money is seen when it is exact
        yield _rule(left), _example(word, left)


def _rule(refusal: Refusal) -> Rule:
    if refusal.code in _RULES:
        return _RULES[refusal.code]
    if refusal.detail.startswith("subject"):
        return Rule.BAD_SUBJECT
    return Rule.BAD_MONEY if _OF_AMOUNTS.search(refusal.detail) else Rule.INVALID_DATA


def _floats(data: object) -> Iterator[str]:
    if not isinstance(data, dict):
        return
    for name in _AMOUNTS:
        value = data.get(name)
        amounts = value if isinstance(value, list) else [value]
        for place, amount in enumerate(amounts):
            if isinstance(amount, float):
                where = f"{name}[{place}]" if isinstance(value, list) else name
                yield f"data.{where} is {amount}"


def is_without_chips(word: Word) -> bool:
    """Say whether it starts a betting turn of who has nothing to bet."""
    data = word.event.data if word.event else None
    if word.name is not Trigger.TURN_STARTED or data is None or data.kind != "betting":
        return False
    return data.stack is not None and money.is_zero(data.stack)


def is_less(one: int | str, other: int | str) -> bool:
    """Say whether an amount is less than another; not so of amounts of two units."""
    try:
        money.check_one_unit((one, other))
    except ValueError:
        return False
    scale = money.scale_of((one, other))
    return money.scaled(one, scale) < money.scaled(other, scale)


def _told(raw: dict[str, Any], attribute: str) -> str:
    if attribute not in raw:
        return f"{attribute} is missing"
    return f"{attribute} is {json.dumps(raw[attribute])[:60]}"


def _example(word: Word, refusal: Refusal) -> str:
    return f"{word}: {refusal.detail[:300]}"
