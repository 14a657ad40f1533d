# 9stacks tournaments: no grace period. The player checks or folds and keeps the seat.
# `seatwarden policy keys` describes every key.
name: ninestacks-tournament
source: https://www.9stacks.com/safe/disconnection

# Published rules
covers_formats: [tournament]
grace: []
time_bank_while_disconnected: always  # "used up first"
min_seconds_after_return: 0  # a reconnected player continues the turn
free_check: at_turn_end  # "check wherever possible"
advice: []

# Assumptions
covers_discards: []

assumed: [covers_discards]
