"""What the bench has said, and what is to come of it."""

import json
from dataclasses import replace

import pytest

from actors.bench.backlog import backlog
from actors.bench.draining import WrongAnswers, check
from actors.bench.mix import Mix, Storm, decisions, said, storm
from actors.broker.slots import slot_of
from actors.broker.topology import Layout
from actors.broker.transport import Delivery
from actors.worker.ticks import KIND, read
from statecharts.base.time import SECOND, from_seconds

BEGAN = 1_767_225_600 * SECOND
MIX = Mix(400, seconds=60, lost=0.1, decided=0.1)


def _names(events: list[bytes]) -> list[str]:
    return [json.loads(event)["type"].removeprefix("seatwarden.") for event in events]


def test_it_has_the_shares_that_it_says() -> None:
    events = said(replace(MIX, turns=4000), BEGAN)
    names = _names([event.body for event in events])
    assert names.count("turn.started.v1") == names.count("turn.acted.v1") == 4000
    assert 320 < names.count("player.connected.v1") < 480
    assert 320 < len(decisions(events)) < 480
    assert len(events) == pytest.approx(4000 * MIX.events, rel=0.02)


def test_each_way_to_a_decision_is_gone() -> None:
    rules = {one["data"]["rule"] for one in decisions(said(MIX, BEGAN)).values()}
    assert rules == {"turn-timeout", "nothing-in-pot", "check-available", "grace-expired"}


def test_without_decisions_there_are_none() -> None:
    assert decisions(said(replace(MIX, decided=0), BEGAN)) == {}


def test_in_a_storm_each_turn_is_decided() -> None:
    assert len(decisions(storm(Storm(50), BEGAN))) == 50


def test_the_players_of_a_storm_are_lost_within_a_second() -> None:
    events = [one for one in storm(Storm(50), BEGAN) if b"disconnected" in one.body]
    assert len(events) == 50
    assert events[-1].at - events[0].at <= SECOND


def test_a_backlog_has_a_tick_of_each_shard_in_each_second() -> None:
    layout, ended = Layout(1, 2), BEGAN + from_seconds(MIX.lasts)
    messages = [*backlog(layout, said(MIX, BEGAN), BEGAN, ended)]
    ticks = [one for one in messages if one.kind == KIND]
    assert len(ticks) == 2 * int(MIX.lasts)
    sent = [read(Delivery(1, "", one.routing_key, one.body)) for one in ticks]
    gone = [tick.sent for tick in sent if tick][::2]
    assert gone == [BEGAN + second * SECOND for second in range(1, int(MIX.lasts) + 1)]


def test_in_batches_are_the_same_events_between_the_same_ticks() -> None:
    layout, ended = Layout(1, 2), BEGAN + from_seconds(MIX.lasts)
    events = said(replace(MIX, slots=2), BEGAN)
    messages = [*backlog(layout, events, BEGAN, ended, together=20)]
    seconds: list[list[bytes]] = [[]]
    for one in messages:
        if one.kind == KIND:
            seconds.append([])
        elif one.body.startswith(b"["):
            batch = json.loads(one.body)
            assert 1 < len(batch) <= 20
            assert len({slot_of(event["subject"].partition("/")[0]) for event in batch}) == 1
            seconds[-1] += [event["id"].encode() for event in batch]
        else:
            seconds[-1].append(json.loads(one.body)["id"].encode())
    found = [sorted(second) for second in seconds[::2]]
    wanted: list[list[bytes]] = [[] for _ in found]
    for event in events:
        wanted[(event.at - BEGAN) // SECOND].append(json.loads(event.body)["id"].encode())
    assert found == [sorted(second) for second in wanted]


def test_right_answers_pass() -> None:
    wanted = decisions(said(MIX, BEGAN))
    assert wanted
    check(dict(wanted), wanted)


@pytest.mark.parametrize("fault", ["missing", "another", "one too many"])
def test_wrong_answers_do_not(fault: str) -> None:
    wanted = decisions(said(MIX, BEGAN))
    found, turn = dict(wanted), next(iter(wanted))
    match fault:
        case "missing":
            del found[turn]
        case "another":
            found[turn] = {**found[turn], "data": {**found[turn]["data"], "action": "all_in"}}
        case _:
            found["no-turn"] = found[turn]
    with pytest.raises(WrongAnswers, match="were to be made"):
        check(found, wanted)
