"""With a new table for every hand, a shard's state, its journal and the console level off."""

from typing import NamedTuple

import pytest

from actors.console.projections.journal import ShardState
from actors.worker.journal import records
from statecharts.base.time import SECOND
from tests.support.workers import JOURNAL, TURN, WorkerHarness, running_worker, settle

HAND_SECONDS = 30
PERIOD_SECONDS = 20 * 60
SEATS = (1, 2)


class Size(NamedTuple):
    seats: int
    tables: int
    restore_bytes: int
    """The most of the journal that a successor would have had to read."""


async def play_hand(harness: WorkerHarness, table: str) -> None:
    """Play a hand whose players are reported to leave just after its table has closed."""
    sessions = {seat: {"player_id": f"p{seat}", "session_id": f"{table}-{seat}"} for seat in SEATS}
    for seat, session in sessions.items():
        await harness.publish("player.connected", session, subject=f"{table}/{seat}")
    await harness.start_turn("u1", f"{table}/1")
    await harness.publish("turn.acted", {"hand_id": "h1", "turn_id": "u1"}, subject=f"{table}/1")
    await harness.publish("hand.ended", {"hand_id": TURN["hand_id"]}, subject=table)
    await harness.publish("table.closed", {}, subject=table)
    await harness.advance(0.02)
    for seat, session in sessions.items():
        await harness.publish("player.disconnected", session, subject=f"{table}/{seat}")


async def play_period(harness: WorkerHarness, console: ShardState) -> Size:
    """Deal hands for 20 minutes, and then apply their journal records to the console's state."""
    [lease] = harness.worker.leases
    first_offset = harness.broker.depth(JOURNAL)
    restore_bytes = 0
    for _ in range(PERIOD_SECONDS // HAND_SECONDS):
        await play_hand(harness, f"t{harness.clock.now()}")
        for _ in range(HAND_SECONDS // 2):
            harness.clock.advance(2 * SECOND)
            await settle()
        needed = harness.broker.messages(JOURNAL)[lease.restore_offset :]
        restore_bytes = max(restore_bytes, sum(len(message.body) for message in needed))

    for message in harness.broker.messages(JOURNAL)[first_offset:]:
        console.apply(records.parse(message.body))
    seats = sum(lease.seats.values())
    assert sum(len(each) for each in console.by_state.values()) == seats
    return Size(seats, len(console.tables), restore_bytes)


@pytest.mark.extended
async def test_state_and_journal_level_off() -> None:
    async with running_worker() as harness:
        console = ShardState(0, harness.policies)
        await play_period(harness, console)
        earlier = await play_period(harness, console)
        later = await play_period(harness, console)

    assert 0 < later.tables <= earlier.tables < PERIOD_SECONDS / HAND_SECONDS
    assert later.seats == len(SEATS) * later.tables
    assert later.restore_bytes < 1.1 * earlier.restore_bytes
