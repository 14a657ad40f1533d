"""The encodings that real serializers produce."""

import json
from base64 import b64encode
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from actors.broker.content_modes import to_structured
from actors.broker.topology import AUDIT
from actors.contract import examples
from statecharts.base.time import SECOND, from_rfc3339
from statecharts.messages.events import decode
from statecharts.messages.payloads import EVENT_TYPES
from tests.support.audit import audit_records
from tests.support.cli import invoke
from tests.support.invalid_events import Event, with_attributes, with_data
from tests.support.schemas import decoding_error, is_valid, strict_validator
from tests.support.workers import running_worker, turn_started

WIRE = Path(__file__).with_name("wire")
EXPECTED = yaml.safe_load((WIRE / "expected.yaml").read_text())


def encode(value: object) -> bytes:
    return json.dumps(value).encode()


def to_binary(body: bytes, prefix: str = "ce-") -> tuple[bytes, dict[str, Any]]:
    event = json.loads(body)
    return encode(event.pop("data")), {prefix + name: value for name, value in event.items()}


@pytest.mark.parametrize("path", sorted(WIRE.glob("*.jsonl")), ids=lambda path: path.stem)
def test_recorded_events_are_decided(path: Path) -> None:
    assert all(is_valid(json.loads(line)) for line in path.read_text().splitlines())
    lines = invoke("simulate", "--max-clock-lag", "2", str(path)).stdout.splitlines()
    assert not any("event.refused" in line for line in lines)
    decisions = [json.loads(line) for line in lines if "decision.made" in line]
    assert all(map(strict_validator("decision.made").is_valid, decisions))
    start = from_rfc3339("2026-03-01T20:00:00Z")
    assert EXPECTED[path.stem] == [
        [(from_rfc3339(event["time"]) - start) / SECOND, event["data"]["action"]]
        for event in decisions
    ]


@pytest.mark.parametrize("blank", [None, ""])
@pytest.mark.parametrize("name", EVENT_TYPES)
def test_blank_optional_values_are_absent(name: str, blank: str | None) -> None:
    attributes = ("subject", "arrival", "traceparent", "datacontenttype", "data_base64")
    for event in examples.input_examples(name):
        fields = type(decode(encode(event)).data).model_fields
        data = {
            key: value
            for key, value in event.get("data", {}).items()
            if fields[key].is_required() or key == "kind"
        }
        padded = dict.fromkeys(attributes, blank) | event
        padded["data"] = dict.fromkeys(fields, blank) | data or blank
        assert decode(encode(padded)) == decode(encode(event | {"data": data}))
        assert is_valid(padded)


@pytest.mark.parametrize(
    ("event", "code", "cause"),
    [
        (with_data("turn.started", to_call=0.5, street=""), "invalid", "float"),
        (with_data("turn.started", to_call="-1.5"), "invalid", "negative"),
        (with_data("turn.started", to_call="1e999999999"), "invalid", "exponent"),
        (with_data("turn.started", to_call=..., toCall=1), "invalid", "snake_case"),
        (with_data("turn.started", street="x" * 257), "too-large", "street"),
        (with_attributes(data=json.dumps({"a": "x" * 300})), "invalid", "twice"),
        (with_attributes(data_base64="e30="), "invalid", "both"),
        (with_attributes(data=..., data_base64="é"), "invalid", "Base64"),
        (
            with_attributes(data=..., data_base64=b64encode(b"BZh").decode()),
            "malformed",
            "uncompressed",
        ),
        ("{}".encode("utf-8-sig"), "malformed", "UTF-8"),
        ("{}".encode("utf-16"), "malformed", "UTF-8"),
        (to_structured(b'{}, "id": "2"', to_binary(turn_started())[1]), "malformed", "data: "),
    ],
)
def test_refusal_names_the_cause(event: Event | bytes, code: str, cause: str) -> None:
    error = decoding_error(event if isinstance(event, bytes) else encode(event))
    assert error is not None
    assert error.code == code
    assert cause in error.detail


@pytest.mark.parametrize("prefix", ["cloudEvents_", "cloudEvents:", "ce-", "ce_", "CE-"])
def test_binary_mode_equals_structured_mode(prefix: str) -> None:
    time = "2026-03-01T20:00:00.123Z"
    body = encode(with_attributes(time=time))
    data, headers = to_binary(body, prefix)
    for value in (time, time.encode(), datetime.fromisoformat(time), 1772395200123):
        assert decode(to_structured(data, headers | {f"{prefix}time": value})) == decode(body)
    for value in (1772395200, 1772395200123456, 2**63 - 1):
        assert decoding_error(to_structured(data, headers | {f"{prefix}time": value}))
    for structured in (body, b"[%s]" % body):
        assert to_structured(structured, headers) == structured


@pytest.mark.parametrize(
    ("blind", "pot"),
    [(10**37, 5 * 10**37 - 1), ("1E+2", "499." + "9" * 35), ("1e-200", "4.9e-200")],
)
async def test_extreme_binary_event_survives_rerouting_and_restart(blind: Any, pot: Any) -> None:
    """Rounding the pot up to five big blinds would lengthen the grace period."""
    table = "🂡" * 64
    amounts = {"to_call": pot, "contributed": blind, "pots": [pot], "big_blind": blind}
    data, headers = to_binary(turn_started("u1", f"{table}/0", connected=False, **amounts))
    async with running_worker() as harness:
        await harness.publish_raw(data, "55", **headers)
        await harness.advance(1)
        await harness.kill()
        harness.restart()
        await harness.advance(38)
        [(*verdict, decided)] = harness.decisions()
        assert verdict == ["u1", "fold", "grace-expired"]
        assert 38 <= decided < 39  # The restart stopped the clock for a moment.
        (decision,) = harness.payloads("decision.made")
        audit = str(audit_records(harness.broker.messages(AUDIT)))
    assert f"'pots': [{pot!r}]" in audit
    assert (decision["table_id"], decision["seat"], decision["to_call"]) == (table, 0, pot)
