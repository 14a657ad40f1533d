"""The transactional outbox: outgoing messages, retained until the broker confirms them.

- `outbox` holds a shard's messages from their commit to their confirm. Start there.
- `routing` chooses the lane of each message.
- `lanes` decides in which order, and how many at a time, a lane's messages are sent.
- `stalls` decides when a lane has stalled, and what it may then drop.
"""

from actors.worker.outbox.outbox import Outbox

__all__ = ["Outbox"]
