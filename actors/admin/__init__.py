"""Operator tools: topology, shard ownership, dead letters and diagnostics."""
