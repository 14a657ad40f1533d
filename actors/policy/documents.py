"""Read YAML files within size limits, keeping line numbers for error messages."""

import os
import re
import stat
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import yaml

KeyPath = tuple[str | int, ...]
"""The path to a value: mapping keys and list indexes."""

MAX_DEPTH = 50

# The C parser is several times faster, but PyYAML can be built without it.
_LOADER = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader

_STRING_TAG = "tag:yaml.org,2002:str"
_NUMBER_TAGS = ("tag:yaml.org,2002:int", "tag:yaml.org,2002:float")

_DECIMAL = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?|[-+]?\.(inf|nan)", re.IGNORECASE)
"""Infinity and NaN match because the policy model rejects them with a better message."""


class UnreadableFileError(Exception):
    """A file cannot be read. The message gives the reason but not the path."""


class DocumentError(Exception):
    """The text is not valid YAML, or exceeds a limit. Lines count from 1."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(f"line {line}: {reason}")
        self.line = line
        self.reason = reason


class Problem(NamedTuple):
    """An error at a key of a document. Lines count from 1."""

    line: int
    key: str
    reason: str


class Scalar(NamedTuple):
    """A scalar's source text and the value that YAML gives it."""

    path: KeyPath
    line: int
    text: str
    value: object


class Document(NamedTuple):
    """A parsed YAML document.

    Attributes:
        value: The data, or None if the document is empty. Aliases share one object.
        root: The node tree, with merge keys resolved.
        duplicate_keys: Repeated keys, of which PyYAML silently keeps the last.
    """

    value: Any
    root: yaml.Node | None
    duplicate_keys: tuple[Problem, ...] = ()

    def line_of(self, path: KeyPath) -> int:
        """Return the line of a key or, if it is missing, of its nearest ancestor."""
        return self._locate(path)[1]

    def non_decimal_numbers(self, within: KeyPath = ()) -> Iterator[Scalar]:
        """Yield numbers that are not plain decimals: YAML reads 1:30 as 90 and 010 as 8."""
        for path, node in _walk(self._locate(within)[0]):
            is_number = isinstance(node, yaml.ScalarNode) and node.tag in _NUMBER_TAGS
            if is_number and not _DECIMAL.fullmatch(node.value):
                yield Scalar(path, _line(node), node.value, _construct(node))

    def non_string_keys(self, within: KeyPath = ()) -> Iterator[Scalar]:
        """Yield keys that YAML does not read as strings, such as `5` or `on`."""
        for path, node in _walk(self._locate(within)[0]):
            if isinstance(node, yaml.MappingNode):
                for key, _ in node.value:
                    if key.tag != _STRING_TAG:
                        yield Scalar(path, _line(key), _key_text(key), _construct(key))

    def _locate(self, path: KeyPath) -> tuple[yaml.Node | None, int]:
        """Return the last node that exists along a path, and the line of its key."""
        node = self.root
        line = 1 if node is None else _line(node)
        for part in path:
            if isinstance(node, yaml.MappingNode):
                pairs = [pair for pair in node.value if pair[0].value == str(part)]
                if not pairs:
                    break
                key, node = pairs[-1]  # A mapping's own keys follow and override merged ones.
                line = _line(key)
            elif isinstance(node, yaml.SequenceNode) and isinstance(part, int):
                if part >= len(node.value):
                    break
                node, line = node.value[part], _line(node.value[part])
        return node, line


def read_text(path: Path, max_size: int) -> str:
    """Read a regular UTF-8 file of at most `max_size` bytes, without blocking on a pipe.

    Raises:
        UnreadableFileError: If the path is anything else or cannot be read.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except (OSError, ValueError) as error:  # ValueError: the path contains a NUL.
        raise UnreadableFileError(f"cannot be read: {describe_os_error(error)}") from None
    try:
        mode = os.fstat(descriptor).st_mode
        if not stat.S_ISREG(mode):
            reason = "it is a folder" if stat.S_ISDIR(mode) else "not a regular file"
            raise UnreadableFileError(f"cannot be read: {reason}")
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            content = file.read(max_size + 1)
    except OSError as error:
        raise UnreadableFileError(f"cannot be read: {describe_os_error(error)}") from None
    finally:
        os.close(descriptor)
    if len(content) > max_size:
        raise UnreadableFileError(f"exceeds the size limit of {max_size // 1024} KiB")
    try:
        return content.decode()
    except UnicodeDecodeError as error:
        raise UnreadableFileError(f"cannot be read: it is not UTF-8: {error.reason}") from None


def describe_os_error(error: OSError | ValueError) -> str:
    """Return the operating system's message without the path."""
    return (error.strerror if isinstance(error, OSError) else None) or str(error)


