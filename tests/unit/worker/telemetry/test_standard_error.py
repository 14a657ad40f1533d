"""What a reader finds in a log that could not always be written."""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import BinaryIO

import pytest

from actors.worker.telemetry.standard_error import LossyFile

LONG_LINE = b"x" * 2_000_000 + b"\n"
"""More than a pipe holds."""
Pipe = tuple[BinaryIO, LossyFile]


@pytest.fixture(params=[True, False], ids=["blocking", "non-blocking"])
def pipe(request: pytest.FixtureRequest) -> Iterator[Pipe]:
    reading, writing = os.pipe()
    os.set_blocking(writing, request.param)
    with os.fdopen(reading, "rb") as reader, LossyFile(writing) as file:
        yield reader, file
    os.close(writing)


def drain(reader: BinaryIO) -> bytes:
    os.set_blocking(reader.fileno(), False)
    content = b""
    with suppress(BlockingIOError):
        while True:
            content += os.read(reader.fileno(), len(LONG_LINE))
    return content


def test_log_resumes_on_a_new_line_once_it_is_read_again(pipe: Pipe) -> None:
    reader, file = pipe
    file.max_wait_seconds = 0.01
    file.write(LONG_LINE)
    file.write(b"dropped\n")
    assert set(drain(reader)) == set(b"x")
    file.write(b"first\n")
    file.write(b"second\n")
    assert drain(reader) == b"\nfirst\nsecond\n"
    assert file.dropped_lines == 2


def test_lines_are_counted_after_the_reader_has_exited(pipe: Pipe) -> None:
    reader, file = pipe
    reader.close()
    file.write(b"one\ntwo\n")
    assert file.dropped_lines == 2


def test_nothing_is_dropped_without_a_limit(pipe: Pipe) -> None:
    reader, file = pipe
    with ThreadPoolExecutor() as threads:
        content = threads.submit(reader.read, len(LONG_LINE))
        file.write(LONG_LINE)
    assert content.result() == LONG_LINE
    assert file.dropped_lines == 0


def test_terminal_that_is_not_read_does_not_block() -> None:
    controller, terminal = os.openpty()
    shared = os.dup(terminal)
    with LossyFile(terminal) as file:
        file.max_wait_seconds = 0.01
        file.unblock_terminal()
        file.write(LONG_LINE)
    assert file.dropped_lines == 1
    assert os.get_blocking(shared)
    for descriptor in (controller, terminal, shared):
        os.close(descriptor)
