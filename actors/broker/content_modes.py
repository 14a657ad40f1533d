"""Convert binary-mode CloudEvents to structured mode.

In *binary mode*, an event's attributes are message headers, and the body is only the event's data.
In *structured mode*, the body is a JSON object that contains both.

Transports convert each message on receipt. The body alone then holds the whole event, which
deduplication, rerouting and dead letters rely on. Validation is left to the decoder.
"""

import json
import re
from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime

import pydantic_core

_MAX_BYTES = 1 << 20
"""The largest body that is converted.

The decoder refuses a larger body anyway, and converting it would delay other messages.
"""
_ATTRIBUTE = re.compile(r"(?:cloudevents[_:]|ce[-_])(?!data$)([a-z0-9]+)", re.IGNORECASE)


def to_structured(body: bytes, headers: Mapping[str, object]) -> bytes:
    """Return the body in structured mode, or unchanged if there is nothing to convert.

    >>> to_structured(b'{"player_id": "p9"}', {"cloudEvents_id": "7"})
    b'{"id": "7", "data": {"player_id": "p9"}}'
    """
    if not headers or len(body) > _MAX_BYTES:
        return body
    attributes = {}
    for header, value in headers.items():
        match = _ATTRIBUTE.fullmatch(header)
        if match and value is not None:
            name = match[1].lower()
            attributes[name] = _format_attribute(name, value)
    if not attributes:
        return body
    envelope = json.dumps(attributes, sort_keys=True).encode().removesuffix(b"}")
    try:
        data = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError:
        # The body is not JSON. Embed it as Base64, so that the attributes can still be read, and
        # the refusal can be sent to the publisher.
        return b'%s, "data_base64": "%s"}' % (envelope, b64encode(body))
    if isinstance(data, list) or (isinstance(data, dict) and "specversion" in data):
        return body  # A structured message may repeat its attributes as headers.
    return b'%s, "data": %s}' % (envelope, body)


def _format_attribute(name: str, value: object) -> str:
    # The CloudEvents SDK for Python sends `time` as an integer number of milliseconds. A time in
    # any other unit is out of range here and is not converted, so the decoder refuses it.
    if name == "time" and isinstance(value, int) and value > 1 << 32:
        with suppress(ValueError, OverflowError, OSError):
            value = datetime.fromtimestamp(value / 1000, UTC)
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, bytes | bytearray):
        return value.decode(errors="replace")
    return str(value)
