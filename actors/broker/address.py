"""Addresses of brokers, and how to speak of them without giving the password away."""

from collections.abc import Mapping
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

_SCHEMES = ("amqp", "amqps")
_UNVERIFIED = "no_verify_ssl"
"""An option of the client library, with which it would trust anybody who answers."""
_NOT_TAKEN = ("capath", "cadata")
"""Other options of the client library."""
_GUEST = "guest"
"""Whom the client library takes where an address names nobody."""
TLS_FILES = ("cafile", "certfile", "keyfile", "keypasswordfile")
"""Options of an address that name files, in PEM, for TLS."""
_UNREADABLE = "(an address that cannot be read)"


def redact_url(url: str) -> str:
    """Return an address without password and options, for messages and logs.

    >>> redacted("amqp://worker:secret@broker:5672/poker?heartbeat=5")
    'amqp://worker:***@broker:5672/poker'

    What cannot be read is not shown at all, as any part of it may be the password's.

    >>> redacted("amqp://worker:12/3@broker/")
    '(an address that cannot be read)'
    """
    if find_url_error(url):
        return _UNREADABLE
    parts = urlsplit(url)
    host = parts.netloc.rpartition("@")[2]
    user = f"{parts.username or ''}:***@" if "@" in parts.netloc else ""
    return f"{parts.scheme}://{user}{host}{parts.path}"


def find_url_error(url: str) -> str | None:
    """Say what is wrong with an address, without quoting it; None if nothing is.

    >>> fault_in("amqps://broker/poker")
    >>> fault_in("http://broker/")
    'it does not begin with amqp:// or amqps://'
    >>> fault_in("amqp://broker/" + chr(0xDCFF))  # as Python has a byte that is no character
    'it holds bytes that are not UTF-8'
    """
    if any("\ud800" <= character <= "\udfff" for character in url):
        return "it holds bytes that are not UTF-8"
    try:
        parts = urlsplit(url)
        options = dict(parse_qsl(parts.query, keep_blank_values=True))
        _ = parts.port, (parts.hostname or "").encode("idna")  # which are read only now
    except ValueError:
        return "its host or port cannot be read"
    if parts.scheme not in _SCHEMES:
        return "it does not begin with amqp:// or amqps://"
    if not parts.hostname:
        return "it has no host"
    if "@" in parts.path + parts.query + parts.fragment:
        return "characters such as / ? # @ in its password must be written as %2F %3F %23 %40"
    return _fault_in_options(parts.scheme, options)


def _fault_in_options(scheme: str, options: Mapping[str, str]) -> str | None:
    if _UNVERIFIED in options:
        return (
            f"{_UNVERIFIED} is not taken: whoever answers could read the password. A broker's own"
            " certificate is trusted by SEATWARDEN_AMQP_CA_FILE, or ?cafile="
        )
    if other := next((name for name in _NOT_TAKEN if name in options), None):
        return f"{other} is not taken: put the certificates into one file, ?cafile="
    if scheme == "amqp" and (file := next((name for name in TLS_FILES if name in options), None)):
        return f"{file} is for amqps://; amqp:// is not encrypted"
    return None


def url_user(url: str) -> str:
    """Return the user with whom an address is used.

    >>> user_of("amqps://a%40b:secret@broker/"), user_of("amqp://broker/")
    ('a@b', 'guest')
    """
    return unquote(urlsplit(url).username or "") or _GUEST


def tls_files(url: str) -> dict[str, str]:
    """Return the files that an address names, by the names of `TLS_FILES`.

    >>> tls_files("amqps://broker/poker?cafile=%2Fetc%2Fca.pem&heartbeat=5")
    {'cafile': '/etc/ca.pem'}
    """
    options = dict(parse_qsl(urlsplit(url).query))
    return {name: options[name] for name in TLS_FILES if name in options}


def with_options(url: str, **options: int | str) -> str:
    """Return an address with options of the client library set in its query.

    >>> with_options("amqp://broker/poker?heartbeat=60&cafile=a.pem", heartbeat=5)
    'amqp://broker/poker?heartbeat=5&cafile=a.pem'
    """
    parts = urlsplit(url)
    query = dict(parse_qsl(parts.query)) | {name: str(value) for name, value in options.items()}
    return parts._replace(query=urlencode(query)).geturl()


def with_password(url: str, password: str) -> str:
    """Return an address that names a user, with his password; raises ValueError.

    >>> with_password("amqps://worker@broker/poker", "a/b")
    'amqps://worker:a%2Fb@broker/poker'
    """
    parts = urlsplit(url)
    user, at, host = parts.netloc.rpartition("@")
    if not user:
        raise ValueError("with a password file it must name the user: amqp://user@host:5672/")
    if ":" in user:
        raise ValueError("has a password although there is a password file: leave one of them out")
    return parts._replace(netloc=f"{user}:{quote(password, safe='')}{at}{host}").geturl()
