"""What is recorded about turns. It is derived from a shard's results, and affects no decision."""
