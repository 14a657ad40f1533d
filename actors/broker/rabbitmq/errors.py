"""Translation of aiormq and socket errors into transport errors."""

import asyncio
import re
import socket
import ssl

from aiormq import exceptions as amqp

from actors.broker.tls import TlsError
from actors.broker.transport import (
    CUT_OFF,
    AuthenticationError,
    ConnectError,
    LoginError,
    NoReplicaError,
    TopologyConflictError,
    TransportError,
    VhostAccessError,
)

# aiormq raises `StopAsyncIteration` if the peer has closed the socket before it starts to read.
CONNECTION_ERRORS = (amqp.AMQPError, OSError, RuntimeError, StopAsyncIteration)

# Matches the broker's refusal to read a stream. RabbitMQ 3.10 leaves out the word "running".
_NO_REPLICA = re.compile(r"does not have a (running )?replica")
_REFUSED = "connection refused; check the host and port, and that the broker is running"
_CLOSED = (
    "the server closed the connection; check that this is an AMQP port and, if it is a proxy's,"
    " that the broker is running"
)
# This message lists several causes, because the TLS alert that would identify the cause is lost if
# the broker resets the connection before the client has read the alert.
_CLOSED_WITH_TLS = (
    "the server closed the TLS connection; the broker may be down behind a proxy, require a client"
    " certificate (SEATWARDEN_AMQP_CERT_FILE) or have rejected the one provided. See its log"
)
# Matches uvloop's error for a write to a closed socket, and pamqp's error for a frame that does not
# end with AMQP's end marker.
_BROKEN_STREAM = re.compile("the handler is closed|Last byte error")
# Matches the TLS failures that only a change of configuration can cure. Any other TLS failure may
# be temporary: while the broker is down, a proxy can end the handshake, or answer it with an HTTP
# error.
_TLS_REFUSAL = re.compile("CERTIFICATE|UNKNOWN_CA|HANDSHAKE_FAILURE|PROTOCOL|DENIED|SECURITY")
# A node whose disk has filled up refuses correct passwords until it is restarted.
_LOGIN_REFUSED = "wrong user name or password, or the node's disk has been full ({})"
# This message lists every possible cause, because aiormq does not expose the broker's reply text
# for this error.
_VHOST_DENIED = (
    "access to the virtual host was refused: it does not exist, the user has no permission, or its"
    " connection limit is reached. See the broker's log"
)
# The message for a handshake so slow that the broker's first heartbeat arrives before its end.
# aiormq then fails with an error about an unexpected frame.
_STALLED = "timed out opening the virtual host; the broker is overloaded or waiting for a lost node"

_CAUSES: tuple[tuple[type[BaseException], type[ConnectError], str], ...] = (
    (TimeoutError, ConnectError, "timed out"),
    (amqp.ProbableAuthenticationError, AuthenticationError, _LOGIN_REFUSED),
    (amqp.AuthenticationError, AuthenticationError, "no supported authentication mechanism ({})"),
    (TlsError, LoginError, "{}"),
    (socket.gaierror, ConnectError, "host name not found ({})"),
    (ConnectionRefusedError, ConnectError, _REFUSED),
)
_SET_CERTIFICATE = "a client certificate; set SEATWARDEN_AMQP_CERT_FILE"
_TLS_HINTS = {
    "Hostname mismatch": "connect with a host name that the certificate lists",
    "IP address mismatch": "connect with a host name or address that the certificate lists",
    "expired": "renew it",
    "not yet valid": "check the system clock",
    "key usage extension": (
        "issue the CA's certificate again from the same key, with the extension keyUsage"
        ' (deploy/docs/installation.md, "TLS")'
    ),
    "Key Identifier|marked critical": "issue that certificate again, as RFC 5280 requires it",
    "issuer|self.signed": "set SEATWARDEN_AMQP_CA_FILE to the issuing CA's certificate",
    "CERTIFICATE_REQUIRED": f"the broker requires {_SET_CERTIFICATE}",
    "HANDSHAKE_FAILURE": f"the broker may require {_SET_CERTIFICATE}",
    "UNKNOWN_CA": "the broker does not trust the client certificate's issuer",
    "BAD_CERTIFICATE|CERTIFICATE_UNKNOWN": "the broker rejected the client certificate",
    "CERTIFICATE_EXPIRED": "the client certificate has expired; renew it",
    "PROTOCOL_VERSION": "the broker must support TLS 1.2 or later",
    "WRONG_VERSION_NUMBER": "the port does not use TLS, or a proxy has answered with an error",
}
"""Advice for TLS errors, keyed by a pattern to search for in the error.

The patterns in upper case match OpenSSL's reason code, and the others its verification message.
"""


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


