"""Client options that can be checked without a broker."""

import math
from typing import Any

import pytest

from seatwarden_client import Engine, Gateway, sync


@pytest.mark.parametrize("url", ["http://u:secret@host", "amqp://u:secret/x@host", "amqp://", ""])
def test_invalid_url_is_rejected_without_showing_the_password(url: str) -> None:
    with pytest.raises(ValueError, match="URL") as raised:
        Gateway(["amqp://host", url])
    assert "secret" not in str(raised.value)
    assert raised.value.__context__ is None


@pytest.mark.parametrize(
    ("option", "value"),
    [
        ("name", ""),
        ("name", "/engines/1"),
        ("allowance_seconds", 30_000),
        ("confirm_seconds", 5000),
        ("drain_seconds", 10_000),
        ("max_pending", 0),
    ],
)
def test_invalid_option_is_rejected(option: str, value: Any) -> None:
    with pytest.raises(ValueError, match=option):
        Engine("amqp://host", **{option: value})


@pytest.mark.parametrize("gateway_class", [Gateway, sync.Gateway], ids=["asyncio", "blocking"])
@pytest.mark.parametrize("time_scale", [0.5, math.nan, math.inf])
def test_invalid_time_scale_is_rejected(gateway_class: Any, time_scale: float) -> None:
    with pytest.raises(ValueError, match="time_scale"):
        gateway_class("amqp://host", time_scale=time_scale)


@pytest.mark.parametrize("query", ["no_verify_ssl=1", "heartbeat=5&no%5Fverify_ssl="])
def test_certificate_checks_cannot_be_disabled(query: str) -> None:
    with pytest.raises(ValueError, match="no_verify_ssl"):
        Gateway(f"amqps://host/?{query}")
