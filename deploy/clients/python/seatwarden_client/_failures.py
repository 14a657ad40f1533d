"""Describe why a connection to the broker has failed, and how to fix that."""

import asyncio
from urllib.parse import unquote, urlsplit

from aio_pika.exceptions import (
    CONNECTION_EXCEPTIONS,
    AMQPConnectionError,
    AuthenticationError,
    ChannelNotFoundEntity,
    ChannelPreconditionFailed,
    InvalidFrameError,
    ProbableAuthenticationError,
)
from aiormq.exceptions import ChannelAccessRefused

START_A_WORKER = "start a worker on this virtual host with `seatwarden run`"
CUT_OFF = "the connection was cut off; check the broker, the network and any proxy"
_NO_KEY_USAGE = (
    "TLS: the certificate of the broker's CA lacks the extension keyUsage, which Python requires;"
    " issue that certificate again from the same key, with keyUsage"
)


def describe(url: str, error: BaseException) -> tuple[str, BaseException | None]:
    """Describe a link's failure, and return the error too if its traceback is worth logging."""
    if isinstance(error, ChannelNotFoundEntity) and "no exchange" in str(error):
        return f"{error}; {START_A_WORKER}", None
    if reason := denial_reason(url, error):
        return reason, None
    # aiormq gives no text if the socket ends between two frames, or during the TLS handshake.
    if type(error) in {Exception, AMQPConnectionError} and not error.args:
        return CUT_OFF, None
    if "does not include key usage extension" in str(error):
        return _NO_KEY_USAGE, None
    name = type(error).__name__
    if isinstance(error, (*CONNECTION_EXCEPTIONS, asyncio.CancelledError)):
        detail = str(error) or "the broker did not answer"
        return f"{name}: {detail}", None
    return f"{name}: {error}", error


def denial_reason(url: str, error: BaseException) -> str | None:
    """Return the likely cause and the fix if the broker has refused the client."""
    match error:
        case AuthenticationError() | ProbableAuthenticationError():
            return f"the login was refused; check the URL's user and password: {error}"
        case ChannelAccessRefused():
            return f"{error}; connect as a broker user with the permissions of this role"
        case ChannelPreconditionFailed() if "user_id" in str(error):
            return f"{error}; pass the authenticated user's name as user_id"
        case InvalidFrameError() if "Connection.Close" in str(error):  # aiormq drops the reason.
            vhost = unquote(urlsplit(url).path[1:]) or "/"
            return (
                f"the virtual host {vhost!r} was refused; check that it exists and is running,"
                " and that the user has permissions on it and is within its connection limits"
            )
    return None
