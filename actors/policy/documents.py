"""Read YAML files safely, keeping line numbers for error messages."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import yaml

KeyPath = tuple[str | int, ...]
"""The path to a value: mapping keys and list indexes."""


MAX_BYTES = 256 * 1024
_TEXT = "tag:yaml.org,2002:str"

_NUMBERS = ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float")

_DECIMAL = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?|[-+]?\.(inf|nan)", re.IGNORECASE)
"""Infinity and NaN match because the model rejects them with a better message."""


class UnreadableFileError(Exception):
    """A file cannot be read. The message gives the reason but not the path."""


class Problem(NamedTuple):
    """An error at a key of a document. Lines count from 1."""

    line: int
    key: str
    reason: str


class DocumentError(Exception):
    """The text is not valid YAML, or uses an unsupported feature."""

    def __init__(self, line: int, reason: str) -> None:
        """`line` counts from 1."""
        super().__init__(f"line {line}: {reason}")
        self.line = line
        self.reason = reason


class Scalar(NamedTuple):
    """A scalar as it was written and as YAML interprets it."""

    path: KeyPath
    line: int
    written: str
    value: object


class Document(NamedTuple):
    """A parsed value and its YAML node tree. Both are None for an empty document."""

    value: Any
    root: yaml.Node | None

    def line_of(self, place: KeyPath) -> int:
        """Return the line of a key or, if it is missing, of its nearest ancestor."""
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
                if part >= len(node.value):
                    break
                node = node.value[part]
                line = node.start_mark.line
        return line + 1

    def duplicate_keys(self) -> Iterator[Problem]:
        """Yield repeated keys, of which YAML silently keeps the last."""
        for _, node in _mappings(self.root, ()):
            lines: dict[str, int] = {}
            for key, _ in node.value:
                name, line = _key(key), key.start_mark.line + 1
                if name in lines:
                    yield Problem(line, name, f"stands in line {lines[name]} already")
                lines.setdefault(name, line)

    def non_decimal_numbers(self, within: KeyPath = ()) -> Iterator[Scalar]:
        """Yield numbers that are not plain decimals: YAML reads 1:30 as 90 and 010 as 8."""
        for place, node in _scalars(self.root, ()):
            if place[: len(within)] != within or node.tag not in _NUMBERS:
                continue
            if not _DECIMAL.fullmatch(node.value):
                value = yaml.SafeLoader("").construct_document(node)
                yield Scalar(place[len(within) :], node.start_mark.line + 1, node.value, value)

    def non_string_keys(self, within: KeyPath = ()) -> Iterator[Scalar]:
        """Yield keys that YAML does not read as strings, such as `5` or `on`."""
        for place, node in _mappings(self.root, ()):
            for key, _ in node.value:
                if place[: len(within)] == within and key.tag != _TEXT:
                    value = yaml.SafeLoader("").construct_document(key)
                    yield Scalar(place[len(within) :], key.start_mark.line + 1, key.value, value)


class _UnsupportedError(yaml.MarkedYAMLError):
    """Valid YAML that this loader rejects."""


class _Loader(yaml.SafeLoader):
    """Rejects aliases, with which a short text can expand to a huge value."""

    def compose_node(self, parent: yaml.Node | None, index: int) -> yaml.Node | None:
        event = self.peek_event()  # type: ignore[no-untyped-call]
        if name := getattr(event, "anchor", None):
            sign = "*" if isinstance(event, yaml.AliasEvent) else "&"
            raise _UnsupportedError(
                problem=f"anchors and aliases ({sign}{name}) are not taken here: write it out",
                problem_mark=event.start_mark if event else None,
            )
        return super().compose_node(parent, index)

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        for key, _ in node.value:
            if key.tag == "tag:yaml.org,2002:merge":
                raise _UnsupportedError(
                    problem="merge keys (<<) are not taken here: write the keys out",
                    problem_mark=key.start_mark,
                )
        super().flatten_mapping(node)


def read_text(path: Path) -> str:
    """Read a regular UTF-8 file of at most `MAX_BYTES`, without blocking on a pipe.

    Raises:
        UnreadableFileError: If the path is anything else or cannot be read.

    """
    try:
        # A path with a NUL in it is a ValueError.
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except (OSError, ValueError) as error:
        raise UnreadableFileError(f"cannot be read: {describe_os_error(error)}") from None
    try:
        mode = os.fstat(descriptor).st_mode
        if not stat.S_ISREG(mode):
            what = "a folder" if stat.S_ISDIR(mode) else "a pipe, a socket or a device"
            raise UnreadableFileError(f"cannot be read: it is {what}, and no file")
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            content = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise UnreadableFileError(f"cannot be read: {describe_os_error(error)}") from None
    finally:
        os.close(descriptor)
    if len(content) > MAX_BYTES:
        raise UnreadableFileError(f"is larger than {MAX_BYTES // 1024} KiB, and so not read")
    try:
        return content.decode()
    except UnicodeDecodeError as error:
        raise UnreadableFileError(f"cannot be read: it is not UTF-8: {error.reason}") from None


def describe_os_error(error: OSError | ValueError) -> str:
    """Return the operating system's message without the path."""
    return (error.strerror if isinstance(error, OSError) else None) or str(error)


def load(text: str) -> Document:
    """Parse a YAML document.

    Raises:
        DocumentError: If it is invalid or uses anchors, aliases or merge keys.

    """
    loader = None
    try:
        loader = _Loader(text)
        root = loader.get_single_node()
        return Document(None if root is None else loader.construct_document(root), root)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        problem = getattr(error, "problem", None) or str(error).partition("\n")[0]
        reason = problem if isinstance(error, _UnsupportedError) else f"not YAML: {problem}"
        raise DocumentError(mark.line + 1 if mark else 1, reason) from None
    except RecursionError:
        raise DocumentError(1, "not YAML that can be read: nested too deeply") from None
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        # PyYAML raises these for invalid scalars, such as the date 2026-02-31.
        raise DocumentError(1, f"not YAML that can be read: {error}") from None
    finally:
        if loader is not None:
            loader.dispose()


def _nodes(node: yaml.Node | None, place: KeyPath) -> Iterator[tuple[KeyPath, yaml.Node]]:
    """Yield a node and its descendants, each with its path."""
    if node is None:
        return
    yield place, node
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield from _nodes(value, (*place, _key(key)))
    elif isinstance(node, yaml.SequenceNode):
        for number, child in enumerate(node.value):
            yield from _nodes(child, (*place, number))


def _key(node: yaml.Node) -> str:
    return node.value if isinstance(node, yaml.ScalarNode) else "?"


def _scalars(node: yaml.Node | None, place: KeyPath) -> Iterator[tuple[KeyPath, yaml.ScalarNode]]:
    return ((at, child) for at, child in _nodes(node, place) if isinstance(child, yaml.ScalarNode))


def _mappings(node: yaml.Node | None, place: KeyPath) -> Iterator[tuple[KeyPath, yaml.MappingNode]]:
    return ((at, child) for at, child in _nodes(node, place) if isinstance(child, yaml.MappingNode))