def load(text: str, max_size: int) -> Document:
    """Parse a YAML document, which may use anchors, aliases and merge keys.

    Args:
        text: The YAML source.
        max_size: The size limit after expanding aliases, counting one for each node and one for
            each character of a scalar.

    Raises:
        DocumentError: If the document is invalid, too large, too deeply nested or circular.
    """
    try:
        _check_limits(yaml.parse(text, _LOADER), max_size)
        root = yaml.compose(text, _LOADER)
        # Construction inlines merged keys, after which an override looks like a duplicate.
        duplicates = tuple(_find_duplicate_keys(root))
        return Document(None if root is None else _construct(root), root, duplicates)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        details = (getattr(error, "context", None), getattr(error, "problem", None))
        reason = ", ".join(filter(None, details)) or str(error).partition("\n")[0]
        raise DocumentError(mark.line + 1 if mark else 1, f"invalid YAML: {reason}") from None
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        # PyYAML raises these for invalid scalars, such as the date 2026-02-31.
        raise DocumentError(1, f"invalid YAML value: {error}") from None


@dataclass(slots=True)
class _Extent:
    """The size and nesting depth of a node with its aliases expanded."""

    size: int = 1
    depth: int = 0
    is_open: bool = False


def _check_limits(events: Iterable[yaml.Event], max_size: int) -> None:
    """Measure a document from parser events, before any nodes are built.

    Nested aliases can expand exponentially, and deep nesting overflows the C parser's stack.
    """
    anchors: dict[str | None, _Extent] = {}
    parents = [_Extent(size=0)]
    for event in events:
        line = event.start_mark.line + 1 if event.start_mark else 1
        if isinstance(event, yaml.ScalarEvent):
            node = anchors[event.anchor] = _Extent(size=1 + len(event.value))
        elif isinstance(event, yaml.CollectionStartEvent):
            node = anchors[event.anchor] = _Extent(depth=1, is_open=True)
        elif isinstance(event, yaml.CollectionEndEvent):
            node = parents.pop()
            node.is_open = False
        elif isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors or anchors[event.anchor].is_open:
                raise DocumentError(line, f"alias *{event.anchor} is undefined or circular")
            node = anchors[event.anchor]
        else:
            continue
        _add_node(node, parents, line, max_size)


def _add_node(node: _Extent, parents: list[_Extent], line: int, max_size: int) -> None:
    """Enter an open collection, or add a complete node to its parent's totals."""
    if len(parents) - 1 + node.depth > MAX_DEPTH:
        raise DocumentError(line, f"nested too deeply (more than {MAX_DEPTH} levels)")
    if node.is_open:
        parents.append(node)
        return
    parent = parents[-1]
    parent.size += node.size
    parent.depth = max(parent.depth, node.depth + 1)
    if parent.size > max_size:
        reason = f"exceeds the size limit of {max_size // 1024} KiB after expanding aliases"
        raise DocumentError(line, reason)


def _find_duplicate_keys(root: yaml.Node | None) -> Iterator[Problem]:
    for _, node in _walk(root):
        if isinstance(node, yaml.MappingNode):
            lines: dict[str, int] = {}
            for key, _ in node.value:
                name, line = _key_text(key), _line(key)
                if name in lines:
                    yield Problem(line, name, f"duplicate key, first set on line {lines[name]}")
                lines.setdefault(name, line)


def _walk(root: yaml.Node | None) -> Iterator[tuple[KeyPath, yaml.Node]]:
    """Yield a node and its descendants with their paths, visiting aliased nodes only once."""
    pending: list[tuple[KeyPath, yaml.Node]] = [] if root is None else [((), root)]
    visited = set()
    while pending:
        path, node = pending.pop()
        if node in visited:
            continue
        visited.add(node)
        yield path, node
        if isinstance(node, yaml.MappingNode):
            pending += reversed([((*path, _key_text(key)), value) for key, value in node.value])
        elif isinstance(node, yaml.SequenceNode):
            pending += reversed([((*path, index), item) for index, item in enumerate(node.value)])


def _construct(node: yaml.Node) -> object:
    return yaml.SafeLoader("").construct_document(node)


def _key_text(node: yaml.Node) -> str:
    return node.value if isinstance(node, yaml.ScalarNode) else "?"


def _line(node: yaml.Node) -> int:
    return int(node.start_mark.line) + 1
