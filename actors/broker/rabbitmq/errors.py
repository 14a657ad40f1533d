"""The client library's errors in the words of the port."""

import asyncio
import errno
import socket
import ssl

from aiormq.exceptions import (
    AMQPError,
    AuthenticationError,
    ChannelAccessRefused,
    ChannelLockedResource,
    ChannelNotFoundEntity,
    ChannelPreconditionFailed,
    InvalidFrameError,
    ProbableAuthenticationError,
)

from actors.broker.transport import (
    CannotConnect,
    NoEntry,
    NotLetIn,
    NotPermitted,
    TopologyConflict,
    TransportError,
)

GONE = (AMQPError, OSError, RuntimeError)
"""What the library raises when a connection or channel is gone; see also `is_gone`."""

_REFUSED = "connection refused, nobody listens there"
_HUNG_UP = "it hung up; is that a RabbitMQ?"
# Its reason is lost where it closes the connection before we have read that.
_HUNG_UP_IN_TLS = (
    "it hung up once TLS was spoken: it wants a certificate of ours (SEATWARDEN_AMQP_CERT_FILE), or"
    " does not accept the one that was shown; the broker's log says which"
)
# The library keeps the broker's words to itself.
_NO_ENTRY = (
    "the broker does not let this user into the virtual host: it is unknown, or not permitted, or"
    " full; the broker's log says which"
)

_WHY: tuple[tuple[type[BaseException], str], ...] = (
    (TimeoutError, "no answer in time"),
    (ProbableAuthenticationError, "wrong user name or password ({})"),
    (AuthenticationError, "the broker and this client share no way to log in ({})"),
    (InvalidFrameError, _NO_ENTRY),
    (socket.gaierror, "the host's name was not found ({})"),
    (ssl.SSLCertVerificationError, "TLS: the broker's certificate is not accepted: {}"),
    (ssl.SSLError, "TLS failed: {}"),
    (ConnectionRefusedError, _REFUSED),
    (ConnectionResetError, _HUNG_UP),
    (asyncio.IncompleteReadError, _HUNG_UP),
)


class NotFound(TransportError):
    """The broker has no such queue or exchange (AMQP 404)."""


def is_gone(error: Exception) -> bool:
    """Whether an error says that the connection or channel is gone.

    A connection that the broker ended without a word fails what waits with a bare Exception
    (aiormq 7.2, `FutureStore.reject_all`).
    """
    return isinstance(error, GONE) or type(error) is Exception


def words(error: BaseException | None) -> str:
    """Return what an error says of the end of a connection or channel."""
    if isinstance(error, asyncio.CancelledError):
        return "the broker gave no sign of life"
    said = [part for part in error.args if isinstance(part, str)] if error else []
    return " ".join(said) or "the broker ended the connection without a word"


_OF_CERTIFICATES: tuple[tuple[str, str], ...] = (
    ("Hostname mismatch", "it is for another host name: use the name that stands in it"),
    ("IP address mismatch", "it is for another address: use a name or address that stands in it"),
    ("expired", "renew it"),
    ("not yet valid", "look at the clocks"),
    ("issuer", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
    ("self-signed", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
    ("self signed", "name who has signed it in SEATWARDEN_AMQP_CA_FILE"),
)
_OF_TLS: tuple[tuple[str, str], ...] = (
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


def _words_of_tls(error: ssl.SSLError) -> str:
    """Return what is wrong with TLS, and what to do where that is known."""
    if isinstance(error, ssl.SSLCertVerificationError):
        said = (error.verify_message or words(error)).rstrip(".")
        to_do = next((told for sign, told in _OF_CERTIFICATES if sign in said), None)
        return f"{said}; {to_do}" if to_do else said
    reason = error.reason or words(error)
    told = next((told for sign, told in _OF_TLS if sign in reason), None)
    return f"{told} ({reason})" if told else f"does that port speak it? ({reason})"


def why_not_connected(error: BaseException) -> str:
    """Return why no connection came about, for whoever has to put it right."""
    cause = error.__cause__
    if f"[Errno {errno.ECONNREFUSED}]" in str(cause):  # of each address that a name stands for
        return _REFUSED
    for one in (error, cause):
        for kind, why in _WHY:
            if isinstance(one, kind):
                said = _words_of_tls(one) if isinstance(one, ssl.SSLError) else words(one)
                return why.format(said)
    return words(error)


def not_connected(error: BaseException, where: str) -> CannotConnect:
    """Return the port's error for a connection to `where` that did not come about."""
    kind = CannotConnect
    for one in (error, error.__cause__):
        if isinstance(one, AuthenticationError | ProbableAuthenticationError):
            kind = NotLetIn
        elif isinstance(one, InvalidFrameError):
            kind = NoEntry
    why = why_not_connected(error)
    if why == _HUNG_UP and where.startswith("amqps:"):
        why = _HUNG_UP_IN_TLS
    return kind(f"cannot connect to {where}: {why}")


def refused(error: AMQPError) -> TransportError:
    """Return the port's error for what the broker refused."""
    # What exists but cannot be used now, as in the second after a node's start, is called so too.
    if isinstance(error, ChannelNotFoundEntity) and words(error).startswith("NOT_FOUND - no "):
        return NotFound(words(error))
    if isinstance(error, ChannelPreconditionFailed | ChannelLockedResource):
        return TopologyConflict(words(error))
    if isinstance(error, ChannelAccessRefused):
        return NotPermitted(f"{words(error)}; the user lacks a permission")
    return TransportError(words(error))
