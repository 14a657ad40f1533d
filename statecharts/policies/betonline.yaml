# BetOnline cash games: 30 seconds for a player with their own money in the pot, then check or fold.
# `seatwarden policy keys` describes every key.
name: betonline
source: https://help.betonline.ag/knowledge-base/disconnection-policy/

# Published rules
covers_formats: [cash]
grace: [{seconds: 30}]  # "30 additional seconds"
grace_starts_at: turn_end
grace_eligibility: any_chip  # "while having chips invested in the pot"
free_check: after_grace

# Assumptions
covers_discards: []
buffer_seconds: 0
time_bank_while_disconnected: if_grace_eligible
min_seconds_after_return: 0
max_seconds_after_return: null

assumed: [covers_discards, buffer_seconds, time_bank_while_disconnected, min_seconds_after_return,
  max_seconds_after_return]
