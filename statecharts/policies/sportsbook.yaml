# Sportsbook.ag cash games: 30 seconds, or 60 in a large pot. The player is then folded and sits out
# for up to ten minutes.
# `seatwarden policy keys` describes every key.
name: sportsbook
source: https://www.sportsbook.ag/kb/disconnection-policy

# Published rules
covers_formats: [cash]
grace:
  - {pot_at_most_big_blinds: 100, seconds: 30}
  - {seconds: 60}  # "more than 100 times" the big blind
grace_starts_at: turn_end
free_check: never  # the source mentions only folding
advice: [{advise: sit_out, after_decisions: 1, at_most_seconds: 600}]

# Assumptions
covers_discards: []
grace_eligibility: any_chip  # the source does not define "involved in a pot"
buffer_seconds: 0
time_bank_while_disconnected: if_grace_eligible
min_seconds_after_return: 0
max_seconds_after_return: null

assumed: [covers_discards, grace_eligibility, buffer_seconds, time_bank_while_disconnected,
  min_seconds_after_return, max_seconds_after_return]
