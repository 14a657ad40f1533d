"""Whatever bytes arrive: a verdict for each, no error of ours, and no effect on what comes next."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from actors.policy import simulate
from actors.shard.shard import Shard, Verdict, build_rejection_notice
from statecharts.messages.errors import EventRejectedError, RejectionCode
from statecharts.messages.events import MAX_BYTES, MAX_DEPTH, MAX_DIGITS, Event, decode
from statecharts.messages.outputs import EventRefused, Output
from tests.property.model import SECOND, ModelEvent
from tests.property.world import FOR_EVER, POLICIES, START, cloudevent, encoded, tell
from tests.support.messages import BODIES, boundary_timestamps

# -- What must hold for each


SENDERS = (
    RejectionCode.MALFORMED,
    RejectionCode.UNKNOWN_TYPE,
    RejectionCode.INVALID,
    RejectionCode.TOO_LARGE,
)
"""The codes of what a sender has done wrong in a message by itself."""


def taken(body: bytes) -> Event | EventRefused:
    """Decode a message; what is refused must be told in JSON, and never as a fault of ours."""
    try:
        return decode(body)
    except EventRejectedError as refusal:
        notice = build_rejection_notice(refusal, START, "digest")
        check_output(notice)
        assert notice.code in SENDERS
        return notice


def check_output(output: Output) -> None:
    written = json.loads(output.encode())
    assert written["specversion"] == "1.0"
    assert written["id"]
    assert b"\n" not in output.encode()
    assert datetime.fromisoformat(written["time"]).tzinfo


def apply(shard: Shard, event: Event, arrival: int) -> None:
    answer = shard.apply(event, arrival)
    assert answer.verdict in Verdict
    assert not shard.internal_errors
    for output in answer.outputs:
        check_output(output)
    assert (answer.verdict is Verdict.REJECTED) == (answer.rejection is not None)
    assert answer.rejection is None or answer.rejection.code is not RejectionCode.FAILED


def turn_of_another_table(shard: Shard) -> list[bytes]:
    """Play a whole turn, lost and returned, at a table that nothing else was about."""
    turn = {"hand_id": "h1", "turn_id": "t", "player_id": "p", "turn_seconds": 20, "format": "cash",
            "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}  # fmt: skip
    word = {"player_id": "p", "session_id": "s"}
    at = START + 3000 * SECOND
    outputs = list[Output]()
    for later, name, data in (
        (0, "turn.started", turn),
        (5, "player.disconnected", word),
        (22, "player.connected", word),
        (24, "player.disconnected", word),
    ):
        told = ModelEvent(name, at + later * SECOND, data, "next", 3, "/next", "n")
        outputs += shard.fire(told.stamp)
        outputs += tell(shard, told, told.stamp).outputs
    outputs += shard.fire(FOR_EVER)
    return [one.encode() for one in outputs if one.table_id == "next"]


AS_EVER = turn_of_another_table(Shard(POLICIES))


@given(bodies=st.lists(BODIES, min_size=1, max_size=6), lag=st.sampled_from([None, 2 * SECOND]))
def test_every_message_gets_a_verdict_and_the_next_one_is_taken_as_ever(
    bodies: list[bytes], lag: int | None
) -> None:
    shard = Shard(POLICIES, max_clock_lag=lag)
    for number, body in enumerate(bodies):
        event = taken(body)
        if isinstance(event, Event):
            apply(shard, event, START + number * SECOND)
    assert turn_of_another_table(shard) == AS_EVER


@given(lines=st.lists(BODIES.filter(lambda body: b"\n" not in body), max_size=8))
def test_the_simulator_plays_any_lines_the_same_way_each_time(lines: list[bytes]) -> None:
    first = [*simulate.run(lines, Shard(POLICIES))]
    assert first == [*simulate.run(lines, Shard(POLICIES))]
    for line in first:
        assert json.loads(line)["source"] == "/seatwarden"
        assert line.endswith(b"\n")
        assert line.count(b"\n") == 1


# -- Too much of something

START_OF_TURN = ModelEvent(
    "turn.started", START,
    {"hand_id": "h1", "turn_id": "t", "player_id": "p", "turn_seconds": 20, "format": "cash",
     "to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100},
    seat=1, id="1",
)  # fmt: skip


def with_unknown(text: str) -> bytes:
    """Write a valid message with an unknown field, which would be ignored were it not too much."""
    return encoded(START_OF_TURN)[:-1] + f', "unknown": {text}}}'.encode()


def code_of(body: bytes) -> str | None:
    answer = taken(body)
    return answer.code.value if isinstance(answer, EventRefused) else None


@pytest.mark.parametrize("levels", [MAX_DEPTH - 1, MAX_DEPTH, 100, 255, 1_000, 30_000])
@pytest.mark.parametrize(("opening", "closing"), ["[]", ('{"a":', "}")])
def test_nesting_beyond_the_limit_is_too_large(levels: int, opening: str, closing: str) -> None:
    inner = "1" if opening != "[" else ""
    body = with_unknown(opening * levels + inner + closing * levels)
    assert code_of(body) == (None if levels < MAX_DEPTH else "too-large")


@pytest.mark.parametrize("levels", [100_000, 1_000_000])
def test_nesting_that_never_ends_is_refused(levels: int) -> None:
    assert code_of(b"[" * levels) == "too-large"
    assert code_of(b'{"a":' * levels) == "too-large"
    assert code_of(b"[" * (MAX_BYTES - 1)) in ("too-large", "malformed")


@pytest.mark.parametrize("size", [MAX_BYTES - 1, MAX_BYTES, MAX_BYTES + 1, 10 * MAX_BYTES])
def test_64_kib_are_taken_and_no_more(size: int) -> None:
    body = encoded(START_OF_TURN)
    assert code_of(body + b" " * (size - len(body))) == (None if size <= MAX_BYTES else "too-large")


@pytest.mark.parametrize("length", [256, 257, 5_000])
@pytest.mark.parametrize("letter", ["a", "é", "𝟙", "\\u0000"])
def test_strings_of_256_characters_are_taken_and_no_longer_ones(length: int, letter: str) -> None:
    taken_ = length <= 256
    assert code_of(with_unknown(f'"{letter * length}"')) == (None if taken_ else "too-large")
    assert code_of(with_unknown(f'{{"{letter * length}": 1}}')) == (None if taken_ else "too-large")


@pytest.mark.parametrize("digits", [18, 19, 309, 400, 4_300, 4_301, 20_000])
@pytest.mark.parametrize("field", ["to_call", "turn_seconds", "time_bank_seconds", "big_blind"])
def test_numbers_of_any_length_are_answered(digits: int, field: str) -> None:
    data = {**START_OF_TURN.data, field: "NUMBER"}
    body = json.dumps({**cloudevent(START_OF_TURN), "data": data})
    for number in ("9" * digits, "-" + "9" * digits, "0." + "9" * digits, f"1e{digits}"):
        code = code_of(body.replace('"NUMBER"', number).encode())
        assert code in ("invalid", "too-large", None)
        assert (code == "too-large") == (digits > MAX_DIGITS and number.lstrip("-").isdigit())
        assert code or number == "9" * 18 or "." in number


# -- Time


@given(
    text=boundary_timestamps(),
    arrival=st.sampled_from(["", None]) | boundary_timestamps(),
    turn=st.booleans(),
)
@example(text="0001-01-01T00:00:00+23:59", arrival=None, turn=True)
@example(text="9999-12-31T23:59:59-23:59", arrival=None, turn=True)
@example(text="8999-12-31T23:59:59.999999Z", arrival=None, turn=True)
def test_a_stamp_is_read_exactly_or_refused(text: str, arrival: str | None, turn: bool) -> None:
    told = START_OF_TURN if turn else ModelEvent("table.closed", START, {}, id="1")
    message = {**cloudevent(told), "time": text}
    if arrival is not None:
        message["arrival"] = arrival
    event = taken(json.dumps(message).encode())
    if isinstance(event, Event):
        # Only whole microseconds are kept.
        exact = datetime.fromisoformat(text.upper())
        assert datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=event.timestamp) == exact
        shard = Shard(POLICIES)
        apply(shard, event, event.timestamp)
        for output in shard.fire(FOR_EVER):
            check_output(output)
    for line in simulate.run([json.dumps(message).encode()], Shard(POLICIES)):
        assert json.loads(line)


@pytest.mark.parametrize(
    "text",
    [
        "2026-01-01T00:00:00",  # naive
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
def test_what_is_no_rfc_3339_stamp_is_invalid(text: str) -> None:
    assert code_of(json.dumps({**cloudevent(START_OF_TURN), "time": text}).encode()) == "invalid"


@given(
    arrivals=st.lists(
        st.sampled_from([0, 1, START, START + 600 * SECOND, 221_845_392_000 * SECOND])
    )
)
def test_whatever_the_arrivals_are_nothing_fails(arrivals: list[int]) -> None:
    shard = Shard(POLICIES, max_clock_lag=2 * SECOND)
    for arrival in sorted(arrivals):
        event = taken(encoded(START_OF_TURN))
        assert isinstance(event, Event)
        apply(shard, event, arrival)
    for output in shard.fire(FOR_EVER):
        check_output(output)


# -- What is in no CloudEvent


def wrong(event: dict[str, Any]) -> Iterator[tuple[str, bytes]]:
    """Messages and the code that each is refused with."""
    whole = json.dumps(event).encode()
    yield "malformed", b""
    yield "malformed", b"\xef\xbb\xbf" + whole
    yield "malformed", whole.decode().encode("utf-16")
    yield "malformed", whole + whole
    yield "malformed", whole.replace(b'"p"', b'"\\ud800"')
    yield "malformed", whole.replace(b'"p"', b'"\xed\xa0\x80"')
    for number in (b"NaN", b"Infinity", b"01", b"1.", b"+1", b"0x1"):
        yield "malformed", whole.replace(b'"turn_seconds": 20', b'"turn_seconds": ' + number)
    yield "malformed", b"[" + whole + b"]"
    yield "malformed", b"null"
    yield "malformed", json.dumps({**event, "specversion": "0.3"}).encode()
    for name in ("id", "source", "type"):
        for value in (None, "", 1, ["x"]):
            yield "malformed", json.dumps({**event, name: value}).encode()
    for type_ in ("seatwarden.turn.started.v2", "turn.started", "seatwarden.decision.made.v1"):
        yield "unknown-type", json.dumps({**event, "type": type_}).encode()
    for subject in (None, "", "t1", "t1/0", "t1/11", "t1/1/1", "t 1/1", "t1/1\n", "t" * 65 + "/1"):
        yield "invalid", json.dumps({**event, "subject": subject}).encode()
    unfit: tuple[object, ...] = (None, [], "x", {})
    for data in unfit:
        yield "invalid", json.dumps({**event, "data": data}).encode()


@pytest.mark.parametrize(("code", "body"), [*wrong(cloudevent(START_OF_TURN))])
def test_what_is_wrong_is_refused_with_its_code(code: str, body: bytes) -> None:
    assert code_of(body) == code
