"""Operator tools: topology, shard ownership, resharding, dead letters and diagnostics."""
