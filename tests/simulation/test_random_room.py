"""The hold, the refund list and the replies are true of a random room. `make sim` runs many."""

import pytest
from msgspec.structs import replace

from actors.explain import faults, record, story
from actors.shard.gateways import GatewayMonitor
from actors.timeline import replays
from seatwarden_client import _mass_loss
from statecharts.model import impairment
from tests.simulation.random_room.history import Incident
from tests.simulation.random_room.verdicts import check_room


@pytest.mark.parametrize("seed", range(2 * len(Incident)))
def test_records_are_true_of_the_room(seed):
    """Try each incident in a large room, and in a small one."""
    assert check_room(seed) == []


def call_every_fault_certain(monkeypatch):
    monkeypatch.setattr(faults.Fault.__new__, "__defaults__", (True,))


def let_a_visitor_end_the_hold(monkeypatch):
    record_connect = GatewayMonitor.record_connect

    def forget_losses(monitor, *arguments):
        record_connect(monitor, *arguments)
        for gateway in monitor.snapshot():
            monitor._store(replace(gateway, lost=0))

    monkeypatch.setattr(GatewayMonitor, "record_connect", forget_losses)


def count_an_earlier_stop_in_the_hold(monkeypatch):
    def read_facts(timeline):
        return replace(timeline.recorded_facts, held_ms=timeline.recorded_facts.stopped_ms)

    monkeypatch.setattr(record.Timeline, "facts", property(read_facts))


def end_holds_after_one_stop(monkeypatch):
    monkeypatch.setattr(impairment, "MAX_HOLD_STOPS", 1)


def list_every_timeout(monkeypatch):
    def find_faults(*arguments):
        return [*faults.find_faults(*arguments), faults.Fault(faults.FALLBACK)]

    monkeypatch.setattr(story, "find_faults", find_faults)


def take_an_undo_for_a_failure(monkeypatch):
    monkeypatch.setattr(replays, "_shows_restart", lambda *_: True)


def ignore_steps(monkeypatch):
    monkeypatch.setattr(replays, "_hash_step", lambda _: None)


@pytest.mark.parametrize(
    ("plant", "incident", "problem"),
    [
        (call_every_fault_certain, Incident.DEPLOYS, "unharmed"),
        (let_a_visitor_end_the_hold, Incident.PROXY_FAILURE_WITH_VISITOR, "not on the list"),
        (count_an_earlier_stop_in_the_hold, Incident.BROKEN_LINK, ": 'We had no contact"),
        (end_holds_after_one_stop, Incident.PROXY_FAILURE_WITH_VISITOR, "folded because"),
        (list_every_timeout, Incident.NONE, "nothing has failed"),
        (take_an_undo_for_a_failure, Incident.UNDOS, "unharmed"),
        (ignore_steps, Incident.FAILING_LOOP, "is not certain"),
    ],
)
def test_room_notices_a_planted_fault(monkeypatch, plant, incident, problem):
    plant(monkeypatch)
    seeds = range(list(Incident).index(incident), 20 * len(Incident), len(Incident))
    assert any(problem in found for seed in seeds for found in check_room(seed))


def test_room_notices_an_unreported_mass_loss(monkeypatch):
    """Few rooms have a victim behind one proxy of several, so the search starts at one that has."""
    monkeypatch.setattr(_mass_loss, "MIN_PLAYERS", 1000)
    seeds = range(846, 5000, 6 * len(Incident))
    assert any("not on the list" in found for seed in seeds for found in check_room(seed))
