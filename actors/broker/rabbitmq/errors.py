"""Translation of aiormq and socket errors into transport errors."""

import asyncio
import errno
import socket
import ssl

from aiormq.exceptions import (
    AMQPError,
    ChannelAccessRefused,
    ChannelLockedResource,
    ChannelNotFoundEntity,
    ChannelPreconditionFailed,
    InvalidFrameError,
    ProbableAuthenticationError,
)
from aiormq.exceptions import (
    AuthenticationError as AuthMechanismError,
)

from actors.broker.transport import (
    AccessRefusedError,
    AuthenticationError,
    ConnectError,
    TopologyConflictError,
    TransportError,
    VhostAccessError,
)

CONNECTION_ERRORS = (AMQPError, OSError, RuntimeError)

_REFUSED = "connection refused, nobody listens there"
_HUNG_UP = "it hung up; is that a RabbitMQ?"
# The TLS alert is lost if the broker resets the connection before the client reads it.
_HUNG_UP_IN_TLS = (
    "it hung up once TLS was spoken: it wants a certificate of ours (SEATWARDEN_AMQP_CERT_FILE), or"
    " does not accept the one that was shown; the broker's log says which"
)
# aiormq does not expose the broker's reply text for this error.
_VHOST_DENIED = (
    "the broker does not let this user into the virtual host: it is unknown, or not permitted, or"
    " full; the broker's log says which"
)

_CAUSES: tuple[tuple[type[BaseException], str], ...] = (
    (TimeoutError, "no answer in time"),
    (ProbableAuthenticationError, "wrong user name or password ({})"),
    (AuthMechanismError, "the broker and this client share no way to log in ({})"),
    (InvalidFrameError, _VHOST_DENIED),
    (socket.gaierror, "the host's name was not found ({})"),
    (ssl.SSLCertVerificationError, "TLS: the broker's certificate is not accepted: {}"),
    (ssl.SSLError, "TLS failed: {}"),
    (ConnectionRefusedError, _REFUSED),
    (ConnectionResetError, _HUNG_UP),
    (asyncio.IncompleteReadError, _HUNG_UP),
)


class NotFoundError(TransportError):
    """The queue or exchange does not exist (AMQP 404)."""


def is_connection_error(error: BaseException) -> bool:
    """Return whether an operation failed because its connection or channel closed.

    aiormq cancels pending operations after missed heartbeats, and fails them with a bare
    `Exception` when the socket closes without a reason.
    """
    return (
        isinstance(error, (*CONNECTION_ERRORS, asyncio.CancelledError)) or type(error) is Exception
    )


def describe(error: BaseException | None) -> str:
    """Return the reason why a connection or channel closed."""
    if isinstance(error, asyncio.CancelledError):
        return "the broker gave no sign of life"
    detail = [part for part in error.args if isinstance(part, str)] if error else []
    return " ".join(detail) or "the broker ended the connection without a word"


_CERTIFICATE_HINTS: tuple[tuple[str, str], ...] = (
    ("Hostname mismatch", "it is for another host name: use the name that stands in it"),
    ("IP address mismatch", "it is for another address: use a name or address that stands in it"),
    ("expired", "renew it"),
    ("not yet valid", "look at the clocks"),
    ("issuer", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
    ("self-signed", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
    ("self signed", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
)
_TLS_HINTS: tuple[tuple[str, str], ...] = (
    (
        "CERTIFICATE_REQUIRED",
        "the broker wants a certificate of ours: SEATWARDEN_AMQP_CERT_FILE and ..._KEY_FILE",
    ),
    (
        "HANDSHAKE_FAILURE",
        "the broker ended it; if it wants a certificate: SEATWARDEN_AMQP_CERT_FILE",
    ),
    ("UNKNOWN_CA", "the broker does not trust who has signed our certificate"),
    ("BAD_CERTIFICATE", "the broker does not accept our certificate"),
    ("CERTIFICATE_EXPIRED", "our certificate has expired: renew it"),
    ("CERTIFICATE_UNKNOWN", "the broker does not accept our certificate"),
    ("PROTOCOL_VERSION", "the broker speaks older versions of TLS alone; 1.2 is the least here"),
    ("WRONG_VERSION_NUMBER", "that port does not speak TLS"),
)


def _describe_tls_error(error: ssl.SSLError) -> str:
    """Describe a TLS failure, with advice if the cause is recognised."""
    if isinstance(error, ssl.SSLCertVerificationError):
        detail = (error.verify_message or describe(error)).rstrip(".")
        advice = next((hint for marker, hint in _CERTIFICATE_HINTS if marker in detail), None)
        return f"{detail}; {advice}" if advice else detail
    reason = error.reason or describe(error)
    hint = next((hint for marker, hint in _TLS_HINTS if marker in reason), None)
    return f"{hint} ({reason})" if hint else f"does that port speak it? ({reason})"


def _diagnose(error: BaseException) -> str:
    """Return the likely cause of a failed connection attempt."""
    cause = error.__cause__
    if f"[Errno {errno.ECONNREFUSED}]" in str(cause):  # Several addresses were tried.
        return _REFUSED
    for candidate in (error, cause):
        for kind, message in _CAUSES:
            if isinstance(candidate, kind):
                detail = (
                    _describe_tls_error(candidate)
                    if isinstance(candidate, ssl.SSLError)
                    else describe(candidate)
                )
                return message.format(detail)
    return describe(error)


def translate_connect_error(error: BaseException, url: str) -> ConnectError:
    """Return the transport error for a failed connection attempt. `url` must be redacted."""
    kind = ConnectError
    for candidate in (error, error.__cause__):
        if isinstance(candidate, AuthMechanismError | ProbableAuthenticationError):
            kind = AuthenticationError
        elif isinstance(candidate, InvalidFrameError):
            kind = VhostAccessError
    message = _diagnose(error)
    if message == _HUNG_UP and url.startswith("amqps:"):
        message = _HUNG_UP_IN_TLS
    return kind(f"cannot connect to {url}: {message}")


def translate_channel_error(error: AMQPError) -> TransportError:
    """Return the transport error for a request that the broker rejected."""
    # RabbitMQ also replies 404 for a queue that exists but is unavailable, as during start-up.
    if isinstance(error, ChannelNotFoundEntity) and describe(error).startswith("NOT_FOUND - no "):
        return NotFoundError(describe(error))
    if isinstance(error, ChannelPreconditionFailed | ChannelLockedResource):
        return TopologyConflictError(describe(error))
    if isinstance(error, ChannelAccessRefused):
        return AccessRefusedError(f"{describe(error)}; the user lacks a permission")
    return TransportError(describe(error))
