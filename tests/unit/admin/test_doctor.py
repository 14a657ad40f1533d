"""What the doctor reads from the audit; here on the embedded broker."""

from __future__ import annotations

import pytest

from actors import policy as policies
from actors.admin import doctor
from actors.admin.doctor import CheckContext, Finding, Level, check_decisions, check_policies
from actors.broker.clock import VirtualClock
from actors.broker.memory import MemoryBroker, MemoryTransport
from actors.shard.shard import Shard
from actors.worker.options import Options
from statecharts.base.time import SECOND
from statecharts.policies.policy import Policies
from tests.support.audit import audit_with
from tests.support.histories import (
    DECISION_APPLIED,
    FOLDED,
    FREE_CHECK,
    START,
    ShardDriver,
    TimedEvent,
    play,
)


def context(seconds: float = 120, known: Policies | None = None) -> CheckContext:
    return CheckContext(
        Options(), known or policies.load_bundled(), VirtualClock(START + round(seconds * SECOND))
    )


def unplayed(turn: str) -> ShardDriver:
    return play(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": turn}))


def own(name: str = "night") -> Policies:
    policy = policies.parse(f"name: {name}\ngrace: [{{seconds: 9}}]\n", "own.yaml")
    return Policies({**policies.load_bundled().by_name, policy.name: policy}, policy.name)


async def decisions(*played: ShardDriver, seconds: float = 120) -> Finding:
    [finding] = await check_decisions(await audit_with(*played), context(seconds))
    return finding


async def test_decisions_that_were_played_are_well() -> None:
    finding = await decisions(play(*FOLDED))
    assert (finding.level, "the turns of all 1 of the last 10" in finding.message) == (
        Level.OK,
        True,
    )


async def test_decisions_of_which_no_engine_says_a_word_are_a_fault() -> None:
    finding = await decisions(*(unplayed(f"u{number}") for number in range(4)))
    assert finding.level is Level.ERROR
    assert finding.message == (
        "no engine has said that it has played 4 of the 4 decisions of the last 10 minutes,"
        " from 2026-03-01T20:15:20.000000Z to 2026-03-01T20:15:20.000000Z"
    )
    assert "bound to seatwarden.decisions (`decision.made.#`" in finding.remedy
    assert "`seatwarden explain --unapplied --since 2026-03-01T20:15:20" in finding.remedy


async def test_a_few_of_them_are_a_warning() -> None:
    some = await decisions(play(*FOLDED), unplayed("u"))
    assert (some.level, "played 1 of the 2" in some.message) == (Level.WARNING, True)
    only = await decisions(unplayed("u"))
    assert only.level is Level.WARNING


async def test_an_engine_has_time_to_say_so_and_old_ones_are_nobodys_affair() -> None:
    ones = [unplayed(f"u{number}") for number in range(4)]
    for seconds in (20 + 29, 20 + 601):
        finding = await decisions(*ones, seconds=seconds)
        assert finding.level is Level.OK
        assert "none in the last 10 minutes that is older than 30 s" in finding.message
        assert "cannot be seen" in finding.message


async def test_what_was_not_read_counts_for_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "MAX_AUDIT_MESSAGES", 2)
    ones = [unplayed(f"u{number}") for number in range(4)]
    assert (await decisions(*ones)).level is Level.OK


async def test_a_policy_that_these_settings_do_not_have_is_a_warning() -> None:
    known = own()
    house = ShardDriver(Shard(known, record_histories=True), Shard(known))
    connection = await audit_with(house.send(TimedEvent("turn.started", 0, FREE_CHECK)).finish())
    [finding] = await check_policies(connection, context())
    assert finding.level is Level.WARNING
    assert f"the workers play by night ({known.default.digest}), which these" in finding.message
    assert "with the workers' settings (SEATWARDEN_POLICY" in finding.remedy
    [well] = await check_policies(connection, context(known=known))
    assert well.level is Level.OK


async def test_another_default_than_all_turns_were_played_by_is_a_warning() -> None:
    connection = await audit_with(play(*FOLDED))
    [finding] = await check_policies(connection, context(known=own()))
    assert finding.level is Level.WARNING
    assert "turns that name no policy were played by adda52 (" in finding.message
    assert "where the default here is night (" in finding.message
    [well] = await check_policies(connection, context())
    assert well.level is Level.OK


async def test_one_worker_with_another_default_is_a_warning() -> None:
    known = own()
    house = ShardDriver(Shard(known, record_histories=True), Shard(known))
    both = known.by_name.values()
    everyone = Policies({one.name: one for one in both}, "adda52")
    connection = await audit_with(
        play(*FOLDED),
        house.send(TimedEvent("turn.started", 0, {**FREE_CHECK, "turn_id": "other"})).finish(),
    )
    [finding] = await check_policies(connection, context(known=everyone))
    assert finding.level is Level.WARNING
    assert f"played by night ({known.default.digest}) in the last" in finding.message


async def test_a_policy_that_a_turn_names_is_no_other_default() -> None:
    known = own()
    house = ShardDriver(Shard(known, record_histories=True), Shard(known))
    named = {**FREE_CHECK, "turn_id": "other", "policy": "adda52"}
    connection = await audit_with(house.send(TimedEvent("turn.started", 0, named)).finish())
    [well] = await check_policies(connection, context(known=known))
    assert well.level is Level.OK


async def test_without_turns_or_an_audit_nothing_is_said_of_policies() -> None:
    [nothing] = await check_policies(await audit_with(), context())
    assert (nothing.level, "no turn has closed" in nothing.message) == (Level.OK, True)
    connection = await MemoryTransport(MemoryBroker()).connect()
    assert not await check_policies(connection, context())
    assert not await check_decisions(connection, context())


async def test_an_engine_that_closes_turns_by_itself_is_heard() -> None:
    acted = TimedEvent("turn.acted", 22, {**DECISION_APPLIED, "by": "engine"})
    finding = await decisions(play(TimedEvent("turn.started", 0, FREE_CHECK), acted))
    assert finding.level is Level.OK
