# Sportsbook.ag tournaments: no grace period. The player is folded and keeps posting blinds. The
# room folds immediately; this policy waits for the turn timer.
# `seatwarden policy keys` describes every key.
name: sportsbook-tournament
source: https://www.sportsbook.ag/kb/disconnection-policy

# Published rules
covers_formats: [tournament]
grace: []
free_check: never  # "you will be folded if you lose your connection"
advice: []

# Assumptions
covers_discards: []
time_bank_while_disconnected: never

assumed: [covers_discards, time_bank_while_disconnected]
