"""The in-memory core of a shard: seat actors, deadlines, snapshots and timelines. No I/O."""
