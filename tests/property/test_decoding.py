"""Arbitrary bytes are accepted or refused, without internal errors or effects on other tables."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.policy import simulate
from actors.shard.result import Disposition
from actors.shard.shard import Shard, build_refusal_notice
from statecharts.messages.errors import EventRefusedError, RefusalCode
from statecharts.messages.events import (
    MAX_BYTES,
    MAX_DEPTH,
    Event,
    decode,
)
from statecharts.messages.outputs import EventRefused, Output, TurnOutput
from tests.property.harness import (
    END_OF_TIME,
    POLICIES,
    START,
    apply_event,
    encode_event,
    to_cloudevent,
)
from tests.property.model import SECOND, ModelEvent
from tests.support.holds import add_spare_gateway
from tests.support.messages import BODIES, boundary_timestamps

# -- Arbitrary messages


DECODING_ERRORS = (
    RefusalCode.MALFORMED,
    RefusalCode.UNKNOWN_TYPE,
    RefusalCode.INVALID,
    RefusalCode.TOO_LARGE,
)


def decode_or_refuse(body: bytes) -> Event | EventRefused:
    """Return the decoded event, or a refusal notice that has been checked for validity."""
    try:
        return decode(body)
    except EventRefusedError as error:
        notice = build_refusal_notice(error, START, "digest")
        check_output(notice)
        assert notice.code in DECODING_ERRORS
        return notice


def check_output(output: Output) -> None:
    envelope = json.loads(output.encode())
    assert envelope["specversion"] == "1.0"
    assert envelope["id"]
    assert b"\n" not in output.encode()
    assert datetime.fromisoformat(envelope["time"]).tzinfo


def apply(shard: Shard, event: Event, arrival: int) -> None:
    result = shard.apply(event, arrival)
    assert result.disposition in Disposition
    for output in result.outputs:
        check_output(output)
    assert (result.disposition is Disposition.REFUSED) == (result.refusal is not None)
    assert result.refusal is None or result.refusal.code is not RefusalCode.FAILED


def run_unrelated_turn(shard: Shard) -> list[Output]:
    """Run a turn with a disconnect and a reconnect at an unused table, and return its outputs."""
    turn = {"hand_id": "h1", "turn_id": "t", "player_id": "p", "turn_seconds": 20, "format": "cash",
            "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}  # fmt: skip
    session = {"player_id": "p", "session_id": "s"}
    at = START + 3000 * SECOND
    outputs = list[Output]()
    for offset, name, data in (
        (0, "turn.started", turn),
        (5, "player.disconnected", session),
        (22, "player.connected", session),
        (24, "player.disconnected", session),
    ):
        event = ModelEvent(name, at + offset * SECOND, data, "next", 3, "/next", "n")
        outputs += shard.fire(event.timestamp).outputs
        outputs += apply_event(shard, event, event.timestamp).outputs
    outputs += shard.fire(END_OF_TIME).outputs
    return [output for output in outputs if output.table_id == "next"]


def encode_from_seq_1(outputs: list[Output]) -> list[bytes]:
    """Encode a seat's outputs as if its numbers started at 1, keeping any gaps between them.

    A new seat continues from the highest `seq` of any evicted seat, because it may be that seat.
    """
    numbered = [output for output in outputs if isinstance(output, TurnOutput)]
    assert numbered == outputs
    offset = numbered[0].seq - 1
    return [output.model_copy(update={"seq": output.seq - offset}).encode() for output in numbered]


EXPECTED_OUTPUTS = [output.encode() for output in run_unrelated_turn(Shard(POLICIES))]


@given(bodies=st.lists(BODIES, min_size=1, max_size=6))
def test_arbitrary_messages_do_not_affect_other_tables(bodies: list[bytes]) -> None:
    shard = Shard(POLICIES)
    add_spare_gateway(shard)  # Otherwise the expiry of any heartbeat would hold every table.
    for number, body in enumerate(bodies):
        event = decode_or_refuse(body)
        if isinstance(event, Event):
            apply(shard, event, START + number * SECOND)
    assert encode_from_seq_1(run_unrelated_turn(shard)) == EXPECTED_OUTPUTS


def test_closed_table_changes_only_the_first_seq_of_other_tables() -> None:
    shard = Shard(POLICIES)
    apply_event(shard, START_OF_TURN, START)
    close = ModelEvent("table.closed", START + SECOND, {}, id="2")
    last = apply_event(shard, close, close.timestamp).outputs[-1]

    outputs = run_unrelated_turn(shard)
    assert outputs[0].model_dump()["seq"] == last.model_dump()["seq"] + 1
    assert encode_from_seq_1(outputs) == EXPECTED_OUTPUTS


@given(lines=st.lists(BODIES.filter(lambda body: b"\n" not in body), max_size=8))
def test_simulator_is_deterministic_on_arbitrary_input(lines: list[bytes]) -> None:
    first, second = (
        [output.encode() for output in simulate.run_outputs(lines, Shard(POLICIES))]
        for _ in range(2)
    )
    assert first == second
    for line in first:
        assert json.loads(line)["source"] == "/seatwarden"
        assert b"\n" not in line


# -- Size limits

START_OF_TURN = ModelEvent(
    "turn.started", START,
    {"hand_id": "h1", "turn_id": "t", "player_id": "p", "turn_seconds": 20, "format": "cash",
     "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100},
    seat=1, id="1",
)  # fmt: skip


def with_unknown_field(text: str) -> bytes:
    """Return a valid message with an extra field, which is ignored unless it exceeds a limit."""
    return encode_event(START_OF_TURN)[:-1] + f', "unknown": {text}}}'.encode()


def refusal_code(body: bytes) -> str | None:
    result = decode_or_refuse(body)
    return result.code.value if isinstance(result, EventRefused) else None


@pytest.mark.parametrize("levels", [MAX_DEPTH - 1, MAX_DEPTH, 100, 255, 1_000, 30_000])
@pytest.mark.parametrize(("opening", "closing"), ["[]", ('{"a":', "}")])
def test_nesting_limit(levels: int, opening: str, closing: str) -> None:
    inner = "1" if opening != "[" else ""
    body = with_unknown_field(opening * levels + inner + closing * levels)
    assert refusal_code(body) == (None if levels < MAX_DEPTH else "too-large")


@pytest.mark.parametrize("levels", [100_000, 1_000_000])
def test_unclosed_nesting_is_refused(levels: int) -> None:
    assert refusal_code(b"[" * levels) == "too-large"
    assert refusal_code(b'{"a":' * levels) == "too-large"
    assert refusal_code(b"[" * (MAX_BYTES - 1)) in ("too-large", "malformed")


@pytest.mark.parametrize("size", [MAX_BYTES - 1, MAX_BYTES, MAX_BYTES + 1, 10 * MAX_BYTES])
def test_message_size_limit(size: int) -> None:
    body = encode_event(START_OF_TURN)
    assert refusal_code(body + b" " * (size - len(body))) == (
        None if size <= MAX_BYTES else "too-large"
    )


@pytest.mark.parametrize("length", [256, 257, 5_000])
@pytest.mark.parametrize("letter", ["a", "é", "𝟙", "\\u0000"])
def test_string_length_limit(length: int, letter: str) -> None:
    is_valid = length <= 256
    assert refusal_code(with_unknown_field(f'"{letter * length}"')) == (
        None if is_valid else "too-large"
    )
    assert refusal_code(with_unknown_field(f'{{"{letter * length}": 1}}')) == (
        None if is_valid else "too-large"
    )


@pytest.mark.parametrize("digits", [38, 39, 309, 400, 4_300, 4_301, 20_000])
@pytest.mark.parametrize("field", ["to_call", "turn_seconds", "time_bank_seconds", "big_blind"])
def test_number_length_limit(digits: int, field: str) -> None:
    data = {**START_OF_TURN.data, field: "NUMBER"}
    body = json.dumps({**to_cloudevent(START_OF_TURN), "data": data})
    for number in ("9" * digits, "-" + "9" * digits, "0." + "9" * digits, f"1e{digits}"):
        code = refusal_code(body.replace('"NUMBER"', number).encode())
        assert code in ("invalid", "malformed", None)
        assert code or number == "9" * 38 or "." in number


# -- Time


@given(
    text=boundary_timestamps(),
    arrival=st.sampled_from(["", None]) | boundary_timestamps(),
    turn=st.booleans(),
)
@example(text="0001-01-01T00:00:00+23:59", arrival=None, turn=True)
@example(text="9999-12-31T23:59:59-23:59", arrival=None, turn=True)
@example(text="8999-12-31T23:59:59.999999Z", arrival=None, turn=True)
def test_timestamp_is_parsed_exactly_or_refused(text: str, arrival: str | None, turn: bool) -> None:
    template = START_OF_TURN if turn else ModelEvent("table.closed", START, {}, id="1")
    message = {**to_cloudevent(template), "time": text}
    if arrival is not None:
        message["arrival"] = arrival
    event = decode_or_refuse(json.dumps(message).encode())
    if isinstance(event, Event):
        # Only whole microseconds are kept.
        exact = datetime.fromisoformat(text.upper())
        assert datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=event.timestamp) == exact
        shard = Shard(POLICIES)
        apply(shard, event, event.timestamp)
        for output in shard.fire(END_OF_TIME).outputs:
            check_output(output)
    for output in simulate.run_outputs([json.dumps(message).encode()], Shard(POLICIES)):
        assert json.loads(output.encode())


@pytest.mark.parametrize(
    "text",
    [
        "2026-01-01T00:00:00",  # no UTC offset
        "2026-01-01T00:00:00+0100",
        "2026-01-01",
        "2026-W01-1T00:00:00Z",
        "20260101T000000Z",
        "2026-02-30T00:00:00Z",
        "2026-01-01T00:00:00Z\n",
        "２０２６-01-01T00:00:00Z",
        "",
    ],
)
def test_non_rfc_3339_timestamp_is_invalid(text: str) -> None:
    assert (
        refusal_code(json.dumps({**to_cloudevent(START_OF_TURN), "time": text}).encode())
        == "invalid"
    )


@given(
    arrivals=st.lists(
        st.sampled_from([0, 1, START, START + 600 * SECOND, 221_845_392_000 * SECOND])
    )
)
def test_extreme_arrival_times(arrivals: list[int]) -> None:
    shard = Shard(POLICIES)
    for arrival in sorted(arrivals):
        event = decode_or_refuse(encode_event(START_OF_TURN))
        assert isinstance(event, Event)
        apply(shard, event, arrival)
    for output in shard.fire(END_OF_TIME).outputs:
        check_output(output)


# -- Invalid CloudEvents


def invalid_messages(event: dict[str, Any]) -> Iterator[tuple[str, bytes]]:
    """Yield refusal codes, each with a corrupted version of the event that causes it."""
    valid = json.dumps(event).encode()
    yield "malformed", b""
    yield "malformed", b"\xef\xbb\xbf" + valid
    yield "malformed", valid.decode().encode("utf-16")
    yield "malformed", valid + valid
    yield "malformed", valid.replace(b'"p"', b'"\\ud800"')
    yield "malformed", valid.replace(b'"p"', b'"\xed\xa0\x80"')
    for number in (b"NaN", b"Infinity", b"01", b"1.", b"+1", b"0x1"):
        yield "malformed", valid.replace(b'"turn_seconds": 20', b'"turn_seconds": ' + number)
    yield "malformed", b"[" + valid + b"]"
    yield "malformed", b"null"
    yield "malformed", json.dumps({**event, "specversion": "0.3"}).encode()
    for name in ("id", "source", "type"):
        for value in (None, "", 1, ["x"]):
            yield "malformed", json.dumps({**event, name: value}).encode()
    for type_ in ("seatwarden.turn.started.v2", "turn.started", "seatwarden.decision.made.v1"):
        yield "unknown-type", json.dumps({**event, "type": type_}).encode()
    for subject in (None, "", "t1", "t1/11", "t1/1/1", "t\t/1", "t1/1\n", "t" * 65 + "/1"):
        yield "invalid", json.dumps({**event, "subject": subject}).encode()
    invalid_payloads: tuple[object, ...] = (None, [], "x", {})
    for data in invalid_payloads:
        yield "invalid", json.dumps({**event, "data": data}).encode()


@pytest.mark.parametrize(("code", "body"), [*invalid_messages(to_cloudevent(START_OF_TURN))])
def test_refusal_codes(code: str, body: bytes) -> None:
    assert refusal_code(body) == code
