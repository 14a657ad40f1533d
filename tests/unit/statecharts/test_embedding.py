"""The public API of `statecharts` and the examples in its docstring."""

import doctest
import re
from unittest.mock import Mock, patch

import pytest
import yaml

import statecharts
from actors import policy as policies
from actors.policy.scenarios import encode_event
from statecharts import Policy, Seat, ShardContext, TimerFired, decode, step
from statecharts.admission import Admission
from statecharts.base.states import Impairment
from statecharts.machine import Outcome
from statecharts.model.seat import FINGERPRINT_MASK, SnapshotError, dump, load
from statecharts.model.step import Outage
from tests.support.scripts import instant
from tests.support.timelines import POLICIES


def test_docstring_examples() -> None:
    result = doctest.testmod(statecharts)
    assert result.attempted > 15
    assert result.failed == 0


def test_exports_exist_and_are_sorted() -> None:
    assert sorted(statecharts.__all__) == statecharts.__all__
    assert all(hasattr(statecharts, name) for name in statecharts.__all__)


def send(seat: Seat, seconds: float, name: str, **data: object) -> Outcome:
    """Step a seat without a shard."""
    event = decode(encode_event("e", instant(seconds), name, data))
    return step(seat, event, instant(seconds), POLICIES.default, ShardContext())


def test_reset_impairs_a_turn_although_no_shard_has_recorded_it() -> None:
    seat = send(Seat("t1", 1), 0, "player.connected").seat
    seat = send(seat, 1, "player.disconnected").seat
    seat = send(seat, 2, "turn.started").seat
    seat = send(seat, 3, "gateway.reset", gateway="/scenario").seat
    assert seat.turn is not None
    assert seat.turn.impairment is Impairment.GATEWAY_RESET


def test_outage_does_not_affect_an_idle_seat() -> None:
    outage = Outage(instant(0), instant(5))
    outcome = step(Seat("t1", 1), outage, instant(5), POLICIES.default, ShardContext())
    assert outcome.admission is Admission.NOT_AFFECTED


@pytest.mark.parametrize("seconds", [19, 21])
def test_timer_that_is_not_the_seats_deadline_is_ignored(seconds: float) -> None:
    seat = send(Seat("t1", 1), 0, "turn.started").seat
    due = instant(seconds)
    outcome = step(seat, TimerFired(due), due, POLICIES.default, ShardContext())
    assert outcome.admission is Admission.NOT_AFFECTED


@pytest.mark.parametrize("hashed", [0, FINGERPRINT_MASK - 1, FINGERPRINT_MASK])
def test_repeated_start_is_recognized_whatever_its_hash(hashed: int) -> None:
    with patch("statecharts.admission.turns.crc32", return_value=hashed):
        seat = send(Seat("t1", 1), 0, "turn.started").seat
        seat = send(seat, 0, "turn.acted").seat
        assert send(seat, 0, "turn.started").admission is Admission.DUPLICATE_START


def test_snapshot_that_is_malformed_or_lacks_its_policy_is_rejected() -> None:
    snapshot = dump(send(Seat("t1", 1), 0, "turn.started").seat)
    with pytest.raises(SnapshotError, match=POLICIES.default.digest):
        load(snapshot, {})
    with pytest.raises(SnapshotError):
        load(["t1", "not a seat number"], {})


def test_docstring_loads_a_policy_as_the_service_does() -> None:
    """Omitted keys are assumptions, which the `basis` of a decision reports."""
    text = "name: house\ngrace: [{seconds: 9}]\n"
    [recipe] = re.findall(r"^>>> policy = (.+)$", statecharts.__doc__, re.MULTILINE)
    names = {"Policy": Policy, "yaml": yaml, "bundled": Mock(read_text=lambda: text)}
    assert eval(recipe, names) == policies.parse(text, "house.yaml")  # noqa: S307 - our own guide
