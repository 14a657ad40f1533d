"""The log, on standard error: for people on a terminal, JSON lines for machines."""

from __future__ import annotations

import io
import logging
import sys
from typing import Literal, TextIO, cast

import structlog
from structlog.typing import EventDict, ExcInfo, FilteringBoundLogger, Processor, WrappedLogger

from statecharts.base.formatting import escape_unprintable

_TRACEBACKS = structlog.processors.ExceptionRenderer(
    structlog.tracebacks.ExceptionDictTransformer(show_locals=False)  # they hold cards and secrets
)


class StructlogHandler(logging.Handler):
    """What libraries and asyncio itself log, as lines of ours."""

    def __init__(self, log: FilteringBoundLogger) -> None:
        super().__init__(logging.WARNING)
        self._log = log

    def emit(self, record: logging.LogRecord) -> None:
        fault = record.exc_info[1] if record.exc_info else None
        self._log.log(record.levelno, record.getMessage(), by=record.name, exc_info=fault)


def create_logger(form: Literal["auto", "console", "json"], level: str) -> FilteringBoundLogger:
    """Return a log; nothing global is changed."""
    for_people = sys.stderr.isatty() if form == "auto" else form == "console"
    ends: list[Processor] = (
        [
            _harmless,
            structlog.dev.ConsoleRenderer(
                colors=sys.stderr.isatty(), exception_formatter=_plain_traceback
            ),
        ]
        if for_people
        else [_TRACEBACKS, structlog.processors.JSONRenderer()]
    )
    return cast(
        "FilteringBoundLogger",
        structlog.wrap_logger(
            structlog.PrintLogger(sys.stderr),
            wrapper_class=structlog.make_filtering_bound_logger(
                logging.getLevelNamesMapping()[level.upper()]
            ),
            processors=[
                structlog.processors.add_log_level,
                structlog.processors.TimeStamper(fmt="iso", utc=True),
                *ends,
            ],
        ),
    )


class _Quoted:
    """What is to be printed as it stands: the renderer asks all but strings for their `repr`."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


def _harmless(_log: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Escape what others have chosen, such as ids, so that it cannot act on a terminal.

    The renderer quotes strings with a space in them, and prints all others as they are.
    """
    for name, value in event.items():
        if isinstance(value, str) and not value.isprintable():
            event[name] = escape_unprintable(value) if name == "event" else _Quoted(repr(value))
    return event


def _plain_traceback(out: TextIO, info: ExcInfo) -> None:
    """Write a traceback: without local variables, and with its message, of others too, escaped."""
    text = io.StringIO()
    structlog.dev.plain_traceback(text, info)
    out.write("\n".join(escape_unprintable(line) for line in text.getvalue().split("\n")))
