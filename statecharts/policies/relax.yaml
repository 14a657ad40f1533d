# Relax Gaming: 20 seconds after the turn, then check or fold. The player sits out after the hand.
# `seatwarden policy keys` describes every key.
name: relax
source: https://cf-mt-cdn1.relaxg.com/chew/rules/com/en_GB/texas_holdem/

# Published rules
grace: [{seconds: 20}]  # "20 seconds extra time for player to reconnect"
grace_starts_at: turn_end
free_check: after_grace
advice: [{advise: sit_out, after_decisions: 1, when: hand_end}]

# Assumptions
covers_formats: [cash, tournament]
covers_discards: []
grace_eligibility: nothing
buffer_seconds: 0
time_bank_while_disconnected: never
min_seconds_after_return: 0
max_seconds_after_return: null

assumed: [covers_formats, covers_discards, grace_eligibility, buffer_seconds,
  time_bank_while_disconnected, min_seconds_after_return, max_seconds_after_return]
