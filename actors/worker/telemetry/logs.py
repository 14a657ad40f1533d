"""Structured logging to standard error, as readable text or JSON lines."""

import io
import logging
import sys
from typing import Literal, TextIO, cast

import structlog
from structlog.typing import EventDict, ExcInfo, FilteringBoundLogger, Processor, WrappedLogger

from actors.worker.telemetry import standard_error
from statecharts.base.formatting import escape_unprintable

_TRACEBACKS = structlog.processors.ExceptionRenderer(
    # Local variables are left out, because they may hold cards or secrets.
    structlog.tracebacks.ExceptionDictTransformer(show_locals=False)
)


class StructlogHandler(logging.Handler):
    """Forwards warnings and errors from the standard `logging` module to structlog."""

    def __init__(self, log: FilteringBoundLogger) -> None:
        super().__init__(logging.WARNING)
        self._log = log

    def emit(self, record: logging.LogRecord) -> None:
        error = record.exc_info[1] if record.exc_info else None
        self._log.log(
            record.levelno,
            "library_log",
            message=record.getMessage(),
            logger=record.name,
            exc_info=error,
        )


def create_logger(
    log_format: Literal["auto", "console", "json"], level: str
) -> FilteringBoundLogger:
    """Create a logger. From now on, the process drops lines if its log is not being read.

    Args:
        log_format: `auto` selects `console` on a terminal and `json` otherwise.
        level: The minimum level, such as `info`.
    """
    standard_error.limit_waiting()
    is_terminal = sys.stderr.isatty()
    renderers: list[Processor]
    if log_format == "console" or (log_format == "auto" and is_terminal):
        console = structlog.dev.ConsoleRenderer(
            colors=is_terminal, exception_formatter=_plain_traceback
        )
        renderers = [_escape_values, console]
    else:
        renderers = [_TRACEBACKS, structlog.processors.JSONRenderer()]
    return cast(
        "FilteringBoundLogger",
        structlog.wrap_logger(
            structlog.WriteLogger(sys.stderr),  # One write per line: workers may share a pipe.
            wrapper_class=structlog.make_filtering_bound_logger(level),
            processors=[
                structlog.processors.add_log_level,
                structlog.processors.TimeStamper(fmt="iso", utc=True),
                *renderers,
            ],
        ),
    )


class _Verbatim:
    """Wraps escaped text, so that the console renderer does not escape it again."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


def _escape_values(_log: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Escape control characters, so that untrusted values cannot inject terminal commands.

    The console renderer itself prints strings without spaces verbatim.
    """
    for name, value in event.items():
        if not isinstance(value, str) or value.isprintable():
            continue
        if name == "event":
            event[name] = escape_unprintable(value)
        else:
            event[name] = _Verbatim(repr(value))
    return event


def _plain_traceback(out: TextIO, info: ExcInfo) -> None:
    """Write a traceback with control characters escaped and without local variables."""
    text = io.StringIO()
    structlog.dev.plain_traceback(text, info)
    out.write("\n".join(escape_unprintable(line) for line in text.getvalue().split("\n")))
