"""Making messages worse: by their bytes, and by what they say."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from random import Random
from typing import Any

TOKENS = (
    b"[", b"]", b"{", b"}", b",", b":", b'"', b"\\", b"\\u0000", b"\\ud800", b"\xff",
    b"\xed\xa0\x80",
    b"null", b"true", b"NaN", b"Infinity", b"-", b"0", b"1e999", b"-0.0", b"\x00", b"\xef\xbb\xbf",
    b"\x1f\x8b", b" " * 300, b"[" * 300, b'{"a":' * 20, b"9" * 400, b"9" * 4400, b"a" * 300, b"[]",
)  # fmt: skip
VALUES: tuple[Any, ...] = (
    None, True, False, 0, 1, -1, 0.5, -0.0, 1e308, 5e-324, 600, 600.0001, 10**18 - 1, 10**18, 2**63,
    2**64, 10**400, "", "0", "0.50", "1e3", "٣", "-1", "+1", " 1", "x" * 256, "x" * 257, "\x00",
    "\u202e", "\U0001d7d9", "t1", "t1/1", "t1/10", "t1/11", "t1/1\n", "-", [], {}, [[]], [0],
    ["As"], ["As", "As"], {"a": 1}, "2026-01-01T00:00:00Z", "2026-01-01T00:00:00",
    "0001-01-01T00:00:00+23:59",
    "9999-12-31T23:59:59-23:59", "2016-12-31T23:59:60Z", "2026-01-01T00:00:20.0000001Z", "all",
    "00-" + "a" * 32 + "-" + "b" * 16 + "-01", "betting", "discard", "draw", "bring_in", "cash",
    "tournament", "adda52", "nobody's", "1.0", "engine", "decision", "player", "crazy pineapple",
)  # fmt: skip


class Mutator:
    """Makes one message of others, by chance."""

    def __init__(self, random: Random, corpus: Sequence[bytes]) -> None:
        """`corpus` is what it takes pieces of."""
        self._random = random
        self._corpus = corpus

    def fresh(self) -> bytes:
        """Return a message of the corpus, changed a few times."""
        return self.changed(self._random.choice(self._corpus))

    def changed(self, body: bytes) -> bytes:
        """Return a message that is a little worse."""
        for _ in range(self._random.choice((1, 1, 1, 2, 3, 8))):
            change = self._random.choice(self._CHANGES)
            body = change(self, body)
        return body

    # -- By its bytes

    def _flip(self, body: bytes) -> bytes:
        if not body:
            return b"\x00"
        at = self._random.randrange(len(body))
        return body[:at] + bytes([body[at] ^ 1 << self._random.randrange(8)]) + body[at + 1 :]

    def _cut(self, body: bytes) -> bytes:
        begin, end = self._span(body)
        return body[:begin] + body[end:]

    def _end(self, body: bytes) -> bytes:
        return body[: self._span(body)[0]]

    def _insert(self, body: bytes) -> bytes:
        at, _ = self._span(body)
        return body[:at] + self._random.choice(TOKENS) + body[at:]

    def _repeat(self, body: bytes) -> bytes:
        begin, end = self._span(body)
        times = self._random.choice((2, 2, 10, 300))
        return (body[:begin] + body[begin:end] * times + body[end:])[: 2 << 20]

    def _splice(self, body: bytes) -> bytes:
        other = self._random.choice(self._corpus)
        return body[: self._span(body)[0]] + other[self._span(other)[0] :]

    def _span(self, body: bytes) -> tuple[int, int]:
        first, second = (self._random.randint(0, len(body)) for _ in range(2))
        return min(first, second), max(first, second)

    # -- By what it says

    def _say(self, body: bytes) -> bytes:
        """Put another value into one place."""
        return self._edited(body, lambda holder, key: _put(holder, key, self._value()))

    def _omit(self, body: bytes) -> bytes:
        return self._edited(body, _drop)

    def _add(self, body: bytes) -> bytes:
        def add(holder: Any, _: Any) -> None:
            if isinstance(holder, dict):
                holder[str(self._value())] = self._value()
            else:
                holder.append(self._value())

        return self._edited(body, add)

    def _exchange(self, body: bytes) -> bytes:
        """Put what another message says there into one place."""
        other = _read(self._random.choice(self._corpus))
        places = _places(other)
        if not places:
            return body
        holder, key = self._random.choice(places)
        value = holder[key]
        return self._edited(body, lambda into, at: _put(into, at, value))

    def _twice(self, body: bytes) -> bytes:
        """Name one key twice, which JSON allows."""
        at = body.find(b'"', self._span(body)[0])
        end = body.find(b",", at)
        return body if at < 0 or end < 0 else body[: end + 1] + body[at : end + 1] + body[end + 1 :]

    def _together(self, body: bytes) -> bytes:
        """Make a batch of it and others."""
        many = self._random.choice((1, 2, 3, 10, 255, 256))
        others = [self._random.choice(self._corpus) for _ in range(many)]
        others.insert(self._random.randint(0, many), body)
        return b"[" + self._random.choice((b",", b" , ", b",\n", b",,")).join(others) + b"]"

    def _edited(self, body: bytes, change: Callable[[Any, Any], None]) -> bytes:
        said = _read(body)
        places = _places(said)
        if not places:
            return body
        change(*self._random.choice(places))
        ascii_only = self._random.random() < 0.5
        try:
            return json.dumps(said, ensure_ascii=ascii_only).encode("utf-8", "surrogatepass")
        except (ValueError, RecursionError):
            return body

    def _value(self) -> Any:
        return self._random.choice(VALUES)

    _CHANGES = (
        _flip, _cut, _end, _insert, _repeat, _splice, _twice, _together,
        _say, _say, _say, _say, _omit, _omit, _add, _exchange, _exchange,
    )  # fmt: skip


def _read(body: bytes) -> Any:
    try:
        return json.loads(body)
    except (ValueError, RecursionError):
        return None


def _places(said: Any, depth: int = 0) -> list[tuple[Any, Any]]:
    """Return all places of a value: what holds it, and its key or index there."""
    if depth > 20:
        return []
    keys = (
        list(said) if isinstance(said, dict) else range(len(said)) if isinstance(said, list) else ()
    )
    found: list[tuple[Any, Any]] = []
    for key in keys:
        found.append((said, key))
        found += _places(said[key], depth + 1)
    return found


def _put(holder: Any, key: Any, value: Any) -> None:
    holder[key] = value


def _drop(holder: Any, key: Any) -> None:
    del holder[key]
