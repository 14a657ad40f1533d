"""Explain how turns ended, from audit records alone. Nothing here uses a database.

- Reading a record. `entries` selects a timeline's entries, and `ending` defines the terms that all
  explanations share. `facts`, `connection` and `stops` work out what happened in the turn.
- Writing. `answer` explains the turn to the operator, and `reply` explains it to the player.
  `formatting` prints the timeline itself, and `report` describes the totals of many turns.
  `phrases` has the wording that these share.
"""
