"""Translation of aiormq and socket errors into transport errors."""

import asyncio
import errno
import socket
import ssl

from aiormq import exceptions as amqp

from actors.broker.transport import (
    AccessRefusedError,
    AuthenticationError,
    ConnectError,
    TopologyConflictError,
    TransportError,
    VhostAccessError,
)

CONNECTION_ERRORS = (amqp.AMQPError, OSError, RuntimeError)

_REFUSED = "connection refused; check the host and port, and that the broker is running"
_CLOSED = "the server closed the connection; check that this is an AMQP port"
# The TLS alert is lost if the broker resets the connection before the client reads it.
_CLOSED_WITH_TLS = (
    "the broker closed the TLS connection; it may require a client certificate"
    " (SEATWARDEN_AMQP_CERT_FILE) or have rejected the one provided. See the broker's log"
)
# aiormq does not expose the broker's reply text for this error.
_VHOST_DENIED = (
    "access to the virtual host was refused: it does not exist, the user has no permission, or its"
    " connection limit is reached. See the broker's log"
)
# aiormq gives up if the broker's first heartbeat precedes the end of the handshake.
_STALLED = "timed out opening the virtual host; the broker is overloaded or waiting for a lost node"

_CAUSES: tuple[tuple[type[BaseException], str], ...] = (
    (TimeoutError, "timed out"),
    (amqp.ProbableAuthenticationError, "wrong user name or password ({})"),
    (amqp.AuthenticationError, "no supported authentication mechanism ({})"),
    (amqp.InvalidFrameError, _VHOST_DENIED),
    (socket.gaierror, "host name not found ({})"),
    (ssl.SSLCertVerificationError, "TLS: the broker's certificate failed verification: {}"),
    (ssl.SSLError, "TLS failed: {}"),
    (ConnectionRefusedError, _REFUSED),
    (ConnectionResetError, _CLOSED),
    (asyncio.IncompleteReadError, _CLOSED),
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
        return "missed heartbeats from the broker"
    detail = [part for part in error.args if isinstance(part, str)] if error else []
    if detail == ["INTERNAL_ERROR"]:
        return "INTERNAL_ERROR in the broker; see its log for the cause"
    return " ".join(detail) or "the connection closed unexpectedly"


_CERTIFICATE_HINTS: tuple[tuple[str, str], ...] = (
    ("Hostname mismatch", "connect with a host name that the certificate lists"),
    ("IP address mismatch", "connect with a host name or address that the certificate lists"),
    ("expired", "renew it"),
    ("not yet valid", "check the system clock"),
    ("issuer", "set SEATWARDEN_AMQP_CA_FILE to the issuing CA's certificate"),
    ("self-signed", "set SEATWARDEN_AMQP_CA_FILE to the issuing CA's certificate"),
    ("self signed", "set SEATWARDEN_AMQP_CA_FILE to the issuing CA's certificate"),
)
_TLS_HINTS: tuple[tuple[str, str], ...] = (
    (
        "CERTIFICATE_REQUIRED",
        "the broker requires a client certificate; set SEATWARDEN_AMQP_CERT_FILE",
    ),
    (
        "HANDSHAKE_FAILURE",
        "the broker may require a client certificate; set SEATWARDEN_AMQP_CERT_FILE",
    ),
    ("UNKNOWN_CA", "the broker does not trust the client certificate's issuer"),
    ("BAD_CERTIFICATE", "the broker rejected the client certificate"),
    ("CERTIFICATE_EXPIRED", "the client certificate has expired; renew it"),
    ("CERTIFICATE_UNKNOWN", "the broker rejected the client certificate"),
    ("PROTOCOL_VERSION", "the broker must support TLS 1.2 or later"),
    ("WRONG_VERSION_NUMBER", "the port does not use TLS"),
)


def _describe_tls_error(error: ssl.SSLError) -> str:
    """Describe a TLS failure, with advice if the cause is recognised."""
    if isinstance(error, ssl.SSLCertVerificationError):
        detail = (error.verify_message or describe(error)).rstrip(".")
        advice = next((hint for marker, hint in _CERTIFICATE_HINTS if marker in detail), None)
        return f"{detail}; {advice}" if advice else detail
    reason = error.reason or describe(error)
    hint = next((hint for marker, hint in _TLS_HINTS if marker in reason), None)
    return f"{hint} ({reason})" if hint else f"check that the port uses TLS ({reason})"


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
    if isinstance(error, amqp.InvalidFrameError) and "Heartbeat" in str(error):
        return ConnectError(f"cannot connect to {url}: {_STALLED}")
    kind = ConnectError
    for candidate in (error, error.__cause__):
        if isinstance(candidate, amqp.AuthenticationError | amqp.ProbableAuthenticationError):
            kind = AuthenticationError
        elif isinstance(candidate, amqp.InvalidFrameError):
            kind = VhostAccessError
    message = _diagnose(error)
    if message == _CLOSED and url.startswith("amqps:"):
        message = _CLOSED_WITH_TLS
    return kind(f"cannot connect to {url}: {message}")


def translate_channel_error(error: amqp.AMQPError) -> TransportError:
    """Return the transport error for a request that the broker rejected."""
    # RabbitMQ also replies 404 for a queue that exists but is unavailable, as during start-up.
    if isinstance(error, amqp.ChannelNotFoundEntity) and describe(error).startswith(
        "NOT_FOUND - no "
    ):
        return NotFoundError(describe(error))
    if isinstance(error, amqp.ChannelPreconditionFailed | amqp.ChannelLockedResource):
        return TopologyConflictError(describe(error))
    if isinstance(error, amqp.ChannelAccessRefused):
        return AccessRefusedError(f"{describe(error)}; the user lacks a permission")
    return TransportError(describe(error))