def _is_cut(error: BaseException) -> bool:
    """Return whether the socket has ended, or delivered something other than AMQP."""
    # Compare the exact type. aiormq raises a subclass of `AMQPConnectionError` if the broker gave a
    # reason. It has no specific error for a socket that ends between two frames.
    if type(error) in {Exception, StopAsyncIteration, amqp.AMQPConnectionError}:
        return True
    if isinstance(error, ConnectionResetError | BrokenPipeError | EOFError | ssl.SSLError):
        return True
    return bool(_BROKEN_STREAM.search(str(error)))


def describe_loss(error: BaseException | None) -> str:
    """Return the reason why an open connection or channel closed."""
    if isinstance(error, asyncio.CancelledError):
        return "missed heartbeats from the broker"
    if error is None or _is_cut(error):
        return CUT_OFF
    return describe(error)


def describe(error: BaseException) -> str:
    """Return an error's text, without its codes."""
    detail = [part for part in error.args if isinstance(part, str)]
    if detail == ["INTERNAL_ERROR"]:
        return "INTERNAL_ERROR in the broker; see its log for the cause"
    return " ".join(detail) or "the connection closed unexpectedly"


def _describe_tls_error(error: ssl.SSLError) -> str:
    """Describe a TLS failure, with advice if the cause is recognised."""
    detail = getattr(error, "verify_message", None) or error.reason or describe(error)
    hint = next((hint for pattern, hint in _TLS_HINTS.items() if re.search(pattern, detail)), None)
    if isinstance(error, ssl.SSLCertVerificationError):
        message = f"TLS: the broker's certificate failed verification: {detail.rstrip('.')}"
        if hint:
            message += f"; {hint}"
        return message
    return f"TLS failed: {hint or 'check that the port uses TLS, and any proxy'} ({detail})"


def _diagnose(error: BaseException) -> tuple[type[ConnectError], str]:
    """Return the kind and likely cause of a failed connection attempt."""
    if isinstance(error, amqp.InvalidFrameError):
        if "Heartbeat" in str(error):
            return ConnectError, _STALLED
        if "Connection.Close" in str(error):
            return VhostAccessError, _VHOST_DENIED
    for cause in (error, error.__cause__):
        if isinstance(cause, ssl.SSLError):
            kind = LoginError if _TLS_REFUSAL.search(cause.reason or "") else ConnectError
            return kind, _describe_tls_error(cause)
        for caught, kind, message in _CAUSES:
            if isinstance(cause, caught):
                return kind, message.format(describe(cause))
    if type(error) is amqp.AMQPConnectionError:
        # `SocketFactory.create` wraps any `OSError` in this type, such as "no route to host".
        # Examine the original error.
        error = error.__cause__ or error
    if _is_cut(error):
        return ConnectError, _CLOSED
    return ConnectError, describe(error)


def translate_connect_error(error: BaseException, url: str) -> ConnectError:
    """Return the transport error for a failed connection attempt. `url` must be redacted."""
    kind, message = _diagnose(error)
    if message == _CLOSED and url.startswith("amqps:"):
        message = _CLOSED_WITH_TLS
    return kind(f"cannot connect to {url}: {message}")


def translate_subscribe_error(error: amqp.ChannelPreconditionFailed, queue: str) -> Exception:
    """Return a `NoReplicaError` if that is the cause. Any other error ends the connection."""
    if _NO_REPLICA.search(describe(error)):
        return NoReplicaError(queue)
    return error


def translate_channel_error(error: amqp.AMQPError) -> TransportError:
    """Return the transport error for a request that the broker rejected."""
    reason = describe(error)
    # RabbitMQ also replies 404 for a queue that exists but is unavailable, as during start-up.
    if isinstance(error, amqp.ChannelNotFoundEntity) and reason.startswith("NOT_FOUND - no "):
        return NotFoundError(reason)
    if isinstance(error, amqp.ChannelPreconditionFailed | amqp.ChannelLockedResource):
        return TopologyConflictError(reason)
    if isinstance(error, amqp.ChannelAccessRefused):
        return TransportError(f"{reason}; the user lacks a permission")
    return TransportError(reason)
