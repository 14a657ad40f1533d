"""Random mutations of a message's bytes and of its JSON structure."""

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
    None, True, False, 0, 1, -1, 0.5, -0.0, 1e308, 5e-324, 600, 600.0001, 10**38 - 1, 10**38, 2**63,
    2**64, 10**400, "", "0", "0.50", "1e3", "٣", "-1", "+1", " 1", "x" * 256, "x" * 257, "\x00",
    "\u202e", "\U0001d7d9", "t1", "t1/1", "t1/10", "t1/11", "t1/1\n", "-", [], {}, [[]], [0],
    ["As"], ["As", "As"], {"a": 1}, "2026-01-01T00:00:00Z", "2026-01-01T00:00:00",
    "0001-01-01T00:00:00+23:59",
    "9999-12-31T23:59:59-23:59", "2016-12-31T23:59:60Z", "2026-01-01T00:00:20.0000001Z", "all",
    "00-" + "a" * 32 + "-" + "b" * 16 + "-01", "betting", "discard", "draw", "bring_in", "cash",
    "tournament", "adda52", "nobody's", "1.0", "engine", "decision", "player", "crazy pineapple",
)  # fmt: skip


class Mutator:
    """Generates messages by mutating and combining those of a corpus."""

    def __init__(self, random: Random, corpus: Sequence[bytes]) -> None:
        self._random = random
        self._corpus = corpus

    def generate(self) -> bytes:
        """Return a mutated message from the corpus."""
        return self.mutate(self._random.choice(self._corpus))

    def mutate(self, body: bytes) -> bytes:
        """Apply one or more random mutations."""
        for _ in range(self._random.choice((1, 1, 1, 2, 3, 8))):
            mutation = self._random.choice(self._MUTATIONS)
            body = mutation(self, body)
        return body

    # -- Byte mutations

    def _flip_bit(self, body: bytes) -> bytes:
        if not body:
            return b"\x00"
        at = self._random.randrange(len(body))
        return body[:at] + bytes([body[at] ^ 1 << self._random.randrange(8)]) + body[at + 1 :]

    def _delete_span(self, body: bytes) -> bytes:
        begin, end = self._span(body)
        return body[:begin] + body[end:]

    def _truncate(self, body: bytes) -> bytes:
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

    # -- JSON mutations

    def _replace_value(self, body: bytes) -> bytes:
        return self._edit_json(body, lambda container, key: _put(container, key, self._value()))

    def _remove_value(self, body: bytes) -> bytes:
        return self._edit_json(body, _drop)

    def _add_value(self, body: bytes) -> bytes:
        def add(container: Any, _: Any) -> None:
            if isinstance(container, dict):
                container[str(self._value())] = self._value()
            else:
                container.append(self._value())

        return self._edit_json(body, add)

    def _copy_value(self, body: bytes) -> bytes:
        """Replace a value with one from another message."""
        other = _parse(self._random.choice(self._corpus))
        locations = _locations(other)
        if not locations:
            return body
        container, key = self._random.choice(locations)
        value = container[key]
        return self._edit_json(body, lambda into, at: _put(into, at, value))

    def _duplicate_key(self, body: bytes) -> bytes:
        """Repeat a key, which JSON allows."""
        at = body.find(b'"', self._span(body)[0])
        end = body.find(b",", at)
        return body if at < 0 or end < 0 else body[: end + 1] + body[at : end + 1] + body[end + 1 :]

    def _wrap_in_batch(self, body: bytes) -> bytes:
        count = self._random.choice((1, 2, 3, 10, 255, 256))
        others = [self._random.choice(self._corpus) for _ in range(count)]
        others.insert(self._random.randint(0, count), body)
        return b"[" + self._random.choice((b",", b" , ", b",\n", b",,")).join(others) + b"]"

    def _edit_json(self, body: bytes, mutation: Callable[[Any, Any], None]) -> bytes:
        document = _parse(body)
        locations = _locations(document)
        if not locations:
            return body
        mutation(*self._random.choice(locations))
        ascii_only = self._random.random() < 0.5
        try:
            return json.dumps(document, ensure_ascii=ascii_only).encode("utf-8", "surrogatepass")
        except ValueError, RecursionError:
            return body

    def _value(self) -> Any:
        return self._random.choice(VALUES)

    _MUTATIONS = (
        _flip_bit, _delete_span, _truncate, _insert, _repeat, _splice, _duplicate_key,
        _wrap_in_batch, _replace_value, _replace_value, _replace_value, _replace_value,
        _remove_value, _remove_value, _add_value, _copy_value, _copy_value,
    )  # fmt: skip


def _parse(body: bytes) -> Any:
    try:
        return json.loads(body)
    except ValueError, RecursionError:
        return None


def _locations(document: Any, depth: int = 0) -> list[tuple[Any, Any]]:
    """Return the container and the key or index of every nested value."""
    if depth > 20:
        return []
    keys = (
        list(document)
        if isinstance(document, dict)
        else range(len(document))
        if isinstance(document, list)
        else ()
    )
    locations: list[tuple[Any, Any]] = []
    for key in keys:
        locations.append((document, key))
        locations += _locations(document[key], depth + 1)
    return locations


def _put(container: Any, key: Any, value: Any) -> None:
    container[key] = value


def _drop(container: Any, key: Any) -> None:
    del container[key]
