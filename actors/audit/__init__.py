"""Archive the audit stream and explain how turns ended.

The package has three parts:

- Writing. `archiver` copies the audit stream into the tables of `schema`. `records` converts each
  event to a row, and `chain` appends the row to a hash chain. `retention` deletes old records, and
  `verification` checks the chain.
- Reading. `queries`, `report` and `export` select records, and `turns` combines the records of one
  turn into one timeline.
- Explaining. `answer` explains a timeline to the operator, and `reply` explains it to the player.
  Both start from `ending`, which defines the terms that they share.
"""
