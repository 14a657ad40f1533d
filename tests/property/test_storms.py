"""Many lost at once: nothing is decided earlier for it, and it hangs on nothing but the events."""

from collections.abc import Iterable
from typing import Any

from hypothesis import example, given
from hypothesis import strategies as st

from actors.shard.shard import Shard
from statecharts.base.states import State
from statecharts.messages.outputs import ConnectionStorm, DecisionMade, Output
from statecharts.model.context import Outage
from statecharts.policies.policy import Policies, Policy
from tests.property.model import ModelEvent, seconds
from tests.property.world import FOR_EVER, START, check_forecasts, restored, tell

TABLES = 5
SETTLE = seconds(3)
GATEWAYS = st.sampled_from(["/a", "/a", "/b"])
FACING = {"to_call": 100, "contributed": 50, "pots": [150], "big_blind": 100}
# Turns at all tables, which may be over when some of them have another, and players of those lost.
OVER = st.builds(
    lambda number, wait, others, gateway: [
        *(("turn", table, 0, gateway, FACING) for table in range(1, TABLES + 1)),
        ("up", 1, wait, gateway, FACING),
        *(("turn", table, 0, gateway, FACING) for table in range(1, 1 + number)),
        *(("lost", table, 0.5, gateway, FACING) for table in range(1, 1 + number)),
        *others,
    ],
    st.integers(1, TABLES),
    st.sampled_from([0, 6, 8]),
    st.lists(st.tuples(st.just("turn"), st.integers(1, TABLES), st.sampled_from([0, 6]), GATEWAYS,
                       st.just(FACING)), max_size=3),
    GATEWAYS,
)  # fmt: skip
MIXED = st.lists(
    st.tuples(
        st.sampled_from(["turn", "turn", "lost", "lost", "lost", "up", "reset", "acted"]),
        st.integers(1, TABLES),
        st.sampled_from([0, 0, 0, 0.5, 1, 1, 3, 5]),  # later
        GATEWAYS,
        st.sampled_from([FACING, FACING | {"to_call": 0}, FACING | {"contributed": 0}]),
    ),
    min_size=5,
    max_size=40,
)
Event = tuple[str, int, float, str, dict[str, Any]]
EVENTS: st.SearchStrategy[list[Event]] = st.one_of(MIXED, OVER)
KEYS = st.fixed_dictionaries(
    {"grace": st.sampled_from([[{"seconds": 5}], []])},
    optional={
        "budget": st.just({"seconds": 8, "per": "table"}),
        "grace_starts_at": st.just("turn_end"),
        "all_in_protection": st.just({"uses": 1}),
        "free_check": st.just("never"),
        "max_seconds_after_return": st.just(4),
        "buffer_for": st.just("disconnected"),
    },
)


LEFT_OR_NOT = st.builds(
    lambda keys, left: keys | left,
    KEYS,
    st.sampled_from([{}, {"on_connected_timeout": "engine"}]),
)


def _known(keys: dict[str, Any], hold: float) -> Policies:
    """Two rooms: which of them a shard has heard of first must not matter."""
    storm = {"at_least_players": 2, "within_seconds": 3, "hold_seconds": hold}
    rest = {} if keys["grace"] else {"buffer_seconds": 0}
    left_out = () if keys["grace"] else ("budget", "max_seconds_after_return", "buffer_for")
    given_ = {key: value for key, value in keys.items() if key not in left_out}
    rooms = [
        Policy.model_validate({"name": name, "storm": storm, **rest, **given_, **more})
        for name, more in (("a", {}), ("b", {"away_status": "fold"}))
    ]
    return Policies({room.name: room for room in rooms}, "a")


def _told(events: Iterable[Event]) -> list[tuple[ModelEvent, int]]:
    at, turns = START, dict.fromkeys(range(1, TABLES + 1), 0)
    told = []
    for number, (what, table, later, gateway, money) in enumerate(events):
        at += seconds(later)
        turns[table] += what == "turn"
        ids = {"hand_id": f"h{turns[table]}", "turn_id": f"u{turns[table]}"}
        word = {"player_id": "p", "session_id": gateway}
        if what == "turn":
            policy = "b" if table % 2 else "a"
            data = {**ids, "player_id": "p", "turn_seconds": 4, "format": "cash", "policy": policy}
            one = ModelEvent("turn.started", at, data | money, f"t{table}", 1)
        elif what == "acted":
            one = ModelEvent("turn.acted", at, ids, f"t{table}", 1)
        elif what == "reset":
            one = ModelEvent("gateway.reset", at, {"gateway": gateway}, source=gateway)
        else:
            name = "player.disconnected" if what == "lost" else "player.connected"
            one = ModelEvent(name, at, word, f"t{table}", 1, gateway)
        told.append((ModelEvent(**{**vars(one), "id": f"e{number}"}), at))
    return told


