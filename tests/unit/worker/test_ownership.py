"""Who owns which shard, and what happens to it when he cannot go on."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
import structlog

from actors import policy as policies
from actors.broker.memory import MemoryTransport
from actors.broker.memory.client import MemoryConnection, MemoryConsumer
from actors.broker.topology import EVENTS, Layout
from actors.broker.transport import Delivery, Message, QueueStats, StreamPosition
from actors.shard.shard import Shard
from actors.shard.snapshots import ShardSnapshot
from actors.worker import processor as intake
from actors.worker.journal import initialize_journal
from actors.worker.journal.records import RECORD, Record
from actors.worker.lease import MAX_ATTEMPTS
from actors.worker.options import Options
from actors.worker.processor import DeliveryProcessor
from actors.worker.supervisor import REBALANCE_CHECKS, OwnershipState
from actors.worker.telemetry.metrics import Metrics
from actors.worker.worker import Worker, WorkerAbortedError
from statecharts.messages.events import decode
from tests.support.telemetry import counts
from tests.support.workers import JOURNAL, QUEUE, WorkerHarness, running_worker, settle


class Team:
    """Workers of one house, in real time for what they sleep."""

    def __init__(self, house: WorkerHarness) -> None:
        self.house = house
        self.workers: dict[str, Worker] = {}
        self._stops: dict[str, asyncio.Event] = {}
        self._running: dict[str, asyncio.Task[None]] = {}

    def start(self, name: str) -> None:
        worker = self.workers[name] = self.house.create_worker(name)
        stop = self._stops[name] = asyncio.Event()
        self._running[name] = asyncio.create_task(worker.run(stop))

    async def stop(self, name: str) -> None:
        self._stops[name].set()
        await self._running.pop(name)
        del self.workers[name]

    def owned(self) -> list[int]:
        return sorted(
            sum(station.state is OwnershipState.LIVE for station in worker.supervisors)
            for worker in self.workers.values()
        )

    async def come_to(self, expected: list[int]) -> None:
        async with asyncio.timeout(60):
            while self.owned() != expected:
                await self.house.advance(0.1)
                await asyncio.sleep(0.01)


async def test_two_then_three_then_one_share_the_shards_evenly(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.supervisor.REBALANCE_SECONDS", 0.05)
    house = WorkerHarness(Options(), shards=8)
    await house.connect_backend()
    team = Team(house)
    team.start("a")
    await team.come_to([8])
    team.start("b")
    await team.come_to([4, 4])
    team.start("c")
    await team.come_to([2, 3, 3])
    await team.stop("b")
    await team.come_to([4, 4])
    await team.stop("a")
    await team.come_to([8])
    await asyncio.sleep(0.05 * (REBALANCE_CHECKS + 1))
    await team.stop("c")


async def test_a_shard_whose_journal_cannot_be_read_is_served_by_nobody_and_that_is_said() -> None:
    async with running_worker(Options(reconnect_timeout_seconds=2)) as house:
        await house.advance(1)
        await house.stop()
        connection = await MemoryTransport(house.broker).connect()
        await _write_as_a_newer_version(house, connection)
        await connection.close()
        house.restart()
        assert house.running is not None
        with pytest.raises(WorkerAbortedError, match="a record of version 99"):
            await house.running
        assert not house.worker.ready.is_set()
        await house.start_turn()
        assert house.outputs == []
        house.mark_stopped()


async def test_who_stands_by_is_ready_again_when_the_journal_was_begun_anew(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.supervisor.ERROR_RETRY_SECONDS", 0.2)
    monkeypatch.setattr("actors.worker.supervisor.PROBE_INTERVAL_SECONDS", 0.1)
    async with running_worker() as house:
        await house.advance(1)
        await house.stop()
        connection = await MemoryTransport(house.broker).connect()
        await _write_as_a_newer_version(house, connection)
        house.restart()
        async with asyncio.timeout(30):
            while "version 99" not in house.worker.readiness.reason:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            another = await connection.consume(QUEUE, lambda _: None, prefetch=0)
            await initialize_journal(
                connection, JOURNAL, Record(ShardSnapshot({}, {})), overwrite=True
            )
            await house.worker.ready.wait()
        assert [one.state for one in house.worker.supervisors] == [OwnershipState.STANDBY]
        await another.close()
        await connection.close()


async def _write_as_a_newer_version(house: WorkerHarness, connection: MemoryConnection) -> None:
    await connection.publish(Message("", JOURNAL, b"", kind="seatwarden.marker"))
    headers = {"epoch": len(house.broker.messages(JOURNAL)) - 1, "number": 1, "part": 0, "more": 0}
    await connection.publish(Message("", JOURNAL, b'{"version": 99}', kind=RECORD, headers=headers))


class Forgetful(MemoryConnection):
    """A connection whose first question about the journal is never answered."""

    asked = ""
    """Which: "survey", "read" what comes next, or "restore" what is there."""

    async def queue_stats(self, queue: str) -> QueueStats | None:
        if queue == JOURNAL:
            await self._forget("survey")
        return await super().queue_stats(queue)

    async def read(
        self,
        stream: str,
        deliver: Callable[[Delivery], None],
        *,
        since: StreamPosition,
        prefetch: int,
    ) -> MemoryConsumer:
        if stream == JOURNAL and since == "next":
            await self._forget("read")
        elif stream == JOURNAL and Forgetful.asked == "restore":
            Forgetful.asked, deliver = "", _ignore
        return await super().read(stream, deliver, since=since, prefetch=prefetch)

    async def _forget(self, what: str) -> None:
        if Forgetful.asked == what:
            Forgetful.asked = ""
            await asyncio.Event().wait()


def _ignore(_: Delivery) -> None:
    pass


@pytest.mark.parametrize("asked", ["survey", "read", "restore"])
async def test_a_broker_that_forgets_who_asked_for_the_journal_does_not_keep_the_shard_from_all(
    asked: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("actors.broker.streams.READ_TIMEOUT_SECONDS", 0.2)
    async with running_worker(Options(lease_seconds=1)) as house:
        await house.advance(1)
        await house.start_turn()
        await house.kill()
        monkeypatch.setattr("actors.broker.memory.client.MemoryConnection", Forgetful)
        Forgetful.asked = asked
        house.start()
        async with asyncio.timeout(60):
            await house.worker.ready.wait()
        assert not Forgetful.asked
        assert counts(house.worker.metrics.leases_lost)["broker-timeout"] == 1
        await house.advance(24)
        assert [decision[0] for decision in house.decisions()] == ["u1"]


async def test_a_worker_is_not_ready_while_the_broker_is_away_and_gives_up_in_the_end() -> None:
    async with running_worker(Options(reconnect_timeout_seconds=1.5)) as house:
        await house.advance(1)
        assert house.worker.ready.is_set()
        house.broker.stop()
        await settle()
        assert not house.worker.ready.is_set()
        assert house.running is not None
        with pytest.raises(WorkerAbortedError, match="stopped"):
            await house.running
        house.mark_stopped()


class DeathError(BaseException):
    """What no worker survives."""


async def test_a_message_that_ends_every_worker_is_parked_and_the_others_are_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def deadly(body: bytes) -> object:
        if b"deadly" in body:
            raise DeathError
        return decode(body)

    monkeypatch.setattr(intake, "decode", deadly)
    async with running_worker() as house:
        await house.advance(1)
        await house.start_turn("u1", subject="t1/1")
        deaths = 0
        for body in (b"1 deadly", b"2 deadly"):
            await house.publish_raw(body, "55.t1")
        await house.start_turn("u2", subject="t2/2")
        while house.running is not None and house.running.done():
            assert isinstance(house.running.exception(), BaseExceptionGroup)
            deaths += 1
            house.restart()
            await house.advance(4)  # it may wait before it tries again
        letters = [(one.body, one.headers["code"]) for one in house.dead_letters()]
        assert list(dict.fromkeys(letters)) == [(b"1 deadly", "failed"), (b"2 deadly", "failed")]
        assert (
            intake.POISON_DELIVERY_COUNT + MAX_ATTEMPTS
            < deaths
            < 2 * (intake.POISON_DELIVERY_COUNT + MAX_ATTEMPTS + 2)
        )
        await house.advance(60)
        assert sorted(turn for turn, *_ in house.decisions()) == ["u1", "u2"]


def test_a_message_that_stands_in_the_queue_twice_is_tried_once_by_an_owner() -> None:
    log = structlog.wrap_logger(structlog.ReturnLogger())
    empty = Record(ShardSnapshot({}, {}))
    taken = DeliveryProcessor(Shard(policies.load_bundled()), Options(), log, Metrics(), empty, 0)
    twice = [Delivery(tag, EVENTS, "55.t1", b"the same") for tag in (1, 2)]
    taken.record_attempts(twice)
    assert taken.attempt_count(twice[0]) == taken.attempt_count(twice[1]) == 1


def test_the_layout_knows_the_shard_of_a_table() -> None:
    assert [Layout(1, 4).shard_of(table) for table in ("table-7", "t1")] == [0, 0]
    assert Layout(1, 256).shard_of("t1") == 55


async def test_a_worker_that_the_broker_blocks_is_not_ready_and_its_stop_has_an_end(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.worker.STOP_SECONDS", 0.2)
    async with running_worker() as house:
        await house.advance(1)
        house.broker.block()
        async with asyncio.timeout(30):
            while not house.worker.is_blocked:  # noqa: ASYNC110 - there is no event to wait for
                await asyncio.sleep(0.01)
        assert not house.worker.ready.is_set()
        stopping = asyncio.create_task(house.stop())
        with pytest.raises(WorkerAbortedError, match="short of memory or disk"):
            await stopping
        house.broker.unblock()
        house.mark_stopped()


async def test_who_loses_the_broker_while_he_stops_has_not_stopped_in_good_order() -> None:
    async with running_worker() as house:
        await house.advance(1)
        house.broker.block()
        stopping = asyncio.create_task(house.stop())
        await asyncio.sleep(0.1)
        house.drop_worker_connection("frozen")
        with pytest.raises(WorkerAbortedError, match="told to stop, but not done: frozen"):
            await stopping
        house.broker.unblock()
        house.mark_stopped()


async def test_a_worker_told_to_stop_before_it_has_begun_ends_in_good_order(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("actors.worker.worker.STOP_SECONDS", 0.2)
    house = WorkerHarness()
    house.broker.hold_confirms()  # the layout is not confirmed, so it cannot begin
    stop = asyncio.Event()
    running = asyncio.create_task(house.worker.run(stop))
    await asyncio.sleep(0.1)
    assert house.worker.is_connected
    assert not house.worker.supervisors
    stop.set()
    await running


async def test_a_busy_shard_shows_no_silence_and_its_own_slowness_is_no_interruption() -> None:
    async with running_worker(timestamps=True) as house:
        await house.advance(1)
        await house.start_turn(turn_seconds=20)
        house.broker.hold_confirms()  # what it has to tell is not confirmed for ten seconds
        await house.advance(10)
        house.broker.release_confirms()
        await house.advance(14)
        assert house.decisions() == [("u1", "fold", "turn-timeout", 24.0)]
        told = [one for one in house.payloads("seat.changed") if one["trigger"] == "interruption"]
        assert told == []


async def test_what_no_owner_has_written_counts_for_nothing() -> None:
    async with running_worker() as house:
        await house.advance(1)
        await house.start_turn("u1")
        connection = await MemoryTransport(house.broker).connect()
        headers = {"epoch": 10**12, "number": 1, "part": 0, "more": 1}
        await connection.publish(Message("", JOURNAL, b"{}", kind=RECORD, headers=headers))
        await connection.close()
        await house.start_turn("u2", subject="t2/2")
        await house.kill()
        house.start()
        await house.advance(60)
        assert sorted({turn for turn, *_ in house.decisions()}) == ["u1", "u2"]
