"""The client's logger, and a filter for aiormq's."""

import logging

from aio_pika.exceptions import CONNECTION_EXCEPTIONS

log = logging.getLogger("seatwarden_client")


def replace_traceback(record: logging.LogRecord) -> bool:
    """Reduce the traceback that aiormq logs for every lost connection to its cause."""
    if not record.exc_info:
        return True
    _, error, _ = record.exc_info
    if isinstance(error, CONNECTION_EXCEPTIONS):
        record.msg = f"{record.getMessage()}: {error!r}"
        record.args = ()
        record.exc_info = None
    return True
