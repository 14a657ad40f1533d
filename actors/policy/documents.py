"""YAML texts that people write: what they say, where it stands, and what is wrong with them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

import yaml

Place = tuple[str | int, ...]
"""Where a value stands: keys, and places in lists."""


class Wrong(NamedTuple):
    """One thing that is wrong; `line` counts from 1."""

    line: int
    key: str
    reason: str


class DocumentError(Exception):
    """A text that is not YAML, or not YAML that can be read."""

    def __init__(self, line: int, reason: str) -> None:
        """`line` counts from 1."""
        super().__init__(f"line {line}: {reason}")
        self.line = line
        self.reason = reason


class Spelt(NamedTuple):
    """A number that is not written as people write one."""

    place: Place
    line: int
    written: str
    read: object
    """What YAML makes of it."""


class Document(NamedTuple):
    """What a text says, and the nodes that know its lines; None and None of an empty one."""

    value: Any
    root: yaml.Node | None

    def line_of(self, place: Place) -> int:
        """Return the line of a key, or of the nearest thing around it that the text has."""
        node, line = self.root, 0
        if node is not None:
            line = node.start_mark.line
        for part in place:
            if isinstance(node, yaml.MappingNode):
                pair = next((pair for pair in node.value if pair[0].value == str(part)), None)
                if pair is None:
                    break
                line, node = pair[0].start_mark.line, pair[1]
            elif isinstance(node, yaml.SequenceNode) and isinstance(part, int):
                if part >= len(node.value):  # what is missing
                    break
                node = node.value[part]
                line = node.start_mark.line
        return line + 1

    def given_twice(self) -> Iterator[Wrong]:
        """Yield keys that a mapping has twice: YAML would silently take the last."""
        if self.root is not None:
            yield from _given_twice(self.root, frozenset())

    def odd_numbers(self, within: Place = ()) -> Iterator[Spelt]:
        """Yield numbers that are no plain decimals: 1:30 is 90 to YAML, 010 is 8, 0x10 is 16."""
        for place, node in _scalars(self.root, ()):
            if place[: len(within)] != within or node.tag not in _NUMBERS:
                continue
            if not _DECIMAL.fullmatch(node.value):
                read = yaml.SafeLoader("").construct_document(node)
                yield Spelt(place[len(within) :], node.start_mark.line + 1, node.value, read)

    def odd_keys(self, within: Place = ()) -> Iterator[Spelt]:
        """Yield keys that are no text."""
        for place, node in _mappings(self.root, ()):
            for key, _ in node.value:
                if place[: len(within)] == within and key.tag != _TEXT:
                    read = yaml.SafeLoader("").construct_document(key)
                    yield Spelt(place[len(within) :], key.start_mark.line + 1, key.value, read)


_TEXT = "tag:yaml.org,2002:str"
_NUMBERS = ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float")
_DECIMAL = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?|[-+]?\.(inf|nan)", re.IGNORECASE)
"""The infinite are told by who reads the value: no number can be that."""


class _NotTakenError(yaml.MarkedYAMLError):
    """YAML that can be read, and is not taken here."""


class _Loader(yaml.SafeLoader):
    """Takes no aliases: a short text could stand for a huge value."""

    def compose_node(self, parent: yaml.Node | None, index: int) -> yaml.Node | None:
        event = self.peek_event()  # type: ignore[no-untyped-call]
        if name := getattr(event, "anchor", None):
            sign = "*" if isinstance(event, yaml.AliasEvent) else "&"
            raise _NotTakenError(
                problem=f"anchors and aliases ({sign}{name}) are not taken here: write it out",
                problem_mark=event.start_mark if event else None,
            )
        return super().compose_node(parent, index)

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        for key, _ in node.value:
            if key.tag == "tag:yaml.org,2002:merge":
                raise _NotTakenError(
                    problem="merge keys (<<) are not taken here: write the keys out",
                    problem_mark=key.start_mark,
                )
        super().flatten_mapping(node)


def load(text: str) -> Document:
    """Read a text, which may have no aliases in it; raises DocumentError."""
    loader = None
    try:
        loader = _Loader(text)
        root = loader.get_single_node()
        return Document(None if root is None else loader.construct_document(root), root)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        problem = getattr(error, "problem", None) or str(error).partition("\n")[0]
        told = problem if isinstance(error, _NotTakenError) else f"not YAML: {problem}"
        raise DocumentError(mark.line + 1 if mark else 1, told) from None
    except RecursionError:
        raise DocumentError(1, "not YAML that can be read: nested too deeply") from None
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        # A value that is not what its form or its tag says, such as the date 2026-02-31.
        raise DocumentError(1, f"not YAML that can be read: {error}") from None
    finally:
        if loader is not None:
            loader.dispose()


def _nodes(node: yaml.Node | None, place: Place) -> Iterator[tuple[Place, yaml.Node]]:
    """Yield everything that a text has, with its place."""
    if node is None:
        return
    yield place, node
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield from _nodes(value, (*place, _key(key)))
    elif isinstance(node, yaml.SequenceNode):
        for number, one in enumerate(node.value):
            yield from _nodes(one, (*place, number))


def _key(node: yaml.Node) -> str:
    return node.value if isinstance(node, yaml.ScalarNode) else "?"


def _scalars(node: yaml.Node | None, place: Place) -> Iterator[tuple[Place, yaml.ScalarNode]]:
    return ((at, one) for at, one in _nodes(node, place) if isinstance(one, yaml.ScalarNode))


def _mappings(node: yaml.Node | None, place: Place) -> Iterator[tuple[Place, yaml.MappingNode]]:
    return ((at, one) for at, one in _nodes(node, place) if isinstance(one, yaml.MappingNode))


def _given_twice(node: yaml.Node, seen: frozenset[int]) -> Iterator[Wrong]:
    if id(node) in seen:
        return
    seen |= {id(node)}
    if isinstance(node, yaml.MappingNode):
        lines: dict[str, int] = {}
        for key, value in node.value:
            line = key.start_mark.line + 1
            if key.value in lines:
                yield Wrong(line, str(key.value), f"stands in line {lines[key.value]} already")
            elif isinstance(key.value, str):
                lines[key.value] = line
            yield from _given_twice(value, seen)
    elif isinstance(node, yaml.SequenceNode):
        for one in node.value:
            yield from _given_twice(one, seen)
