"""Read the text files that users give to commands, within a size limit.

Every file is UTF-8. It may start with a byte-order mark, which Windows programs often add.
"""

import codecs
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO

KIB = 1024
MIB = 1024 * KIB
MAX_SECRET_SIZE = 64 * KIB
MAX_LINE_SIZE = MIB

Opener = Callable[[str, int], int]


class FileError(ValueError):
    """A file cannot be used. The message gives the cause, but no file name and no content."""


def read_text(path: Path, max_size: int, opener: Opener | None = None) -> str:
    """Return the text of a file or pipe. `opener` is as for `open`.

    Raises:
        FileError: If it cannot be read, has more than `max_size` bytes or is not UTF-8.
    """
    try:
        return read_bytes(path, max_size, opener).decode("utf-8-sig")
    except UnicodeDecodeError:
        raise FileError("cannot be read: it is not UTF-8; save it with that encoding") from None


def read_bytes(path: Path, max_size: int, opener: Opener | None = None) -> bytes:
    """Return the content of a file or pipe. `opener` is as for `open`.

    Raises:
        FileError: If it cannot be read, or has more than `max_size` bytes.
    """
    try:
        with open(path, "rb", opener=opener) as file:
            content = file.read(max_size + 1)
    except (OSError, ValueError) as error:  # ValueError: the path contains a NUL.
        raise FileError(describe_unreadable(error)) from None
    if len(content) > max_size:
        raise FileError(describe_limit(max_size))
    return content


def read_secret(file: Path, content: str = "password") -> str:
    """Read a one-line file, or raise a `ValueError` that never includes its content."""
    try:
        lines = read_text(file, MAX_SECRET_SIZE).splitlines()
    except FileError as error:
        raise ValueError(f"{file} {error}") from None
    if not lines or not lines[0] or any(line.strip() for line in lines[1:]):
        raise ValueError(f"{file} must contain only the {content}, on one line")
    return lines[0]


def read_lines(file: BinaryIO) -> Iterator[bytes]:
    """Yield the lines of a stream, without decoding them.

    A byte-order mark is removed from every line, because the stream may join several files.

    Raises:
        FileError: If a line has more than `MAX_LINE_SIZE` bytes.
    """
    number = 0
    while line := file.readline(MAX_LINE_SIZE + 1):
        number += 1
        if len(line) > MAX_LINE_SIZE:
            raise FileError(f"line {number} {describe_limit(MAX_LINE_SIZE)}")
        yield line.removeprefix(codecs.BOM_UTF8)


def describe_unreadable(error: OSError | ValueError) -> str:
    """Return the reason why a file or folder could not be opened."""
    if isinstance(error, IsADirectoryError):
        return "cannot be read: it is a folder"
    return f"cannot be read: {getattr(error, 'strerror', None) or error}"


def describe_limit(max_size: int) -> str:
    """Return the reason for refusing a file that is too large.

    >>> describe_limit(256 * KIB), describe_limit(8 * MIB)
    ('exceeds the size limit of 256 KiB', 'exceeds the size limit of 8 MiB')
    """
    size = f"{max_size // KIB} KiB" if max_size % MIB else f"{max_size // MIB} MiB"
    return f"exceeds the size limit of {size}"