def _play(
    known: Policies, told: list[tuple[ModelEvent, int]], *,
    restarts: Iterable[int] = (), again: Iterable[int] = (), is_slow: bool = False,
    interruption: Outage | None = None,
) -> list[Output]:  # fmt: skip
    """Play events; some come again, the shard is taken over by others, or fires what it must."""
    shard, outputs = Shard(known), list[Output]()
    for number, (one, at) in enumerate(told):
        if interruption and interruption.start <= at:
            outputs += shard.fire(interruption.start)
            outputs += shard.apply_outage(interruption, interruption.end - SETTLE)
            interruption = None
        if not is_slow:
            outputs += shard.fire(at)
        outputs += tell(shard, one, at).outputs
        if number in restarts:
            shard = restored(shard)
        if number in again:
            outputs += tell(shard, told[number // 2][0], at).outputs
    outputs += shard.fire(FOR_EVER)
    assert not shard.internal_errors
    return outputs


def _in_order(outputs: list[Output]) -> list[bytes]:
    """By their instants and subjects; how late a decision was made is another matter."""
    in_time = [
        one.model_copy(update={"late_ms": 0}) if isinstance(one, DecisionMade) else one
        for one in outputs
    ]
    return [one.encode() for one in sorted(in_time, key=lambda one: (one.at, one.subject or ""))]


@given(events=EVENTS, keys=KEYS)
def test_a_storm_makes_nothing_earlier(events: list[Event], keys: dict[str, Any]) -> None:
    told = _told(events)
    without, held = (_play(_known(keys, hold), told) for hold in (0, 20))
    decided, storms = _decided(without), _storms(held)
    spared = set[str]()
    for one in held:
        if not isinstance(one, DecisionMade):
            continue
        other = decided.get((one.table_id, one.turn_id))
        if one.table_id in spared:
            continue  # with more of his budget, he may have had a grace since
        assert other is not None
        assert one.at >= other.at
        if one.at > other.at:
            spared.add(one.table_id)
            assert storms


@given(
    events=EVENTS,
    keys=LEFT_OR_NOT,
    restarts=st.sets(st.integers(0, 39)),
    again=st.sets(st.integers(0, 39)),
)
def test_a_storm_hangs_on_the_events_alone(
    events: list[Event], keys: dict[str, Any], restarts: set[int], again: set[int]
) -> None:
    told, known = _told(events), _known(keys, 20)
    expected = _play(known, told)
    assert _play(known, told, restarts=restarts) == expected
    assert _play(known, told, again=again) == expected
    assert _in_order(_play(known, told, is_slow=True)) == _in_order(expected)


def _turn(table: int, later: float = 0) -> Event:
    return "turn", table, later, "/a", FACING


def _lost(table: int, later: float = 0) -> Event:
    return "lost", table, later, "/a", FACING


BUDGET = {"grace": [{"seconds": 5}], "budget": {"seconds": 8, "per": "table"}}


def test_a_loss_in_a_storm_fires_nothing_at_another_table() -> None:
    shard = Shard(_known({"grace": []}, 0))
    told = _told([_turn(2), _turn(4), _turn(1, 4), _turn(3), _lost(1, 0.5), _lost(3, 0.5)])
    outputs = [one for event, at in told for one in tell(shard, event, at).outputs]
    assert _storms(outputs)
    assert not _decided(outputs), "a tick may tell that an interruption has moved the deadline"
    assert len(_decided(shard.fire(FOR_EVER))) == 4


@example(  # closed while it is held: the grace has been used in full
    events=[_turn(2), _turn(4), _lost(2, 1.5), _lost(4, 0.5), _turn(2, 17.5)],
    keys=BUDGET,
    begins=1,
    lasts=8,
)
@example(  # a grace that he has because an interruption has moved the turn end
    events=[_turn(2), _lost(2, 6.5), _turn(2, 12)], keys=BUDGET, begins=0, lasts=8
)
@given(
    events=EVENTS,
    keys=KEYS,
    begins=st.sampled_from([0, 1, 3, 4, 5, 8, 10]),
    lasts=st.sampled_from([4, 8, 20]),
)
def test_a_storm_does_not_hang_on_what_an_interruption_keeps_open(
    events: list[Event], keys: dict[str, Any], begins: float, lasts: float
) -> None:
    told, known = _told(events), _known(keys, 20)
    begin = START + seconds(begins)
    interruption = Outage(begin, begin + seconds(lasts) + SETTLE)
    without, interrupted = _play(known, told), _play(known, told, interruption=interruption)
    assert _storms(interrupted) == _storms(without)
    decided, unheld = _decided(without), _decided(_play(_known(keys, 0), told))
    for turn, one in _decided(interrupted).items():
        # A hold is for who is away; who is back by then has his own time, and never less.
        least = unheld if one.connected else decided
        assert turn in least
        assert one.at >= least[turn].at


@given(events=EVENTS, keys=KEYS, hold=st.sampled_from([0, 20]), cut=st.booleans())
def test_forecasts_allow_for_storms_and_outages(
    events: list[Event], keys: dict[str, Any], hold: float, cut: bool
) -> None:
    known = _known(keys, hold)
    shard = Shard(known)
    for number, (one, at) in enumerate(_told(events)):
        shard.fire(at)
        tell(shard, one, at)
        if cut and number == len(events) // 2:
            shard.apply_outage(Outage(at, at + 6_000_000), at)
        check_forecasts(shard)


def test_a_decided_turn_has_no_forecast() -> None:
    known = _known({"grace": [{"seconds": 5}]}, 0)
    shard = Shard(known)
    lost: list[Event] = [("turn", 1, 0, "/a", {"to_call": 1, "contributed": 1, "pots": [9]})]
    (one, at), *_ = _told([(*lost[0][:4], {**lost[0][4], "big_blind": 1})])
    tell(shard, one, at)
    assert check_forecasts(shard) == 1
    shard.fire(FOR_EVER)
    assert shard.state_counts[State.AUTO_ACTION] == 1
    assert check_forecasts(shard) == 0


def _storms(outputs: list[Output]) -> list[ConnectionStorm]:
    return [one for one in outputs if isinstance(one, ConnectionStorm)]


def _decided(outputs: list[Output]) -> dict[tuple[str | None, str], DecisionMade]:
    return {(one.table_id, one.turn_id): one for one in outputs if isinstance(one, DecisionMade)}
