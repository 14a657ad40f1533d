# 9stacks cash games: after 75 seconds the player is folded and removed from the table.
# `seatwarden policy keys` describes every key.
name: ninestacks
source: https://www.9stacks.com/safe/disconnection

# Published rules
covers_formats: [cash]
grace: [{seconds: 75}]
grace_starts_at: turn_end
time_bank_while_disconnected: always  # "used up first"
free_check: never  # "folded from the ongoing hand"; checking is not mentioned
advice: [{advise: vacate, after_decisions: 1}]  # "removed from the table"

# Assumptions
covers_discards: []
grace_eligibility: nothing
buffer_seconds: 0
min_seconds_after_return: 0
max_seconds_after_return: null

assumed: [covers_discards, grace_eligibility, buffer_seconds, min_seconds_after_return,
  max_seconds_after_return]
