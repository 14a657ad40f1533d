"""The in-memory core of a shard: seat actors, deadlines, snapshots and turn histories. No I/O."""
