# GGPoker cash games: a budget of 120 seconds, counted from each disconnect and refilled by playing.
# `seatwarden policy keys` describes every key.
name: ggpoker
source: https://help.ggpoker.com/article/907

# Published rules
covers_formats: [cash]
grace: [{seconds: 120}]
grace_starts_at: disconnect
budget:
  seconds: 120
  refill_every_hands: 30
  refill_seconds: null  # assumed: the source does not give the size of a refill
  per: table            # assumed: the source does not state whether tables share a budget

# Assumptions
covers_discards: []
grace_eligibility: nothing
buffer_seconds: 0
free_check: never
time_bank_while_disconnected: never
min_seconds_after_return: 0
max_seconds_after_return: null

assumed: [covers_discards, grace_eligibility, buffer_seconds, free_check,
  time_bank_while_disconnected, min_seconds_after_return, max_seconds_after_return, budget.per,
  budget.refill_seconds]
