"""Noticing that the broker has lost part of a shard, and continuing without it.

RabbitMQ syncs quorum queues to disk, but not streams. A power cut can therefore roll a journal back
by half a minute, while the queue remembers every acknowledgement.

The journal and the queue are used to check each other. An owner leaves its latest committed
delivery unacknowledged, so the next owner's first delivery should be a redelivery whose key is in
the journal. There are two other cases:

- It is a redelivery, but its key is not in the journal. An owner acknowledged the earlier
  deliveries after a commit that no longer exists, so the journal was rolled back.
- It is not a redelivery. The queue was purged or recreated.
"""

from collections.abc import Iterable
from dataclasses import replace

from msgspec import structs

from actors.broker.topology import is_probe
from actors.broker.transport import Delivery
from actors.shard.snapshots import SnapshotEntry
from actors.timeline.gaps import GapReason
from actors.timeline.recorder import RecorderSnapshot
from actors.timeline.uncovered import drop_turn
from actors.worker.deduplication import dedup_key
from actors.worker.journal import Record
from statecharts.base.states import State
from statecharts.model.seat import Seat
from statecharts.model.table import Table

LOST_OUTPUTS = 10_000
"""What is added to each seat's `seq` after a rollback of the journal.

It is more than the number of outputs that a seat can have published in the lost commits. Without
it, new outputs would repeat old numbers, and their readers would ignore them.
"""


def find_gap(restored: Record, deliveries: Iterable[Delivery]) -> GapReason | None:
    """Compare a shard's restored state with the first deliveries that its new owner received."""
    first = next((delivery for delivery in deliveries if not is_probe(delivery)), None)
    if first is None or not first.redelivered:
        if restored.dedup_keys:
            return GapReason.QUEUE_LOST
        return None
    if dedup_key(first) in restored.dedup_keys:
        return None
    # If the journal has an owner but no keys, that owner committed no delivery, and so acknowledged
    # none. Nothing is lost. A journal without any record does count as rolled back, because that is
    # what a power cut leaves of a new installation.
    if restored.owner and not restored.dedup_keys:
        return None
    return GapReason.JOURNAL_ROLLED_BACK


def forget_uncertain(restored: Record) -> Record:
    """Return a rolled-back state without the parts that could harm a player if they are outdated.

    - A turn may since have been decided, extended or paused. It is dropped without a message, so
      that the engine's fallback waits for the policy's whole allowance.
    - A pause may have ended, and would otherwise stop every later turn at its table.
    - A budget may have been refilled, or a protection restored.

    Sessions are kept, because a disconnected player who has no session could count as connected.
    The gateways correct outdated sessions, by reporting all their sessions again when they
    reconnect to the broker.
    """
    shard = restored.changes
    if not restored.dedup_keys:
        return restored
    seats = {
        key: SnapshotEntry(_without_turn(entry.value), entry.last_arrival)
        for key, entry in shard.seats.items()
        if entry
    }
    tables = {
        key: SnapshotEntry(_without_limits(entry.value), entry.last_arrival)
        for key, entry in shard.tables.items()
        if entry
    }
    changes = replace(shard, seats=seats, tables=tables, seq_floor=shard.seq_floor + LOST_OUTPUTS)
    kept = {
        key: drop_turn(item, shard.watermark) for key, item in restored.recordings.seats.items()
    }
    recordings = RecorderSnapshot(kept, restored.recordings.hands)
    return replace(restored, changes=changes, recordings=recordings, unfinished_tick=None)


def _without_turn(seat: Seat) -> Seat:
    idle = structs.replace(seat, state=State.IDLE, turn=None, seq=seat.seq + LOST_OUTPUTS)
    # Remember the turn as closed, so that a repeated `turn.started` cannot lead to a second
    # decision.
    if seat.turn:
        idle.remember_closed(seat.turn.turn_id, seat.turn.fingerprint)
    return idle


def _without_limits(table: Table) -> Table:
    return structs.replace(table, accounts=(), paused_at=None, pause_events=())
