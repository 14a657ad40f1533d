"""The worker: shard ownership, the commit loop, the journal, the outbox and telemetry."""
